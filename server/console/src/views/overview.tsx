// The start page: VPCs, chassis and usage.
import { client, useApi, type Schemas } from "../api";
import { hasProblems, listProblems, useDrift, useDriftSummary } from "../drift";
import { backendTones, healthOf, isFailing, isUp, type Health, type Tone } from "../health";
import { nounOf } from "../resources";
import { href, useRoute, useTitle, vpcHref } from "../route";
import {
  Await,
  Badge,
  Diagnostics,
  Filter,
  formatNumber,
  formatRecentTime,
  matchesFilter,
  PermittedSection,
  plural,
  Table,
  Usage,
} from "../ui";
import { ChassisTable } from "./chassis";
import { useHistory } from "./history";

/** With more VPCs, the page checks only those in which the server's periodic check has found drift. */
const maxDriftChecks = 10;

export function OverviewView() {
  useTitle("Overview");
  const { q = "" } = useRoute().params;
  const vpcs = useApi(["vpcs"], (signal) => client.GET("/v1/vpcs", { signal }), { refresh: true });
  const summary = useDriftSummary().data;
  const lastChecks = new Map(summary?.vpcs.map((check) => [check.vpc, check]));
  const hasDrift = ({ metadata }: Schemas["VPC"]) =>
    describeDrift(lastChecks.get(metadata.name)).some((health) => health.tone === "bad");
  const noVPCs = (
    <>
      There are no VPCs that you can view. Create one with <code>ovn-vpc init</code> and <code>ovn-vpc apply</code>, or{" "}
      <a href={href("plan")}>preview a plan</a>.
    </>
  );
  return (
    <div className="page overview">
      <div className="heading">
        <h1>VPCs</h1>
        <Filter param="q" label="Filter by name" />
      </div>
      {summary && <SharedDrift summary={summary} />}
      <Await query={vpcs}>
        {({ items, diagnostics }) => (
          <>
            <Diagnostics diagnostics={diagnostics} />
            <Table
              columns={["Name", "CIDRs", "Tiers", "Health", "Drift", "Addresses (fullest tier)"]}
              pageSize={20}
              empty={q ? "No VPC matches the filter." : noVPCs}
            >
              {items
                .filter((vpc) => matchesFilter(vpc.metadata.name, q))
                .sort((a, b) => Number(hasDrift(b)) - Number(hasDrift(a)))
                .map((vpc) => (
                  <VPCRow
                    key={vpc.metadata.name}
                    vpc={vpc}
                    lastCheck={lastChecks.get(vpc.metadata.name)}
                    checkNow={items.length <= maxDriftChecks}
                  />
                ))}
            </Table>
          </>
        )}
      </Await>
      <ChassisTable />
      <div className="columns">
        <ExternalAddresses />
        <TunnelKeys />
      </div>
    </div>
  );
}

function VPCRow({
  vpc: { metadata, spec, status },
  ...drift
}: {
  vpc: Schemas["VPC"];
  lastCheck?: Schemas["DriftStatus"];
  checkNow: boolean;
}) {
  const vpc = metadata.name;
  const query = useApi(
    ["resources", vpc],
    (signal) => client.GET("/v1/resources", { params: { query: { vpc } }, signal }),
    { refresh: true },
  );
  const { isOverdue } = useHistory(vpc, { refresh: true });
  const resources = query.error ? undefined : query.data?.items;
  let badges = summarizeHealth(query.data?.items ?? []);
  // A failed request does not show that a problem has ended.
  if (query.error) badges = [{ tone: "idle", label: "unknown" }, ...badges.filter((health) => health.tone === "bad")];

  const prefixes = resources?.flatMap((r) =>
    r.kind === "Tier" ? r.status.prefixes.map((p) => ({ ...p, tier: r.metadata.name })) : [],
  );
  const fullest = prefixes?.sort((a, b) => b.used / (b.used + b.free) - a.used / (a.used + a.free))[0];
  return (
    <tr>
      <td>
        <a href={vpcHref(vpc, "topology")}>{vpc}</a>
        <div className="muted description" title={metadata.description}>
          {metadata.description}
        </div>
      </td>
      <td className="minor">{spec.cidrs.join(", ")}</td>
      <td className="minor">{status.tiers}</td>
      <td className="badges">
        {query.isPending ? "..." : badges.map((health) => <Badge key={health.label} {...health} />)}
        {isOverdue && (
          <a href={vpcHref(vpc, "history")}>
            <Badge tone="bad" label="unconfirmed change still in effect" />
          </a>
        )}
      </td>
      <td>
        <Drift vpc={vpc} {...drift} />
      </td>
      <td>{fullest && <Usage label={fullest.tier} used={fullest.used} total={fullest.used + fullest.free} />}</td>
    </tr>
  );
}

