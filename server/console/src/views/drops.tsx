// The live list of denied packets.
import { useQuery } from "@tanstack/react-query";
import { useMemo, useState } from "react";
import { client, queryClient, unwrap, withTimeout, type Schemas } from "../api";
import { ChassisLink } from "../facts";
import { UnansweredNotice } from "../hits";
import type { operations } from "../openapi";
import { buildTraceQuery, formatPacket } from "../packet";
import { summarizeRules, type Inventory } from "../resources";
import { replaceParams, useRoute, vpcHref } from "../route";
import { Action, Decisions } from "../rules";
import { Choice, Failure, formatRecentTime, Loading, plural, Table, useDraft } from "../ui";

type Drop = Schemas["Drop"];
type DropList = Schemas["DropList"];
type Query = NonNullable<operations["listDrops"]["parameters"]["query"]>;

const intervalMs = 2000;
const maxDrops = 500;

/** Feed combines the responses to one query. Its items are sorted newest first. */
interface Feed extends DropList {
  items: (Drop & { id: number })[];
  /** The number of packets that have been received. It is also the next ID. */
  received: number;
}

function extendFeed(feed: Feed | undefined, list: DropList): Feed {
  const received = feed?.received ?? 0;
  const items = [...list.items.map((drop, i) => ({ ...drop, id: received + i })).reverse(), ...(feed?.items ?? [])];
  // A hypervisor that answers again can add older packets.
  items.sort((a, b) => Date.parse(b.time) - Date.parse(a.time));
  const lost = new Map<string, Schemas["DropLoss"]>();
  for (const loss of [...(feed?.lost ?? []), ...(list.lost ?? [])]) {
    const key = `${loss.reason} ${loss.chassis}`;
    lost.set(key, { ...loss, count: (lost.get(key)?.count ?? 0) + (loss.count ?? 0) });
  }
  return { ...list, items: items.slice(0, maxDrops), lost: [...lost.values()], received: received + list.items.length };
}

/**
 * useFeed polls for the packets after the previous response. Other filters start a new feed.
 * So does a change of the rules, after which the server names other rules for the same packets.
 */
function useFeed(vpc: string, filters: Query, rules: string, isPaused: boolean) {
  const queryKey = ["drops", vpc, filters, rules];
  return useQuery({
    queryKey,
    queryFn: async ({ signal }) => {
      const feed = queryClient.getQueryData<Feed>(queryKey);
      const params = { path: { vpc }, query: { ...filters, after: feed?.cursor, limit: maxDrops } };
      return extendFeed(
        feed,
        await unwrap(client.GET("/v1/vpcs/{vpc}/drops", { params, signal: withTimeout(signal) })),
      );
    },
    refetchInterval: !isPaused && intervalMs,
  });
}

export function DropsView({ inventory }: { inventory: Inventory }) {
  const { vpc } = inventory;
  const { attachment, tier, direction, address, protocol, port } = useRoute().params;
  const filters = { attachment, tier, direction, address, protocol, port } as Query; // the server validates them
  const rules = useMemo(() => summarizeRules(inventory), [inventory]);
  const [rulesAtPause, setRulesAtPause] = useState<string>();
  const isPaused = rulesAtPause !== undefined;
  const hasOldRules = isPaused && rulesAtPause !== rules;
  const { data: feed, error } = useFeed(vpc, filters, rulesAtPause ?? rules, isPaused);
  const togglePause = () => {
    if (feed) void queryClient.cancelQueries({ queryKey: ["drops", vpc] }); // a late response would move the rows
    setRulesAtPause(isPaused ? undefined : rules);
  };
  const isFiltered = Object.values(filters).some(Boolean);
  return (
    <div className="page drops">
      <div className="heading">
        <h2>Denied packets</h2>
        <button onClick={togglePause}>{isPaused ? "Resume" : "Pause"}</button>
      </div>
      <div className="toolbar">
        <Field param="attachment" label="Attachment" />
        <Field param="address" label="Address or CIDR" />
        <Field param="port" label="Port" />
        <Choice param="protocol" label="Protocol" values={["tcp", "udp", "sctp", "icmp", "icmpv6"]} />
        <Choice param="tier" label="Tier" values={inventory.list("Tier").map((r) => r.metadata.name)} />
        <Choice param="direction" label="Direction" values={["ingress", "egress"]} />
      </div>
      {error && <Failure error={error} />}
      {!feed && !error && <Loading />}
      {feed && (
        <>
          <Notices vpc={vpc} feed={feed} />
          <Table
            columns={[
              "Time",
              "Attachment",
              "Direction",
              "Source",
              "Destination",
              "Traffic",
              "Action",
              "Rule",
              "Chassis",
              "Path",
            ]}
            empty={isFiltered ? "No reported packet matches the filters." : "No denied packets have been reported."}
          >
            {feed.items.map((drop) => (
              <DropRow key={drop.id} inventory={inventory} drop={hasOldRules ? withoutLinks(drop) : drop} />
            ))}
          </Table>
          {feed.since && (
            <p className="note">
              The agents have been recording {feed.logDenied ? "all denied packets" : "the packets of rules with log"}{" "}
              since <time dateTime={feed.since}>{formatRecentTime(feed.since)}</time>.
            </p>
          )}
          {feed.items.length === maxDrops && <p className="note">The list keeps the latest {maxDrops} packets.</p>}
        </>
      )}
    </div>
  );
}

