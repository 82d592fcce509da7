// Drives the console in headless Chromium. Run it with "OVN_VPC_TEST_FULL=1 go test ./test/console".
import assert from "node:assert/strict";
import { once } from "node:events";
import { symlinkSync } from "node:fs";
import { createServer } from "node:net";
import { test } from "node:test";
import { findViolations } from "./accessibility.js";
import { apply, cli, createToken, launchBrowser, resource, run, Server, signIn, withPage } from "./fixture.js";
import { arrow, arrows, card, details, diagram, link, member, row, section, see, seeCount } from "./locators.js";

cli("apply", "-f", "../../hack/console/vpcs.yaml", "--wait=sb");
const tokens = {
  all: createToken("all", "*"),
  tenant: createToken("tenant", "monitoring"),
  shop: createToken("shop", "shop"),
  none: createToken("none", "other"),
};
const browser = await launchBrowser(); // first, so that a failure leaves no server behind
const server = new Server();
await server.start();

async function searchFor(page, text) {
  await page.getByRole("searchbox").fill(text);
  await page.keyboard.press("Enter");
}

async function preview(page, ...items) {
  await page.getByLabel("YAML documents").fill(items.map((item) => JSON.stringify(item)).join("\n---\n"));
  await page.keyboard.press("Control+Enter");
}

/** seeLitCards waits until the topology highlights exactly the cards with these names. */
async function seeLitCards(page, names) {
  const titles = page.locator(".card.lit strong");
  for (const name of names) await see(titles, new RegExp(`^${name}$`));
  await seeCount(titles, names.length);
}

/** readTable returns the rows of "ovn-vpc get" as objects with the titles of the columns as keys. */
function readTable(...args) {
  const lines = cli("get", ...args)
    .trimEnd()
    .split("\n");
  const [titles, ...rows] = lines.map((line) => line.split(/ {3,}/));
  return rows.map((cells) => Object.fromEntries(titles.map((title, i) => [title, cells[i]])));
}

/** The console's tables with a state, and the kind and the column that "ovn-vpc get" has for each. */
const stateColumns = [
  ["Attachments", "attachments", "STATE"],
  ["Gateways", "gateways", "STATE"],
  ["Floating IPs", "floatingips", "STATE"],
  ["Load balancers", "loadbalancers", "BACKENDS"],
  ["Peerings", "peerings", "STATE"],
];

/** seeStatesOfGet waits until the console shows the words of "ovn-vpc get" for each resource. It returns the states. */
async function seeStatesOfGet(page, vpc, ...flags) {
  await page.goto(`${server.url}/#/vpcs/${vpc}/resources`);
  const states = [];
  for (const [title, kind, column] of stateColumns) {
    for (const cells of readTable(kind, "--vpc", vpc, ...flags)) {
      const shown = section(page, title)
        .getByRole("row")
        .filter({ has: link(page, cells.NAME) });
      await shown.locator(".badge").getByText(cells[column], { exact: true }).waitFor();
      const chassis = cells.CHASSIS ?? cells["ACTIVE-CHASSIS"];
      if (chassis?.includes("(")) await see(shown, chassis.replace("(", " ("));
      states.push(cells[column]);
    }
  }
  assert.equal(await page.locator("tbody .badge").count(), states.length, "only the console has a state");
  return states;
}

/** seeProblem waits until the topology lists a resource as a problem, with its state in red and a reason. */
async function seeProblem(page, name, state, reason) {
  const problem = section(page, "Problems")
    .getByRole("row")
    .filter({ has: link(page, name) });
  await problem.locator(".badge.bad").getByText(state, { exact: true }).waitFor();
  await see(problem, reason);
}

/** The scenarios run in order, and share the database. */
const scenarios = [];
const scenario = (name, path, use, token = tokens.all) => scenarios.push({ name, path, use, token });

scenario("overview shows VPCs and usage", "", async (page) => {
  await see(row(page, "The online shop"), "0 of 8 attachments up");
  await see(row(page, "The online shop"), "in sync");
  await see(row(page, "The online shop"), "3 of 13");
  await see(row(page, "203.0.113.0/24"), "3 of 51");
  await see(row(page, "Datapaths"), /^9 of /);
  await see(page, "No hypervisor has registered");
  await page.getByLabel("Filter by name").fill("nosuch");
  await see(page, "No VPC matches the filter.");
});

scenario("topology shows every element and its details", "#/vpcs/shop/topology", async (page) => {
  const cards = [
    "External network public",
    "Gateway internet",
    "Router shop",
    "Peer VPC monitoring",
    "Load balancer www",
    "Internal load balancer api",
  ];
  for (const name of cards) await card(page, name).waitFor();
  for (const title of ["Floating IP bastion, assigned", "Virtual IP primary", "Attachment web-1, down"])
    await member(page, title).waitFor();
  await card(page, "Tier db").click();
  await see(row(details(page), "reject"), "tcp 5432 from tier web");
  await see(details(page), "routerMAC: 0e:58:0a:0a:03:01");
  await seeCount(page.locator(".react-flow__edge"), 10);

  await page.reload(); // the URL holds the selection
  await see(details(page), "acl: db");
  await card(page, "External network public").click();
  await see(details(page), "physicalNetwork: physnet1");
});

scenario("a gateway that is down is a problem", "", async (page) => {
  await see(row(page, "The online shop").locator(".badge.bad"), "1 gateway down");
  await see(row(page, "The online shop").locator(".badge.bad"), "5 backends losing connections");
  await link(page, "shop").click();
  await seeProblem(page, "internet", "down", "no chassis has claimed the gateway");
  await seeProblem(page, "www", "3 unchecked", "web-1: the guest is not started");
  await see(page.locator(".card.Gateway.failing"), /^down$/);
  await see(card(page, "Load balancer www"), "3 of 3 lose connections");
  await seeStatesOfGet(page, "shop");
});

scenario("topology does not move after it appears", "#/vpcs/shop/topology", async (page) => {
  await page.addInitScript(() => {
    window.transforms = new Set();
    requestAnimationFrame(function record() {
      if (document.querySelector(".card")?.checkVisibility({ visibilityProperty: true })) {
        const elements = document.querySelectorAll(".react-flow__viewport, .react-flow__node");
        window.transforms.add(Array.from(elements, (element) => element.style.transform).join(" "));
      }
      requestAnimationFrame(record);
    });
  });
  await page.reload();
  await see(card(page, "Load balancer www"), "3 of 3 lose connections"); // a status makes its card taller
  await card(page, "Tier db").click();
  await see(details(page), "acl: db");
  const transforms = await page.evaluate(() => [...window.transforms]);
  assert.equal(transforms.length, 1, transforms.join("; "));
});

scenario("topology has ordered tiers and no crossing lines", "#/vpcs/shop/topology", async (page) => {
  await see(card(page, "External network public"), "203.0.113.0/24");
  await seeCount(page.locator(".react-flow__edge"), 10);
  const lefts = [];
  for (const name of ["web", "app", "db", "admin"]) lefts.push((await card(page, `Tier ${name}`).boundingBox()).x);
  assert.deepEqual(
    lefts,
    [...lefts].sort((a, b) => a - b),
  );

  const crossings = await page.evaluate(() => {
    const routerLines = [...document.querySelectorAll(".tier .react-flow__edge-path")];
    const balancerLines = [...document.querySelectorAll(":is(.backend, .internal) .react-flow__edge-path")];
    return balancerLines.map((line) => {
      const points = Array.from({ length: line.getTotalLength() }, (_, i) => line.getPointAtLength(i));
      return points.some((point) => routerLines.some((other) => other.isPointInStroke(point)));
    });
  });
  assert.deepEqual(crossings, [false, false]);
});

