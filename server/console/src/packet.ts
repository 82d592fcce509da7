// Turns a denied packet into the query of a trace.
import type { Schemas } from "./api";

type Drop = Schemas["Drop"];

/** formatPacket returns the traffic of a packet as a trace accepts it, such as "tcp/22" or "icmp/8/0". */
export function formatPacket({ protocol, destinationPort, icmpType, icmpCode }: Drop) {
  if (/^\d+$/.test(protocol)) return `protocol/${protocol}`;
  if (destinationPort !== undefined) return `${protocol}/${destinationPort}`;
  if (icmpType !== undefined) return `${protocol}/${icmpType}/${icmpCode ?? 0}`;
  return protocol;
}

/** buildTraceQuery returns the parameters of the Trace view for a packet. The server finds the call before NAT. */
export const buildTraceQuery = (drop: Drop) => ({
  from: drop.source,
  to: drop.destination,
  traffic: formatPacket(drop),
  afterNAT: "true",
});
