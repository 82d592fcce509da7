// Helpers that identify, summarize and search the resources of a VPC.
import type { Schemas } from "./api";

export type Resource = Schemas["ResourceWatched"];
export type Kind = Resource["kind"];
export type ResourceOf<K extends Kind> = Extract<Resource, { kind: K }>;

/** keyOf identifies a resource within a VPC, as in "Tier/web". */
export const keyOf = (r: Resource) => `${r.kind}/${r.metadata.name}`;

/** vpcOf returns the VPC to which a resource belongs. Shared resources, such as external networks, have none. */
export function vpcOf(r: Resource) {
  if (r.kind === "VPC") return r.metadata.name;
  return "vpc" in r.metadata ? r.metadata.vpc : undefined;
}

/** nounOf returns a kind's name for display, such as "Floating IP". */
export const nounOf = (kind: string) =>
  kind.replace(/(?<=[a-z])[A-Z][a-z]*[A-Z]*/g, (word) => ` ${/[a-z]/.test(word) ? word.toLowerCase() : word}`);

export const compareNames = new Intl.Collator("en", { numeric: true }).compare;

/** Inventory is a snapshot of the resources of one VPC, sorted by name. */
export class Inventory {
  readonly all: Resource[];
  private readonly byKey: Map<string, Resource>;

  constructor(
    readonly vpc: string,
    resources: Resource[],
  ) {
    this.all = resources.sort((a, b) => compareNames(a.metadata.name, b.metadata.name));
    this.byKey = new Map(resources.map((r) => [keyOf(r), r]));
  }

  get(key: string) {
    return this.byKey.get(key);
  }

  find<K extends Kind>(kind: K, name: string | undefined) {
    return this.get(`${kind}/${name}`) as ResourceOf<K> | undefined;
  }

  list<K extends Kind>(kind: K) {
    return this.all.filter((r): r is ResourceOf<K> => r.kind === kind);
  }
}

/** keyOfPeer returns the key of the peering with another VPC. */
export const keyOfPeer = (inventory: Inventory, vpc: string) =>
  `Peering/${inventory.list("Peering").find((r) => r.spec.peer === vpc)?.metadata.name}`;

/** isBackend reports whether a load balancer lists an attachment, or has it through its backend group. */
export const isBackend = ({ spec }: ResourceOf<"LoadBalancer">, attachment: ResourceOf<"Attachment">) =>
  (spec.backends ?? []).includes(attachment.metadata.name) ||
  (attachment.spec.securityGroups ?? []).some((group) => group === spec.backendGroup);

/** listBackendTiers returns the names of the tiers that contain the backends of a load balancer. */
export const listBackendTiers = (inventory: Inventory, balancer: ResourceOf<"LoadBalancer">) =>
  inventory.list("Attachment").flatMap((attachment) => (isBackend(balancer, attachment) ? attachment.spec.tier : []));

/** formatListeners returns the ports of a load balancer with consecutive ports as a range: "tcp 80, 1024-1073; udp 53". */
export function formatListeners({ spec }: ResourceOf<"LoadBalancer">) {
  const texts: string[] = [];
  for (const protocol of ["tcp", "udp"]) {
    const ports = spec.listeners.filter((listener) => listener.protocol === protocol).map(({ port }) => port);
    ports.sort((a, b) => a - b);

    const firsts = ports.filter((port) => !ports.includes(port - 1));
    const lasts = ports.filter((port) => !ports.includes(port + 1));
    const ranges = firsts.map((first, i) => (first === lasts[i] ? first : `${first}-${lasts[i]}`));
    if (ranges.length > 0) texts.push(`${protocol} ${ranges.join(", ")}`);
  }
  return texts.join("; ");
}

/** listTiers returns the tiers in the order for display: those behind public load balancers first, then by address. */
export function listTiers(inventory: Inventory) {
  const publicBalancers = inventory.list("LoadBalancer").filter((r) => r.spec.scheme === "public");
  const front = new Set(publicBalancers.flatMap((r) => listBackendTiers(inventory, r)));
  const rank = (tier: Resource) => (front.has(tier.metadata.name) ? 0 : 1);
  const cidr = (tier: Resource) => addressesOf(tier)[0] ?? "";
  return inventory.list("Tier").sort((a, b) => rank(a) - rank(b) || compareNames(cidr(a), cidr(b)));
}