scenario("resource tables can be filtered", "#/vpcs/shop/topology", async (page) => {
  await see(card(page, "Tier web"), "3 of 3 attachments down");
  await link(details(page), "8 attachments down").click();
  await seeCount(page.locator("tbody tr"), 8);
  await page.getByLabel("State").selectOption("");
  await page.getByLabel("Kind").selectOption("");
  await see(row(section(page, "Load balancers"), "www"), "tcp 443");
  await page.getByLabel("Filter by name").fill("bastion");
  await seeCount(page.locator("tbody tr"), 3);
  await page.getByLabel("Kind").selectOption("Attachment");
  await page.reload();
  await seeCount(page.locator("tbody tr"), 1);
  await link(page, "bastion").click();
  await see(details(page), "Attachment bastion");
  assert.match(await details(page).innerText(), /Close\s+MAC\s+0a:58:0a:0a:09:02\s+Addresses\s+10.10.9.2\s/);
});

scenario("search covers all VPCs", "#/search", async (page) => {
  await searchFor(page, ".1.11");
  await see(row(page, "web-1"), "shop");
  await see(row(page, "prometheus"), "monitoring");
  await searchFor(page, "nosuch");
  await see(page, "Nothing matches.");
  await searchFor(page, "0A-58-0A-14-01-0B");
  await link(page, "prometheus").click();
  await see(details(page), "Attachment prometheus");
});

scenario("search and selection work with the keyboard", "#/vpcs/shop/topology", async (page) => {
  await card(page, "Tier db").waitFor();
  await page.keyboard.press("/");
  for (const text of ["app-2", "attachment/app-2", "10.10.2.12:80", "10.10.2.12", "0A-58-0A-0A-02-0C"]) {
    await page.keyboard.press("Control+a");
    await page.keyboard.type(text);
    await see(details(page), "1 result");
    await seeLitCards(page, ["app"]);
    await page.keyboard.press("Enter");
    await see(details(page), "Attachment app-2");
  }
  await card(page, "Tier web").focus();
  await page.keyboard.press("Tab");
  await page.keyboard.press("Enter");
  await see(details(page), "Attachment web-1");
  await page.keyboard.press("Escape");
  await see(details(page), "1 result");
  await link(details(page), "app-2").press("Enter"); // the focused link disappears
  await see(details(page), "Attachment app-2");
  await page.keyboard.press("Escape");
  await see(details(page), "1 result");
});

scenario("matrix cells show the deciding rules", "#/vpcs/shop/reach", async (page) => {
  await link(page, "app to db: tcp 5432").click();
  await see(row(details(page), "ACL db, rule 10"), "tcp 5432");
  await see(details(page).locator(".marked"), "tcp 5432 from tier app");
  await page.keyboard.press("ArrowUp");
  await page.keyboard.press("Enter");
  await see(details(page), "web to db");
  await see(details(page), "No traffic is allowed.");
  await see(row(details(page), "reject"), "tcp 5432 from tier web");
  await page.goBack();
  await see(details(page), "app to db");
  await link(details(page), "Trace").click();
  await see(diagram(page), "allow: ACL db, rule 10");
});

scenario("traffic from outside stands out in the matrix", "#/vpcs/shop/reach", async (page) => {
  const background = (locator) => locator.evaluate((e) => getComputedStyle(e.closest("td, li")).backgroundColor);
  const legend = page.getByRole("list", { name: "Legend" });
  const cells = {
    exposed: /^outside to admin.bastion.:/,
    "from outside, but not exposed": /^outside to app:/,
    "to outside": "web to outside: all",
    "some traffic": "app to db: tcp 5432",
  };
  await page.locator("td.inbound").first().waitFor();
  const colors = new Set();
  for (const [meaning, name] of Object.entries(cells)) {
    const color = await background(link(page, name));
    assert.equal(color, await background(legend.getByText(meaning, { exact: true })));
    colors.add(color);
  }
  assert.equal(colors.size, 4);
  assert.deepEqual(await page.locator("tbody th").allInnerTexts(), [
    "outside",
    "web",
    "app",
    "db",
    "admin[bastion]",
    "peer/monitoring",
  ]);
});

/** seeTierRoutes checks each view that shows the routes of the firewall example. */
async function seeTierRoutes(page) {
  await page.goto(`${server.url}/#/vpcs/payments/exposure`);
  await see(row(page, "fw-1"), "for 10.190.1.11, as the next hop of route inspect");
  await see(row(page, "web-1"), "only if the next hop of route inspect forwards it");

  await link(page, "Topology").click();
  await see(card(page, "Tier web"), "internet via firewall");
  await see(card(page, "Tier db"), "private: no internet");
  await page.locator('.nextHop[data-id="nextHop Tier/web Tier/firewall"] path[marker-end]').waitFor();
  await card(page, "Route inspect").click();
  await see(details(page).locator("dl"), /Next hops\s*firewall\s*Tiers\s*web/);

  await page.goto(`${server.url}/#/vpcs/payments/trace?from=web-1&to=198.51.100.7&traffic=443`);
  await see(details(page), "web-1 (10.190.1.11) to 198.51.100.7 via fw-1");
  await seeLitCards(page, ["firewall", "payments", "web"]);
  await page.goto(`${server.url}/#/vpcs/payments/trace?from=198.51.100.7&to=192.0.2.210&traffic=443`);
  await seeLitCards(page, ["carrier", "firewall", "internet", "payments"]);
  await page.goto(`${server.url}/#/vpcs/payments/trace?from=db-1&to=198.51.100.7&traffic=443`);
  await see(page.locator(".card.VPC .callout.bad"), "deny");

  await link(page, "Plan").click();
  const rules = [{ number: 10, protocol: "tcp", ports: [443, 8443] }];
  await preview(page, resource("ACL", { name: "web", vpc: "payments" }, { rules }));
  await see(section(page, "Result"), /^Note: .*route inspect/i);
}

scenario("exposure lists public services, also behind a firewall", "#/vpcs/shop/exposure", async (page) => {
  await see(row(page, "Floating IP bastion"), "tcp 22 from 198.51.100.0/24");
  await seeCount(row(page, "Load balancer www"), 3);
  await page.goto(`${server.url}/#/vpcs/monitoring/exposure`);
  await see(page, "External networks can reach nothing");

  cli("apply", "-f", "../../examples/firewall", "--wait=sb");
  try {
    await seeTierRoutes(page);
  } finally {
    cli("delete", "vpc", "payments", "--cascade", "--yes");
    cli("delete", "externalnetwork", "carrier");
  }
});

scenario("trace draws the path and the deciding rule", "#/vpcs/shop/trace", async (page) => {
  await link(diagram(page), /^Attachment web-1/).click();
  await see(details(page), "select the destination");
  await page.getByLabel("Port").fill("22");
  await link(diagram(page), /^Attachment db-1/).click();
  await see(details(page), "tcp 22 from port");
  await see(diagram(page), "deny: ACL db, ingress default");
  await page.getByLabel("Port").fill("5432");
  await page.keyboard.press("Enter");
  await see(diagram(page), "reject: ACL db, rule 20");
  await see(details(page), "Not reachable");
  await seeLitCards(page, ["db", "shop", "web"]);
  assert.equal(await page.locator("#traffic:focus").count(), 1);

  await page.goto(`${server.url}/#/vpcs/shop/trace?from=outside&to=203.0.113.50&traffic=tcp/443`);
  await see(diagram(page), "allow: ACL web, rule 10");
  await seeLitCards(page, ["internet", "public", "shop", "web", "www"]);
  await page.goto(`${server.url}/#/vpcs/shop/trace?from=nosuch&to=web-1`);
  await see(page.getByRole("alert"), "nosuch");
});

