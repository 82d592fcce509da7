// Displays the connections that the agents have recorded.
import { useMemo } from "react";
import { client, useApi, type Schemas } from "./api";
import { UnansweredNotice } from "./hits";
import type { Link } from "./layout";
import { contains } from "./packet";
import { keyOf, type Inventory } from "./resources";
import { withParams } from "./route";
import { Await, Badge, formatNumber, formatRecentTime, plural, Table } from "./ui";

type Connection = Schemas["Connection"];
type Endpoint = Schemas["ConnectionEndpoint"];

const intervalMs = 15_000;
const maxConnections = 10_000;
/** With more arrows, none can be followed. A selection has at most two for each card, so it shows all. */
const maxArrows = 30;
const maxServices = 5;

/** Arrow stands for the connections from one card of the topology to another, or inside a card. */
interface Arrow extends Link {
  services: Set<string>;
}

function formatService({ protocol, port = 0, icmpType = 0 }: Connection) {
  if (/^\d+$/.test(protocol)) return `protocol ${protocol}`;
  return protocol.startsWith("icmp") ? `${protocol} type ${icmpType}` : `${protocol} ${port}`;
}

/** newCardFinder returns a function that finds an endpoint's card: its tier, or the peer or gateway that leads to it. */
function newCardFinder(inventory: Inventory, networks: Schemas["ExternalNetwork"][]) {
  const routes: { cidr: string; key: string }[] = [];
  const add = (key: string, cidrs: string[] = []) => routes.push(...cidrs.map((cidr) => ({ cidr, key })));
  const router = `VPC/${inventory.vpc}`;
  for (const r of inventory.list("Gateway")) {
    add(keyOf(r), networks.find((network) => network.metadata.name === r.spec.network)?.spec.cidrs);
    add(keyOf(r), r.spec.type === "public" ? ["0.0.0.0/0", "::/0"] : r.spec.routes?.map((route) => route.destination));
  }
  for (const r of inventory.list("Peering")) add(keyOf(r), r.status?.peerCIDRs);
  add(router, inventory.find("VPC", inventory.vpc)?.spec.cidrs);
  const lengthOf = (cidr: string) => Number(cidr.split("/")[1]);
  routes.sort((a, b) => lengthOf(b.cidr) - lengthOf(a.cidr));
  return ({ tier, address = "" }: Endpoint) =>
    tier ? `Tier/${tier}` : (routes.find(({ cidr }) => contains(cidr, address))?.key ?? router);
}