/** summarizeHealth counts the attachments that are up, and everything that fails, is pending or is unknown. */
function summarizeHealth(resources: Schemas["Resource"][]): Health[] {
  const attachments = resources.filter((r) => r.kind === "Attachment");
  const up = attachments.filter(isUp).length;
  const isAllGood = attachments.length > 0 && attachments.every((r) => healthOf(r)?.tone === "good");
  const total = plural(attachments.length, "attachment");
  const summary: Health = {
    tone: isAllGood ? "good" : "idle",
    label: attachments.length > 0 ? `${formatNumber(up)} of ${total} up` : "no attachments",
  };
  const counts = new Map<string, Concern & { count: number }>();
  for (const concern of resources.flatMap(listConcerns)) {
    const key = `${concern.noun} ${concern.state}`;
    counts.set(key, { ...concern, count: (counts.get(key)?.count ?? 0) + 1 });
  }
  const concerns = [...counts.values()].sort((a, b) => Number(b.tone === "bad") - Number(a.tone === "bad"));
  return [
    summary,
    ...concerns.map(({ count, noun, state, tone }) => ({ tone, label: `${plural(count, noun)} ${state}` })),
  ];
}

/** Concern is something that the overview counts, as in "2 gateways down". */
interface Concern {
  noun: string;
  state: string;
  tone: Tone;
}

function listConcerns(r: Schemas["Resource"]): Concern[] {
  const health = healthOf(r);
  if (!health || health.tone === "good") return [];
  const { label: state, tone } = health;
  switch (r.kind) {
    case "Attachment":
      if (r.status.chassisUnverified) return [{ noun: "attachment", state: "unverified", tone }];
      return isFailing(r) || r.status.state === "unknown" ? [{ noun: "attachment", state, tone }] : [];
    case "FloatingIP":
      return isFailing(r) ? [{ noun: "floating IP", state: "with an uplink down or unknown", tone }] : [];
    case "LoadBalancer":
      return r.status.backends.flatMap(listBackendConcerns);
    case "VPC":
      return [
        ...(r.status.dns?.chassisWithoutAgent ?? []).map(() => ({ noun: "DNS agent", state: "missing", tone })),
        ...(r.status.dns?.chassisWithSilentAgent ?? []).map(() => ({ noun: "DNS agent", state: "silent", tone })),
        ...(r.status.dns?.chassisWithoutUpstream ?? []).map(() => ({ noun: "resolver", state: "cut off", tone })),
        ...(r.status.dns?.chassisWithoutAgent ? [] : [{ noun: "resolver", state: "unknown", tone }]),
      ];
    default:
      return [{ noun: nounOf(r.kind).toLowerCase(), state, tone }];
  }
}

function listBackendConcerns({ health, losesConnections }: Schemas["BackendStatus"]): Concern[] {
  const concerns: Concern[] = [];
  if (health !== "healthy" && health !== "unchecked")
    concerns.push({ noun: "backend", state: health, tone: backendTones[health] });
  if (losesConnections) concerns.push({ noun: "backend", state: "losing connections", tone: "bad" });
  return concerns;
}