scenario("plan shows forged traffic and new warnings", "#/plan", async (page) => {
  const spec = { tier: "web", addresses: ["10.10.1.11"], portSecurity: false };
  await preview(page, resource("Attachment", { name: "web-1", vpc: "shop" }, spec));
  await see(row(page, "opens"), /^web-1\s*can forge any address/);

  const rules = [
    { number: 10, protocol: "tcp", ports: [80, 443] },
    { number: 20, protocol: "tcp", ports: [443], action: "deny" },
  ];
  await preview(page, resource("ACL", { name: "web", vpc: "shop" }, { rules }));
  await see(page.locator(".message.warning"), "rule 10 decides first");
});

scenario("plan shows errors by line, then changes and openings", "#/plan", async (page) => {
  const before = cli("export");
  const editor = page.getByLabel("YAML documents");
  const acl = (port) =>
    `apiVersion: ovn-vpc/v1\nkind: ACL\nmetadata: {name: web, vpc: shop}\nspec:\n  rules: [{number: 10, protocol: tcp, ports: [${port}]}]\n`;
  await editor.fill(acl(99999));
  await page.keyboard.press("Control+Enter");
  await page.getByRole("button", { name: "Line 5" }).click();
  assert.match(await editor.evaluate((e) => e.value.slice(e.selectionStart, e.selectionEnd)), /^ {2}rules.*\]$/);

  await editor.fill(acl(8443));
  await page.getByRole("button", { name: "Preview" }).click();
  await see(row(page, "ACL shop/web"), "[8443]");
  await see(row(page, "opens").filter({ hasText: "outside" }), "tcp 8443");
  await see(row(page, "closes"), "LoadBalancer www");
  assert.equal(await section(page, "Result").getByRole("heading").first().innerText(), "Exposure of VPC shop");
  assert.equal(cli("export"), before);
});

scenario("a note replaces the addresses of a tier that no guest has", "#/plan", async (page) => {
  const inVPC = (kind, name, spec) => resource(kind, { name, vpc: "groups" }, spec);
  const items = [
    resource("VPC", { name: "groups" }, { cidrs: ["10.70.0.0/16"] }),
    inVPC("Tier", "app", { cidrs: ["10.70.1.0/24"], acl: "default-allow" }),
    inVPC("Tier", "data", { cidrs: ["10.70.2.0/24"], acl: "default-allow" }),
    inVPC("SecurityGroup", "app", { rules: [{ protocol: "tcp", ports: [8080] }] }),
    inVPC("SecurityGroup", "db", { rules: [{ protocol: "tcp", ports: [5432], securityGroups: ["app"] }] }),
    inVPC("Attachment", "app-1", { tier: "app", securityGroups: ["app"] }),
    inVPC("Attachment", "db-1", { tier: "data", securityGroups: ["db"] }),
    inVPC("Expectation", "private", { from: "outside", to: "group/db", expect: "deny" }),
  ];
  const note = "not listed: the traffic of a guest that is added later without security groups";
  const changes = section(page, "Reachability in VPC groups");
  await preview(page, ...items);
  await see(changes, note);
  const ends = await changes.locator("td:nth-child(2), td:nth-child(3)").allInnerTexts();
  assert.deepEqual(ends.slice(0, 2), ["outside", "group/app"]);
  assert.deepEqual(new Set(ends), new Set(["outside", "group/app", "group/db", "group/app, group/db"]));
  const rulesOfFirst = await changes.locator("td:last-child").first().innerText();
  assert.equal(rulesOfFirst, "Security group app, rule 1"); // without default-allow

  apply(items);
  try {
    const rules = [{ number: 10, protocol: "tcp", ports: [5432] }];
    await preview(
      page,
      inVPC("ACL", "data", { rules, defaults: { ingress: "deny", egress: "allow" } }),
      inVPC("Tier", "data", { cidrs: ["10.70.2.0/24"], acl: "data" }),
    );
    await see(changes, "Nothing opens or closes for the existing guests.");
    await see(changes, note);

    await page.goto(`${server.url}/#/vpcs/groups/reach`);
    await see(page, note);
    const names = ["outside", "app[app]", "data[db]"];
    assert.deepEqual(await page.getByRole("rowheader").allInnerTexts(), names);
    assert.deepEqual(await page.locator("th[scope=col]").allInnerTexts(), names);
    await link(page, "outside to data[db]: none").waitFor();
    apply([inVPC("Attachment", "plain", { tier: "data" })]);
    await link(page, "outside to data: all").waitFor();
    await link(page, "outside to app: all").waitFor({ state: "detached" }); // all guests of app still have groups

    await link(page, "Resources").click();
    await link(row(section(page, "Expectations"), "group/db"), "private").click();
    await see(details(page).locator("dl"), /From\s*outside\s*To\s*group\/db/);
  } finally {
    cli("delete", "vpc", "groups", "--cascade", "--yes");
  }
});

// A real VPC of this size would only make the test slow.
scenario("a long plan hides neither traffic from outside nor what closes", "#/plan", async (page) => {
  const outside = { kind: "outside" };
  const tiers = Array.from({ length: 110 }, (_, i) => ({ kind: "tier", name: `t${i}` }));
  const inbound = tiers.map((to) => ({ from: outside, to, traffic: "all", parts: [] }));
  const line = (effect, from, to) => ({ effect, from: [from], to: [to], trafficText: "all" });
  const fromOutside = tiers.map(({ name }) => line("opens", "outside", name));
  const inside = tiers.slice(0, 5).map(({ name }) => line("opens", name, "db"));
  const exposure = { lines: [...fromOutside, line("closes", "outside", "old")] };
  const lines = [...fromOutside, ...inside, line("closes", "app", "db")];
  const reach = { opens: [], closes: [], replies: [], lines, exposure };
  await page.route("**/v1/plan?*", (route) => route.fulfill({ json: { vpcs: [{ vpc: "shop", changes: [], reach }] } }));
  await preview(page, resource("VPC", { name: "shop" }, {}));
  const changes = section(page, "Reachability in VPC shop");
  await see(changes, "Show more (5 remaining)");
  assert.deepEqual(await changes.locator("td:nth-child(2)").allInnerTexts(), [...Array(110).fill("outside"), "app"]);
  await seeCount(row(section(page, "Exposure of VPC shop"), "opens"), 110);
  await seeCount(row(section(page, "Exposure of VPC shop"), "closes"), 1);

  await page.route("**/v1/reach?*", (route) => route.fulfill({ json: { vpcs: [{ vpc: "shop", paths: inbound }] } }));
  await page.goto(`${server.url}/#/vpcs/shop/reach?rows=outside`);
  await see(page, "Not shown: 47 more destinations with traffic from outside.");
  await seeCount(link(page, /^outside to t\d+: all$/), 63);
});