export function addressesOf({ spec }: Resource): string[] {
  if ("addresses" in spec) return spec.addresses ?? [];
  if ("address" in spec) return spec.address ? [spec.address] : [];
  if ("cidrs" in spec) return spec.cidrs ?? [];
  return "destination" in spec ? [spec.destination] : [];
}

/** endpointOf returns the text that selects a resource in a trace, if the resource can be an endpoint. */
export function endpointOf(r: Resource | undefined) {
  const kinds: Kind[] = ["Tier", "Attachment", "VirtualIP", "FloatingIP", "LoadBalancer", "PortForward"];
  return r && kinds.includes(r.kind) ? keyOf(r).toLowerCase() : undefined;
}

/** canonicalIPv6 returns the RFC 5952 form of an IPv6 address, in which the server sends addresses. */
function canonicalIPv6(text: string) {
  const url = `http://[${text}]`;
  return URL.canParse(url) ? new URL(url).hostname.slice(1, -1) : text;
}

/** listTerms returns the texts by which people know a resource: its names, its addresses and its MAC address. */
function listTerms(r: Resource) {
  const mac = "mac" in r.spec ? r.spec.mac : r.kind === "Tier" ? r.status?.routerMAC : undefined;
  const macs = mac ? [mac, mac.replaceAll(":", "-")] : [];
  return [r.metadata.name, ...addressesOf(r), ...(r.kind === "Tier" ? r.spec.gatewayAddresses : []), ...macs];
}

const withoutPrefix = (text: string, prefix: string) => (text.startsWith(prefix) ? text.slice(prefix.length) : text);

/**
 * normalize returns a search text in the form of the terms of a resource. It removes the VPC from "shop/web-1",
 * the kind from "tier/web", and the port from "10.0.1.7:443", like ParseSearch of the server's package api.
 */
function normalize(text: string, r: Resource) {
  let query = withoutPrefix(text.trim().toLowerCase(), `${vpcOf(r)}/`);
  query = withoutPrefix(query, `${r.kind.toLowerCase()}/`);
  query = query.replace(/^(\d+(?:\.\d+){3}|\[.*\]):\d+$/, "$1").replace(/^\[(.*)\]$/, "$1");
  return query.includes(":") ? canonicalIPv6(query) : query;
}

export const isExactMatch = (r: Resource, text: string) => listTerms(r).includes(normalize(text, r));

/**
 * toEndpoint returns a text as a trace takes it. It converts the forms that a search accepts too: "shop/web-1",
 * the MAC address of an attachment, and the CIDR of a tier. The server judges all other texts.
 */
export function toEndpoint(inventory: Inventory, text: string) {
  const query = text.trim().toLowerCase();
  const name = withoutPrefix(query, `${inventory.vpc}/`);
  const isOutside = query.split("/")[0] === "outside";
  if (isOutside || inventory.all.some((r) => endpointOf(r) === query)) return query; // a VPC can be named "tier"
  if (inventory.all.some((r) => r.metadata.name === name)) return name;

  const owner =
    inventory.list("Attachment").find((r) => r.spec.mac === name.replaceAll("-", ":")) ??
    inventory.list("Tier").find((r) => addressesOf(r).includes(name));
  return endpointOf(owner) ?? name;
}

/** search returns the resources whose name, IP address or MAC address contains the text. Exact matches come first. */
export function search(resources: Resource[], text: string) {
  const exact: Resource[] = [];
  const partial: Resource[] = [];
  for (const r of resources) {
    const query = normalize(text, r);
    const terms = listTerms(r);
    if (terms.includes(query)) exact.push(r);
    else if (terms.some((term) => term.includes(query))) partial.push(r);
  }
  return exact.concat(partial);
}

/** summarizeRules returns a text that changes whenever a rule may decide other packets, or have another number. */
export function summarizeRules(inventory: Inventory) {
  const kinds = ["ACL", "SecurityGroup", "AddressGroup", "Tier"] as const;
  return JSON.stringify(kinds.flatMap((kind) => inventory.list(kind).map((r) => r.spec)));
}
