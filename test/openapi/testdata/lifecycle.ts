// Drives a VPC through its life cycle with a generated client. The file uses no non-null assertions, so that it compiles
// only if the generated types are precise. It casts only to send a response back, which may have the values of a later release.
import createClient from "openapi-fetch";
import type { components, paths } from "./api.js";

declare const process: { argv: string[] };
type Schemas = components["schemas"];

const client = createClient<paths>({ baseUrl: process.argv[2] });

function expect(got: unknown, want: unknown) {
  if (JSON.stringify(got) !== JSON.stringify(want)) {
    throw new Error(`got ${JSON.stringify(got)}, want ${JSON.stringify(want)}`);
  }
}

async function ok<T>(request: Promise<{ data?: T; error?: unknown }>): Promise<T> {
  const { data, error } = await request;
  if (data === undefined) throw new Error(JSON.stringify(error));
  return data;
}

const shop = { path: { vpc: "shop" } };
const web = { path: { vpc: "shop", name: "web" } };

// Requests may omit fields that have a default, and responses always contain them.
const vpc = await ok(client.POST("/v1/vpcs", { body: { metadata: { name: "shop" }, spec: { cidrs: ["10.0.0.0/16"] } } }));
expect([vpc.metadata.name.toUpperCase(), vpc.spec.mtu + 0], ["SHOP", 1442]);
const acl = await ok(client.PUT("/v1/vpcs/{vpc}/acls/{name}", {
  params: web,
  body: { spec: { rules: [{ protocol: "tcp", ports: [80, "8000-9000"], log: true }, { protocol: 47 }] } },
}));
await ok(client.PUT("/v1/vpcs/{vpc}/acls/{name}", { params: web, body: { spec: acl.spec as Schemas["ACLSpecInput"] } }));
const rule = await ok(client.POST("/v1/vpcs/{vpc}/acls/{name}/rules", { params: web, body: { action: "reject" } }));
expect([rule.number, rule.direction], [3, "ingress"]);
await ok(client.PUT("/v1/vpcs/{vpc}/tiers/{name}", {
  params: web,
  body: { metadata: { labels: { env: "dev" } }, spec: { cidrs: ["10.0.1.0/24"], dhcp: { leaseTime: 60 } } },
}));
const attachment = await ok(client.POST("/v1/vpcs/{vpc}/attachments", { params: shop, body: { spec: { tier: "web" } } }));
expect([attachment.metadata.vpc.length, attachment.status.addresses.length], [4, 1]);

const tier = await ok(client.PATCH("/v1/vpcs/{vpc}/tiers/{name}", {
  params: web,
  body: { metadata: { labels: { env: null, app: "shop" } }, spec: { acl: "web", dhcp: { leaseTime: null } } },
}));
expect([tier.metadata.labels, tier.spec.acl, tier.spec.dhcp.leaseTime, tier.status.attachments], [{ app: "shop" }, "web", 3600, 1]);

// kind selects the type of a resource.
const resources = await ok(client.GET("/v1/resources", { params: { query: { vpc: "shop" } } }));
expect(resources.items.flatMap((r) => (r.kind === "Tier" ? r.spec.gatewayAddresses : [])), ["10.0.1.1"]);

const db: Schemas["ResourceManifest"] = {
  apiVersion: "ovn-vpc/v1", kind: "Tier", metadata: { vpc: "shop", name: "db" }, spec: { cidrs: ["10.0.2.0/24"] },
};
const plan = await ok(client.POST("/v1/plan", { body: db }));
expect(plan.vpcs.flatMap((v) => v.changes).filter((c) => c.action === "create").map((c) => c.name), ["db"]);
await ok(client.POST("/v1/apply", { body: { items: [db] } }));
const exported = await ok(client.GET("/v1/export"));
const items = exported.items as Schemas["ResourceManifest"][];
expect((await ok(client.POST("/v1/plan", { body: { items } }))).vpcs.flatMap((v) => v.changes), []);
const trace = await ok(client.POST("/v1/trace", { body: { from: "outside", to: "web", traffic: "tcp/80", items: [db] } }));
expect(trace.traffic.length > 0, true);

const inUse = await client.DELETE("/v1/vpcs/{vpc}", { params: shop });
expect([inUse.error?.status, inUse.error?.diagnostics?.[0].code], [409, "in-use"]);
await ok(client.DELETE("/v1/vpcs/{vpc}", { params: { ...shop, query: { cascade: true } } }));
expect((await ok(client.GET("/v1/vpcs"))).items, []);
console.log("life cycle complete");

// The remaining functions are only type-checked.

export function describeEvent(e: Schemas["WatchEvent"]): string {
  return e.type === "reset" ? e.reason : e.type === "synced" ? "" : e.object.metadata.name;
}

export function makeMistakes() {
  const rules = "/v1/vpcs/{vpc}/acls/{name}/rules";
  // @ts-expect-error: unknown action
  client.POST(rules, { params: web, body: { action: "drop" } });
  // @ts-expect-error: unknown direction
  client.POST(rules, { params: web, body: { direction: "in" } });
  // @ts-expect-error: unknown protocol
  client.POST(rules, { params: web, body: { protocol: "tpc" } });
  // @ts-expect-error: null in a rule would widen it
  client.PATCH("/v1/vpcs/{vpc}/acls/{name}", { params: web, body: { spec: { rules: [{ cidrs: null }] } } });
  // @ts-expect-error: wrong type in a patch
  client.PATCH("/v1/vpcs/{vpc}", { params: shop, body: { spec: { mtu: "1500" } } });
  // @ts-expect-error: cidrs is required
  client.PUT("/v1/vpcs/{vpc}/tiers/{name}", { params: web, body: { spec: {} } });
  // @ts-expect-error: the status is read-only
  tier.status = { ...tier.status };
}