// The tests in wire use real packets, but OVN's rate limit makes them too slow to fill the list.
scenario("the list of drops is bounded and adds up losses", "#/vpcs/shop/topology", async (page) => {
  const newDrop = (port) => ({
    time: new Date(port * 1000).toISOString(),
    chassis: "hv1",
    tier: "db",
    direction: "egress",
    source: "2001:db8::1",
    destination: "2001:db8::2",
    protocol: "udp",
    destinationPort: port,
    action: "deny",
    reason: "a rule that no longer exists",
  });
  await page.route("**/drops?*", (route) => {
    const after = Number(new URL(route.request().url()).searchParams.get("after"));
    const items = after < 600 ? Array.from({ length: 300 }, (_, i) => newDrop(after + i + 1)) : [];
    const lost = after < 600 ? [{ chassis: "hv1", reason: "overflow", count: 7 }] : [];
    return route.fulfill({ json: { items, lost, logDenied: true, cursor: String(after + items.length) } });
  });
  await link(page, "Drops").click();
  await see(page.locator("tbody tr").first(), "[2001:db8::2]:600");
  await see(page.locator("tbody tr").first(), "a rule that no longer exists");
  await see(page, "Show more (400 remaining)");
  await see(page, "replaced 14 packets of chassis hv1");
});

scenario(
  "a link to a rule of a built-in ACL marks it",
  "#/vpcs/shop/topology?select=ACL/default-deny&rule=egress/default",
  async (page) => {
    await see(details(page).locator("section", { has: page.locator(".marked") }), "ACL default-deny: egress");
    await see(details(page).locator(".marked"), "unknown"); // no hypervisor has the rule
  },
);

scenario("history shows a new revision and its diff", "#/vpcs/shop/history", async (page) => {
  await see(page, "create Tier web");
  cli("patch", "tier", "shop/admin", "--set=acl=default-deny", "-m", "Lock the door");
  await see(details(page), "Lock the door");
  await see(page.locator("del"), "acl: admin");
  await see(page.locator("ins"), "acl: default-deny");
  await link(page, /^Revision 1/).click();
  await see(page, "create Tier web");
});

scenario("a change whose rollback has failed is still in effect", "#/plan", async (page) => {
  const unconfirmed = { vpc: "shop", number: 1, until: "2020-06-15T12:00:00Z", manager: "cli", id: "x" };
  const entries = [{ number: 1, time: "2020-06-15T11:00:00Z", manager: "cli", operation: "apply", summary: "+1 vpc" }];
  await page.route("**/vpcs/shop/history", (route) => route.fulfill({ json: { vpc: "shop", entries, unconfirmed } }));
  await page.goto(`${server.url}/#/`);
  await link(page, "unconfirmed change still in effect").click();
  await see(page, "Revision 1 is still in effect, although it was not confirmed");
});

// This adds revisions, so it must follow the scenario for the history.
scenario("trace accepts services and ADDRESS:PORT, and shows notes", "#/vpcs/shop/trace", async (page) => {
  const forward = { ports: [2222], targetPorts: [22], attachment: "app-1" };
  apply([resource("PortForward", { name: "ssh", vpc: "shop" }, forward)]);
  await page.getByLabel("From", { exact: true }).fill("198.51.100.7");
  const destinations = [
    ["www", "via LoadBalancer www (203.0.113.50)", "tcp 443 from port"],
    ["floatingip/bastion", "via FloatingIP bastion (203.0.113.21)", "attachment bastion is down"],
    ["ssh", "via PortForward ssh (203.0.113.10)", "tcp 2222 from port"],
    ["203.0.113.21:22", "via FloatingIP bastion (203.0.113.21)", "tcp 22 from port"],
  ];
  for (const [to, ...texts] of destinations) {
    await page.getByLabel("To", { exact: true }).fill(to);
    await page.keyboard.press("Enter");
    for (const text of texts) await see(details(page), text);
  }
  cli("delete", "portforward", "shop/ssh");

  await link(page, "Topology").click();
  await card(page, "Load balancer www").click();
  await link(details(page), "Trace to here").click();
  await card(page, "External network public").click();
  await see(details(page), "tcp 443 from port");
});

scenario("topology follows changes", "#/vpcs/shop/topology?select=Attachment/web-3", async (page) => {
  await see(details(page), "10.10.1.13");
  const viewport = () => page.locator(".react-flow__viewport").getAttribute("style");
  await page.getByRole("button", { name: "Zoom in" }).click();
  const zoomed = await viewport();
  apply([
    resource("Tier", { name: "cache", vpc: "shop" }, { cidrs: ["10.10.4.0/24"] }),
    resource("Attachment", { name: "cache-1", vpc: "shop" }, { tier: "cache" }),
  ]);
  await link(diagram(page), /^Attachment cache-1/).waitFor();
  cli("delete", "attachment", "shop/web-3");
  await link(diagram(page), /^Attachment web-3/).waitFor({ state: "detached" });
  await see(details(page), "This resource does not exist.");
  assert.equal(await viewport(), zoomed);
});

scenario("a view shows a change that happens while it loads", "#/vpcs/shop/topology", async (page) => {
  let requests = 0;
  await page.route("**/history", (route) => requests++ > 0 && route.continue()); // the first request hangs
  await Promise.all([page.waitForRequest("**/history"), link(page, "History").click()]);
  cli("patch", "tier", "shop/admin", "--set=acl=admin", "-m", "Unlock the door");
  await see(details(page), "Unlock the door");
});

scenario("the matrix follows changes in a peer", "#/vpcs/monitoring/reach", async (page) => {
  await link(page, /peer.shop: tcp 9100 to/).waitFor();
  cli("acl", "rule", "add", "shop/app", "--protocol=tcp", "--ports=9200");
  await link(page, /peer.shop: tcp 9100, 9200 to/).waitFor();
});

/** newConnection returns an established TCP connection. An endpoint is an address, or an attachment such as "web-1". */
function newConnection(client, server, port, fields) {
  const newEndpoint = (text) =>
    text.includes("-") ? { address: "10.10.2.11", attachment: text, tier: text.split("-")[0] } : { address: text };
  const endpoints = { client: newEndpoint(client), server: newEndpoint(server) };
  return { ...endpoints, protocol: "tcp", port, state: "established", lastSeen: new Date().toISOString(), ...fields };
}

