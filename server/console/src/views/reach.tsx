// The reachability matrix and the exposure of a VPC.
import { client, useApi, type Schemas } from "../api";
import { HitNotice } from "../hits";
import { compareNames, listTiers, type Inventory } from "../resources";
import { useRoute, vpcHref, withParams } from "../route";
import { Decisions, RuleTable } from "../rules";
import { ExposureCells, exposureColumns, formatEndpoint, Traffic } from "../traffic";
import { Await, Diagnostics, Empty, Filter, matchesFilter, Notes, plural, Table } from "../ui";

type Endpoint = Schemas["Endpoint"];
type Path = Schemas["ReachPath"];

/** The matrix shows at most this many rows and columns. */
const maxEndpoints = 64;

const cellKey = (from: Endpoint, to: Endpoint) => `${formatEndpoint(from)} ${formatEndpoint(to)}`;

/**
 * listEndpoints returns the rows of the matrix. A result omits the endpoints without any allowed traffic.
 * If all guests of a tier have security groups, a note replaces the row for the tier's other addresses.
 */
function listEndpoints(inventory: Inventory, paths: Path[]) {
  const endpoints: Endpoint[] = [
    { kind: "outside" },
    ...paths.flatMap((path) => [path.from, path.to]),
    ...inventory.list("Tier").map((r): Endpoint => ({ kind: "tier", name: r.metadata.name })),
    ...inventory.list("Attachment").map(({ spec }): Endpoint => ({
      kind: "tier",
      name: spec.tier,
      groups: spec.securityGroups?.toSorted().join("+"),
    })),
    ...inventory.list("Peering").map((r): Endpoint => ({ kind: "peer", name: r.spec.peer })),
  ];
  const rank = (e: Endpoint) => ["outside", "tier", "peer"].indexOf(e.kind);
  const tiers = listTiers(inventory).map((r) => r.metadata.name);
  const position = (e: Endpoint) => (e.kind === "tier" ? tiers.indexOf(e.name!) : 0);
  const unique = new Map(endpoints.map((e) => [formatEndpoint(e), e]));
  // Either end of a path can be the reason for newGuestsOnly, so only a path with equal ends identifies the row.
  for (const { from, to, newGuestsOnly } of paths) {
    if (newGuestsOnly && formatEndpoint(from) === formatEndpoint(to)) unique.delete(formatEndpoint(from));
  }
  return [...unique.values()].sort(
    (a, b) => rank(a) - rank(b) || position(a) - position(b) || compareNames(formatEndpoint(a), formatEndpoint(b)),
  );
}

const useExposure = (vpc: string) =>
  useApi(["vpc", vpc, "exposure"], (signal) => client.GET("/v1/exposure", { params: { query: { vpc } }, signal }));

/** listExposed returns the names of the columns that external networks can reach. */
function listExposed(exposures: Schemas["Exposure"][]) {
  return new Set(exposures.map(({ tier, groups }) => formatEndpoint({ kind: "tier", name: tier, groups })));
}

export function ReachView({ inventory }: { inventory: Inventory }) {
  const { vpc } = inventory;
  const query = useApi(["vpc", vpc, "reach"], (signal) =>
    client.GET("/v1/reach", { params: { query: { vpc, rules: true, omitProtocols: true } }, signal }),
  );
  if (inventory.list("Tier").length === 0) return <Empty>This VPC has no tiers yet.</Empty>;
  return <Await query={query}>{(report) => <Reach inventory={inventory} report={report} />}</Await>;
}

