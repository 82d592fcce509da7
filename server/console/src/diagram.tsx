// Draws the topology of a VPC with React Flow. Every element is a link, so the keyboard reaches it.
import {
  BaseEdge,
  Controls,
  getBezierPath,
  Handle,
  MarkerType,
  Position,
  ReactFlow,
  useNodes,
  useReactFlow,
  useStoreApi,
  type Edge,
  type EdgeProps,
  type Node,
  type NodeProps,
} from "@xyflow/react";
import { useEffect, useMemo, useRef, useState } from "react";
import { client, useApi } from "./api";
import { useDriftedKeys } from "./drift";
import { healthOf, isFailing, isUp } from "./health";
import { buildTopology, gap, type Card, type Link, type Topology } from "./layout";
import { addressesOf, keyOf, nounOf, type Inventory, type Resource } from "./resources";
import { Badge, formatNumber, plural } from "./ui";

export interface DiagramProps {
  inventory: Inventory;
  /** linkTo returns the link of the element with a key. */
  linkTo: (key: string) => string;
  selected?: string;
  /** If set, the elements with these keys stand out, and the others fade. */
  highlighted?: ReadonlySet<string>;
  /** Texts to attach to cards, by key. */
  callouts?: ReadonlyMap<string, { text: string; tone: string }>;
  /** Whether to highlight the links between highlighted cards. */
  showPath?: boolean;
  /** Arrows from the cards of clients to those of their servers. */
  connections?: Link[];
}

type CardNode = Node<{ card: Card; props: DiagramProps; hasDrift: boolean }>;
type TierEdge = Edge<{ tierTop: number }>;

const minReadableZoom = 0.6;
const fitOptions = { maxZoom: 1.1, padding: 0.1 }; // the padding has room for an arrow below the tiers

const contains = (card: Card, key: string | undefined) =>
  card.key === key || card.visibleMembers.some((r) => keyOf(r) === key);

function Member({ resource, props }: { resource: Resource; props: DiagramProps }) {
  const key = keyOf(resource);
  const health = healthOf(resource);
  const noun = nounOf(resource.kind);
  const label = `${noun} ${resource.metadata.name}${health ? `, ${health.label}` : ""}`;
  const hasDot = resource.kind === "Attachment" || isFailing(resource);
  const className = `member ${props.highlighted?.has(key) ? "marked" : ""}`;
  return (
    <a className={className} href={props.linkTo(key)} aria-current={props.selected === key} title={label}>
      {health && hasDot ? (
        <span className={`dot ${health.tone}`} role="img" aria-label={noun} />
      ) : (
        <small role="img" aria-label={noun}>
          {resource.kind.replace(/[a-z]/g, "")}
        </small>
      )}
      <span className="name">{resource.metadata.name}</span>
      <span className="muted">{addressesOf(resource)[0]}</span>
    </a>
  );
}

/** MemberSummary stands for the members of a collapsed card. */
function MemberSummary({ card, link }: { card: Card; link: string }) {
  const attachments = card.members.filter((r) => r.kind === "Attachment");
  const tones = attachments.map((r) => healthOf(r)?.tone);
  const up = attachments.filter(isUp).length;
  return (
    <a className="member" href={link} tabIndex={-1}>
      {attachments.length > 0 && (
        <span
          className={`dot ${tones.includes("bad") ? "bad" : tones.every((tone) => tone === "good") ? "good" : "idle"}`}
        />
      )}
      {attachments.length > 0
        ? `${plural(attachments.length, "attachment")}, ${formatNumber(up)} up`
        : plural(card.members.length, "resource")}
    </a>
  );
}

/** useExternalNetwork loads a network, which belongs to no VPC and is therefore not in the inventory. */
export const useExternalNetwork = (vpc: string, name: string) =>
  useApi(["vpc", vpc, "network", name], (signal) =>
    client.GET("/v1/externalnetworks/{name}", { params: { path: { name } }, signal }),
  );

const Detail = ({ text }: { text?: string }) => (
  <span className="muted" title={text}>
    {text}
  </span>
);

const NetworkPrefixes = ({ vpc, name }: { vpc: string; name: string }) => (
  <Detail text={useExternalNetwork(vpc, name).data?.spec.cidrs.join(", ")} />
);

/** listKeys returns the keys of the resources that a card stands for, including a tier's ACL. */
function listKeys({ key, members, resource: r }: Card) {
  return [key, ...members.map(keyOf), ...(r?.kind === "Tier" ? [`ACL/${r.spec.acl}`] : [])];
}