/** useConnections polls the connections of the element with the key select, or without one, those of the whole VPC. */
export function useConnections(inventory: Inventory, select: string | undefined) {
  const { vpc } = inventory;
  const isRecorded = !!inventory.find("VPC", vpc)?.spec.logConnections;
  const enabled = isRecorded && (!select || /^(Attachment|Tier|Gateway|Peering|VPC)\//.test(select));
  const options = { enabled, refetchInterval: intervalMs, staleTime: intervalMs };
  const params = { path: { vpc }, query: { limit: maxConnections } };
  const query = useApi(
    ["connections", vpc],
    (signal) => client.GET("/v1/vpcs/{vpc}/connections", { params, signal }),
    options,
  );
  const networks = useApi(["networks"], (signal) => client.GET("/v1/externalnetworks", { signal }), options).data;
  const items = enabled && !query.error ? query.data?.items : undefined;
  const selection = useMemo(() => {
    const findCard = newCardFinder(inventory, networks?.items ?? []);
    const isAll = !select || select === `VPC/${vpc}`;
    const isSelected = (e?: Endpoint) => e && (select === `Attachment/${e.attachment}` || select === findCard(e));
    const selected = (items ?? []).filter((c) => isAll || [c.client, c.server, c.nextHop].some(isSelected));
    const working = selected.filter((c) => c.state !== "failed");
    const byCards = new Map<string, Arrow>();
    for (const c of working) {
      const source = findCard(c.client);
      const target = findCard(c.server);
      const key = `${source} ${target}`;
      if (!byCards.has(key)) byCards.set(key, { source, target, kind: "connection", services: new Set() });
      byCards.get(key)!.services.add(formatService(c));
    }
    const arrows = [...byCards.values()];
    const drawn = isAll && arrows.length > maxArrows ? [] : arrows;
    return { working, failed: selected.filter((c) => c.state === "failed"), arrows, drawn };
  }, [inventory, networks, items, select]);
  return { enabled, query, ...selection };
}

/** Connections explains the arrows of the topology. With a selection, it lists each connection. */
export function Connections({ inventory, select }: { inventory: Inventory; select?: string }) {
  const { enabled, query, working, failed, arrows, drawn } = useConnections(inventory, select);
  if (!enabled) return !select && <NotRecorded vpc={inventory.vpc} />;
  const empty = "No connection has been recorded.";
  return (
    <section aria-label="Connections">
      <h3>Connections</h3>
      <Await query={query}>
        {({ items, coverage }) => (
          <>
            <Coverage vpc={inventory.vpc} coverage={coverage} />
            {items.length === maxConnections && (
              <p className="message warning">Only the VPC's {formatNumber(maxConnections)} latest are shown.</p>
            )}
            {drawn.length < arrows.length && <p className="note">Select a tier to see its arrows.</p>}
            {select ? (
              <ConnectionTable connections={working} empty={empty} />
            ) : (
              <Table columns={["Client", "Server", "Services"]} empty={empty} pageSize={10}>
                {arrows.map((arrow, i) => (
                  <ArrowRow key={i} arrow={arrow} />
                ))}
              </Table>
            )}
            {failed.length > 0 && (
              <details>
                <summary>{plural(failed.length, "failed attempt")}</summary>
                <ConnectionTable connections={failed} />
              </details>
            )}
          </>
        )}
      </Await>
    </section>
  );
}

function ArrowRow({ arrow: { source, target, services } }: { arrow: Arrow }) {
  const others = services.size - maxServices;
  return (
    <tr>
      {[source, target].map((key, i) => (
        <td key={i}>
          <a href={withParams({ select: key })}>{key.split("/")[1]}</a>{" "}
          <span className="muted">{key.split("/")[0]}</span>
        </td>
      ))}
      <td>
        {[...services].slice(0, maxServices).join(", ")} {others > 0 && `and ${formatNumber(others)} more`}
      </td>
    </tr>
  );
}

const ConnectionTable = ({ connections, empty }: { connections: Connection[]; empty?: string }) => (
  <Table columns={connectionColumns} empty={empty} pageSize={10}>
    {connections.map((c, i) => (
      <tr key={i}>
        <ConnectionCells connection={c} />
      </tr>
    ))}
  </Table>
);

export const connectionColumns = ["Client", "Server", "Service"];

export function ConnectionCells({ connection: c }: { connection: Connection }) {
  const nameOf = (e: Endpoint) => (e.merged ? "outside" : (e.attachment ?? e.address));
  return (
    <>
      <td className="address" title={c.client.address}>
        {nameOf(c.client)}
      </td>
      <td className="address" title={c.server.address}>
        {nameOf(c.server)}
        {c.via && <div className="note">via {c.via}</div>}
        {c.nextHop && <div className="note">through {c.nextHop.attachment}</div>}
      </td>
      <td>
        {formatService(c)} {c.state === "unconfirmed" && <Badge tone="idle" label={c.state} reason="No answer seen." />}
        <div className="note">
          last seen <time>{formatRecentTime(c.lastSeen)}</time>
        </div>
      </td>
    </>
  );
}

const NotRecorded = ({ vpc }: { vpc: string }) => (
  <p className="note">
    Connections are not recorded. To record them: <code>ovn-vpc patch vpc {vpc} --set logConnections=true</code>
  </p>
);

/** Coverage says since when a list of connections is complete, and which connections it lacks. */
export function Coverage({ vpc, coverage }: { vpc: string; coverage: Schemas["Coverage"] }) {
  const { logConnections, since, completeSince, unanswered, gaps } = coverage;
  if (!logConnections) return <NotRecorded vpc={vpc} />;
  return (
    <>
      <p className="note">
        {since ? `Recorded since ${formatRecentTime(since)}.` : "No guest is recorded."}{" "}
        {completeSince &&
          `Complete for the tracked traffic of running guests since ${formatRecentTime(completeSince)}.`}
      </p>
      <UnansweredNotice unanswered={unanswered} effect="The connections are incomplete." />
      {gaps?.map(({ reason, message }) => (
        <p className="message warning" key={reason}>
          {message}
        </p>
      ))}
    </>
  );
}
