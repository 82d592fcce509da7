// Checks that the console says what the CLI says, and shows no old data as live.
// Run it with "OVN_VPC_TEST_FULL=1 go test ./test/console".
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { apply, cli, createToken, launchBrowser, resource, run } from "./fixture.js";
import { Server, signIn, tokenFile, withPage } from "./fixture.js";
import { card, details, diagram, link, row, section, see, seeCount } from "./locators.js";
import { startProxy } from "./proxy.js";

cli("apply", "-f", "../../hack/console/vpcs.yaml", "--wait=sb");
const tokens = {
  all: createToken("all", "*"),
  tenant: createToken("tenant", "monitoring"),
  revoked: createToken("revoked", "*"),
};
const browser = await launchBrowser({ hasPageCache: true }); // first, so that a failure leaves no server behind
const server = new Server();
await server.start();

const shop = (kind, name, spec) => resource(kind, { name, vpc: "shop" }, spec);
const sbctl = (command) => run("ovn-sbctl", command.split(" "));
const open = (page, path) => page.goto(`${server.url}/#/${path}`);

/** patchResponses changes the JSON of the server's responses to some requests. */
const patchResponses = (page, url, patch) =>
  page.route(url, async (route) => {
    const response = await route.fetch().catch(() => undefined); // the page may close meanwhile
    const json = await response?.json().catch(() => undefined);
    if (json) await route.fulfill({ json: patch(json) });
  });

/** isOnScreen runs in the page. It reports whether the middle of an element is in the window, and not covered. */
function isOnScreen(element) {
  const { left, top, width, height } = element.getBoundingClientRect();
  return element.contains(document.elementFromPoint(left + width / 2, top + height / 2));
}

/** seeOnScreen waits until a user can see an element without scrolling. */
async function seeOnScreen(locator) {
  await locator.page().waitForFunction(isOnScreen, await locator.elementHandle());
}

/** The scenarios run in order, and share the database. */
const scenarios = [];
const scenario = (name, path, use, token = tokens.all) => scenarios.push({ name, path, use, token });

// The package analysis checks the queries of all cells in all examples.
scenario("the trace of a cell agrees with the cell", "#/vpcs/shop/reach", async (page) => {
  const cells = [
    [/^outside to admin.bastion.: tcp 22 from/, "Reachable", "tcp 22 from port"],
    [/^peer.monitoring to app: tcp 9100/, "Reachable", "tcp 9100 from port"],
    ["web to db: none", "Not reachable", "ACL db"],
  ];
  for (const [name, verdict, text] of cells) {
    await open(page, "vpcs/shop/reach");
    await link(page, name).click();
    await link(details(page), "Trace").click();
    await details(page).getByRole("status").getByText(verdict, { exact: true }).waitFor();
    await see(details(page), text);
  }
});

scenario("a cell shows that its replies are dropped", "#/vpcs/shop/reach", async (page) => {
  await link(page, "app to db: tcp 5432").waitFor();
  const tier = shop("Tier", "stateless", { cidrs: ["10.10.8.0/28"], acl: "stateless" });
  const rules = [{ protocol: "tcp", ports: [5432], tiers: ["app"] }];
  apply([shop("ACL", "stateless", { stateless: true, rules, defaults: { egress: "deny" } }), tier]);
  await see(link(page, "app to stateless: tcp 5432 (replies dropped)"), "replies dropped");
  cli("delete", "tier", "shop/stateless");
  cli("delete", "acl", "shop/stateless");
});

const balancedDrop = {
  time: "2020-06-15T12:00:00Z",
  chassis: "hv1",
  tier: "app",
  attachment: "app-2",
  remoteAttachment: "app-1",
  direction: "ingress",
  source: "10.10.2.11",
  destination: "10.10.2.12",
  protocol: "tcp",
  destinationPort: 8080,
  action: "deny",
  by: [{ acl: "app", direction: "ingress", action: "deny" }],
  traceable: true,
};

/** serveDrops answers each new list with the packets that list() returns. The tests in wire use real packets. */
const serveDrops = (page, list) =>
  page.route("**/drops?*", (route) => {
    const items = route.request().url().includes("after=") ? [] : list();
    return route.fulfill({ json: { items, logDenied: true, cursor: "1" } });
  });

