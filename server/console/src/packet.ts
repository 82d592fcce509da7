// Turns a denied packet into the query of a trace.
import type { Schemas } from "./api";
import { addressesOf, canonicalIPv6, type Inventory } from "./resources";

type Drop = Schemas["Drop"];

/** toBits returns an IP address as a string of 32 or 128 binary digits. */
function toBits(address: string) {
  const format = (parts: string[], radix: number, width: number) =>
    parts.map((part) => parseInt(part, radix).toString(2).padStart(width, "0")).join("");
  if (!address.includes(":")) return format(address.split("."), 10, 8);
  const [head = "", tail = ""] = canonicalIPv6(address)
    .split("::")
    .map((half) => format(half.split(":").filter(Boolean), 16, 16));
  return head + tail.padStart(128 - head.length, "0");
}

export function contains(cidr: string, address: string) {
  const [network = "", length] = cidr.split("/");
  const isSameFamily = network.includes(":") === address.includes(":");
  return isSameFamily && toBits(address).startsWith(toBits(network).slice(0, Number(length)));
}

/** isPrivate reports whether an address is in the VPC, in a peer, or behind a private gateway. */
function isPrivate(inventory: Inventory, address: string) {
  const cidrs = [
    ...inventory.list("VPC").flatMap(addressesOf),
    ...inventory.list("Peering").flatMap((r) => r.status?.peerCIDRs ?? []),
    ...inventory.list("Gateway").flatMap((r) => r.spec.routes?.map((route) => route.destination) ?? []),
  ];
  return cidrs.some((cidr) => contains(cidr, address));
}

/** expandPorts returns each port of a list such as [22, "8000-8099"]. */
function expandPorts(ranges: (string | number)[]) {
  return ranges.flatMap((range) => {
    const [first = 0, last = first] = String(range).split("-").map(Number);
    return Array.from({ length: last - first + 1 }, (_, i) => first + i);
  });
}

interface Destination {
  address?: string;
  port?: number;
}

/** findPublicDestination returns a public address and port that the gateway translates to a packet's destination. */
function findPublicDestination(inventory: Inventory, drop: Drop): Destination | undefined {
  const { destination, destinationPort, protocol } = drop;
  for (const { spec, status } of inventory.list("FloatingIP")) {
    if (status?.targetAddress === destination) return { address: spec.address, port: destinationPort };
  }
  if (destinationPort === undefined) return undefined;
  for (const { spec, status } of inventory.list("PortForward")) {
    if (status?.targetAddress !== destination || spec.protocol !== protocol) continue;
    const index = expandPorts(spec.targetPorts ?? spec.ports).indexOf(destinationPort);
    if (index >= 0) return { address: status.address, port: expandPorts(spec.ports)[index] };
  }
  for (const { spec, status } of inventory.list("LoadBalancer")) {
    if (spec.scheme !== "public" || !status?.backends.some((backend) => backend.address === destination)) continue;
    const listener = spec.listeners.find(
      (l) => l.protocol === protocol && (l.targetPort ?? l.port) === destinationPort,
    );
    if (listener) return { address: status.address, port: listener.port };
  }
  return undefined;
}

/** formatPacket returns the traffic of a packet as a trace accepts it, such as "tcp/22" or "icmp/8/0". */
export function formatPacket({ protocol, destinationPort, icmpType, icmpCode, fragment }: Drop) {
  if (/^\d+$/.test(protocol)) return `protocol/${protocol}`;
  if (destinationPort !== undefined) return `${protocol}/${destinationPort}`;
  if (icmpType !== undefined) return `${protocol}/${icmpType}/${icmpCode ?? 0}`;
  return fragment ? `${protocol}/fragments` : protocol;
}

/**
 * buildTraceQuery returns the parameters of the Trace view for a packet. Rules see a packet after
 * NAT, but a trace from outside must start with the public address.
 */
export function buildTraceQuery(inventory: Inventory, drop: Drop) {
  const isFromOutside = drop.direction === "ingress" && !isPrivate(inventory, drop.source);
  const original = isFromOutside ? findPublicDestination(inventory, drop) : undefined;
  return {
    from: drop.source,
    to: original?.address ?? drop.destination,
    traffic: formatPacket({ ...drop, destinationPort: original?.port ?? drop.destinationPort }),
  };
}
