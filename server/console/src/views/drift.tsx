// Compares the rows of a VPC with its specs.
import type { Schemas } from "../api";
import { useDrift, useLastCheck } from "../drift";
import type { Inventory } from "../resources";
import { Await, Badge, formatRecentTime, Table } from "../ui";

export function DriftView({ inventory: { vpc } }: { inventory: Inventory }) {
  const query = useDrift(vpc, { refreshAlways: true });
  const lastCheck = useLastCheck(vpc);
  const isClean = (notes: Schemas["DriftFinding"][]) =>
    !lastCheck?.sharedDrift && !notes.some((note) => note.affectsTraffic);
  return (
    <div className="page">
      <div className="heading">
        <h2>Differences between the specs and OVN</h2>
        <button onClick={() => query.refetch()}>Check again</button>
      </div>
      {lastCheck?.sharedDrift?.map((resource) => (
        <p className="message error" key={resource}>
          This VPC uses {resource}, which has drift that can affect traffic. An operator can list it with{" "}
          <code>ovn-vpc drift</code>. The server has last checked at {formatRecentTime(lastCheck.checkedAt!)}.
        </p>
      ))}
      <Await query={query}>
        {({ findings, notes = [] }) => (
          <>
            <p className="muted">Checked at {new Date(query.dataUpdatedAt).toLocaleString()}.</p>
            <FindingTable
              findings={findings}
              empty={isClean(notes) ? "No drift. The rows in OVN match the specs." : undefined}
            />
            {findings.length > 0 && (
              <p>
                To repair the rows, run <code>ovn-vpc drift --repair --vpc {vpc}</code>.
              </p>
            )}
            {notes.length > 0 && <h2>Unmanaged rows, which a repair preserves</h2>}
            <FindingTable findings={notes} />
          </>
        )}
      </Await>
    </div>
  );
}

function FindingTable({ findings, empty }: { findings: Schemas["DriftFinding"][]; empty?: string }) {
  return (
    <Table columns={["Kind", "Resource", "Row", "Problem"]} empty={empty}>
      {findings.map((finding, i) => (
        <tr key={i}>
          <td>{finding.kind}</td>
          <td>{finding.resource}</td>
          <td>
            {finding.table} <span className="muted">{finding.name ?? finding.key ?? finding.row}</span>
          </td>
          <td>
            {finding.problem} {finding.affectsTraffic && <Badge tone="bad" label="affects traffic" />}
            {finding.columns?.map((change) => (
              <ColumnRepair key={change.column} change={change} />
            ))}
          </td>
        </tr>
      ))}
    </Table>
  );
}

/** listElements returns the values of a column: the elements of a set, the pairs of a map, or a single value. */
function listElements(value: unknown): string[] {
  if (value === undefined || value === null) return [];
  if (Array.isArray(value)) return value.map(String);
  return typeof value === "object" ? Object.entries(value).map((pair) => pair.join("=")) : [String(value)];
}

/** ColumnRepair shows what a column has in OVN, and what a repair would put there instead. */
function ColumnRepair({ change }: { change: Schemas["ColumnChange"] }) {
  const found = listElements(change.old);
  const wanted = listElements(change.new);
  const format = (elements: string[], except: string[]) =>
    elements.filter((e) => !except.includes(e)).join(", ") || "nothing";
  return (
    <div className="field">
      {change.column}: <del>{format(found, wanted)}</del> in place of <ins>{format(wanted, found)}</ins>
    </div>
  );
}