function Reach({ inventory, report }: { inventory: Inventory; report: Schemas["ReachReport"] }) {
  const { params } = useRoute();
  const exposure = useExposure(inventory.vpc).data;
  const result = report.vpcs[0];
  const paths = new Map(result?.paths.map((path) => [cellKey(path.from, path.to), path]));
  const endpoints = listEndpoints(inventory, result?.paths ?? []);
  const [from, to] = [params.from, params.to].map((text) => endpoints.find((e) => formatEndpoint(e) === text));
  const [rows = [], columns = []] = [params.rows, params.columns].map((text) =>
    endpoints.filter((e) => matchesFilter(formatEndpoint(e), text)),
  );
  const cutInbound = columns.slice(maxEndpoints).filter((e) => paths.has(cellKey({ kind: "outside" }, e)));
  return (
    <div className="split">
      <div className="content">
        <Diagnostics diagnostics={report.diagnostics} />
        <div className="toolbar">
          <Filter param="rows" label="Filter sources" />
          <Filter param="columns" label="Filter destinations" />
          {Math.max(rows.length, columns.length) > maxEndpoints && (
            <span className="muted">Only the first {maxEndpoints} are shown.</span>
          )}
        </div>
        {cutInbound.length > 0 && (
          <p className="message warning">
            Not shown: {plural(cutInbound.length, "more destination")} with traffic from outside. Use the filter.
          </p>
        )}
        <Matrix
          rows={rows.slice(0, maxEndpoints)}
          columns={columns.slice(0, maxEndpoints)}
          paths={paths}
          exposed={exposure && listExposed(exposure.items)}
          selected={from && to && cellKey(from, to)}
        />
        <Legend />
        <p className="muted">
          Each cell lists the connections that its row may open to its column. Select a cell to see the rules that
          decide it. A connection from outside also needs a public address or a routed tier.{" "}
          <a href={vpcHref(inventory.vpc, "exposure")}>Exposure</a> lists those.
        </p>
        {endpoints.some((e) => e.groups) && (
          <p className="muted">
            TIER[GROUPS] means the attachments with exactly these security groups, and TIER all other addresses.
          </p>
        )}
        <Notes notes={result?.notes} />
      </div>
      {from && to && (
        <aside aria-label="Details">
          <CellDetails inventory={inventory} from={from} to={to} path={paths.get(cellKey(from, to))} />
        </aside>
      )}
    </div>
  );
}

/** The classes of cells, with their meanings. */
const cellClasses = {
  exposed: "exposed",
  inbound: "from outside, but not exposed",
  all: "all traffic",
  some: "some traffic",
  outbound: "to outside",
  unanswered: "replies dropped",
  "in-tier": "inside a tier",
  none: "no traffic",
};

function classifyCell(path: Path | undefined, exposed: ReadonlySet<string> | undefined): keyof typeof cellClasses {
  if (!path) return "none";
  // A cell must not look harmless while the exposure is unknown.
  if (path.from.kind === "outside") return !exposed || exposed.has(formatEndpoint(path.to)) ? "exposed" : "inbound";
  if (path.parts.some((part) => part.replies === "dropped")) return "unanswered";
  if (path.to.kind === "outside") return "outbound";
  if (path.inTier) return "in-tier";
  return path.traffic === "all" ? "all" : "some";
}

const Legend = () => (
  <ul className="legend" aria-label="Legend">
    {Object.entries(cellClasses).map(([name, meaning]) => (
      <li key={name} className={`cell ${name}`}>
        {meaning}
      </li>
    ))}
  </ul>
);

/** moveFocus lets the arrow keys move between the cells of a table. */
function moveFocus(event: React.KeyboardEvent<HTMLTableElement>) {
  const step = { ArrowLeft: [0, -1], ArrowRight: [0, 1], ArrowUp: [-1, 0], ArrowDown: [1, 0] }[event.key];
  const cell = (event.target as Element).closest("td");
  if (!step || !cell) return;
  event.preventDefault();
  const row = event.currentTarget.rows[cell.closest("tr")!.rowIndex + step[0]!];
  row?.cells[cell.cellIndex + step[1]!]?.querySelector("a")?.focus();
}

/** reveal keeps a cell in view when the panel with its details takes a part of the window. */
function reveal(cell: HTMLElement | null) {
  cell?.scrollIntoView({ block: "nearest", inline: "nearest" });
}

