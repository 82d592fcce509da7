// Previews the effect of YAML documents. It never applies them.
import { Fragment, useRef, useState } from "react";
import { ApiError, client, useApi, type Schemas } from "../api";
import { ChangeTable } from "../changes";
import { ConnectionCells, connectionColumns, Coverage } from "../connections";
import { replaceParams, useRoute, useTitle } from "../route";
import { Decisions } from "../rules";
import { getPlanText, savePlanText } from "../session";
import { Traffic } from "../traffic";
import { Await, Badge, Empty, formatDiagnostic, formatTime, Notes, plural, Table, useMore } from "../ui";

const placeholder = `apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: demo}
spec: {cidrs: [10.0.0.0/16]}`;

/** A table starts with this many rows, or with more if it needs them for the traffic that opens from outside. */
const pageSize = 100;

export function PlanView() {
  useTitle("Plan");
  const editor = useRef<HTMLTextAreaElement>(null);
  const [text, setText] = useState(getPlanText);
  const [submitted, setSubmitted] = useState("");
  const connections = useRoute().params.connections === "true";
  const query = useApi(
    ["plan", submitted, connections],
    (signal) =>
      client.POST("/v1/plan", {
        // The manager of "ovn-vpc apply" decides which resources the warning about --prune names.
        params: { query: { connections, manager: "cli" } },
        body: { items: [] },
        bodySerializer: () => submitted,
        headers: { "Content-Type": "application/yaml" },
        signal,
      }),
    { enabled: submitted !== "" },
  );
  const errors = query.error instanceof ApiError ? query.error.problem?.diagnostics : undefined;
  const diagnostics = (query.error ? errors : query.data?.diagnostics) ?? [];
  const isCurrent = text === submitted;
  const previewedAt = query.error ? query.errorUpdatedAt : query.dataUpdatedAt;
  const lines = text.split("\n");

  const submit = () => (isCurrent && text ? void query.refetch() : setSubmitted(text));
  const selectLine = (line: number) => {
    const start = lines.slice(0, line - 1).reduce((sum, { length }) => sum + length + 1, 0);
    editor.current!.focus({ preventScroll: true });
    editor.current!.setSelectionRange(start, start + (lines[line - 1]?.length ?? 0));
    editor.current!.previousElementSibling!.children[line - 1]?.scrollIntoView({ block: "center" });
  };
  const severities = new Map(isCurrent ? diagnostics.map((d) => [d.line, d.severity]) : []);
  return (
    <div className="page plan">
      <section>
        <div className="heading">
          <h1>Plan preview</h1>
          <label className="option">
            <input
              type="checkbox"
              checked={connections}
              onChange={(event) => replaceParams({ connections: event.target.checked ? "true" : undefined })}
            />{" "}
            Check recorded connections
          </label>
          <button className="primary" onClick={submit} disabled={text.trim() === ""}>
            Preview
          </button>
        </div>
        <div className="editor">
          <div aria-hidden>
            {lines.map((_, i) => (
              <div key={i} className={severities.get(i + 1)}>
                {i + 1}
              </div>
            ))}
          </div>
          <textarea
            ref={editor}
            aria-label="YAML documents"
            {...{ placeholder, value: text, rows: lines.length + 1 }}
            wrap="off"
            spellCheck={false}
            onKeyDown={(event) => event.key === "Enter" && (event.ctrlKey || event.metaKey) && submit()}
            onChange={({ target }) => {
              setText(target.value);
              savePlanText(target.value);
            }}
          />
        </div>
      </section>
      <section aria-label="Result" aria-live="polite">
        {!submitted && (
          <Empty>Paste YAML and press Ctrl+Enter. Nothing is written; make the change with ovn-vpc apply.</Empty>
        )}
        {previewedAt > 0 && <p className="muted">Previewed at {formatTime(previewedAt)}.</p>}
        {submitted && !isCurrent && <p className="note">The text has changed since this preview.</p>}
        <LineDiagnostics diagnostics={diagnostics} onSelect={selectLine} />
        {submitted && !errors?.length && <Await query={query}>{(plan) => <Plan plan={plan} />}</Await>}
      </section>
    </div>
  );
}

function LineDiagnostics({
  diagnostics,
  onSelect,
}: {
  diagnostics: Schemas["Diagnostic"][];
  onSelect: (line: number) => void;
}) {
  const [shown, more] = useMore(diagnostics, 100);
  return (
    <>
      {shown.map((d, i) => (
        <p key={i} className={`message ${d.severity}`}>
          {d.line && <button onClick={() => onSelect(d.line!)}>Line {d.line}</button>} {d.severity}:{" "}
          {formatDiagnostic(d)}
        </p>
      ))}
      {more}
    </>
  );
}