/** Drift shows the newer of the server's periodic check and this page's own. */
function Drift({ vpc, lastCheck, checkNow }: { vpc: string; lastCheck?: Schemas["DriftStatus"]; checkNow: boolean }) {
  const { data, dataUpdatedAt } = useDrift(vpc, { enabled: checkNow || hasProblems(lastCheck) });
  const isOwnNewer = data && !(Date.parse(lastCheck?.checkedAt ?? "") > dataUpdatedAt);
  const check: Schemas["DriftStatus"] | undefined = isOwnNewer
    ? {
        findings: data.findings.length,
        affectsTraffic: listProblems(data).some((problem) => problem.affectsTraffic),
        sharedDrift: lastCheck?.sharedDrift,
        checkedAt: new Date(dataUpdatedAt).toISOString(),
      }
    : lastCheck;

  const badges = describeDrift(check);
  if (data?.notes?.length) badges.push({ tone: "idle", label: plural(data.notes.length, "unmanaged row") });
  return (
    <>
      <a href={vpcHref(vpc, "drift")} className="badges">
        {badges.map((health) => (
          <Badge key={health.label} {...health} />
        ))}
      </a>{" "}
      {check?.checkedAt && <time className="muted">at {new Date(check.checkedAt).toLocaleTimeString()}</time>}
    </>
  );
}

/** describeDrift returns a badge for each problem that a check has found, or else a single one. */
function describeDrift(check: Schemas["DriftStatus"] | undefined): Health[] {
  const problems: Health[] = [];
  if (check?.error) problems.push({ tone: "bad", label: "check failed", reason: check.error });
  if (check?.findings) problems.push({ tone: "bad", label: plural(check.findings, "finding") });
  if (check?.affectsTraffic) problems.push({ tone: "bad", label: "affects traffic" });
  for (const resource of check?.sharedDrift ?? []) problems.push({ tone: "bad", label: `drift in ${resource}` });

  if (problems.length > 0) return problems;
  return [check?.checkedAt ? { tone: "good", label: "in sync" } : { tone: "idle", label: "not checked" }];
}

/** SharedDrift shows the results of the periodic check that belong to no VPC. Tenants get only the error of a pass. */
function SharedDrift({ summary: { error, shared } }: { summary: Schemas["DriftSummary"] }) {
  const failure = error ?? shared?.error;
  return (
    <>
      {failure && <p className="message error">The server's drift check has failed: {failure}</p>}
      {shared?.checkedAt && hasProblems(shared) && (
        <p className="message error">
          The shared resources, such as external networks, had drift at {formatRecentTime(shared.checkedAt)}
          {shared.affectsTraffic && ", which can affect traffic"}. To list it, run <code>ovn-vpc drift</code>.
        </p>
      )}
    </>
  );
}

function ExternalAddresses() {
  const query = useApi(["networks"], (signal) => client.GET("/v1/externalnetworks", { signal }), { refresh: true });
  return (
    <PermittedSection title="External addresses" query={query}>
      {({ items }) => (
        <Table columns={["Network", "Addresses"]} empty="There are no external networks.">
          {items.map(({ metadata, status }) => (
            <tr key={metadata.name}>
              <td>{metadata.name}</td>
              <td>
                {status?.prefixes.map((p) => (
                  <Usage key={p.cidr} label={p.cidr} used={p.used} total={p.used + p.free} />
                ))}
              </td>
            </tr>
          ))}
        </Table>
      )}
    </PermittedSection>
  );
}

function TunnelKeys() {
  const query = useApi(["capacity"], (signal) => client.GET("/v1/capacity", { signal }), { refresh: true });
  return (
    <PermittedSection title="Tunnel keys" query={query}>
      {({ datapaths }) => (
        <Table columns={["Used by", "Keys"]}>
          {[
            <tr key="datapaths">
              <td>Switches and routers</td>
              <td>
                <Usage label="Datapaths" used={datapaths.used} total={datapaths.limit} />
              </td>
            </tr>,
          ]}
        </Table>
      )}
    </PermittedSection>
  );
}
