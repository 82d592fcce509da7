// Traces a packet, and shows its path on the topology.
import { useMemo } from "react";
import { client, useApi, type Schemas } from "../api";
import { Diagram } from "../diagram";
import { addressesOf, endpointOf, keyOf, keyOfPeer, search, toEndpoint, type Inventory } from "../resources";
import { useRoute, vpcHref, withParams } from "../route";
import { Decisions, formatDecision } from "../rules";
import { Await, Badge, Diagnostics, Empty, Notes, plural, useDraft } from "../ui";

type Path = Schemas["TracePath"];
type Hop = Schemas["TraceHop"];

const isBlocked = (hop: Hop) => ["deny", "reject", "dropped", "rejected", "no-route", "no-host"].includes(hop.verdict);

/** isReachable is TracePath.IsReachable of the server's package api. */
const isReachable = ({ passes, reply }: Path) => passes && (!reply?.required || reply.passes);

const toneOf = (path: Path) => (isReachable(path) ? "good" : path.outcome === "unknown" ? "idle" : "bad");

function describeVerdict(report: Schemas["TraceReport"]) {
  if (report.reachable) return "Reachable";
  if (report.unknown) return "Unknown";
  return report.paths.some(isReachable) ? "Partly reachable" : "Not reachable";
}

/** locatePath returns the keys of the elements that a packet passes, and the decisions to show on their cards. */
function locatePath(inventory: Inventory, path: Path) {
  const highlighted = new Set<string>();
  const callouts = new Map<string, { text: string; tone: string }>();
  // The topology has no card for a VPC that is reached through a gateway, so the external network stands for it.
  const exit = inventory
    .list("Gateway")
    .find((r) => path.hops.some((hop) => !hop.vpc && hop.location === `gateway ${r.metadata.name}`));
  const beyondExit = exit && `ExternalNetwork/${exit.spec.network}`;
  const cardOf = ({ vpc, location, verdict }: Hop) => {
    const [type, name = ""] = location.split(" ");
    if (beyondExit && (vpc || verdict === "unknown")) return beyondExit;
    if (vpc || (type === "VPC" && name !== inventory.vpc)) return keyOfPeer(inventory, vpc ?? name);
    if (type === "attachment") return `Tier/${inventory.find("Attachment", name)?.spec.tier}`;
    return type === "tier" ? `Tier/${name}` : type === "gateway" ? `Gateway/${name}` : `VPC/${inventory.vpc}`;
  };
  const isDelivered = !path.hops.some(isBlocked);
  for (const hop of path.hops) {
    highlighted.add(cardOf(hop));
    if (hop.translation && !hop.vpc) highlighted.add(hop.translation.resource.replace(" ", "/"));
    const isAlreadyBlocked = callouts.get(cardOf(hop))?.tone === "bad"; // an ACL and the groups can both deny
    if (!isAlreadyBlocked && (hop.decision || isBlocked(hop))) {
      const text = hop.decision ? `${hop.verdict}: ${formatDecision(hop.decision)}` : hop.verdict;
      callouts.set(cardOf(hop), { text, tone: isBlocked(hop) ? "bad" : "good" });
    }
  }
  for (const endpoint of isDelivered ? [path.from, path.target ?? path.to] : [path.from]) {
    if (endpoint.vpc) highlighted.add(beyondExit ?? keyOfPeer(inventory, endpoint.vpc));
    else if (endpoint.tier) highlighted.add(`Tier/${endpoint.tier}`).add(`Attachment/${endpoint.attachment}`);
    else {
      const gateways = inventory.list("Gateway").filter((r) => highlighted.has(keyOf(r)));
      for (const r of gateways) highlighted.add(`ExternalNetwork/${r.spec.network}`);
    }
  }
  return { highlighted, callouts };
}

export function TraceView({ inventory }: { inventory: Inventory }) {
  const { from = "", to = "", traffic = "", afterNAT, path: index } = useRoute().params;
  const [port, setPort] = useDraft(traffic);
  const body = {
    vpc: inventory.vpc,
    from: toEndpoint(inventory, from),
    to: toEndpoint(inventory, to),
    traffic: traffic.toLowerCase() || undefined,
    afterNAT: afterNAT === "true" || undefined,
  };
  const isComplete = from !== "" && to !== "";
  const query = useApi(["vpc", inventory.vpc, "trace", body], (signal) => client.POST("/v1/trace", { body, signal }), {
    enabled: isComplete,
  });
  const paths = (!query.error && query.data?.paths) || [];
  const path = paths[Number(index)] ?? paths.find((p) => !isReachable(p)) ?? paths[0];
  const located = useMemo(() => path && locatePath(inventory, path), [inventory, path]);

  // A click fills in the missing endpoint, or starts a new trace.
  const linkTo = (key: string) => {
    const endpoint = key.startsWith("ExternalNetwork/") ? "outside" : endpointOf(inventory.get(key));
    if (!endpoint) return vpcHref(inventory.vpc, "topology", { select: key });
    const endpoints = isComplete ? { from: endpoint, to: undefined } : from ? { to: endpoint } : { from: endpoint };
    return withParams({ ...endpoints, traffic: port.trim(), afterNAT: undefined, path: undefined });
  };
  return (
    <div className="split">
      <aside aria-label="Details">
        <form
          className="fields"
          onSubmit={(event) => {
            event.preventDefault();
            const fields = new FormData(event.currentTarget);
            const link = vpcHref(
              inventory.vpc,
              "trace",
              Object.fromEntries([...fields].map(([name, value]) => [name, String(value).trim()])),
            );
            if (link === location.hash) void query.refetch();
            location.hash = link;
          }}
        >
          <EndpointField inventory={inventory} name="from" label="From" initial={from} />
          <EndpointField inventory={inventory} name="to" label="To" initial={to} />
          <label htmlFor="traffic">Port</label>
          <input
            id="traffic"
            name="traffic"
            value={port}
            onChange={(event) => setPort(event.target.value)}
            placeholder="443 or udp/53; optional"
          />
          {afterNAT && (
            <label className="option">
              <input type="checkbox" name="afterNAT" value="true" defaultChecked /> The addresses are those after NAT
            </label>
          )}
          <button className="primary">Trace</button>
        </form>
        {isComplete ? (
          <Await query={query}>{(report) => <Report inventory={inventory} report={report} selected={path} />}</Await>
        ) : (
          <Empty>Enter two endpoints, or select the {from ? "destination" : "source"} in the topology.</Empty>
        )}
      </aside>
      <Diagram inventory={inventory} linkTo={linkTo} {...located} showPath={!!path} />
    </div>
  );
}