scenario("the trace of a drop finds the call to the load balancer", "#/vpcs/shop/topology", async (page) => {
  await serveDrops(page, () => [balancedDrop]);
  await link(page, "Drops").click();
  await link(row(page, "app-2"), "Trace").click();
  await see(details(page), "Not reachable");
  await see(details(page), "via LoadBalancer api");
  await see(diagram(page), "deny: ACL app, ingress default");

  await page.getByLabel("Port").fill("8080");
  await page.keyboard.press("Enter");
  await page.waitForURL(/traffic=8080.*afterNAT=true/);
  await see(details(page), "via LoadBalancer api");
});

scenario("an open list of drops follows a change of the rules", "#/vpcs/shop/topology", async (page) => {
  let drop = { ...balancedDrop, by: [{ acl: "app", direction: "ingress", rule: 10, action: "deny" }] };
  await serveDrops(page, () => [drop]);
  await link(page, "Drops").click();
  await link(page, "ACL app, rule 10").waitFor();
  drop = { ...balancedDrop, by: undefined, reason: "app/rule 10 (before a change)" };
  cli("acl", "rule", "add", "shop/app", "--protocol=tcp", "--ports=9200");
  await see(row(page, "app-2"), "before a change");
});

scenario("old statuses are not live, and stay red", "#/vpcs/shop/topology", async (page) => {
  await page.clock.install(); // before the page starts its timers
  await page.reload();
  await see(page.locator(".tabs"), "live");
  await page.route("**/v1/resources?*", (route) => route.fulfill({ status: 503 }));
  await page.waitForResponse((response) => response.status() === 503);

  // As after a server that hung, the stream times out and starts again.
  await Promise.all([page.waitForResponse("**/v1/watch?*"), page.clock.fastForward(48_000)]);
  await see(page.locator(".tabs"), "as of");
  assert.equal(await card(page, "Gateway internet").locator(".badge.bad").innerText(), "down");

  await page.unroute("**/v1/resources?*");
  await link(page, "Overview").click();
  await see(row(page, "The online shop"), "1 gateway down");
  await page.route("**/v1/resources?*", (route) => route.fulfill({ status: 503 }));
  await page.clock.fastForward(5000);
  await see(row(page, "The online shop"), /^unknown$/);
  await see(row(page, "The online shop").locator(".badge.bad"), "1 gateway down");
});

scenario("connections do not return when the recording starts again", "#/vpcs/shop/topology", async (page) => {
  const end = (tier) => ({ address: "10.10.1.11", attachment: `${tier}-1`, tier });
  const items = [{ client: end("web"), server: end("app"), protocol: "tcp", port: 8080, lastSeen: balancedDrop.time }];
  await page.route("**/connections?*", (route) =>
    route.fulfill({ json: { items, coverage: { logConnections: true } } }),
  );
  cli("patch", "vpc", "shop", "--set=logConnections=true");
  await see(section(page, "Connections"), "tcp 8080");
  cli("patch", "vpc", "shop", "--set=logConnections=false");
  await see(details(page), "Connections are not recorded.");

  await page.route("**/connections?*", () => {}); // without a new answer, only the old rows could be shown
  cli("patch", "vpc", "shop", "--set=logConnections=true");
  await see(section(page, "Connections"), "Loading...");
  cli("patch", "vpc", "shop", "--set=logConnections=false");
});

scenario("drift names its columns, and ends with a repair", "#/vpcs/shop/drift", async (page) => {
  await see(page, "No drift.");
  run("ovn-nbctl", ["lsp-set-enabled", "shop/web-1", "disabled"]);
  await see(row(page, "shop/web-1"), "enabled: false in place of nothing");
  await link(page, "Topology").click();
  await link(page, "Drift 1").waitFor();
  cli("drift", "--repair", "--vpc", "shop");
  await link(page, "Drift").waitFor();
});

scenario("a rule without hits is not called unused without grounds", "#/vpcs/shop/resources", async (page) => {
  const hits = { acl: "db", direction: "ingress", rule: 10, packets: 0, bytes: 0, since: balancedDrop.time };
  const reports = [
    [{ rules: [hits], stopped: 2 }, "none counted"],
    [{ rules: [{ ...hits, recent: true }] }, "none yet"],
    [{ rules: [hits] }, "unused"],
  ];
  for (const [json, label] of reports) {
    await page.route("**/hits", (route) => route.fulfill({ json }));
    await link(section(page, "ACLs"), "db").click();
    await see(row(details(page), "from tier app"), label);
    assert.equal(await page.getByText("No guest is running for 2 attachments").count(), json.stopped ? 1 : 0);
    await link(page, "Resources").click();
  }
});