// The tests in wire use real packets, but their lab has no peer, private gateway or scan.
scenario("topology draws connections between its cards", "#/vpcs/shop/topology", async (page) => {
  const items = [
    newConnection("198.51.100.1", "web-1", 443),
    newConnection("198.51.100.2", "web-2", 443, { client: { address: "198.51.100.2", merged: true } }),
    newConnection("web-1", "app-1", 8080, { via: "10.10.2.20:8080" }),
    newConnection("web-2", "app-2", 8080),
    newConnection("app-1", "web-1", undefined, { protocol: "icmp", icmpType: 8 }),
    newConnection("10.20.1.11", "app-1", 9100),
    newConnection("app-1", "172.20.0.5", 514, { protocol: "udp", state: "unconfirmed" }),
    newConnection("192.168.200.7", "app-2", 22),
    newConnection("172.20.7.1", "app-2", 22), // a Route takes this prefix from the gateway
    newConnection("203.0.113.21", "web-2", 80), // a floating IP
    ...[1, 2, 3, 4, 5, 6, 7].map((port) => newConnection("db-1", "db-2", port)),
    newConnection("web-1", "db-1", 5432, { state: "failed" }),
  ];
  const coverage = {
    logConnections: true,
    since: "2020-06-15T12:00:00Z",
    unanswered: [{ chassis: "hv2", reason: "it has no agent" }],
    gaps: [{ reason: "stopped", message: "no guest is running for bastion" }],
  };
  await page.route("**/connections?*", (route) => route.fulfill({ json: { items, coverage } }));
  const corporate = {
    physicalNetwork: "physnet2",
    cidrs: ["192.168.200.0/24"],
    pools: ["192.168.200.10-192.168.200.20"],
  };
  const gateway = { network: "corporate", type: "private", snat: true, routes: [{ destination: "172.20.0.0/16" }] };
  apply([
    resource("ExternalNetwork", { name: "corporate" }, { ...corporate, chassis: ["hv1"] }),
    resource("Gateway", { name: "office", vpc: "shop" }, gateway),
    resource("Attachment", { name: "vpn", vpc: "shop" }, { tier: "admin", allowedAddresses: ["172.20.7.0/24"] }),
    resource(
      "Route",
      { name: "vpn", vpc: "shop" },
      { destination: "172.20.7.0/24", nextHops: [{ attachment: "vpn" }] },
    ),
  ]);
  cli(...(await page.getByText(/^ovn-vpc patch/).innerText()).split(" ").slice(1));

  const panel = section(page, "Connections");
  const expected = [
    ["Gateway/internet", "Tier/web"],
    ["Tier/web", "Tier/app"],
    ["Tier/app", "Tier/web"],
    ["Peering/monitoring", "Tier/app"],
    ["Tier/app", "Gateway/office"],
    ["Gateway/office", "Tier/app"],
    ["Tier/admin", "Tier/app"],
    ["VPC/shop", "Tier/web"],
    ["Tier/db", "Tier/db"],
  ];
  for (const [from, to] of expected) await arrow(page, from, to).waitFor();
  await seeCount(arrows(page), expected.length);
  await see(panel, "tcp 1, tcp 2, tcp 3, tcp 4, tcp 5 and 2 more");
  await see(panel, /^Recorded since .*2020/);
  await see(panel, "No answer from chassis hv2");
  await see(panel, "no guest is running for bastion");
  assert.doesNotMatch(await panel.innerText(), /Complete|5432/);

  await link(diagram(page), /^Attachment web-1/).click();
  await seeCount(arrows(page), 3);
  await see(row(panel, "tcp 8080"), "via 10.10.2.20:8080");
  await see(row(panel, "app-1"), "icmp type 8");
  await panel.getByText("1 failed attempt").click();
  await see(row(panel.locator("details"), "db-1"), "tcp 5432");
  await card(page, "Private gateway office").click();
  await see(row(panel, "udp 514"), "unconfirmed");
  await card(page, "Gateway internet").click();
  await see(row(panel, "web-2"), "outside");

  items.length = 0;
  for (let i = 1; i <= 23; i++) items.push(newConnection(`198.51.100.${i}`, "web-1", 443));
  await page.reload();
  await see(panel, "Select the router to see the other 3.");
  cli("delete", "route", "shop/vpn");
  cli("delete", "attachment", "shop/vpn");
  cli("delete", "gateway", "shop/office");
  cli("delete", "external-network", "corporate");
});

scenario("a gateway is unknown without the southbound database", "#/vpcs/shop/topology", async (page) => {
  await see(card(page, "Gateway internet"), /^down$/);
  await server.kill();
  await server.start("--sb=");
  await card(page, "Gateway internet").click();
  await see(details(page), "reason: the southbound database is not available");
  await see(card(page, "Gateway internet").locator(".badge.idle"), "unknown");
  await seeStatesOfGet(page, "shop", "--sb=");
});

scenario("rules work without hits and drops", "#/vpcs/shop/topology?select=ACL/db", async (page) => {
  await see(details(page), /Hits are not available: .*southbound/);
  await see(row(details(page), "reject"), "tcp 5432 from tier web");
  assert.equal(await page.getByText("Hits", { exact: true }).count(), 0);
  await link(page, "Drops").click();
  await see(page.getByRole("alert"), "southbound");
});

scenario("topology and plan say that they cannot read connections", "#/vpcs/shop/topology", async (page) => {
  await see(section(page, "Connections").getByRole("alert"), "southbound");
  await link(page, "Plan").click();
  await page.getByLabel("YAML documents").fill(JSON.stringify(resource("ACL", { name: "web", vpc: "shop" }, {})));
  await page.keyboard.press("Control+Enter");
  await see(page, "Changes in VPC shop");
  await page.getByLabel("Check recorded connections").check();
  await see(section(page, "Result"), "southbound");
  cli("patch", "vpc", "shop", "--set", "logConnections=false");
});

scenario(
  "every page of a tenant has a banner while the southbound database is down",
  "#/vpcs/monitoring/topology",
  async (page) => {
    const socket = `${process.env.WORK_DIR}/sb`; // it does not exist yet
    await server.kill();
    await server.start(`--sb=unix:${socket}`);
    const banner = page.locator(".banner", { hasText: "The southbound database is not available." });
    await banner.waitFor();
    await see(page.locator(".tabs .badge.bad"), "states unknown");
    for (const name of ["Overview", "Search", "Plan"]) {
      await link(page, name).click();
      await page.locator("[aria-current=page]", { hasText: name }).waitFor();
      assert.ok(await banner.isVisible(), name);
    }

    symlinkSync(process.env.OVN_SB_DB.replace("unix:", ""), socket);
    await page.goto(`${server.url}/#/vpcs/monitoring/topology`);
    await see(page.locator(".tabs"), "live");
    assert.equal(await banner.count(), 0);
  },
  tokens.tenant,
);

scenario("a banner says that ovn-northd has failed", "#/vpcs/shop/topology", async (page) => {
  await page.route("**/v1/southbound", (route) => route.fulfill({ json: { state: "stale" } }));
  await page.reload();
  await see(page.locator(".banner"), "ovn-northd has failed");
  await see(page.locator(".tabs .badge.bad"), "changes wait");
});

scenario("console recovers from a server restart", "#/vpcs/shop/topology", async (page) => {
  await card(page, "Tier cache").waitFor();
  await server.kill();
  await see(page.getByRole("alert"), "Disconnected");
  await see(page.locator(".tabs"), "disconnected");
  await card(page, "Tier cache").waitFor(); // the last state stays visible
  cli("delete", "tier", "shop/cache", "--cascade");
  await server.start();
  await card(page, "Tier cache").waitFor({ state: "detached" });
  await see(page.locator(".tabs"), "live");
  await page.getByRole("alert").waitFor({ state: "detached" });
});

scenario(
  "a tenant sees only its own VPCs",
  "",
  async (page) => {
    await see(row(page, "monitoring"), "0 of 1 attachment up");
    assert.doesNotMatch(await page.innerText("main"), /shop/);
    await link(page, "Search").click();
    await searchFor(page, ".1.11");
    await link(page, "prometheus").waitFor();
    assert.doesNotMatch(await page.innerText("main"), /web-1/);
    await page.goto(`${server.url}/#/vpcs/monitoring/trace?from=prometheus&to=10.10.2.11&traffic=22`);
    await see(details(page), "denied by VPC shop");
    assert.doesNotMatch(await page.innerText("main"), /app-1|ACL app/);
    await page.goto(`${server.url}/#/vpcs/shop/topology`);
    await see(page, 'Forbidden: the role viewer is required in VPC "shop"');

    await page.getByRole("button", { name: "Sign out" }).click();
    await page.getByLabel("API token").waitFor();
    assert.equal(page.url(), `${server.url}/#/`);
    await signIn(page, "ovt_wrong");
    await see(page, "The server rejected the token.");
    await signIn(page, tokens.none);
    await link(page, "Overview").click();
    await see(page, "There are no VPCs that you can view.");
  },
  tokens.tenant,
);