function CardView({ data: { card, props, hasDrift } }: NodeProps<CardNode>) {
  const { highlighted, linkTo } = props;
  const reveal = useReveal();
  const health = card.resource && healthOf(card.resource);
  const callout = props.callouts?.get(card.key);
  const isLit = highlighted?.has(card.key) || card.members.some((r) => highlighted?.has(keyOf(r)));
  const [kind] = card.key.split("/");
  const hasFailure = health?.tone === "bad" || card.members.some(isFailing);
  return (
    <div
      className={`card ${kind} ${hasFailure ? "failing" : ""} ${highlighted ? (isLit ? "lit" : "faded") : ""}`}
      onFocus={(event) => event.target.matches(":focus-visible") && reveal(card)}
    >
      <Handle type="target" position={Position.Top} isConnectable={false} />
      <a className="title" href={linkTo(card.key)} aria-current={props.selected === card.key}>
        <span className="caption">{card.caption}</span>
        <span className="name">
          <strong title={card.name}>{card.name}</strong>
          {health && !card.hasStateRow && <Badge {...health} />}
          {hasDrift && <Badge tone="bad" label="drift" />}
        </span>
        {card.resource?.kind === "Tier" && <span className="acl muted">ACL {card.resource.spec.acl}</span>}
        {health && card.hasStateRow && <Badge {...health} />}
        {kind === "ExternalNetwork" ? (
          <NetworkPrefixes vpc={props.inventory.vpc} name={card.name} />
        ) : (
          <Detail text={card.detail} />
        )}
        {card.notes.map(({ text, tone }) => (
          <span key={text} className={tone} title={text}>
            {text}
          </span>
        ))}
      </a>
      {card.members.length > 0 && (
        <div className="members">
          {card.visibleMembers.map((r) => (
            <Member key={keyOf(r)} resource={r} props={props} />
          ))}
          {card.visibleMembers.length < card.members.length && <MemberSummary card={card} link={linkTo(card.key)} />}
        </div>
      )}
      {callout && <span className={`callout badge ${callout.tone}`}>{callout.text}</span>}
      <Handle type="source" position={Position.Bottom} isConnectable={false} />
    </div>
  );
}

/** TierEdgeView connects the router to a tier. It reaches the lower rows of a grid through the gaps between the cards. */
function TierEdgeView({ sourceX, sourceY, target, targetX, targetY, data }: EdgeProps<TierEdge>) {
  const { x, y } = useReactFlow().getNode(target)?.position ?? { x: targetX, y: targetY };
  const detour = y > data!.tierTop ? `H ${x - gap / 2} V ${y - gap / 2}` : "";
  return <BaseEdge path={`M ${sourceX} ${sourceY} V ${data!.tierTop - gap} ${detour} H ${targetX} V ${targetY}`} />;
}

/** BackendEdgeView connects a public load balancer to a tier. It ends to the left of the router's link. */
function BackendEdgeView({ sourceX, sourceY, targetX, targetY }: EdgeProps) {
  const [path] = getBezierPath({ sourceX: sourceX - gap, sourceY, targetX: targetX - gap, targetY });
  return <BaseEdge path={path} />;
}

/** NextHopEdgeView is an arrow from a tier to the tier of its next hop. It runs below the cards, through their gaps. */
function NextHopEdgeView({ source, target, markerEnd }: EdgeProps) {
  const cards = useNodes<CardNode>().map((node) => node.data.card);
  const [from, to] = [source, target].map((key) => cards.find((card) => card.key === key));
  if (!from || !to) return null;
  const bottomOf = (card: Card) => card.y + card.height;
  const belowRow = (card: Card) => Math.max(...cards.filter(({ y }) => y === card.y).map(bottomOf)) + gap * 0.75;
  const detour = from.y === to.y ? "" : `H ${to.x + to.width + gap / 4} V ${belowRow(to)}`;
  const start = `M ${from.x + gap / 2} ${bottomOf(from)} V ${belowRow(from)}`;
  return (
    <BaseEdge path={`${start} ${detour} H ${to.x + to.width - gap / 2} V ${bottomOf(to)}`} markerEnd={markerEnd} />
  );
}

/**
 * ConnectionEdgeView is a curved arrow between two cards. The ends of longer arrows are closer to the middle of a card,
 * so that the arcs above a row of tiers nest. An arrow inside a card is a small loop.
 */
function ConnectionEdgeView({ source, target, markerEnd }: EdgeProps) {
  const cards = useNodes<CardNode>().map((node) => node.data.card);
  const [from, to] = [source, target].map((key) => cards.find((card) => card.key === key));
  if (!from || !to) return null;
  const columns = Math.abs(to.x - from.x) / (from.width + gap);
  const bend = from.y === to.y ? gap * Math.min(1 + columns / 2, 2.5) : 2 * gap;
  // The shift keeps the arrows of both directions apart.
  const findEnd = (card: Card, other: Card, shift: number) => {
    const side = other.x < card.x ? -1 : 1;
    const x = card.x + card.width / 2 + side * ((card.width * 0.42) / (1 + columns) + shift);
    const isAbove = card.y < other.y;
    const y = isAbove ? card.y + card.height : card.y;
    return { point: `${x} ${y}`, control: `${x} ${isAbove ? y + bend : y - bend}` };
  };
  const start = findEnd(from, to, -7);
  const end = findEnd(to, from, 7);
  return <BaseEdge path={`M ${start.point} C ${start.control} ${end.control} ${end.point}`} markerEnd={markerEnd} />;
}