/** listImpacts returns the effect of a part of a plan on its own VPC, and then on other VPCs. */
const listImpacts = (part: Schemas["VPCPlan"]) => [...(part.vpc ? [part] : []), ...(part.affected ?? [])];

/** Plan starts with the exposure of all VPCs, because traffic that opens from outside is the most dangerous. */
function Plan({ plan }: { plan: Schemas["Plan"] }) {
  if (plan.vpcs.length === 0) return <Empty>No changes. The database already matches these documents.</Empty>;
  return (
    <>
      {plan.vpcs.flatMap(listImpacts).map((impact, i) => (
        <ExposureChanges key={i} impact={impact} />
      ))}
      {plan.vpcs.map((part, i) => (
        <section key={i}>
          <h2>{part.vpc ? `Changes in VPC ${part.vpc}` : "Changes to shared resources"}</h2>
          <ChangeTable changes={part.changes} />
          {listImpacts(part).map((impact) => (
            <Fragment key={impact.vpc}>
              {impact.connections && <DeniedConnections vpc={impact.vpc} connections={impact.connections} />}
              <ReachChanges impact={impact} />
            </Fragment>
          ))}
        </section>
      ))}
    </>
  );
}

function DeniedConnections({ vpc, connections }: { vpc: string; connections: Schemas["PlanConnections"] }) {
  const { denied, checked, skipped, coverage } = connections;
  return (
    <section aria-label="Connections">
      <h3>Connections in VPC {vpc} that the change would deny</h3>
      {skipped && <p className="message warning">Not checked: {skipped}.</p>}
      {!skipped && checked === 0 && <Empty>There is no recorded connection to check.</Empty>}
      <Table
        columns={[...connectionColumns, "Denied by"]}
        empty={!skipped && checked > 0 && `None of ${plural(checked, "recorded connection")}.`}
      >
        {denied.map((c, i) => (
          <tr key={i}>
            <ConnectionCells connection={c} />
            <td>{c.by?.length ? <Decisions decisions={c.by} /> : c.reason}</td>
          </tr>
        ))}
      </Table>
      <Coverage vpc={vpc} coverage={coverage} />
    </section>
  );
}

const badges = {
  opens: <Badge tone="bad" label="opens" />,
  closes: <Badge tone="idle" label="closes" />,
  replies: <Badge tone="idle" label="replies" />,
};

type Line = Schemas["ChangeLine"];

/** ChangeLines shows the lines that the server has merged and ordered. */
function ChangeLines({ lines }: { lines: Line[] }) {
  // In a long plan, the opened traffic gets a table of its own, so that it cannot push what closes to a later page.
  const opens = lines.filter((line) => line.effect === "opens");
  const tables = lines.length > pageSize ? [opens, lines.slice(opens.length)] : [lines];
  const inbound = opens.filter(({ from }) => from[0] === "outside" || from[0]?.startsWith("peer/")).length;

  return tables.map((rows, table) => (
    <Table key={table} columns={["Change", "From", "To", "Traffic", "Rules"]} pageSize={Math.max(pageSize, inbound)}>
      {rows.map((line, i) => (
        <tr key={i}>
          <td>{badges[line.effect]}</td>
          <td>
            {line.from.join(", ")}
            {line.forged && <div className="warning">can forge any address: port security is off</div>}
          </td>
          <td>{line.to.join(", ")}</td>
          <td>
            <Traffic traffic={line.trafficText} replies={line.replies} />
          </td>
          <td>
            <Decisions decisions={line.by ?? []} />
          </td>
        </tr>
      ))}
    </Table>
  ));
}

function ExposureChanges({ impact: { vpc, reach } }: { impact: Schemas["Impact"] }) {
  const lines = reach?.exposure?.lines;
  if (!lines) return null;
  return (
    <section aria-label={`Exposure of VPC ${vpc}`}>
      <h2>Exposure of VPC {vpc}</h2>
      <ChangeLines lines={lines} />
    </section>
  );
}

/** explainNoRows returns the text that replaces an empty table of changes in reachability. */
function explainNoRows({ reach, reachSkipped }: Schemas["Impact"]) {
  if (reachSkipped) return `Not computed: ${reachSkipped}.`;
  if (reach?.exposure?.lines) return "Only the exposure changes.";
  return reach?.notes?.length ? "Nothing opens or closes for the existing guests." : "Nothing opens or closes.";
}

function ReachChanges({ impact }: { impact: Schemas["Impact"] }) {
  const { vpc, reach } = impact;
  return (
    <section aria-label={`Reachability in VPC ${vpc}`}>
      <h3>Reachability in VPC {vpc}</h3>
      {reach?.lines ? <ChangeLines lines={reach.lines} /> : <Empty>{explainNoRows(impact)}</Empty>}
      <Notes notes={reach?.notes} />
    </section>
  );
}