scenario("HTML in specs is shown as text", "", async (page) => {
  const html = "<img id=injected src=x onerror=alert(1)>";
  assert.throws(
    () => apply([resource("VPC", { name: "html", labels: { note: html } }, { cidrs: ["10.9.0.0/16"] })]),
    /invalid label value/,
  );
  const metadata = { description: html, labels: { note: "plain" }, annotations: { note: html } };
  const acl = resource(
    "ACL",
    { name: "html", vpc: "html", ...metadata },
    { rules: [{ number: 1, description: html }] },
  );
  apply([resource("VPC", { name: "html", ...metadata }, { cidrs: ["10.9.0.0/16"] }), acl], "-m", html);
  const expectText = async (text) => {
    await see(page.getByRole("main"), text);
    assert.equal(await page.locator("#injected").count(), 0);
  };
  await expectText(html);
  await page.goto(`${server.url}/#/vpcs/html/topology?select=ACL/html`);
  await expectText("note=plain");
  await expectText(`note: ${html}`);
  await page.goto(`${server.url}/#/vpcs/html/history`);
  await expectText(`description: ${html}`);
  await page.goto(`${server.url}/#/vpcs/html/topology?select=${encodeURIComponent(html)}`);
  await expectText("This resource does not exist.");
  await link(page, "Plan").click();
  await page
    .getByLabel("YAML documents")
    .fill(JSON.stringify(resource("VPC", { name: "x", labels: { note: html } }, {})));
  await page.keyboard.press("Control+Enter");
  await expectText(`invalid label value "${html}"`);
  await page.goto(`${server.url}/#/vpcs/nosuch/topology`);
  await expectText("VPC nosuch does not exist.");
});

scenario("drift and an unresponsive chassis are reported", "#/vpcs/shop/drift", async (page) => {
  await see(page, "No drift.");
  run("ovn-nbctl", ["--wait=sb", "acl-del", "shop/db"]);
  run("ovn-nbctl", "--wait=sb acl-add shop/app to-lport 31000 tcp allow".split(" "));
  await page.getByRole("button", { name: "Check again" }).click();
  await see(row(page, "missing"), "shop/db");
  await page.goto(`${server.url}/#/vpcs/shop/trace?from=web-1&to=db-1`);
  await link(details(page), "Show the drift").waitFor();

  // No ovn-controller runs for this chassis.
  run("ovn-sbctl", "chassis-add hv9 geneve 192.0.2.9 -- create Chassis_Private name=hv9".split(" "));
  run("ovn-sbctl", "lsp-bind shop/web-1 hv9 -- set Port_Binding shop/web-1 up=true".split(" "));
  cli("get", "chassis"); // the console does not probe
  await link(page, "Overview").click();
  await see(row(page, "The online shop"), /\d+ findings/);
  await see(row(page, "The online shop"), "1 unmanaged row");
  await see(row(page, "geneve 192.0.2.9"), "unresponsive");
  await see(row(page, "The online shop"), "1 attachment unresponsive");
  await link(page, "shop").click();
  await member(page, "Attachment web-1, unresponsive").waitFor();
  await link(page, /^Drift \d+$/).waitFor();
  await see(card(page, "Tier db"), "drift");
  assert.doesNotMatch(await card(page, "Tier web").innerText(), /drift/);
  await see(page.locator(".card.failing"), "web-1");
  await seeProblem(page, "web-1", "unresponsive", 'chassis "hv9" is unresponsive');
  await seeStatesOfGet(page, "shop");
});

// The previous scenarios have left drift, a failing chassis and a history, so that the views have something to show.
scenario("axe-core finds nothing serious in any view", "#/plan", async (page) => {
  const drop = {
    time: "2020-06-15T12:00:00Z",
    chassis: "hv9",
    tier: "db",
    attachment: "db-1",
    direction: "ingress",
    source: "10.10.1.11",
    destination: "10.10.3.11",
    protocol: "tcp",
    destinationPort: 5432,
    action: "reject",
    by: [{ acl: "db", direction: "ingress", rule: 20, action: "reject" }],
  };
  await page.route("**/drops?*", (route) => {
    const items = route.request().url().includes("after=") ? [] : [drop];
    return route.fulfill({ json: { items, cursor: "1" } });
  });
  await preview(page, resource("ACL", { name: "web", vpc: "shop" }, { rules: [{ number: 10 }, { number: 20 }] }));
  // Each path is followed by the parts of its view that arrive last.
  const drift = link(page, /^Drift \d+$/);
  const network = card(page, "External network public").getByText("203.0.113.0/24");
  const hits = details(page).getByText("Hits", { exact: true });
  const views = [
    ["plan", row(page, "opens")],
    ["", page.getByText(/\d+ findings/), row(page, "geneve 192.0.2.9"), row(page, "Datapaths"), row(page, "3 of 51")],
    ["search?q=web", row(page, "web-1")],
    ["chassis?name=hv9", page.getByText("geneve 192.0.2.9"), row(page, "web-1")],
    ["vpcs/shop/topology", drift, network, section(page, "Problems")],
    ["vpcs/shop/topology?select=Tier/db&q=db", hits, page.locator(".card.faded")],
    ["vpcs/shop/resources", section(page, "Load balancers")],
    ["vpcs/shop/reach?from=app&to=db", hits, page.locator("td.inbound")],
    ["vpcs/shop/exposure", row(page, "Load balancer www")],
    ["vpcs/shop/trace?from=outside&to=www", network, page.locator(".callout.good")],
    ["vpcs/shop/trace?from=web-2&to=app-1&traffic=udp/53", page.locator(".callout.bad")],
    ["vpcs/shop/drops", row(page, "db-1"), page.getByText("Path", { exact: true })],
    ["vpcs/shop/history", page.locator("ins, del")],
    ["vpcs/shop/drift", row(page, "missing")],
  ];
  const violations = [];
  for (const [path, ...parts] of views) {
    await page.goto(`${server.url}/#/${path}`);
    for (const part of parts) await part.first().waitFor();
    violations.push(...(await findViolations(page)));
  }
  await page.getByRole("button", { name: "Sign out" }).click();
  await page.getByLabel("API token").waitFor();
  violations.push(...(await findViolations(page)));
  assert.deepEqual(violations, []);
});

scenario("a chassis lists its guests", "#/vpcs/shop/topology?select=Attachment/web-1", async (page) => {
  run("ovn-sbctl", ["lsp-bind", "monitoring/prometheus", "hv9"]);
  await link(details(page), "hv9").click();
  await see(page.locator("dl"), "geneve 192.0.2.9");
  await see(row(page, "web-1"), "shop");
  await see(row(page, "prometheus"), "monitoring");
  await seeCount(page.locator("tbody tr"), 2);

  await page.getByRole("button", { name: "Sign out" }).click();
  await signIn(page, tokens.tenant);
  await page.goto(`${server.url}/#/chassis?name=hv9`);
  await see(page, "This page shows only your VPCs.");
  await see(row(page, "prometheus"), "10.20.1.11");
  await seeCount(page.locator("tbody tr"), 1);
});

