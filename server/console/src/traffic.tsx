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

function formatTraffic(part: Schemas["ReachPart"]) {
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

/** maxPlainLength is about the length of 20 addresses, which the CLI also shows in full. */
const maxPlainLength = 400;

/** Traffic shows some packets. A long list of addresses scrolls, so that it cannot push the next rows out of sight. */
export function Traffic(part: Schemas["ReachPart"]) {
  const text = formatTraffic(part);
  if (text.length <= maxPlainLength) return text;
  return (
    <div className="long-text" tabIndex={0}>
      {text}
    </div>
  );
}

export const exposureColumns = ["Address", "Traffic", "Via", "Target", "Rules"];

export function ExposureCells({ exposure: e, inventory }: { exposure: Schemas["Exposure"]; inventory: Inventory }) {
  return (
    <>
      <td>
        {e.address} <span className="muted">on {e.network}</span>
      </td>
      <td>
        <Traffic traffic={e.traffic} fromAddresses={e.sources} replies={e.replies} />
      </td>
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
