// Compares the rows of a VPC with its specs.
import type { Schemas } from "../api";
import { useDrift } from "../drift";
import type { Inventory } from "../resources";
import { Await, Table } from "../ui";

export function DriftView({ inventory: { vpc } }: { inventory: Inventory }) {
  const query = useDrift(vpc);
  return (
    <div className="page">
      <div className="heading">
        <h2>Differences between the specs and OVN</h2>
        <button onClick={() => !query.isFetching && query.refetch()}>
          {query.isFetching ? "Checking..." : "Check again"}
        </button>
      </div>
      <Await query={query}>
        {({ findings, notes = [] }) => (
          <>
            <p className="muted">Checked at {new Date(query.dataUpdatedAt).toLocaleString()}.</p>
            <FindingTable findings={findings} empty="No drift. The rows in OVN match the specs." />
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
          <td>{finding.problem}</td>
        </tr>
      ))}
    </Table>
  );
}
