// The list of chassis, and one chassis with its guests and gateways.
import { client, hasStatus, useApi, type Schemas } from "../api";
import { ChassisLink, FactList, ResourceTables } from "../facts";
import { lacksAgent, livenessTones, pathTones, type Health } from "../health";
import { useRoute, useTitle } from "../route";
import { Await, Badge, Diagnostics, Empty, formatNumber, formatTime, PermittedSection, Table } from "../ui";

const maxGuests = 1000;

function useChassis() {
  const params = { query: { probe: false } }; // a probe can make ovn-northd recompute everything
  return useApi(["chassis"], (signal) => client.GET("/v1/chassis", { params, signal }), { refresh: true });
}

/** describeUplink returns a badge for the state of an uplink, and another if the chassis is drained. */
function describeUplink(uplink: Schemas["UplinkStatus"]): Health[] {
  const { network, state, cause, reason, drained } = uplink;
  const isProblem = state === "down" || lacksAgent(uplink);
  const badges: Health[] = [
    { tone: isProblem ? "bad" : pathTones[state], label: `${network}: ${isProblem ? cause : state}`, reason },
  ];
  if (drained?.length) badges.push({ tone: "idle", label: `${network}: drained (${drained.join(", ")})` });
  return badges;
}

/** A badge names at most this many subjects. */
const maxSubjects = 3;

/** nameCondition returns a text such as "conntrack" or "tunnel to hv2". */
function nameCondition(type: string, subjects: string[]) {
  if (subjects.length === 0) return type;
  const names = subjects.length > maxSubjects ? [...subjects.slice(0, maxSubjects), "..."] : subjects;
  return `${type} ${type === "tunnel" ? "to" : "of"} ${names.join(", ")}`;
}

/**
 * describeConditions returns a badge for each type of condition, with its worst state and the subjects that have it.
 * A tunnel to a chassis that has failed is no problem of this end.
 */
function describeConditions(conditions: Schemas["Condition"][], all: Schemas["Chassis"][]): Health[] {
  const hasFailed = (name: string) => all.some((other) => other.name === name && other.liveness === "unresponsive");
  return [...new Set(conditions.map((c) => c.type))].map((type) => {
    const ofType = conditions.filter((c) => c.type === type);
    const state = (["down", "unknown"] as const).find((worst) => ofType.some((c) => c.state === worst)) ?? "up";
    const worst = ofType.filter((c) => c.state === state);
    const subjects = state === "up" ? [] : worst.flatMap((c) => c.subject ?? []);

    const label = `${nameCondition(type, subjects)}: ${state}`;
    const isOtherEnd = type === "tunnel" && subjects.length > 0 && subjects.every(hasFailed);
    return { tone: isOtherEnd ? "idle" : pathTones[state], label, reason: worst[0]?.message };
  });
}

/** describeAgent returns a badge if the agent is silent. Its own conditions are then missing, whatever their state. */
const describeAgent = ({ agentError }: Schemas["Chassis"]): Health[] =>
  agentError ? [{ tone: "bad", label: "agent: silent", reason: agentError }] : [];

function Badges({ states }: { states: Health[] }) {
  return (
    <span className="badges">
      {states.map((health) => (
        <Badge key={health.label} {...health} />
      ))}
    </span>
  );
}

const columns = ["Liveness", "Conditions", "Uplinks", "Encapsulation", "Bridge mappings", "Last seen"] as const;

function listFacts(chassis: Schemas["Chassis"], all: Schemas["Chassis"][]) {
  const conditions = [...describeAgent(chassis), ...describeConditions(chassis.conditions ?? [], all)];
  return {
    Liveness: (
      <>
        <Badge tone={livenessTones[chassis.liveness]} label={chassis.liveness} />{" "}
        <span className="muted">{chassis.reason}</span>
      </>
    ),
    Conditions: conditions.length > 0 ? <Badges states={conditions} /> : undefined,
    Uplinks: chassis.uplinks && <Badges states={chassis.uplinks.flatMap(describeUplink)} />,
    Encapsulation: chassis.encaps.map(({ type, ip }) => `${type} ${ip}`).join(", "),
    "Bridge mappings": Object.entries(chassis.bridgeMappings)
      .map((mapping) => mapping.join(":"))
      .join(", "),
    "Last seen": chassis.lastSeen && formatTime(chassis.lastSeen),
  };
}

