// The resources of a VPC as tables.
import { listKinds, ResourceTables } from "../facts";
import { healthOf } from "../health";
import { nounOf, search, type Inventory } from "../resources";
import { useRoute } from "../route";
import { Choice, Empty, Filter } from "../ui";

export function ResourcesView({ inventory }: { inventory: Inventory }) {
  const { q = "", kind, state } = useRoute().params;
  const all = inventory.all.filter((r) => r.kind !== "VPC");
  const states = [...new Set(all.flatMap((r) => healthOf(r)?.label ?? []))].sort();
  const resources = search(all, q)
    .filter((r) => !kind || r.kind === kind)
    .filter((r) => !state || healthOf(r)?.label === state);
  return (
    <div className="page">
      <div className="toolbar">
        <Filter param="q" label="Filter by name, IP or MAC" />
        <Choice param="kind" label="Kind" values={listKinds(all)} format={nounOf} />
        <Choice param="state" label="State" values={states} />
      </div>
      <ResourceTables resources={resources} />
      {resources.length === 0 && (
        <Empty>{all.length > 0 ? "No resource matches the filters." : "This VPC has no resources yet."}</Empty>
      )}
    </div>
  );
}