function Matrix({
  rows,
  columns,
  paths,
  exposed,
  selected,
}: {
  rows: Endpoint[];
  columns: Endpoint[];
  paths: Map<string, Path>;
  exposed?: ReadonlySet<string>;
  selected?: string;
}) {
  if (rows.length === 0 || columns.length === 0) return <Empty>Nothing matches the filter.</Empty>;
  const renderCell = (from: Endpoint, to: Endpoint, isFirst: boolean) => {
    const key = cellKey(from, to);
    const path = paths.get(key);
    if (from.kind !== "tier" && to.kind !== "tier" && !path) return <td key={key} />;
    const text = path?.traffic ?? "none";
    return (
      <td key={key} className={`cell ${classifyCell(path, exposed)}`}>
        <a
          href={withParams({ from: formatEndpoint(from), to: formatEndpoint(to) })}
          aria-label={`${formatEndpoint(from)} to ${formatEndpoint(to)}: ${text}`}
          aria-current={key === selected}
          ref={key === selected ? reveal : undefined}
          tabIndex={isFirst || key === selected ? 0 : -1}
          title={text}
        >
          <span>{text}</span>
        </a>
      </td>
    );
  };
  return (
    <div className="matrix">
      <table onKeyDown={moveFocus}>
        <thead>
          <tr>
            <th className="muted">from \ to</th>
            {columns.map(formatEndpoint).map((name) => (
              <th key={name} scope="col">
                {name}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((from, i) => (
            <tr key={formatEndpoint(from)}>
              <th scope="row">{formatEndpoint(from)}</th>
              {columns.map((to, j) => renderCell(from, to, i + j === 0))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

const decisionsOf = (part: Schemas["ReachPart"]) =>
  [part.egressGroup, part.egress, part.ingress, part.ingressGroup].filter((d) => !!d);

/** useTraceSample asks for a packet that stands for a cell. Only the server knows which guests have the cell's addresses. */
function useTraceSample(vpc: string, from: Endpoint, to: Endpoint) {
  const params = { path: { vpc }, query: { from: formatReference(from), to: formatReference(to) } };
  return useApi(["vpc", vpc, "trace sample", params], (signal) =>
    client.GET("/v1/vpcs/{vpc}/trace-sample", { params, signal }),
  );
}

const formatReference = (e: Endpoint) =>
  e.kind === "tier" ? `tier/${e.name}${e.groups ? `[${e.groups}]` : ""}` : formatEndpoint(e);

function CellDetails({
  inventory,
  from,
  to,
  path,
}: {
  inventory: Inventory;
  from: Endpoint;
  to: Endpoint;
  path?: Path;
}) {
  const marked = path?.parts.flatMap(decisionsOf);
  const isSameTier = from.kind === "tier" && to.kind === "tier" && from.name === to.name;
  const renderRules = (endpoint: Endpoint, direction: "ingress" | "egress") => {
    const tier = endpoint.kind === "tier" && !isSameTier ? inventory.find("Tier", endpoint.name) : undefined;
    const common = { inventory, direction, marked };
    return (
      <>
        {tier && <RuleTable {...common} kind="ACL" name={tier.spec.acl} />}
        {endpoint.groups?.split("+").map((name) => (
          <RuleTable {...common} key={name} kind="SecurityGroup" name={name} />
        ))}
        {endpoint.kind === "peer" && (
          <p className="note">
            The {direction} rules of VPC {endpoint.name} also apply.
          </p>
        )}
      </>
    );
  };
  const sample = useTraceSample(inventory.vpc, from, to).data;
  const { from: source, to: destination, traffic } = sample?.query ?? {};
  return (
    <>
      <div className="heading">
        <h2>{`${formatEndpoint(from)} to ${formatEndpoint(to)}`}</h2>
        {sample?.query && (
          <a href={vpcHref(inventory.vpc, "trace", { from: source, to: destination, traffic })}>Trace</a>
        )}
        <a href={withParams({ from: undefined, to: undefined })}>Close</a>
      </div>
      <Table
        columns={["Allowed", "By"]}
        empty="No traffic is allowed. A connection needs an allow in each table below."
      >
        {(path?.parts ?? []).map((part, i) => (
          <tr key={i}>
            <td>
              <Traffic {...part} />
            </td>
            <td>
              <Decisions decisions={decisionsOf(part)} />
            </td>
          </tr>
        ))}
      </Table>
      {sample?.reason && <p className="note">There is nothing to trace: {sample.reason}.</p>}
      {isSameTier && <p className="note">ACLs do not filter traffic inside a tier.</p>}
      {renderRules(from, "egress")}
      {renderRules(to, "ingress")}
      <HitNotice inventory={inventory} />
    </>
  );
}

export function ExposureView({ inventory }: { inventory: Inventory }) {
  const query = useExposure(inventory.vpc);
  return (
    <div className="page">
      <h2>What external networks can reach</h2>
      <Await query={query}>
        {(report) => (
          <>
            <Diagnostics diagnostics={report.diagnostics} />
            <Table columns={exposureColumns} empty="External networks can reach nothing in this VPC.">
              {report.items.map((exposure, i) => (
                <tr key={i}>
                  <ExposureCells exposure={exposure} inventory={inventory} />
                </tr>
              ))}
            </Table>
            <Notes
              notes={report.dnsForwarding?.map(
                ({ servers }) =>
                  `the resolver forwards the DNS queries of all guests to ${servers.join(", ")}, whatever the rules say`,
              )}
            />
          </>
        )}
      </Await>
    </div>
  );
}
