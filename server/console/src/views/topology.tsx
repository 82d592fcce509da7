// The topology of a VPC, with search and the details of the selected element.
import { useEffect, useMemo, useRef, useState } from "react";
import { client, useApi } from "../api";
import { Connections, useConnections } from "../connections";
import { Diagram } from "../diagram";
import { useDriftedKeys } from "../drift";
import { ResourceFacts } from "../facts";
import { healthOf, healthOfBackend, isDown, isFailing, isUp, type Health } from "../health";
import { HitNotice } from "../hits";
import { parentOf } from "../layout";
import { useExternalNetwork, useExternalNetworks } from "../networks";
import {
  addressesOf,
  endpointOf,
  isBackend,
  keyOf,
  nounOf,
  search,
  type Inventory,
  type Resource,
  type ResourceOf,
} from "../resources";
import { replaceParams, useRoute, vpcHref, withParams } from "../route";
import { isBuiltinACL, RuleTable, type PolicyKind } from "../rules";
import { Await, Badge, Empty, Filter, formatNumber, plural, Table, toYAML, Usage } from "../ui";

const linkTo = (key: string) => withParams({ select: key, rule: undefined });

export function TopologyView({ inventory }: { inventory: Inventory }) {
  const { select, rule, q = "" } = useRoute().params;
  const matches = useMemo(() => (q.trim() ? search(inventory.all, q) : undefined), [inventory, q]);
  const highlighted = useMemo(() => matches && new Set(matches.map(keyOf)), [matches]);
  const { drawn } = useConnections(inventory, select);
  const isSearching = matches && !select; // the panel then does not explain the arrows
  const details = useRef<HTMLElement>(null);
  useEffect(() => {
    if (rule) return; // a linked rule scrolls itself into view
    details.current!.scrollTo(0, 0);
    if (select) details.current!.scrollIntoView({ block: "nearest" }); // on a narrow screen, it is above the diagram
  }, [select]);
  useEffect(() => {
    // The listener is on the window, because a link in the details disappears with the focus when it is followed.
    const clear = (event: KeyboardEvent) => event.key === "Escape" && replaceParams({ select: undefined });
    addEventListener("keydown", clear);
    return () => removeEventListener("keydown", clear);
  }, []);
  return (
    <div className="split">
      <aside aria-label="Details" ref={details}>
        <form
          role="search"
          onInput={() => replaceParams({ select: undefined })}
          onSubmit={(event) => {
            event.preventDefault();
            if (matches?.[0]) location.hash = linkTo(keyOf(matches[0]));
          }}
        >
          <Filter param="q" label="Search by name, IP or MAC" />
        </form>
        {select ? (
          <Selection key={select} inventory={inventory} select={select} />
        ) : matches ? (
          <>
            <h2 role="status">{plural(matches.length, "result")}</h2>
            <ResourceTable resources={matches} />
          </>
        ) : (
          <Summary inventory={inventory} />
        )}
      </aside>
      <Diagram
        inventory={inventory}
        linkTo={linkTo}
        selected={select}
        highlighted={highlighted}
        connections={isSearching ? [] : drawn}
      />
    </div>
  );
}

/** ResourceTable shows resources with their states. If they are backends, it shows their states in the load balancer. */
function ResourceTable({ resources, balancer }: { resources: Resource[]; balancer?: ResourceOf<"LoadBalancer"> }) {
  return (
    <Table columns={["Name", "Address", "State"]} pageSize={50}>
      {resources.map((r) => (
        <ResourceRow
          key={keyOf(r)}
          resource={r}
          health={balancer ? healthOfBackend(balancer, r.metadata.name) : healthOf(r)}
        />
      ))}
    </Table>
  );
}

function ResourceRow({ resource: r, health }: { resource: Resource; health?: Health }) {
  return (
    <tr>
      <td>
        <a href={linkTo(keyOf(r))}>{r.metadata.name}</a> <span className="muted">{nounOf(r.kind)}</span>
      </td>
      <td className="address">{addressesOf(r).slice(0, 2).join(", ")}</td>
      <td>{health && <Badge {...health} />}</td>
    </tr>
  );
}

