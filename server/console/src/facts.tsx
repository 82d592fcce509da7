// The most important fields of each kind. Tables show them as columns, and the details of a resource start with them.
import { Fragment, type ReactNode } from "react";
import { healthOf } from "./health";
import { addressesOf, formatListeners, keyOf, nounOf, vpcOf, type Resource, type ResourceOf } from "./resources";
import { href, vpcHref } from "./route";
import { Badge, Table } from "./ui";

/** Facts maps labels to values. All resources of a kind have the same labels. */
type Facts = Record<string, ReactNode>;

export const ChassisLink = ({ name }: { name: string }) => <a href={href("chassis", { name })}>{name}</a>;

/** ResourceLink leads to the details of a resource. Resources that belong to no VPC have no page. */
export function ResourceLink({ resource: r }: { resource: Resource }) {
  const vpc = vpcOf(r);
  return vpc ? <a href={vpcHref(vpc, "topology", { select: keyOf(r) })}>{r.metadata.name}</a> : r.metadata.name;
}

export function HealthBadge({ resource }: { resource: Resource }) {
  const health = healthOf(resource);
  return health && <Badge {...health} />;
}

const describeChassis = (name: string | undefined, note: string | undefined) =>
  name && (
    <>
      <ChassisLink name={name} /> {note && <span className="muted">({note})</span>}
    </>
  );

/** describeLiveness returns the word that "ovn-vpc get" puts after a chassis that is not known to be alive. */
function describeLiveness(status?: { chassisUnresponsive?: boolean; chassisUnverified?: boolean }) {
  if (status?.chassisUnresponsive) return "unresponsive";
  return status?.chassisUnverified ? "unverified" : undefined;
}

/** describeBackends returns the number of listed backends, the backend group, or both: "2 and group web". */
function describeBackends({ spec }: ResourceOf<"LoadBalancer">) {
  const listed = spec.backends?.length ?? 0;
  if (!spec.backendGroup) return listed;
  return listed > 0 ? `${listed} and group ${spec.backendGroup}` : `group ${spec.backendGroup}`;
}

function listFacts(r: Resource): Facts {
  const addresses = addressesOf(r).join(", ");
  switch (r.kind) {
    case "Attachment":
      return {
        MAC: r.spec.mac,
        Addresses: addresses,
        Chassis: r.status?.chassis
          ? describeChassis(r.status.chassis, describeLiveness(r.status))
          : describeChassis(r.spec.chassis, "requested"),
        Tier: r.spec.tier,
        "Security groups": r.spec.securityGroups?.join(", "),
      };
    case "Tier":
      return { CIDRs: addresses, "Router addresses": r.spec.gatewayAddresses.join(", "), ACL: r.spec.acl };
    case "Gateway":
      return {
        Addresses: addresses,
        Chassis: describeChassis(r.status?.activeChassis, r.status?.uplinkFailure ?? describeLiveness(r.status)),
        Network: r.spec.network,
        Type: r.spec.type,
      };
    case "ExternalNetwork":
      return {
        CIDRs: r.spec.cidrs.join(", "),
        Mode: r.spec.mode,
        "Blocked prefixes": r.spec.blockedPrefixes?.join(", "),
      };
    case "VirtualIP":
      return {
        Addresses: addresses,
        Tier: r.spec.tier,
        Attachments: r.spec.attachments?.join(", "),
        Holder: r.status?.holder,
      };
    case "FloatingIP":
      return {
        Address: addresses,
        Target: r.spec.attachment ?? r.spec.virtualIP,
        Holder: r.status?.holder,
        Gateway: r.spec.gateway,
      };
    case "PortForward":
      return { Address: addresses, Ports: `${r.spec.protocol} ${r.spec.ports.join(", ")}`, Target: r.spec.attachment };
    case "LoadBalancer":
      return {
        Address: addresses,
        Scheme: r.spec.scheme,
        Listeners: formatListeners(r),
        Backends: describeBackends(r),
      };
    case "Route": {
      const nextHops = r.spec.nextHops?.map((hop) => hop.attachment ?? hop.virtualIP).join(", ");
      return {
        Destination: addresses,
        "Next hops": r.spec.blackhole ? "blackhole" : nextHops,
        Tiers: r.spec.tiers?.join(", "),
      };
    }
    case "Peering":
      return { Peer: r.spec.peer, "Peer CIDRs": r.status?.peerCIDRs?.join(", ") };
    case "ACL":
      return { Rules: r.spec.rules?.length ?? 0, "Used by": r.status?.usedBy.join(", ") };
    case "SecurityGroup":
      return { Rules: r.spec.rules?.length ?? 0, Members: r.status?.members };
    case "AddressGroup":
      return { CIDRs: addresses };
    case "Expectation":
      return { From: r.spec.from, To: r.spec.to, Traffic: r.spec.traffic, Expect: r.spec.expect };
    default:
      return {};
  }
}

/** FactList shows the facts that have a value. */
export function FactList({ facts }: { facts: Facts }) {
  return (
    <dl>
      {Object.entries(facts)
        .filter(([, value]) => value !== undefined && value !== "")
        .map(([label, value]) => (
          <Fragment key={label}>
            <dt>{label}</dt>
            <dd>{value}</dd>
          </Fragment>
        ))}
    </dl>
  );
}

export const ResourceFacts = ({ resource }: { resource: Resource }) => <FactList facts={listFacts(resource)} />;

/** The order of the tables. Other kinds come first. */
const kindOrder = [
  "Tier",
  "Attachment",
  "VirtualIP",
  "Gateway",
  "FloatingIP",
  "PortForward",
  "LoadBalancer",
  "Route",
  "Peering",
  "ACL",
  "SecurityGroup",
  "AddressGroup",
  "Expectation",
];

export const listKinds = (resources: Resource[]) =>
  [...new Set(resources.map((r) => r.kind))].sort((a, b) => kindOrder.indexOf(a) - kindOrder.indexOf(b));

/** ResourceTables shows one table for each kind. */
export function ResourceTables({ resources, showVPC = false }: { resources: Resource[]; showVPC?: boolean }) {
  return listKinds(resources).map((kind) => (
    <KindTable key={kind} resources={resources.filter((r) => r.kind === kind)} showVPC={showVPC} />
  ));
}

function KindTable({ resources, showVPC }: { resources: Resource[]; showVPC: boolean }) {
  const first = resources[0]!;
  const title = `${nounOf(first.kind)}s`;
  const hasState = resources.some(healthOf);
  const hasVPC = showVPC && "vpc" in first.metadata;
  const columns = ["Name", hasVPC && "VPC", ...Object.keys(listFacts(first)), hasState && "State"];
  return (
    <section aria-label={title} className="kind">
      <h2>
        {title} <span className="muted">{resources.length}</span>
      </h2>
      <Table columns={columns.filter((column) => column !== false)} pageSize={50}>
        {resources.map((r) => (
          <ResourceRow key={`${vpcOf(r)} ${keyOf(r)}`} resource={r} hasVPC={hasVPC} hasState={hasState} />
        ))}
      </Table>
    </section>
  );
}

function ResourceRow({ resource: r, hasVPC, hasState }: { resource: Resource; hasVPC: boolean; hasState: boolean }) {
  return (
    <tr>
      <td>
        <ResourceLink resource={r} />
      </td>
      {hasVPC && <td>{vpcOf(r)}</td>}
      {Object.entries(listFacts(r)).map(([label, value]) => (
        <td key={label}>{value}</td>
      ))}
      {hasState && (
        <td>
          <HealthBadge resource={r} />
        </td>
      )}
    </tr>
  );
}