/** Field sets a parameter of the URL on Enter or when it loses the focus. The server rejects incomplete values. */
function Field({ param, label }: { param: string; label: string }) {
  const value = useRoute().params[param] ?? "";
  const [text, setText] = useDraft(value);
  const submit = () => replaceParams({ [param]: text.trim().toLowerCase() });
  return (
    <input
      aria-label={label}
      placeholder={label}
      size={16}
      value={text}
      onChange={(event) => setText(event.target.value)}
      onKeyDown={(event) => event.key === "Enter" && submit()}
      onBlur={submit}
    />
  );
}

function describeLoss({ chassis, reason, count = 0 }: Schemas["DropLoss"]) {
  switch (reason) {
    case "rate-limit":
      return `Chassis ${chassis} denied more packets than OVN reports.`;
    case "overflow":
      return `Newer packets replaced ${plural(count, "packet")} of chassis ${chassis} before they were read.`;
    case "interrupted":
      return `The agent on chassis ${chassis} was interrupted or overloaded.`;
  }
}

function Notices({ vpc, feed }: { vpc: string; feed: Feed }) {
  return (
    <>
      {!feed.logDenied && (
        <p className="message warning">
          Only rules with <code>log: true</code> report their packets. To see all denied packets, set{" "}
          <code>spec.logDenied</code> of the VPC: <code>ovn-vpc patch vpc {vpc} --set logDenied=true</code>
        </p>
      )}
      <UnansweredNotice unanswered={feed.unanswered} effect="The packets of some hypervisors are missing." />
      {!!feed.lost?.length && (
        <p className="message warning">Packets may be missing from the list. {feed.lost.map(describeLoss).join(" ")}</p>
      )}
    </>
  );
}

/** withoutLinks returns a packet without its rules, because their numbers may belong to other rules by now. */
const withoutLinks = (drop: Drop): Drop =>
  drop.by ? { ...drop, by: undefined, reason: `${drop.reason} (before a change)` } : drop;

function formatSocket(address: string, port: number | undefined) {
  if (port === undefined) return address;
  return address.includes(":") ? `[${address}]:${port}` : `${address}:${port}`;
}

function DropRow({ inventory, drop }: { inventory: Inventory; drop: Drop }) {
  const { vpc } = inventory;
  const select = drop.attachment ? `Attachment/${drop.attachment}` : `Tier/${drop.tier}`;
  const remote = drop.remoteAttachment && (
    <div className="brief muted" title={drop.remoteAttachment}>
      {drop.remoteAttachment}
    </div>
  );
  return (
    <tr>
      <td>
        <time title={drop.time}>{formatRecentTime(drop.time)}</time>
      </td>
      <td>
        <a className="brief" href={vpcHref(vpc, "topology", { select })} title={drop.attachment}>
          {drop.attachment ?? `tier ${drop.tier}`}
        </a>
      </td>
      <td>{drop.direction}</td>
      <td>
        {formatSocket(drop.source, drop.sourcePort)}
        {drop.direction === "ingress" && remote}
      </td>
      <td>
        {formatSocket(drop.destination, drop.destinationPort)}
        {drop.direction === "egress" && remote}
      </td>
      <td>
        {formatPacket(drop).replace("/", " ")}
        {drop.fragment && <div className="muted">fragment</div>}
      </td>
      <td>
        <Action action={drop.action} />
      </td>
      <td className="wraps">
        {drop.by?.length ? <Decisions decisions={drop.by} inventory={inventory} isBrief /> : drop.reason}
      </td>
      <td>
        <ChassisLink name={drop.chassis} />
      </td>
      <td>
        {drop.traceable ? (
          <a href={vpcHref(vpc, "trace", buildTraceQuery(drop))}>Trace</a>
        ) : (
          <span className="muted" title="A trace follows only the first packet of a connection between two hosts.">
            no trace
          </span>
        )}
      </td>
    </tr>
  );
}
