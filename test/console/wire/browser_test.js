// Drives the console's drops, hits and connections with real packets.
// Run it with "OVN_VPC_TEST_FULL=1 go test ./test/console/wire".
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import { apply, cli, createToken, launchBrowser, resource, Server, withPage } from "../fixture.js";
import { arrow, card, details, diagram, link, row, section, see, seeCount } from "../locators.js";

const shop = (kind, name, spec) => resource(kind, { name, vpc: "shop" }, spec);
apply(
  [
    shop("PortForward", "ssh", { ports: ["2220-2222"], targetPorts: ["20-22"], attachment: "app-1" }),
    shop("LoadBalancer", "admin", {
      scheme: "public",
      address: "203.0.113.51",
      listeners: [{ port: 81, targetPort: 8081 }],
      backends: ["web-1"],
    }),
    shop("Attachment", "bad", { tier: "web", chassis: "hv1", plug: { type: "internal", name: "bad" } }),
  ],
  "--wait=hv",
);
const token = createToken("tenant", "shop");
const browser = await launchBrowser(); // first, so that a failure leaves no server behind
const server = new Server();
await server.start("--timeout=150s"); // gives the agent of a busy host more time

/** inGuest runs a command in a guest. It ignores the exit status, because most packets are denied. */
function inGuest(guest, ...command) {
  const host = guest === "internet" ? "provider" : "hv1";
  const { error, stderr } = spawnSync("nsenter", [`--net=/run/netns/${process.env.LAB}-${host}-${guest}`, ...command]);
  assert.ifError(error);
  assert.doesNotMatch(String(stderr), /nsenter/);
}

const connect = (guest, to) => inGuest(guest, "curl", "--noproxy", "*", "--max-time", "0.2", to);
const sendUDP = (guest, address, port, count = 1) =>
  inGuest(guest, "bash", "-c", `for i in {1..${count}}; do echo >/dev/udp/${address}/${port}; done`);

/** repeatUntil repeats an action until an element appears. */
async function repeatUntil(locator, action) {
  for (let attempt = 1; ; attempt++) {
    await action();
    try {
      return await locator.first().waitFor({ timeout: 2500 });
    } catch (error) {
      if (attempt === 30) throw error;
    }
  }
}

const drops = (page) => page.locator("tbody tr");
const rule = (page, table, text) => row(page.locator("section", { hasText: table }), text);

/** The scenarios run in order, and share the lab. */
const scenarios = [];
const scenario = (name, path, use) => scenarios.push({ name, path: `#/${path}`, use });

scenario("drops explain how to turn on logging", "vpcs/shop/drops", async (page) => {
  await see(page, "No denied packets have been reported.");
  await see(page, "The agents have been recording the packets of rules with log since");
  const start = Date.now();
  const command = page.getByText(/^ovn-vpc patch/);
  cli(...(await command.innerText()).split(" ").slice(1), "--wait=hv");
  await command.waitFor({ state: "detached" });
  await see(page, "The agents have been recording all denied packets since");
  assert.ok(Date.parse(await page.locator(".note time").getAttribute("datetime")) >= start);
});

scenario("each denied packet leads to its trace and its rule", "vpcs/shop/drops", async (page) => {
  const rejected = "reject: ACL db, rule 20";
  // The text of the row, the verdict of the trace, and the function that sends the packet.
  const packets = [
    ["10.10.3.11:5432", rejected, () => connect("web-1", "10.10.3.11:5432")],
    ["192.0.2.7:53", "deny: ACL db, egress default", () => sendUDP("db-1", "192.0.2.7", 53)],
    ["icmp 8/0", "deny: ACL app, ingress default", () => inGuest("web-1", "ping", "-c1", "-W0.2", "10.10.2.11")],
    ["10.10.9.2:23", "deny: ACL admin, ingress default", () => connect("internet", "203.0.113.21:23")],
    ["10.10.2.11:22", "deny: ACL app, ingress default", () => connect("internet", "203.0.113.10:2222")],
    ["10.10.1.11:8081", "deny: ACL web, ingress default", () => connect("internet", "203.0.113.51:81")],
    ["10.10.9.2:24", "deny: ACL admin, ingress default", () => connect("web-1", "203.0.113.21:24")],
  ];
  // The first packets on a path can be lost while neighbors are resolved.
  for (const [, , send] of packets) send();
  for (const [text, , send] of packets) await repeatUntil(row(page, text), send);
  for (const [text, verdict] of packets) {
    await link(row(page, text).first(), "Trace").click();
    await see(diagram(page), verdict);
    await page.goBack();
  }
  await link(drops(page), "ACL db, rule 20").first().click();
  await see(details(page).locator(".marked"), "tcp 5432 from tier web");
  await seeCount(details(page).locator(".marked"), 1);
});

