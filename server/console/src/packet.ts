// Turns a denied packet into the query of a trace.
import type { Schemas } from "./api";
import { addressesOf, endpointOf, type Inventory } from "./resources";

type Drop = Schemas["Drop"];

/** formatPacket returns the traffic of a packet as a trace accepts it, such as "tcp/22" or "icmp/8/0". */
export function formatPacket({ protocol, destinationPort, icmpType, icmpCode, fragment }: Drop) {
  if (/^\d+$/.test(protocol)) return `protocol/${protocol}`;
  if (destinationPort !== undefined) return `${protocol}/${destinationPort}`;
  if (icmpType !== undefined) return `${protocol}/${icmpType}/${icmpCode ?? 0}`;
  return fragment ? `${protocol}/fragments` : protocol;
}

/**
 * buildTraceQuery returns the parameters of the Trace view for a packet. Rules see a packet after NAT, but a client
 * on the internet has used a public address. If the query names the receiver, the server finds that address.
 */
export function buildTraceQuery(inventory: Inventory, drop: Drop) {
  const guests = [...inventory.list("Attachment"), ...inventory.list("VirtualIP")];
  const receiver = guests.find((r) => addressesOf(r).includes(drop.destination));
  const mayBeTranslated = drop.direction === "ingress" && !drop.remoteAttachment;
  const to = mayBeTranslated && receiver ? endpointOf(receiver) : drop.destination;
  return { from: drop.source, to, traffic: formatPacket(drop) };
}