function EndpointField({
  inventory,
  name,
  label,
  initial,
}: {
  inventory: Inventory;
  name: string;
  label: string;
  initial: string;
}) {
  const [value, setValue] = useDraft(initial);
  const suggestions = search(inventory.all.filter(endpointOf), value.split("/").pop()!).slice(0, 50);
  return (
    <>
      <label htmlFor={name}>{label}</label>
      <input
        id={name}
        name={name}
        list={`${name}-suggestions`}
        required
        autoComplete="off"
        placeholder="name, IP address or outside"
        value={value}
        onChange={(event) => setValue(event.target.value)}
      />
      <datalist id={`${name}-suggestions`}>
        <option value="outside" />
        {suggestions.map((r) => (
          <option key={keyOf(r)} value={endpointOf(r)} label={`${r.metadata.name} ${addressesOf(r).join(", ")}`} />
        ))}
      </datalist>
    </>
  );
}

function Report({
  inventory,
  report,
  selected,
}: {
  inventory: Inventory;
  report: Schemas["TraceReport"];
  selected?: Path;
}) {
  const nameOf = (e: Schemas["TraceEndpoint"]) => {
    const name = e.attachment ?? e.resource;
    const details = [e.address, e.vpc && `VPC ${e.vpc}`, e.forged && "forged"].filter(Boolean);
    return name ? `${name} (${details.join(", ")})` : e.address;
  };
  // A forwarded packet has a target if a route takes it to a next hop, which does not own the address.
  const destinationOf = ({ outcome, target, to }: Path) => {
    if (!target) return nameOf(to);
    if (outcome === "forwarded") return `${target.address} via ${target.attachment}`;
    return to.resource ? `${nameOf(target)} via ${nameOf(to)}` : nameOf(target);
  };
  return (
    <>
      <h2 role="status" className={report.reachable ? "good" : report.unknown ? undefined : "bad"}>
        {describeVerdict(report)}
      </h2>
      {!!report.drift?.length && (
        <p className="message warning">
          The rows in OVN differ from the specs, which can affect this result: {report.drift[0]!.problem}.{" "}
          <a href={vpcHref(inventory.vpc, "drift")}>Show the drift</a>
        </p>
      )}
      <Diagnostics diagnostics={report.diagnostics} />
      {report.paths.map((path, i) => (
        <section key={i} className="path">
          <a href={withParams({ path: String(i) })} aria-current={path === selected}>
            <Badge tone={toneOf(path)} label={path.outcome} /> {nameOf(path.from)} to {destinationOf(path)}{" "}
            {path.passes && path.reply?.passes === false && <Badge tone="bad" label="reply blocked" />}
          </a>
          {path === selected && (
            <>
              <p className="muted">
                {path.packet}
                {path.pairs > 1 && `; stands for ${plural(path.pairs, "pair")} of endpoints`}
              </p>
              {path.reason && <p>{path.reason}</p>}
              <Hops inventory={inventory} hops={path.hops} />
              {path.reply && <h3>{path.reply.passes ? "Reply" : "Reply (blocked)"}</h3>}
              {path.reply && <Hops inventory={inventory} hops={path.reply.hops} />}
            </>
          )}
        </section>
      ))}
      <Notes notes={report.notes} />
    </>
  );
}

function Hops({ inventory, hops }: { inventory: Inventory; hops: Hop[] }) {
  return (
    <ol className="hops">
      {hops.map((hop, i) => (
        <li key={i}>
          <strong>{hop.vpc ? `VPC ${hop.vpc}: ${hop.location}` : hop.location}</strong>{" "}
          <Badge tone={isBlocked(hop) ? "bad" : hop.verdict === "allow" ? "good" : "idle"} label={hop.verdict} />
          {hop.chassis && <span className="muted"> on {hop.chassis}</span>}
          <Decisions decisions={[hop.decision && { vpc: hop.vpc, ...hop.decision }]} inventory={inventory} />
          <div className="muted">{hop.text}</div>
        </li>
      ))}
    </ol>
  );
}