scenario("drops can be filtered and paused", "vpcs/shop/topology?select=Attachment/db-1", async (page) => {
  await link(details(page), "Denied packets").click();
  await page.getByLabel("Direction").selectOption("egress");
  await page.getByLabel("Port").fill("99999");
  await page.keyboard.press("Enter");
  await see(page.getByRole("alert"), "port");
  await page.getByLabel("Port").fill("123");
  await page.keyboard.press("Enter");
  await see(page, "No reported packet matches the filters.");
  sendUDP("db-1", "192.0.2.1", 123);
  sendUDP("db-1", "192.0.2.1", 124);
  await page.reload();
  await see(drops(page), "192.0.2.1:123");

  await page.getByRole("button", { name: "Pause" }).click();
  let requests = 0;
  page.on("request", (request) => request.url().includes("/drops") && requests++);
  sendUDP("db-1", "192.0.2.2", 123);
  // The page polls /readyz less often than the drops, so a running list would send a request meanwhile.
  await page.waitForResponse("**/readyz");
  await page.waitForResponse("**/readyz");
  assert.equal(requests, 0);
  await page.getByRole("button", { name: "Resume" }).click();
  await see(drops(page).first(), "192.0.2.2:123");
  await seeCount(drops(page), 2);
});

scenario("rules show hits", "vpcs/shop/topology?select=ACL/db", async (page) => {
  for (let i = 0; i < 3; i++) connect("app-1", "10.10.3.11:5432");
  await repeatUntil(row(page, "from tier app").getByText(/^3 connections/), async () => {
    await page.reload();
    // On a busy host, loading the hits takes longer than one attempt.
    await row(page, "from tier app").locator(".hits").waitFor();
  });
  await see(row(page, "from tier app"), "since");
  await see(row(page, "reject"), /\d packets?/);
  await see(rule(page, "ACL db: egress", "default"), /\d packets/);
  await link(diagram(page), /^Attachment bastion/).click();
  await see(rule(page, "group bastion: ingress", "tcp 22"), "none counted");
  await see(rule(page, "group bastion: ingress", "for all groups"), /\d packets?/);
});

scenario("topology draws a connection, and a plan would deny it", "vpcs/shop/topology", async (page) => {
  cli("patch", "vpc", "shop", "--set", "logConnections=true", "--wait=hv");
  const panel = section(page, "Connections");
  await repeatUntil(arrow(page, "Tier/web", "Tier/app"), async () => {
    connect("web-1", "10.10.2.11:8080");
    await page.reload();
    await see(panel, /^Recorded since|^No guest is recorded/);
  });
  await link(row(panel, "tcp 8080"), "web").click();
  await see(row(panel, "tcp 8080"), "app-1");
  await see(panel, "Complete for the tracked traffic");

  await link(page, "Plan").click();
  await page.getByLabel("YAML documents").fill(JSON.stringify(shop("ACL", "app", {})));
  await page.keyboard.press("Control+Enter");
  await see(page, "Changes in VPC shop");
  assert.equal(await panel.count(), 0);
  await page.getByLabel("Check recorded connections").check();
  await see(row(panel, "tcp 8080"), "ACL app, ingress default");
  await see(panel, "Recorded since");
});

scenario("a flood is reported", "vpcs/shop/drops", async (page) => {
  await see(drops(page), "192.0.2.2:123");
  await repeatUntil(page.getByText("Chassis hv1 denied more packets"), () => sendUDP("db-1", "192.0.2.3", 9, 1000));
});

scenario("a hypervisor without an agent makes zeros unknown", "vpcs/shop/drops", async (page) => {
  apply([shop("Attachment", "late", { tier: "web", addresses: ["10.10.1.20"] })], "--wait=hv");
  await see(page, "No answer from chassis hv2");
  await page.goto(`${server.url}/#/vpcs/shop/topology?select=Tier/db`);
  await see(row(page, "from tier app"), "at least 3 connections");
  await see(details(page), /The hits are incomplete.*chassis hv2/);
  await see(details(page), /The connections are incomplete.*chassis hv2/);
  await card(page, "Tier web").click();
  await see(row(page, "tcp 22 from tier admin"), "unknown");
  assert.doesNotMatch(await details(page).innerText(), /unused|none counted/);
});

scenario("an attachment shows its plug error", "vpcs/shop/topology?select=Attachment/bad", async (page) => {
  await see(details(page), "Agent problem: the agent reports an error");
});

scenario("a drop has no link if a trace would send another packet", "vpcs/shop/drops", async (page) => {
  const check = async (text, send) => {
    await repeatUntil(row(page, text), send);
    await see(row(page, text), "no trace");
    assert.equal(await link(row(page, text), "Trace").count(), 0);
  };
  await check("fragment", () => inGuest("web-1", "ping", "-c1", "-W0.2", "-s2000", "10.10.2.11"));

  // The security group of bastion admits only SSH.
  apply([shop("Attachment", "neighbor", { tier: "admin", addresses: ["10.10.9.3"] })], "--wait=hv");
  await check("10.10.9.7", () => inGuest("neighbor", "ping", "-c1", "-W0.2", "-b", "10.10.9.7"));
  await check("224.0.0.251", () => sendUDP("neighbor", "224.0.0.251", 5353));

  // The stateless tier drops the reset with which web-1 answers.
  apply([shop("ACL", "stateless", { stateless: true, defaults: { ingress: "deny", egress: "allow" } })]);
  cli("patch", "tier", "shop/db", "--set", "acl=stateless", "--wait=hv");
  await check(/10\.10\.1\.11:80(?!\d)/, () => connect("db-1", "10.10.1.11:80"));
});

await test("console with packets", async (t) => {
  try {
    for (const { name, use, path } of scenarios)
      await t.test(name, () => withPage({ browser, server, token, path }, use));
  } finally {
    await Promise.all([browser.close(), server.kill()]);
  }
});
