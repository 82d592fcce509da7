// Displays endpoints, traffic and exposure as the CLI does.
import type { Schemas } from "./api";
import { nounOf, type Inventory } from "./resources";
import { Decisions } from "./rules";

/** formatEndpoint returns a text such as "web", "web[admin+db]", "peer/billing" or "outside". */
export function formatEndpoint({ kind, name, groups }: Schemas["Endpoint"]) {
  if (kind === "outside") return kind;
  return `${kind === "peer" || name === "outside" ? `${kind}/` : ""}${name}${groups ? `[${groups}]` : ""}`;
}

function formatAddresses(addresses: Schemas["Addresses"]) {
  const join = (prefixes: string[]) =>
    prefixes.map((p) => p.replace(p.includes(":") ? /\/128$/ : /\/32$/, "")).join(", ");
  return join(addresses.in) + (addresses.except?.length ? ` (except ${join(addresses.except)})` : "");
}

export function formatTraffic(part: Schemas["ReachPart"]) {
  return [
    part.traffic,
    part.fromAddresses && `from ${formatAddresses(part.fromAddresses)}`,
    part.toAddresses && `to ${formatAddresses(part.toAddresses)}`,
    part.via && `via ${part.via}`,
    part.routed && "via static route",
    part.replies && `(replies ${part.replies})`,
  ]
    .filter(Boolean)
    .join(" ");
}

export const exposureColumns = ["Address", "Traffic", "Via", "Target", "Rules"];

export function ExposureCells({ exposure: e, inventory }: { exposure: Schemas["Exposure"]; inventory: Inventory }) {
  return (
    <>
      <td>
        {e.address} <span className="muted">on {e.network}</span>
      </td>
      <td>{formatTraffic({ traffic: e.traffic, fromAddresses: e.sources, replies: e.replies })}</td>
      <td>{`${nounOf(e.kind)} ${e.name}`}</td>
      <td>
        {e.attachment ?? formatEndpoint({ kind: "tier", name: e.tier, groups: e.groups })}{" "}
        <span className="muted">{e.targetTraffic}</span>
        {e.nextHopOf && (
          <div className="muted">
            {e.targetAddress && `for ${e.targetAddress}, `}as the next hop of route {e.nextHopOf}
          </div>
        )}
        {e.through && <div className="muted">only if the next hop of route {e.through} forwards it</div>}
      </td>
      <td>
        <Decisions decisions={[e.rule, e.groupRule]} inventory={inventory} />
      </td>
    </>
  );
}