/** Summary describes the VPC, and lists the resources that the diagram does not show. */
function Summary({ inventory }: { inventory: Inventory }) {
  const attachments = inventory.list("Attachment");
  const up = attachments.filter(isUp).length;
  const tiers = inventory.list("Tier").length;
  return (
    <>
      <h2>VPC {inventory.vpc}</h2>
      <p>{inventory.find("VPC", inventory.vpc)?.metadata.description}</p>
      {tiers === 0 ? (
        <Empty>This VPC has no tiers yet.</Empty>
      ) : (
        <p className="muted">
          {plural(tiers, "tier")} and {plural(attachments.length, "attachment")} ({formatNumber(up)} up). Select an
          element to see its spec, status and rules.
        </p>
      )}
      <Problems inventory={inventory} />
      <Connections inventory={inventory} />
      {(["ACL", "SecurityGroup", "AddressGroup", "Expectation"] as const).map((kind) => {
        const resources = inventory.list(kind);
        return (
          resources.length > 0 && (
            <section key={kind}>
              <h3>{nounOf(kind)}s</h3>
              <p className="links">
                {resources.map((r) => (
                  <a key={keyOf(r)} href={linkTo(keyOf(r))}>
                    {r.metadata.name}
                  </a>
                ))}
              </p>
            </section>
          )
        );
      })}
    </>
  );
}

/** Problems lists the resources that fail or have drifted, and counts the attachments that are down. */
function Problems({ inventory }: { inventory: Inventory }) {
  const drifted = useDriftedKeys(inventory.vpc);
  const networks = useExternalNetworks(inventory);
  const resources = [...networks, ...inventory.all].filter((r) => isFailing(r) || drifted.has(keyOf(r)));
  const down = inventory.all.filter(isDown).length;
  if (resources.length === 0 && down === 0) return null;
  return (
    <section aria-label="Problems">
      <h3>Problems</h3>
      <Table columns={["Resource", "Problem"]} pageSize={10}>
        {resources.map((r) => (
          <tr key={keyOf(r)}>
            <td>
              <a href={linkTo(keyOf(r))}>{r.metadata.name}</a> <span className="muted">{nounOf(r.kind)}</span>
            </td>
            <td className="badges">
              {isFailing(r) && <Badge {...healthOf(r)!} />}
              {drifted.has(keyOf(r)) && <DriftLink vpc={inventory.vpc} />}
              {isFailing(r) && (
                <div className="muted description" title={healthOf(r)!.reason}>
                  {healthOf(r)!.reason}
                </div>
              )}
            </td>
          </tr>
        ))}
      </Table>
      {down > 0 && (
        <p>
          <a href={vpcHref(inventory.vpc, "resources", { kind: "Attachment", state: "down" })}>
            {plural(down, "attachment")} down
          </a>
        </p>
      )}
    </section>
  );
}

const DriftLink = ({ vpc }: { vpc: string }) => (
  <a href={vpcHref(vpc, "drift")}>
    <Badge tone="bad" label="drift" />
  </a>
);

function Selection({ inventory, select }: { inventory: Inventory; select: string }) {
  const [kind = "", name = ""] = select.split("/");
  const resource = inventory.get(select);
  return (
    <>
      <div className="heading">
        <h2>{`${nounOf(kind)} ${name}`}</h2>
        <a href={withParams({ select: undefined })}>Close</a>
      </div>
      {kind === "ExternalNetwork" ? (
        <ExternalNetwork inventory={inventory} name={name} />
      ) : kind === "ACL" && isBuiltinACL(name) ? (
        <Rules inventory={inventory} kind="ACL" name={name} />
      ) : resource ? (
        <Details inventory={inventory} resource={resource} />
      ) : (
        <Empty>This resource does not exist. It may have been deleted.</Empty>
      )}
    </>
  );
}

function ExternalNetwork({ inventory, name }: { inventory: Inventory; name: string }) {
  const query = useExternalNetwork(inventory.vpc, name);
  return <Await query={query}>{(network) => <Details inventory={inventory} resource={network} />}</Await>;
}