scenario("topology follows the server's drift checks", "#/vpcs/shop/topology", async (page) => {
  await see(card(page, "Tier db"), "drift");
  await server.kill();
  await server.start("--drift-interval=1s");
  await page.reload();
  await link(page, /^Drift \d+$/).waitFor();
  cli("drift", "--repair", "--vpc", "shop");
  await link(page, "Drift 1").waitFor(); // the unmanaged row, which opens the tier
  await see(card(page, "Tier app"), "drift");

  // With this many VPCs, the overview relies on the server's checks.
  const spares = Array.from({ length: 9 }, (_, i) => resource("VPC", { name: `a${i}` }, { cidrs: ["10.9.0.0/16"] }));
  apply(spares);
  run("ovn-nbctl", ["lsp-del", "external.public/localnet"]);
  await link(page, "Overview").click();
  const first = page.locator("tbody tr").first();
  await see(first.locator(".badge.bad"), "affects traffic");
  await see(first.locator(".badge.bad"), "drift in ExternalNetwork public");
  await see(page, /The shared resources.* had drift .* can affect traffic/);
  await see(row(page, "a0"), "in sync");

  run("ovn-nbctl", "acl-del shop/app to-lport 31000 tcp".split(" "));
  await page.getByRole("button", { name: "Sign out" }).click();
  await signIn(page, tokens.shop);
  await link(page, "drift in ExternalNetwork public").click();
  await see(page, "This VPC uses ExternalNetwork public, which has drift");
  assert.doesNotMatch(await page.innerText("main"), /No drift|localnet/);
  await link(page, "Topology").click();
  await see(card(page, "External network public"), "drift");
  await see(row(section(page, "Problems"), "External network"), "drift");

  cli("drift", "--repair");
  await link(page, "Drift").waitFor();
  await diagram(page).getByText("drift").waitFor({ state: "detached" });
  await server.kill();
  await server.start();
});

scenario("a failed uplink is reported", "", async (page) => {
  const [chassis] = JSON.parse(cli("get", "external-network", "public", "-o", "json")).spec.chassis;
  run("ovn-sbctl", ["chassis-add", chassis, "geneve", "192.0.2.8"]); // without a bridge mapping
  run("ovn-sbctl", ["lsp-bind", "cr-shop/gateway.internet/gw", chassis]);
  await page.reload();
  await see(row(page, "geneve 192.0.2.8"), "public: no-mapping");
  await see(row(page, "The online shop"), "1 gateway down");
  await link(page, "shop").click();
  await seeProblem(page, "internet", "down", "has no bridge mapping");
  await see(card(page, "Gateway internet"), `on chassis ${chassis}`);
  await card(page, "External network public").click();
  await see(details(page).locator(".badge.bad"), readTable("external-network", "public")[0].UPLINKS);
  await seeStatesOfGet(page, "shop");
  await link(page, "Overview").click();
  await link(page, chassis).click();
  await see(row(section(page, "Gateways"), "internet"), `${chassis} (no-mapping)`);
  run("ovn-sbctl", ["chassis-del", chassis]);
});

scenario("every state has the words of get", "", async (page) => {
  const add = (kind, name, spec) => resource(kind, { name, vpc: "states" }, spec);
  const listeners = [{ port: 80 }];
  apply(
    [
      resource("VPC", { name: "states" }, { cidrs: ["10.60.0.0/16"], dns: { enabled: true } }),
      add("Tier", "t", { cidrs: ["10.60.1.0/24"] }),
      add("Gateway", "gw", { network: "public" }),
      add("Peering", "link", { peer: "shop" }),
      add("Attachment", "running", { tier: "t" }),
      add("Attachment", "stopped", { tier: "t" }),
      add("Attachment", "off", { tier: "t", enabled: false }),
      add("Attachment", "tap", { tier: "t", chassis: "hv1", plug: { type: "tap" } }),
      add("Attachment", "moving", { tier: "t", chassis: "hv1", migratingTo: "hv2" }),
      add("FloatingIP", "spare", {}),
      add("FloatingIP", "used", { attachment: "running" }),
      add("LoadBalancer", "lb", {
        scheme: "public",
        listeners,
        backends: ["running", "tap", "stopped"],
        healthCheck: {},
      }),
    ],
    "--wait=sb",
  );
  const sbctl = (command) => run("ovn-sbctl", command.split(" "));
  // With this nb_cfg, the chassis has answered every probe.
  sbctl("chassis-add hv1 geneve 192.0.2.1 -- create Chassis_Private name=hv1 nb_cfg=1000000");
  sbctl("set Chassis hv1 other_config:ovn-bridge-mappings=physnet1:br-ex");
  for (const port of ["states/running", "states/tap", "states/moving", "cr-states/gateway.gw/gw"])
    sbctl(`lsp-bind ${port} hv1 -- set Port_Binding ${port} up=true`);
  run("ovn-nbctl", ["--wait=sb", "sync"]); // ovn-northd keeps a backend offline until it sees the binding
  const monitorOf = (port) => sbctl(`--bare --columns=_uuid find Service_Monitor logical_port=${port}`).trim();
  sbctl(`set Service_Monitor ${monitorOf("states/running")} status=online`);
  sbctl(`clear Service_Monitor ${monitorOf("states/tap")} status`);

  const chassis = readTable("chassis");
  await page.reload();
  for (const { NAME, LIVENESS } of chassis) await see(row(page, NAME).locator(".badge"), LIVENESS);
  await see(row(page, "10.60.0.0/16"), "3 of 5 attachments up");
  await see(row(page, "10.60.0.0/16").locator(".badge.bad"), "1 backend unhealthy");
  await see(row(page, "10.60.0.0/16").locator(".badge.idle"), "1 peering pending");
  await link(page, "states").click();
  await seeProblem(page, "states", "DNS agents missing", "missing on hv1");
  await see(card(page, "Gateway gw").locator(".badge.good"), "up");
  assert.deepEqual(await seeStatesOfGet(page, "states"), [
    ...["migrating", "disabled", "up", "down", "plugged"],
    "up",
    ...["held", "assigned"],
    "1 healthy, 1 unhealthy, 1 unknown",
    "pending",
  ]);

  const hungAgent = createServer((socket) => socket.resume().on("error", () => {})).listen(0, "127.0.0.1");
  await once(hungAgent.unref(), "listening");
  const announcement = `ovn-vpc-agent=default:dns@http://127.0.0.1:${hungAgent.address().port}`;
  sbctl(`set Chassis hv1 other_config:ovn-cms-options="${announcement}"`);
  await link(page, "Topology").click();
  await seeProblem(page, "states", "DNS agents silent", "does not answer on hv1");
  await link(page, "Overview").click();
  await see(row(page, "10.60.0.0/16").locator(".badge.bad"), "1 DNS agent silent");
  await see(row(page, "geneve 192.0.2.1").locator(".badge.bad"), "agent: silent");
  sbctl("chassis-del hv1");
  hungAgent.close();
  cli("delete", "vpc", "states", "--cascade", "--yes");
});

scenario("the matrix uses the width of the window", "#/vpcs/wide/reach", async (page) => {
  const names = ["frontend", "backend", "database", "cache", "queue", "search", "monitoring", "management", "backup"];
  const rules = [
    { protocol: "tcp", ports: [22, 80, 443, 5432, 8080, 9100] },
    { protocol: "udp", ports: [53, 123] },
  ];
  apply([
    resource("VPC", { name: "wide" }, { cidrs: ["10.70.0.0/16"] }),
    resource("ACL", { name: "services", vpc: "wide" }, { rules }),
    ...names.map((name, i) => resource("Tier", { name, vpc: "wide" }, { cidrs: [`10.70.${i}.0/24`], acl: "services" })),
  ]);
  await page.setViewportSize({ width: 1440, height: 900 });
  await link(page, /^backup to frontend: tcp 22, .*123$/).waitFor();
  const matrix = page.locator(".matrix");
  assert.ok((await matrix.boundingBox()).width >= 1400);
  assert.ok(await matrix.evaluate((e) => e.scrollWidth <= e.clientWidth), "a column is cut off");
  const countCutOff = (texts) =>
    texts.filter((e) => e.scrollHeight > e.clientHeight || e.scrollWidth > e.clientWidth).length;
  assert.equal(await matrix.locator("a span").evaluateAll(countCutOff), 0);

  const cell = link(page, /^frontend to outside:/);
  await cell.click();
  const [panel, selected] = [await details(page).boundingBox(), await cell.boundingBox()];
  assert.ok(selected.x + selected.width <= panel.x, "the panel hides the selected cell");
  await link(details(page), "Close").click();
  await details(page).waitFor({ state: "detached" });
});

