// The revisions of a VPC, and the diff of each.
import { structuredPatch } from "diff";
import { client, hasStatus, useApi, type Schemas } from "../api";
import { ChangeTable } from "../changes";
import type { Inventory } from "../resources";
import { useRoute, withParams } from "../route";
import { Await, Badge, Empty, formatTime, toYAML, useMore } from "../ui";

type Entry = Schemas["HistoryEntry"];

/** useHistory loads the history of a VPC. isOverdue is set if a change has outlived its deadline for confirmation. */
export function useHistory(vpc: string, options?: { refresh: boolean }) {
  const send = (signal: AbortSignal) => client.GET("/v1/vpcs/{vpc}/history", { params: { path: { vpc } }, signal });
  const query = useApi(["vpc", vpc, "history"], send, options);
  const unconfirmed = query.data?.unconfirmed;
  return { query, isOverdue: !!unconfirmed && Date.parse(unconfirmed.until) <= query.dataUpdatedAt };
}

export function HistoryView({ inventory: { vpc } }: { inventory: Inventory }) {
  const { revision } = useRoute().params;
  const { query, isOverdue } = useHistory(vpc);
  const render = ({ entries, unconfirmed }: Schemas["History"]) => {
    if (entries.length === 0) return <Empty>This VPC has no revisions.</Empty>;
    const selected = revision ? entries.find((entry) => String(entry.number) === revision) : entries[0];
    return (
      <div className="split">
        <aside aria-label="Revisions">
          {entries.map((entry) => (
            <a
              key={entry.number}
              className="revision"
              href={withParams({ revision: String(entry.number) })}
              aria-current={entry === selected}
            >
              <strong>Revision {entry.number}</strong> {entry.summary}
              <div>{entry.message}</div>
              <div className="muted">{`${formatTime(entry.time)}, ${entry.user ?? entry.manager}`}</div>
            </a>
          ))}
          <p className="note">Changes to attachments and floating IPs create no revision.</p>
        </aside>
        <div className="content">
          {unconfirmed && (
            <p className="message warning">
              Revision {unconfirmed.number} is still in effect
              {isOverdue
                ? `, although it was not confirmed by ${formatTime(unconfirmed.until)}: its rollback has failed or has not run.`
                : `. It is rolled back at ${formatTime(unconfirmed.until)} unless it is confirmed.`}
            </p>
          )}
          {selected ? (
            <Revision key={selected.number} vpc={vpc} entry={selected} />
          ) : (
            <Empty>Revision {revision} is not in the history.</Empty>
          )}
        </div>
      </div>
    );
  };
  return <Await query={query}>{render}</Await>;
}

/** useRevision loads the resources that a VPC had after a revision. */
function useRevision(vpc: string, number: number) {
  const send = (signal: AbortSignal) =>
    client.GET("/v1/vpcs/{vpc}/history/{number}", { params: { path: { vpc, number } }, signal });
  return useApi(["vpc", vpc, "revision", number], send, { enabled: number > 0 });
}

function Revision({ vpc, entry }: { vpc: string; entry: Entry }) {
  const [before, after] = [useRevision(vpc, entry.number - 1), useRevision(vpc, entry.number)];
  const old = entry.number === 1 ? [] : before.data?.items;
  const diff = { data: old && after.data && { old, current: after.data.items }, error: before.error ?? after.error };
  const [changes, more] = useMore(entry.changes ?? [], 50);
  const toText = (resources: { kind: string; metadata: { name: string } }[], change: Schemas["ResourceChange"]) => {
    const resource = resources.find((r) => r.kind === change.kind && r.metadata.name === change.name);
    return resource ? toYAML(resource) : "";
  };
  return (
    <>
      <h2>
        Revision {entry.number} {entry.overridden && <Badge tone="bad" label="overrode expectations" />}
      </h2>
      {entry.message && <p>{entry.message}</p>}
      <p className="muted">
        {`${entry.operation}${entry.to === undefined ? "" : ` to revision ${entry.to}`} by ${entry.user ?? "an unknown user"}`}
        {` (manager ${entry.manager}) at ${formatTime(entry.time)}`}
      </p>
      {entry.notKept && <Empty>The changes were not recorded: {entry.notKept}.</Empty>}
      {hasStatus(diff.error, 404, 422) ? (
        <ChangeTable changes={entry.changes ?? []} /> // the older state has left the history
      ) : (
        <Await query={diff}>
          {({ old, current }) => (
            <>
              {changes.map((change, i) => (
                <Diff
                  key={i}
                  title={`${change.action} ${change.kind} ${change.name}`}
                  before={toText(old, change)}
                  after={toText(current, change)}
                />
              ))}
              {more}
            </>
          )}
        </Await>
      )}
    </>
  );
}

/** Diff shows a unified diff. */
function Diff({ title, before, after }: { title: string; before: string; after: string }) {
  const { hunks } = structuredPatch("", "", before, after, "", "", { context: 6 });
  const lines = hunks.flatMap((hunk, i) => [...(i > 0 ? [" ..."] : []), ...hunk.lines]);
  if (lines.length === 0) return null;
  return (
    <section>
      <h3>{title}</h3>
      <pre className="diff">
        {lines.map((line, i) => {
          const Line = line[0] === "+" ? "ins" : line[0] === "-" ? "del" : "span";
          return <Line key={i}>{`${line[0]} ${line.slice(1)}\n`}</Line>;
        })}
      </pre>
    </section>
  );
}
