// Displays the resource changes of a plan or a revision.
import { stringify } from "yaml";
import type { Schemas } from "./api";
import { Badge, Table } from "./ui";

const formatValue = (value: unknown) =>
  stringify(value, { collectionStyle: "flow", flowCollectionPadding: false, lineWidth: 0 }).trim();

export function ChangeTable({ changes }: { changes: Schemas["ResourceChange"][] }) {
  return (
    <Table columns={["Action", "Resource", "Fields"]}>
      {changes.map(({ action, kind, vpc, name, fields }, i) => (
        <tr key={i}>
          <td>
            <Badge
              tone={action === "create" ? "good" : action === "delete" ? "bad" : "idle"}
              label={action.replace("-", " ")}
            />
          </td>
          <td>{`${kind} ${vpc ? `${vpc}/` : ""}${name}`}</td>
          <td>
            {fields?.map((change) => (
              <div key={change.field} className="field">
                {change.field}: {change.old !== undefined && <del>{formatValue(change.old)}</del>}{" "}
                {change.new !== undefined && <ins>{formatValue(change.new)}</ins>}
              </div>
            ))}
          </td>
        </tr>
      ))}
    </Table>
  );
}