function Details({ inventory, resource: r }: { inventory: Inventory; resource: Resource }) {
  const { name, description, labels = {}, annotations } = r.metadata;
  const health = healthOf(r);
  const endpoint = endpointOf(r);
  const hasDrift = useDriftedKeys(inventory.vpc).has(keyOf(r));
  return (
    <>
      {description && <p>{description}</p>}
      <ResourceFacts resource={r} />
      {health && (
        <p>
          <Badge {...health} /> <span className="muted">{health.reason}</span>
        </p>
      )}
      {r.kind === "Attachment" && r.spec.plug && <PlugError attachment={r} />}
      <p className="links">
        {hasDrift && <DriftLink vpc={inventory.vpc} />}
        {Object.entries(labels).map(([key, value]) => (
          <code key={key}>{`${key}=${value}`}</code>
        ))}
        {["Tier", "Attachment", "VirtualIP"].includes(r.kind) && (
          <a href={vpcHref(inventory.vpc, "trace", { from: endpoint })}>Trace from here</a>
        )}
        {endpoint && <a href={vpcHref(inventory.vpc, "trace", { to: endpoint })}>Trace to here</a>}
        {r.kind === "Attachment" && <a href={vpcHref(inventory.vpc, "drops", { attachment: name })}>Denied packets</a>}
        {r.kind === "Peering" && <a href={vpcHref(r.spec.peer, "topology")}>Open VPC {r.spec.peer}</a>}
      </p>
      {(r.kind === "Tier" || r.kind === "ExternalNetwork") &&
        r.status?.prefixes.map((p) => <Usage key={p.cidr} label={p.cidr} used={p.used} total={p.used + p.free} />)}
      {(r.kind === "ACL" || r.kind === "SecurityGroup") && <Rules inventory={inventory} kind={r.kind} name={name} />}
      <Connections inventory={inventory} select={keyOf(r)} />
      <AppliedRules inventory={inventory} resource={r} />
      <Members inventory={inventory} resource={r} />
      {Object.entries({ Spec: r.spec, Status: "status" in r && r.status, Annotations: annotations }).map(
        ([title, value]) =>
          value && (
            <section key={title}>
              <h3>{title}</h3>
              <pre>{toYAML(value)}</pre>
            </section>
          ),
      )}
    </>
  );
}

/** PlugError reads a single attachment, because the server asks no agent for lists and watches. */
function PlugError({ attachment }: { attachment: ResourceOf<"Attachment"> }) {
  const path = { vpc: attachment.metadata.vpc, name: attachment.metadata.name };
  const { data } = useApi(
    ["attachment", path],
    (signal) => client.GET("/v1/vpcs/{vpc}/attachments/{name}", { params: { path }, signal }),
    { refresh: true },
  );
  return data?.status.plugError && <p className="message error">Agent problem: {data.status.plugError}</p>;
}

const Rules = (props: { inventory: Inventory; kind: PolicyKind; name: string }) => (
  <>
    <RuleTable {...props} />
    <HitNotice inventory={props.inventory} />
  </>
);

/** AppliedRules shows the ACL and the security groups that filter a resource's traffic. */
function AppliedRules({ inventory, resource: r }: { inventory: Inventory; resource: Resource }) {
  const tier = r.kind === "Tier" ? r : "tier" in r.spec ? inventory.find("Tier", r.spec.tier) : undefined;
  const groups = r.kind === "Attachment" ? r.spec.securityGroups : [];
  return (
    <>
      {tier && <RuleTable inventory={inventory} kind="ACL" name={tier.spec.acl} />}
      {groups?.map((name) => (
        <RuleTable key={name} inventory={inventory} kind="SecurityGroup" name={name} />
      ))}
      {tier && <HitNotice inventory={inventory} />}
    </>
  );
}

/**
 * Members lists the resources in a card, the backends of a load balancer, the members of a security group,
 * or the services that share a floating IP.
 */
function Members({ inventory, resource: r }: { inventory: Inventory; resource: Resource }) {
  const [filter, setFilter] = useState("");
  const members = inventory.all.filter((member) => {
    if (member.kind === "Attachment" && r.kind === "LoadBalancer") return isBackend(r, member);
    if (member.kind === "Attachment" && r.kind === "SecurityGroup")
      return member.spec.securityGroups?.includes(r.metadata.name);
    if (r.kind === "FloatingIP") return "floatingIP" in member.spec && member.spec.floatingIP === r.metadata.name;
    return parentOf(member, inventory.vpc) === keyOf(r) || (member.kind === "LoadBalancer" && r.kind === "VPC");
  });
  if (members.length === 0) return null;
  return (
    <details open={members.length <= 10}>
      <summary>{plural(members.length, r.kind === "LoadBalancer" ? "backend" : "member")}</summary>
      {members.length > 10 && (
        <input
          type="search"
          aria-label="Filter members"
          placeholder="Filter members"
          value={filter}
          onChange={(e) => setFilter(e.target.value)}
        />
      )}
      <ResourceTable resources={search(members, filter)} balancer={r.kind === "LoadBalancer" ? r : undefined} />
    </details>
  );
}