/** measureTopology runs in the page. It returns the smallest font size on the screen, and the cards with a flaw. */
function measureTopology() {
  const canvas = document.querySelector(".diagram").getBoundingClientRect();
  const zoom = new DOMMatrix(document.querySelector(".react-flow__viewport").style.transform).a;
  const texts = [...document.querySelectorAll(".card :is(.caption, .name, .muted)")];
  const fontSize = zoom * Math.min(...texts.map((text) => parseFloat(getComputedStyle(text).fontSize)));

  const linePoints = [...document.querySelectorAll(".react-flow__edge-path")].flatMap((line) => {
    const points = Array.from({ length: line.getTotalLength() / 8 }, (_, i) => line.getPointAtLength(8 * i));
    return points.map((point) => point.matrixTransform(line.getScreenCTM()));
  });
  const isInside = (box, { x, y }) => x > box.left + 1 && x < box.right - 1 && y > box.top + 1 && y < box.bottom - 1;
  const overlap = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;

  const flaws = [];
  const nodes = [...document.querySelectorAll(".react-flow__node")];
  for (const node of nodes) {
    const box = node.getBoundingClientRect();
    const others = nodes.filter((other) => other !== node).map((other) => other.getBoundingClientRect());
    const isInView = isInside(canvas, box) && isInside(canvas, { x: box.right, y: box.bottom });
    if (!isInView) flaws.push(`${node.dataset.id} is out of view`);
    if (others.some((other) => overlap(box, other))) flaws.push(`${node.dataset.id} overlaps another card`);
    if (linePoints.some((point) => isInside(box, point))) flaws.push(`a line runs through ${node.dataset.id}`);
  }
  return { fontSize, flaws };
}

scenario("topology is readable with eight tiers", "", async (page) => {
  const add = (kind, name, spec) => resource(kind, { name, vpc: "eight" }, spec);
  const addPublic = (name, ports, backends) =>
    add("LoadBalancer", name, {
      scheme: "public",
      floatingIP: "lb",
      listeners: ports.map((port) => ({ port })),
      backends,
    });
  const items = [
    resource("VPC", { name: "eight" }, { cidrs: ["10.80.0.0/16"] }),
    add("Gateway", "internet", { network: "public" }),
    add("FloatingIP", "lb", {}),
    addPublic("https", [443], ["vm-0-0", "vm-1-0"]),
    addPublic("ssh", [2222], ["vm-0-1", "vm-1-1"]),
    addPublic("range", [1026, 80, 1024, 1025], ["vm-2-0"]),
    add("LoadBalancer", "sql", { scheme: "internal", tier: "t7", listeners: [{ port: 5432 }], backends: ["vm-7-0"] }),
  ];
  for (const [t, guests] of [4, 8, 1, 0, 4, 0, 0, 1].entries()) {
    items.push(add("Tier", `t${t}`, { cidrs: [`10.80.${t}.0/24`] }));
    for (let g = 0; g < guests; g++) items.push(add("Attachment", `vm-${t}-${g}`, { tier: `t${t}` }));
  }
  apply(items);
  await page.setViewportSize({ width: 1440, height: 850 });
  await page.goto(`${server.url}/#/vpcs/eight/topology`);
  await see(card(page, "Tier t7"), "1 of 1 attachment down");

  const { fontSize, flaws } = await page.evaluate(measureTopology);
  assert.ok(fontSize >= 10.5, `text of 12 pixels has shrunk to ${fontSize}`);
  assert.deepEqual(flaws, []);
  await see(card(page, "Load balancer range"), "tcp 80, 1024-1026");

  // Only a failing card has the color of a state.
  const kindsWithStateColor = await page.locator(".card:not(.failing)").evaluateAll((cards) => {
    const read = (element, name) => getComputedStyle(element).getPropertyValue(name);
    const stateColors = ["--good", "--warn", "--bad"].map((name) => read(document.body, name));
    return cards.filter((card) => stateColors.includes(read(card, "--kind"))).map((card) => card.className);
  });
  assert.deepEqual(kindsWithStateColor, []);
});

scenario("the theme follows the system and the menu", "", async (page) => {
  const background = () => page.evaluate(() => getComputedStyle(document.documentElement).backgroundColor);
  const light = await background();
  await page.emulateMedia({ colorScheme: "dark" });
  assert.notEqual(await background(), light);
  await page.getByLabel("Theme").selectOption("light");
  await page.reload();
  assert.equal(await background(), light);
});

scenario(
  "/docs browses the API without a token",
  "docs",
  async (page) => {
    await see(page, "Declarative VPCs on OVN");
    await page.locator("#operations-tag-server").click();
    await page.getByText("/healthz").first().click();
    await page.getByRole("button", { name: "Try it out" }).waitFor();
    const { headers } = await fetch(server.url);
    assert.match(headers.get("Content-Security-Policy"), /^default-src 'none'; script-src 'self'; style-src 'self';/);
    await link(page, "Back to the console").click();
    await page.getByLabel("API token").waitFor();
  },
  null,
);

scenario("large tiers collapse", "#/vpcs/large/topology", async (page) => {
  const perTier = Number(process.env.ATTACHMENTS_PER_TIER);
  const items = [resource("VPC", { name: "large" }, { cidrs: ["10.50.0.0/16"] })];
  for (let t = 0; t < 50; t++) {
    items.push(resource("Tier", { name: `t${t}`, vpc: "large" }, { cidrs: [`10.50.${t}.0/24`] }));
    for (let a = 0; a < perTier; a++)
      items.push(resource("Attachment", { name: `vm-${t}-${a}`, vpc: "large" }, { tier: `t${t}` }));
  }
  apply(items);
  await diagram(page).getByText(`${perTier} attachments, 0 up`).nth(49).waitFor();
  await page.getByRole("searchbox").fill("vm-");
  await see(details(page), `${(50 * perTier).toLocaleString("en")} results`);
  assert.ok((await page.locator("*").count()) < 4000);
  await page.getByRole("searchbox").fill("vm-49-7");
  await page.keyboard.press("Enter");
  await see(details(page), "Attachment vm-49-7");
  await member(page, "Attachment vm-49-7, down").click();
});

scenario("many arrows appear only for a selection", "#/vpcs/large/topology", async (page) => {
  const items = Array.from({ length: 49 }, (_, t) => newConnection(`t${t}-1`, `t${t + 1}-1`, 80));
  await page.route("**/connections?*", (route) =>
    route.fulfill({ json: { items, coverage: { logConnections: true } } }),
  );
  cli("patch", "vpc", "large", "--set", "logConnections=true");
  await see(details(page), "Select a tier to see its arrows.");
  assert.equal(await arrows(page).count(), 0);
  await link(section(page, "Connections"), "t8").first().click();
  await seeCount(arrows(page), 2);
});

scenario("search finds a part of a name among many resources", "#/search", async (page) => {
  await searchFor(page, "m-49-7");
  await see(row(page, "vm-49-7"), "large");
  await searchFor(page, "10.50.48.0/24");
  await see(row(page, "vm-48-0"), "large");
});

await test("console", async (t) => {
  try {
    for (const { name, use, ...options } of scenarios)
      await t.test(name, () => withPage({ browser, server, ...options }, use));
  } finally {
    await Promise.all([browser.close(), server.kill()]);
  }
});