scenario("unknown guests, unhealthy backends and failed uplinks look so", "", async (page) => {
  sbctl("chassis-add hv1 geneve 192.0.2.1 -- create Chassis_Private name=hv1 nb_cfg=1000000");
  await see(row(page, "geneve 192.0.2.1"), "public: no-mapping");

  await patchResponses(page, "**/v1/chassis?*", ({ items: [hv1] }) => ({
    items: [
      { ...hv1, conditions: [{ type: "tunnel", subject: "hv2", state: "down" }] },
      { ...hv1, name: "hv2", encaps: [], liveness: "unresponsive" },
    ],
  }));
  await patchResponses(page, "**/v1/resources?*", ({ items }) => {
    for (const { kind, metadata, status } of items) {
      if (kind === "Attachment")
        Object.assign(status, { up: true, state: metadata.name === "web-1" ? "up" : "unknown" });
      if (kind === "LoadBalancer") status.backends[0].health = "unhealthy";
    }
    return { items };
  });
  await page.reload();
  await see(row(page, "geneve 192.0.2.1").locator(".badge.idle"), "tunnel to hv2: down");
  await see(row(page, "The online shop"), "1 of 8 attachments up");

  await link(page, "shop").click();
  await see(row(section(page, "Problems"), "External network"), "has no bridge mapping");
  await page.locator(".card.ExternalNetwork.failing").waitFor();
  await card(page, "Load balancer www").click();
  await see(row(details(page).locator("details"), "web-1").locator(".badge.bad"), "unhealthy");
  sbctl("chassis-del hv1");
});

scenario(
  "a tenant's overview has only what the tenant may see",
  "",
  async (page) => {
    await see(row(page, "monitoring"), "0 of 1 attachment up");
    await page.waitForResponse("**/v1/vpcs"); // the first refresh comes seconds after the forbidden requests
    assert.doesNotMatch(await page.innerText("main"), /Forbidden|Chassis|Tunnel keys/);
  },
  tokens.tenant,
);

/**
 * goBack presses the browser's Back button, and does not wait. page.goBack would wait for events that a page from the
 * back/forward cache does not send, and a script that calls history.back can end before it has returned.
 */
async function goBack(page) {
  const session = await page.context().newCDPSession(page);
  const { currentIndex, entries } = await session.send("Page.getNavigationHistory");
  await session.send("Page.navigateToHistoryEntry", { entryId: entries[currentIndex - 1].id });
}

scenario("the Back button does not undo signing out", "#/vpcs/shop/resources", async (page) => {
  await link(page, "API").click();
  await link(page, "Back to the console").click();
  await Promise.all([page.waitForEvent("load"), page.getByRole("button", { name: "Sign out" }).click()]);
  await page.getByLabel("API token").waitFor();

  const authorized = [];
  page.on("request", (request) => request.headers().authorization && authorized.push(request.url()));
  await goBack(page);
  await link(page, "Back to the console").waitFor();
  await goBack(page);
  await page.getByLabel("API token").waitFor();
  assert.match(page.url(), /resources/);
  assert.deepEqual(authorized, []);
});

scenario(
  "a revoked token leaves nothing for the next user",
  "#/plan",
  async (page) => {
    await page.getByLabel("YAML documents").fill("# a secret plan");
    await open(page, "search?q=web-1");
    await see(row(page, "web-1"), "shop");

    const entries = readFileSync(tokenFile, "utf8").split("\n");
    writeFileSync(tokenFile, entries.filter((entry) => !entry.includes("revoked")).join("\n"));
    await signIn(page, tokens.all);
    assert.equal(await page.getByRole("searchbox").inputValue(), "");
    await link(page, "Plan").click();
    assert.equal(await page.getByLabel("YAML documents").inputValue(), "");
  },
  tokens.revoked,
);

