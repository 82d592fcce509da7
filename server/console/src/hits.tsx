// Displays how much rules have been used.
import { useMemo } from "react";
import { ApiError, client, useApi, type Schemas } from "./api";
import type { Health } from "./health";
import { summarizeRules, type Inventory } from "./resources";
import { Badge, formatNumber, formatRecentTime, formatTime, plural } from "./ui";

type RuleHits = Schemas["RuleHits"];
type Unanswered = Schemas["Unanswered"];

/** useHits polls the counters of a VPC's rules. It returns no report while they are not available. */
export function useHits(inventory: Inventory) {
  const { vpc } = inventory;
  // A change can give a number to another rule, which must not show the old counters.
  const rules = useMemo(() => summarizeRules(inventory), [inventory]);
  const { data, error } = useApi(
    ["hits", vpc, rules],
    (signal) => client.GET("/v1/vpcs/{vpc}/hits", { params: { path: { vpc } }, signal }),
    { refresh: true },
  );
  return { report: error ? undefined : data, error };
}

/** HitCount shows the connections of a rule, or its packets if it has counted no connections. */
export function HitCount({ hits, report }: { hits?: RuleHits; report: Schemas["HitReport"] }) {
  const isPartial = !!report.unanswered?.length;
  if (!hits?.since) return <Unknown reason="No hypervisor reports this rule." />;
  if (hits.packets === 0 && isPartial) return <Unknown reason="Some hypervisors did not answer." />;
  const count = hits.connections ? plural(hits.connections, "connection") : plural(hits.packets, "packet");
  const details = [
    plural(hits.packets, "packet"),
    `${formatNumber(hits.bytes)} bytes`,
    hits.lastHit && `last hit at ${formatTime(hits.lastHit)}`,
  ];
  return (
    <div className="hits" title={details.filter(Boolean).join(", ")}>
      {hits.packets === 0 ? <Badge {...describeNoHits(hits, report)} /> : `${isPartial ? "at least " : ""}${count}`}
      <div className="muted">
        since <time>{formatRecentTime(hits.since)}</time>
      </div>
    </div>
  );
}

/** describeNoHits calls a rule unused only if nothing speaks against that. */
function describeNoHits({ rule, recent }: RuleHits, { stopped }: Schemas["HitReport"]): Health {
  if (stopped) return { tone: "idle", label: "none counted", reason: "The hits of stopped guests are missing." };
  if (recent) return { tone: "idle", label: "none yet", reason: "Less than a day of traffic was counted." };
  return { tone: rule ? "warning" : "idle", label: "unused" };
}

const Unknown = ({ reason }: { reason: string }) => (
  <span className="hits muted" title={reason}>
    unknown
  </span>
);

/** The notice names at most this many hypervisors. */
const maxUnanswered = 3;

/** UnansweredNotice names the hypervisors that are missing from a report. */
export function UnansweredNotice({ unanswered = [], effect }: { unanswered?: Unanswered[]; effect: string }) {
  if (unanswered.length === 0) return null;
  const others = unanswered.length - maxUnanswered;
  return (
    <div className="message warning">
      {effect}
      {unanswered.slice(0, maxUnanswered).map(({ chassis, reason }) => (
        <div key={chassis}>{`No answer from chassis ${chassis}: ${reason}.`}</div>
      ))}
      {others > 0 && <div>No answer from {formatNumber(others)} more.</div>}
    </div>
  );
}

/** HitNotice explains why the rule tables next to it have incomplete hits, or none. */
export function HitNotice({ inventory }: { inventory: Inventory }) {
  const { report, error } = useHits(inventory);
  if (error instanceof ApiError) return <p className="note">Hits are not available: {error.message}.</p>;
  return (
    <>
      <UnansweredNotice unanswered={report?.unanswered} effect="The hits are incomplete." />
      {!!report?.stopped && (
        <p className="message warning">
          No guest is running for {plural(report.stopped, "attachment")}, so earlier traffic may be missing from the
          hits.
        </p>
      )}
    </>
  );
}
