// The reachability matrix and the exposure of a VPC.
import { client, useApi, type Schemas } from "../api";
import { compareNames, type Inventory } from "../resources";
import { useRoute, vpcHref, withParams } from "../route";
import { Decisions, RuleTable } from "../rules";
import { ExposureCells, exposureColumns, formatEndpoint, formatTraffic } from "../traffic";
import { Await, Diagnostics, Empty, Filter, Notes, Table } from "../ui";

type Endpoint = Schemas["Endpoint"];
type Path = Schemas["ReachPath"];

/** The matrix shows at most this many rows and columns. */
const maxEndpoints = 64;

const cellKey = (from: Endpoint, to: Endpoint) => `${formatEndpoint(from)} ${formatEndpoint(to)}`;

/** listEndpoints returns the rows of the matrix. A result omits the endpoints without any allowed traffic. */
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
  const rank = (e: Endpoint) => ["tier", "peer", "outside"].indexOf(e.kind);
  const unique = new Map(endpoints.map((e) => [formatEndpoint(e), e]));
  return [...unique.values()].sort((a, b) => rank(a) - rank(b) || compareNames(formatEndpoint(a), formatEndpoint(b)));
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
  const result = report.vpcs[0];
  const paths = new Map(result?.paths.map((path) => [cellKey(path.from, path.to), path]));
  const endpoints = listEndpoints(inventory, result?.paths ?? []);
  const [from, to] = [params.from, params.to].map((text) => endpoints.find((e) => formatEndpoint(e) === text));
  const [rows = [], columns = []] = [params.rows, params.columns].map((text = "") =>
    endpoints.filter((e) => formatEndpoint(e).includes(text)),
  );
  return (
    <div className="split">
      <aside aria-label="Details">
        {from && to ? (
          <CellDetails inventory={inventory} from={from} to={to} path={paths.get(cellKey(from, to))} />
        ) : (
          <>
            <h2>Who can reach whom</h2>
            <p className="muted">
              Each cell lists the connections that its row may open to its column. Green cells allow some traffic, and
              orange cells allow all of it. Select a cell to see the rules that decide it.
            </p>
          </>
        )}
      </aside>
      <div className="content">
        <Diagnostics diagnostics={report.diagnostics} />
        <div className="toolbar">
          <Filter param="rows" label="Filter sources" />
          <Filter param="columns" label="Filter destinations" />
          {Math.max(rows.length, columns.length) > maxEndpoints && (
            <span className="muted">Only the first {maxEndpoints} are shown.</span>
          )}
        </div>
        <Matrix
          rows={rows.slice(0, maxEndpoints)}
          columns={columns.slice(0, maxEndpoints)}
          paths={paths}
          selected={from && to && cellKey(from, to)}
        />
        <Notes notes={result?.notes} />
      </div>
    </div>
  );
}

/** moveFocus lets the arrow keys move between the cells of a table. */
function moveFocus(event: React.KeyboardEvent<HTMLTableElement>) {
  const step = { ArrowLeft: [0, -1], ArrowRight: [0, 1], ArrowUp: [-1, 0], ArrowDown: [1, 0] }[event.key];
  const cell = (event.target as Element).closest("td");
  if (!step || !cell) return;
  event.preventDefault();
  const row = event.currentTarget.rows[cell.closest("tr")!.rowIndex + step[0]!];
  row?.cells[cell.cellIndex + step[1]!]?.querySelector("a")?.focus();
}

function Matrix({
  rows,
  columns,
  paths,
  selected,
}: {
  rows: Endpoint[];
  columns: Endpoint[];
  paths: Map<string, Path>;
  selected?: string;
}) {
  if (rows.length === 0 || columns.length === 0) return <Empty>Nothing matches the filter.</Empty>;
  const renderCell = (from: Endpoint, to: Endpoint, isFirst: boolean) => {
    const key = cellKey(from, to);
    const path = paths.get(key);
    if (from.kind !== "tier" && to.kind !== "tier" && !path) return <td key={key} />;
    const text = path?.traffic ?? "none";
    return (
      <td key={key} className={!path ? "none" : path.inTier ? "in-tier" : path.traffic === "all" ? "all" : "some"}>
        <a
          href={withParams({ from: formatEndpoint(from), to: formatEndpoint(to) })}
          aria-label={`${formatEndpoint(from)} to ${formatEndpoint(to)}: ${text}`}
          aria-current={key === selected}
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
  const [source, destination] = [from, to].map((e) =>
    e.kind === "tier" ? `tier/${e.name}` : e.kind === "outside" ? e.kind : undefined,
  );
  // The link traces the first allowed port. Without one, a trace sends a ping.
  const traffic = path?.parts[0]?.traffic.match(/^(tcp|udp|sctp) \d+/)?.[0].replace(" ", "/");
  return (
    <>
      <div className="heading">
        <h2>{`${formatEndpoint(from)} to ${formatEndpoint(to)}`}</h2>
        <a href={vpcHref(inventory.vpc, "trace", { from: source, to: destination, traffic })}>Trace</a>
      </div>
      <Table
        columns={["Allowed", "By"]}
        empty="No traffic is allowed. A connection needs an allow in each table below."
      >
        {(path?.parts ?? []).map((part, i) => (
          <tr key={i}>
            <td>{formatTraffic(part)}</td>
            <td>
              <Decisions decisions={decisionsOf(part)} />
            </td>
          </tr>
        ))}
      </Table>
      {isSameTier && <p className="note">ACLs do not filter traffic inside a tier.</p>}
      {renderRules(from, "egress")}
      {renderRules(to, "ingress")}
    </>
  );
}

export function ExposureView({ inventory }: { inventory: Inventory }) {
  const { vpc } = inventory;
  const query = useApi(["vpc", vpc, "exposure"], (signal) =>
    client.GET("/v1/exposure", { params: { query: { vpc } }, signal }),
  );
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