const needsAttention = ({ liveness, agentError, conditions = [], uplinks = [] }: Schemas["Chassis"]) =>
  liveness !== "alive" ||
  !!agentError ||
  conditions.some((condition) => condition.state === "down") ||
  uplinks.some((uplink) => uplink.state === "down" || lacksAgent(uplink) || uplink.drained?.length);

export function ChassisTable() {
  return (
    <PermittedSection title="Chassis" query={useChassis()}>
      {({ items }) => (
        <Table columns={["Name", ...columns]} pageSize={20} empty="No hypervisor has registered with OVN.">
          {items
            .toSorted((a, b) => Number(needsAttention(b)) - Number(needsAttention(a)))
            .map((chassis) => (
              <ChassisRow key={chassis.name} chassis={chassis} all={items} />
            ))}
        </Table>
      )}
    </PermittedSection>
  );
}

function ChassisRow({ chassis, all }: { chassis: Schemas["Chassis"]; all: Schemas["Chassis"][] }) {
  const facts = listFacts(chassis, all);
  return (
    <tr>
      <td>
        <ChassisLink name={chassis.name} />{" "}
        <span className="muted">{chassis.hostname !== chassis.name && chassis.hostname}</span>
      </td>
      {columns.map((column) => (
        <td key={column}>{facts[column]}</td>
      ))}
    </tr>
  );
}

export function ChassisView() {
  const { name = "" } = useRoute().params;
  useTitle(`Chassis ${name}`);
  return (
    <div className="page">
      <div className="heading">
        <h1>Chassis {name}</h1>
      </div>
      <State name={name} />
      <Guests chassis={name} />
      <Gateways chassis={name} />
    </div>
  );
}

function State({ name }: { name: string }) {
  const query = useChassis();
  if (hasStatus(query.error, 403))
    return <p className="note">This page shows only your VPCs. The state of a chassis needs a token for all VPCs.</p>;
  return (
    <Await query={query}>
      {({ items }) => {
        const chassis = items.find((item) => item.name === name);
        if (!chassis) return <p className="message warning">This chassis has not registered with OVN.</p>;
        return (
          <FactList
            facts={{ Hostname: chassis.hostname, ...listFacts(chassis, items), "Agent problem": chassis.agentError }}
          />
        );
      }}
    </Await>
  );
}

/** Guests lists the attachments that are bound to a chassis, request it, or migrate to it. */
function Guests({ chassis }: { chassis: string }) {
  const params = { query: { chassis, limit: maxGuests } };
  const query = useApi(["guests", chassis], (signal) => client.GET("/v1/attachments", { params, signal }), {
    refresh: true,
  });
  return (
    <Await query={query}>
      {(list) => (
        <>
          <Diagnostics diagnostics={list.diagnostics} />
          <ResourceTables resources={list.items} showVPC />
          {list.items.length === 0 && <Empty>No attachment is on this chassis.</Empty>}
          {list.continue && <p className="note">Only the first {formatNumber(maxGuests)} attachments are shown.</p>}
        </>
      )}
    </Await>
  );
}

/** Gateways lists the gateways that are active on a chassis. */
function Gateways({ chassis }: { chassis: string }) {
  const query = useApi(["gateways"], (signal) => client.GET("/v1/gateways", { signal }), { refresh: true });
  return (
    <Await query={query}>
      {({ items }) => <ResourceTables resources={items.filter((r) => r.status.activeChassis === chassis)} showVPC />}
    </Await>
  );
}