scenario("search finds what people type, and stays current", "#/vpcs/shop/history", async (page) => {
  await see(page, "Revision 1");
  await page.keyboard.press("/");
  await see(page, "Search all VPCs");
  const searches = [
    ["10.10.3.1", section(page, "Tiers"), "10.10.3.0/28"], // the router
    ["10.20.1.0/28", section(page, "Attachments"), "prometheus"],
    ["tier/db", section(page, "Tiers"), "10.10.3.0/28"],
    ["Shop/Web-3", section(page, "Attachments"), "10.10.1.13"],
  ];
  for (const [text, table, found] of searches) {
    await page.getByRole("searchbox").fill(text);
    await page.keyboard.press("Enter");
    await see(table, found);
  }

  cli("delete", "attachment", "shop/web-3");
  apply([shop("Attachment", "web-30", { tier: "web" })]);
  await link(page, "web-30").waitFor();
  await seeCount(page.locator("tbody tr"), 1);

  await open(page, "?q=SHOP");
  await see(page, "The online shop");
  await open(page, "vpcs/shop/trace?from=App-1&to=DB-1&traffic=TCP/5432");
  await see(diagram(page), "allow: ACL db, rule 10");
  await open(page, "vpcs/shop/trace?from=Shop/Web-1&to=0A-58-0A-0A-03-0B&traffic=5432");
  await see(details(page), "web-1 (10.10.1.11) to db-1");
});

scenario("what is selected is on the screen", "#/vpcs/shop/topology", async (page) => {
  const description = "a description that needs more than one line in the table of rules";
  const rules = Array.from({ length: 28 }, (_, i) => ({
    number: i + 1,
    protocol: "tcp",
    ports: [8080 + i],
    description,
  }));
  const name = "a-guest-with-a-very-long-name-that-an-orchestrator-has-chosen";
  apply([shop("ACL", "long", { rules }), shop("Attachment", name, { tier: "db" })]);
  await page.setViewportSize({ width: 1280, height: 720 });
  await open(page, "vpcs/shop/topology?select=ACL/long&rule=ingress/27");
  await see(details(page), "Hits");
  await seeOnScreen(details(page).locator(".marked"));

  await serveDrops(page, () => [{ ...balancedDrop, attachment: name, remoteAttachment: name }]);
  await link(page, "Drops").click();
  await seeOnScreen(link(page.locator("tbody"), "Trace"));

  await link(page, "Topology").click();
  await seeOnScreen(card(page, "Tier admin"));
  await page.setViewportSize({ width: 900, height: 720 });
  await seeOnScreen(card(page, "Tier admin"));

  await page.setViewportSize({ width: 400, height: 720 });
  await diagram(page).getByText("bastion", { exact: true }).last().click();
  await seeOnScreen(details(page).getByRole("heading").first());

  await link(page, "Drops").click();
  await seeOnScreen(page.locator("tbody").getByText("deny", { exact: true }));
  await seeOnScreen(link(page, "ACL app, ingress default"));
  await link(page, "Overview").click();
  await seeOnScreen(row(page, "The online shop").getByText("1 gateway down"));
  await seeOnScreen(row(page, "The online shop").getByText("in sync"));
});

scenario("a long list of addresses takes a few lines, and is complete", "#/plan", async (page) => {
  const cidrs = Array.from({ length: 200 }, (_, i) => `198.18.${i}.7/32`);
  const items = [
    shop("ACL", "listed", { rules: [{ protocol: "tcp", ports: [4321], cidrs }] }),
    shop("Tier", "listed", { cidrs: ["10.10.200.0/24"], acl: "listed" }),
  ];
  await page.getByLabel("YAML documents").fill(JSON.stringify({ items }));
  await page.keyboard.press("Control+Enter");

  const line = row(section(page, "Reachability in VPC shop"), "tcp 4321");
  await see(line, "198.18.199.7");
  assert.ok((await line.boundingBox()).height < 200);
});

async function useConsoleBehindProxy(page) {
  await card(page, "Tier db").waitFor();
  await page.route("**/v1/resources?*", () => {}); // only the watch can bring the change
  apply([shop("Tier", "cache", { cidrs: ["10.10.4.0/24"] })]);
  await card(page, "Tier cache").waitFor();
  await see(page.locator(".tabs"), "live");

  await link(page, "Plan").click();
  await page.getByLabel("YAML documents").fill(JSON.stringify(shop("ACL", "web", {})));
  await page.keyboard.press("Control+Enter");
  await see(page, "Changes in VPC shop");
  await see(page, "Previewed at");
}

await test("answers of the console", async (t) => {
  try {
    for (const { name, use, ...options } of scenarios)
      await t.test(name, () => withPage({ browser, server, ...options }, use));

    await t.test("the console works behind nginx", async (t) => {
      const proxy = await startProxy(server.url);
      t.after(proxy.stop);
      const path = "console/#/vpcs/shop/topology";
      await withPage({ browser, server: proxy, token: tokens.all, path }, useConsoleBehindProxy);
    });
  } finally {
    await Promise.all([browser.close(), server.kill()]);
  }
});
