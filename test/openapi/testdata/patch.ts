// Sets the description of each resource of every-kind.yaml. The patches have the objects of each spec, but no new values in them.
import createClient from "openapi-fetch";
import type { paths } from "./api.js";

declare const process: { argv: string[] };

const client = createClient<paths>({ baseUrl: process.argv[2] });
const metadata = { description: process.argv[3] };
const body = { metadata, spec: {} };
const named = (name: string) => ({ path: { vpc: "sample", name } });
const params = named("sample");

for (const patch of [
  () => client.PATCH("/v1/offerings/{name}", { params, body: { metadata, spec: { limits: { tiers: 9 } } } }),
  () => client.PATCH("/v1/externalnetworks/{name}", { params, body }),
  () => client.PATCH("/v1/vpcs/{vpc}", { params, body: { metadata, spec: { dns: { enabled: true }, mtu: undefined } } }),
  () => client.PATCH("/v1/vpcs/{vpc}/acls/{name}", { params, body: { metadata, spec: { defaults: { egress: "deny" } } } }),
  () => client.PATCH("/v1/vpcs/{vpc}/addressgroups/{name}", { params, body }),
  () => client.PATCH("/v1/vpcs/{vpc}/securitygroups/{name}", { params, body }),
  () => client.PATCH("/v1/vpcs/{vpc}/tiers/{name}", { params, body: { metadata, spec: { dhcp: {} } } }),
  () => client.PATCH("/v1/vpcs/{vpc}/gateways/{name}", { params, body }),
  () => client.PATCH("/v1/vpcs/{vpc}/attachments/{name}", { params, body: { metadata, spec: { bandwidth: { egress: "10Mbps" } } } }),
  () => client.PATCH("/v1/vpcs/{vpc}/attachments/{name}", { params: named("backend"), body }),
  () => client.PATCH("/v1/vpcs/{vpc}/virtualips/{name}", { params: named("vip"), body }),
  () => client.PATCH("/v1/vpcs/{vpc}/routes/{name}", { params, body }),
  () => client.PATCH("/v1/vpcs/{vpc}/floatingips/{name}", { params, body }),
  () => client.PATCH("/v1/vpcs/{vpc}/portforwards/{name}", { params, body }),
  () => client.PATCH("/v1/vpcs/{vpc}/loadbalancers/{name}", { params: named("balancer"), body: { metadata, spec: { healthCheck: {} } } }),
  () => client.PATCH("/v1/vpcs/{vpc}/peerings/{name}", { params, body }),
  () => client.PATCH("/v1/vpcs/{vpc}/expectations/{name}", { params, body }),
]) {
  const { error } = await patch();
  if (error) throw new Error(JSON.stringify(error));
}
