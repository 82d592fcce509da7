// Displays the connections that the agents have recorded.
import { useQuery } from "@tanstack/react-query";
import { useMemo } from "react";
import { client, queryClient, unwrap, withTimeout, type Schemas } from "./api";
import { UnansweredNotice } from "./hits";
import type { Link } from "./layout";
import { keyOfPeer, type Inventory } from "./resources";
import { withParams } from "./route";
import { Await, Badge, formatNumber, formatRecentTime, plural, Table } from "./ui";

type Connection = Schemas["Connection"];
type Endpoint = Schemas["ConnectionEndpoint"];

const intervalMs = 15_000;
const maxConnections = 10_000;
/** With more arrows, none can be followed. A selection has at most two for each card, so it shows all. */
const maxArrows = 30;
const maxServices = 5;
/** Each address outside the tiers costs a request, and a public service can have thousands of clients. */
const maxTracedAddresses = 20;
const traceLifetimeMs = 60_000;

/** Arrow stands for the connections from one card of the topology to another, or inside a card. */
interface Arrow extends Link {
  services: Set<string>;
}

function formatService({ protocol, port = 0, icmpType = 0 }: Connection) {
  if (/^\d+$/.test(protocol)) return `protocol ${protocol}`;
  return protocol.startsWith("icmp") ? `${protocol} type ${icmpType}` : `${protocol} ${port}`;
}

/** traceOrigin returns the key of the card behind which an address is: a gateway, a peer, or the tier of a next hop. */
async function traceOrigin(inventory: Inventory, from: string, to: string, signal: AbortSignal) {
  const router = `VPC/${inventory.vpc}`;
  const body = { vpc: inventory.vpc, from, to };
  try {
    const { paths } = await unwrap(client.POST("/v1/trace", { body, signal: withTimeout(signal) }));
    const path = paths.find((path) => !path.from.forged);
    if (path?.from.vpc) return keyOfPeer(inventory, path.from.vpc);
    if (path?.from.tier) return `Tier/${path.from.tier}`;
    const [type, name] = path?.hops[0]?.location.split(" ") ?? [];
    return type === "gateway" ? `Gateway/${name}` : router;
  } catch (error) {
    if (signal.aborted) throw error;
    return router; // for example, the address is that of a floating IP; the list matters more than its arrows
  }
}

/** locateAddresses returns the cards of the addresses that are in no tier. Only the server knows the routing table. */
async function locateAddresses(inventory: Inventory, connections: Connection[]) {
  const destinations = new Map<string, string>();
  for (const { client, server, nextHop } of connections) {
    const relay = nextHop?.attachment && `attachment/${nextHop.attachment}`;
    if (!client.tier) destinations.set(client.address!, relay ?? server.address!);
    if (!server.tier) destinations.set(server.address!, relay ?? client.address!);
  }
  const cards = new Map<string, string>();
  for (const [from, to] of [...destinations].slice(0, maxTracedAddresses)) {
    const card = await queryClient.fetchQuery({
      queryKey: ["origin", inventory.vpc, from],
      queryFn: ({ signal }) => traceOrigin(inventory, from, to, signal),
      staleTime: traceLifetimeMs,
      gcTime: traceLifetimeMs,
    });
    cards.set(from, card);
  }
  return { cards, untraced: destinations.size - cards.size };
}

/** useConnections polls the connections of the element with the key select, or without one, those of the whole VPC. */
export function useConnections(inventory: Inventory, select: string | undefined) {
  const { vpc } = inventory;
  const { spec, metadata } = inventory.find("VPC", vpc) ?? {};
  const isRecorded = !!spec?.logConnections;
  const enabled = isRecorded && (!select || /^(Attachment|Tier|Gateway|Peering|VPC)\//.test(select));
  const params = { path: { vpc }, query: { limit: maxConnections } };
  const query = useQuery({
    queryKey: ["connections", vpc, metadata?.version], // turning the recording off deletes the connections
    queryFn: async ({ signal }) => {
      const list = await unwrap(client.GET("/v1/vpcs/{vpc}/connections", { params, signal: withTimeout(signal) }));
      return { ...list, ...(await locateAddresses(inventory, list.items)) };
    },
    enabled,
    refetchInterval: intervalMs,
    staleTime: intervalMs,
  });
  const data = enabled && !query.error ? query.data : undefined;
  const selection = useMemo(() => {
    const findCard = ({ tier, address = "" }: Endpoint) =>
      tier ? `Tier/${tier}` : (data?.cards.get(address) ?? `VPC/${vpc}`);
    const isAll = !select || select === `VPC/${vpc}`;
    const isSelected = (e?: Endpoint) => e && (select === `Attachment/${e.attachment}` || select === findCard(e));
    const selected = (data?.items ?? []).filter((c) => isAll || [c.client, c.server, c.nextHop].some(isSelected));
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
  }, [vpc, data, select]);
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
        {({ items, coverage, untraced }) => (
          <>
            <Coverage vpc={inventory.vpc} coverage={coverage} />
            {items.length === maxConnections && (
              <p className="message warning">Only the VPC's {formatNumber(maxConnections)} latest are shown.</p>
            )}
            {untraced > 0 && (
              <p className="message warning">
                Only {maxTracedAddresses} outside addresses are shown at their gateway or peer. Select the router to see
                the other {formatNumber(untraced)}.
              </p>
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
