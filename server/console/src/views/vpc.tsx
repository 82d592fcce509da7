// The frame of the views of one VPC. They share one watch.
import { hasStatus, useReady, useSouthboundState } from "../api";
import { useDriftCount } from "../drift";
import { Freshness } from "../freshness";
import { href, useTitle, vpcHref } from "../route";
import { Badge, Empty, Failure, formatNumber, Loading } from "../ui";
import { useWatch } from "../watch";
import { DriftView } from "./drift";
import { DropsView } from "./drops";
import { HistoryView } from "./history";
import { ExposureView, ReachView } from "./reach";
import { ResourcesView } from "./resources";
import { TopologyView } from "./topology";
import { TraceView } from "./trace";

const tabs = [
  { path: "topology", title: "Topology", View: TopologyView },
  { path: "resources", title: "Resources", View: ResourcesView },
  { path: "reach", title: "Reachability", View: ReachView },
  { path: "exposure", title: "Exposure", View: ExposureView },
  { path: "trace", title: "Trace", View: TraceView },
  { path: "drops", title: "Drops", View: DropsView },
  { path: "history", title: "History", View: HistoryView },
  { path: "drift", title: "Drift", View: DriftView },
];

export const NotFound = ({ children }: { children: string }) => (
  <Empty>
    {children} <a href={href("")}>Show all VPCs</a>
  </Empty>
);

export function VPCView({ vpc, path }: { vpc: string; path: string }) {
  const { inventory, error, statusTime } = useWatch(vpc);
  const ready = useReady(); // the watch stays open while the database is unavailable
  const southbound = useSouthboundState();
  const driftCount = useDriftCount(vpc, inventory);
  const current = tabs.find((tab) => tab.path === path);
  useTitle(`${current?.title ?? "Not found"} - ${vpc}`);
  const shownTypes = ["vpc", "drops", "hits", "connections", ...(path === "drift" ? ["drift"] : [])];
  const renderStatus = () => {
    if (error || ready.error) return <Badge tone="bad" label="disconnected" />;
    if (southbound === "unavailable") return <Badge tone="bad" label="states unknown" />;
    if (southbound === "stale") return <Badge tone="bad" label="changes wait" />;
    return <Freshness vpc={vpc} types={shownTypes} statusTime={statusTime} />;
  };
  const renderTab = () => {
    if (error && (!inventory || hasStatus(error, 403))) return <Failure error={error} />;
    if (!inventory) return <Loading />;
    if (!inventory.find("VPC", vpc)) return <NotFound>{`VPC ${vpc} does not exist.`}</NotFound>;
    return current ? <current.View inventory={inventory} /> : <NotFound>This page does not exist.</NotFound>;
  };
  return (
    <>
      <div className="tabs">
        <h1>{vpc}</h1>
        <nav aria-label="Views of the VPC">
          {tabs.map((tab) => (
            <a key={tab.path} href={vpcHref(vpc, tab.path)} aria-current={tab === current && "page"}>
              {tab.title}{" "}
              {tab.path === "drift" && driftCount > 0 && <Badge tone="bad" label={formatNumber(driftCount)} />}
            </a>
          ))}
        </nav>
        <span role="status">{inventory && renderStatus()}</span>
      </div>
      {renderTab()}
    </>
  );
}