const nodeTypes = { card: CardView };
const edgeTypes = {
  tier: TierEdgeView,
  backend: BackendEdgeView,
  nextHop: NextHopEdgeView,
  connection: ConnectionEdgeView,
};
const arrowheads: Partial<Record<Link["kind"], Edge["markerEnd"]>> = {
  nextHop: { type: MarkerType.ArrowClosed, color: "var(--accent)" },
  connection: { type: MarkerType.ArrowClosed, color: "var(--good)" },
};

/** useReveal returns a function that moves the view to a card, unless the card is visible and readable. */
function useReveal() {
  const store = useStoreApi();
  const flow = useReactFlow();
  return (card: Card) => {
    const { width, height } = store.getState();
    const { x, y, zoom } = flow.getViewport();
    const [left, top] = [card.x * zoom + x, card.y * zoom + y];
    const isVisible = left >= 0 && top >= 0 && left + card.width * zoom <= width && top + card.height * zoom <= height;
    if (isVisible && zoom >= minReadableZoom) return;
    void flow.setCenter(card.x + card.width / 2, card.y + card.height / 2, { zoom: zoom < minReadableZoom ? 1 : zoom });
  };
}

/** Camera fits the view to the cards when they change, and reveals the selection. */
function Camera({ topology, props, onFit }: { topology: Topology; props: DiagramProps; onFit: () => void }) {
  const flow = useReactFlow();
  const reveal = useReveal();
  const shown = topology.cards.filter((card) => !props.showPath || props.highlighted?.has(card.key));
  const selected = topology.cards.find((card) => contains(card, props.selected));
  const fitted = useRef<string>(undefined);
  const viewport = () => JSON.stringify(flow.getViewport());
  // The effects depend only on keys, so that a status update does not move the view.
  useEffect(() => {
    // A new or deleted card must not undo the user's panning and zooming.
    if (!props.showPath && fitted.current && fitted.current !== viewport()) return;
    const nodes = shown.map((card) => ({ id: card.key }));
    // Context matters more than size, so a path is enlarged only in a large topology.
    const isLarge = topology.cards.length > 20;
    void flow.fitView({ ...fitOptions, nodes: isLarge ? nodes : undefined }).then(() => {
      fitted.current = viewport();
      if (selected) reveal(selected);
      onFit();
    });
  }, [shown.map((card) => card.key).join()]);
  useEffect(() => void (selected && reveal(selected)), [props.selected]);
  return null;
}

export function Diagram(props: DiagramProps) {
  const { inventory, selected, highlighted, showPath, connections = [] } = props;
  const topology = useMemo(
    () => buildTopology(inventory, new Set([selected ?? "", ...(highlighted ?? [])])),
    [inventory, selected, highlighted],
  );
  const [isFitted, setFitted] = useState(false);
  const drifted = useDriftedKeys(inventory.vpc);
  const nodes = topology.cards.map((card): CardNode => {
    const { key, x, y, width, height } = card;
    return {
      id: key,
      type: "card",
      position: { x, y },
      zIndex: props.callouts?.has(key) ? 1 : 0,
      width,
      height,
      measured: { width, height },
      data: { card, props, hasDrift: listKeys(card).some((key) => drifted.has(key)) },
    };
  });
  const isOnPath = (link: Link) =>
    !!showPath && link.kind !== "nextHop" && !!highlighted?.has(link.source) && highlighted.has(link.target);
  const edges = [...topology.links, ...connections]
    .toSorted((a, b) => Number(isOnPath(a)) - Number(isOnPath(b))) // draw the path last, because links overlap
    .map((link): TierEdge => ({
      id: `${link.kind} ${link.source} ${link.target}`,
      source: link.source,
      target: link.target,
      type: link.kind in edgeTypes ? link.kind : "default",
      className: `${link.kind} ${isOnPath(link) ? "lit" : highlighted ? "faded" : ""}`,
      markerEnd: arrowheads[link.kind],
      data: { tierTop: topology.tierTop },
    }));
  return (
    <div className={`diagram ${isFitted ? "" : "unfitted"}`}>
      <ReactFlow
        aria-label={`Topology of VPC ${inventory.vpc}`}
        {...{ nodes, edges, nodeTypes, edgeTypes }}
        minZoom={0.1}
        nodesDraggable={false}
        nodesConnectable={false}
        nodesFocusable={false}
        edgesFocusable={false}
        elementsSelectable={false}
      >
        <Controls position="top-right" showInteractive={false} fitViewOptions={fitOptions} />
        <Camera topology={topology} props={props} onFit={() => setFitted(true)} />
      </ReactFlow>
    </div>
  );
}
