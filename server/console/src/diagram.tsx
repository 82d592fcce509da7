// Draws the topology of a VPC with React Flow. Every element is a link, so the keyboard reaches it.
import {
  BaseEdge,
  Controls,
  Handle,
  MarkerType,
  Position,
  ReactFlow,
  useReactFlow,
  useStore,
  useStoreApi,
  type Edge,
  type EdgeProps,
  type Node,
  type NodeProps,
} from "@xyflow/react";
import { useEffect, useMemo, useRef, useState } from "react";
import { useDriftedKeys } from "./drift";
import { healthOf, isFailing, isUp } from "./health";
import { buildTopology, gap, type Card, type Link, type Topology } from "./layout";
import { useExternalNetworks } from "./networks";
import { addressesOf, formatListeners, keyOf, nounOf, type Inventory, type Resource } from "./resources";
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

type CardNode = Node<{ card: Card; props: DiagramProps; hasDrift: boolean; network?: Resource }>;
type LinkEdge = Edge<{ from: Card; to: Card; lane?: number; topology: Topology }>;

const minReadableZoom = 0.6;
/** The padding at the bottom has room for an arrow or a callout below the tiers. */
const fitOptions = { maxZoom: 1.1, padding: { x: "20px", top: "12px", bottom: "32px" } } as const;
/** This padding shows the top of the next row of tiers, so that the user sees that there is more. */
const paddingForMoreRows = { ...fitOptions.padding, bottom: "72px" } as const;

const contains = (card: Card, key: string | undefined) =>
  card.key === key || card.visibleMembers.some((r) => keyOf(r) === key);

function Member({ resource, props }: { resource: Resource; props: DiagramProps }) {
  const key = keyOf(resource);
  const health = healthOf(resource);
  const noun = nounOf(resource.kind);
  const label = `${noun} ${resource.metadata.name}${health ? `, ${health.label}` : ""}`;
  const hasDot = resource.kind === "Attachment" || isFailing(resource);
  const className = `member ${props.highlighted?.has(key) ? "marked" : ""}`;
  const sharesAddress = resource.kind === "LoadBalancer" && resource.spec.floatingIP;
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
      <span className="muted">{sharesAddress ? formatListeners(resource) : addressesOf(resource)[0]}</span>
    </a>
  );
}

/** MemberSummary stands for the members of a collapsed card. */
function MemberSummary({ card, link }: { card: Card; link: string }) {
  const attachments = card.members.filter((r) => r.kind === "Attachment");
  const tones = attachments.map((r) => healthOf(r)?.tone ?? "idle");
  const worst = (["bad", "warning", "idle", "good"] as const).find((tone) => tones.includes(tone));
  const up = attachments.filter(isUp).length;
  return (
    <a className="member" href={link} tabIndex={-1}>
      {attachments.length > 0 && <span className={`dot ${worst}`} />}
      {attachments.length > 0
        ? `${plural(attachments.length, "attachment")}, ${formatNumber(up)} up`
        : plural(card.members.length, "resource")}
    </a>
  );
}

const Detail = ({ text }: { text?: string }) => (
  <span className="muted" title={text}>
    {text}
  </span>
);

/** listKeys returns the keys of the resources that a card stands for, including a tier's ACL. */
function listKeys({ key, members, resource: r }: Card) {
  return [key, ...members.map(keyOf), ...(r?.kind === "Tier" ? [`ACL/${r.spec.acl}`] : [])];
}

function CardView({ data: { card, props, hasDrift, network } }: NodeProps<CardNode>) {
  const { highlighted, linkTo } = props;
  const reveal = useReveal();
  // The uplinks of a network are shown only if one has failed, because the card has little room.
  const failedNetwork = network && isFailing(network) ? network : undefined;
  const resource = card.resource ?? failedNetwork;
  const health = resource && healthOf(resource);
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
        <Detail text={network ? addressesOf(network).join(", ") : card.detail} />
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

const middleOf = (card: Card) => card.x + card.width / 2;
const bottomOf = (card: Card) => card.y + card.height;
const bottomOfRow = ({ cards }: Topology, card: Card) =>
  Math.max(...cards.filter(({ y }) => y === card.y).map(bottomOf));

/** CurvedEdgeView connects a card to a card in the next row. The curve starts below the row, to avoid taller cards. */
function CurvedEdgeView({ data }: EdgeProps<LinkEdge>) {
  const { from, to, topology } = data!;
  const start = bottomOfRow(topology, from);
  const bend = (start + to.y) / 2;
  const curve = `C ${middleOf(from)} ${bend} ${middleOf(to)} ${bend} ${middleOf(to)} ${to.y}`;
  return <BaseEdge path={`M ${middleOf(from)} ${bottomOf(from)} V ${start} ${curve}`} />;
}

/** TierEdgeView connects the router to a tier. It reaches the lower rows through the gaps between the cards. */
function TierEdgeView({ data }: EdgeProps<LinkEdge>) {
  const { from, to, topology } = data!;
  const top = topology.tierTops[0]!;
  const detour = to.y > top ? `H ${to.x - gap / 2} V ${to.y - gap / 2}` : "";
  return (
    <BaseEdge path={`M ${middleOf(from)} ${bottomOf(from)} V ${top - gap / 2} ${detour} H ${middleOf(to)} V ${to.y}`} />
  );
}

/** The distances of the lanes from the router's link, in the gap between two tiers. */
const laneOffsetsInGap = [5, -5, 10, -10];

/** BackendEdgeView connects a load balancer to a tier. It enters the first row from above, and lower rows from the left. */
function BackendEdgeView({ data }: EdgeProps<LinkEdge>) {
  const { from, to, lane = 0, topology } = data!;
  const top = topology.tierTops[0]!;
  const offset = 9 * (lane + 1);
  const start = `M ${middleOf(from)} ${bottomOf(from)} V ${top - gap / 2 - offset}`;
  const fromAbove = `H ${middleOf(to) - gap - offset} V ${to.y}`;
  const fromLeft = `H ${to.x - gap / 2 - laneOffsetsInGap[lane]!} V ${to.y + gap / 2 + offset} H ${to.x}`;
  const path = `${start} ${to.y === top ? fromAbove : fromLeft}`;

  // The backdrop hides the other links in the lane. Their dashes would fill each other's gaps, and look like a solid line.
  return (
    <>
      <path className="backdrop" d={path} />
      <BaseEdge path={path} />
    </>
  );
}

/** NextHopEdgeView is an arrow from a tier to the tier of its next hop. It runs below the cards, through their gaps. */
function NextHopEdgeView({ data, markerEnd }: EdgeProps<LinkEdge>) {
  const { from, to, topology } = data!;
  const belowRow = (card: Card) => bottomOfRow(topology, card) + gap * 0.75;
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
function ConnectionEdgeView({ data, markerEnd }: EdgeProps<LinkEdge>) {
  const { from, to, topology } = data!;
  const columns = Math.abs(to.x - from.x) / (from.width + gap);
  const maxBend = from.y > topology.tierTops[0]! ? 1.1 : 2.5; // an arc above a lower row must not reach the row before it
  const bend = from.y === to.y ? gap * Math.min(1 + columns / 2, maxBend) : 2 * gap;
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
  curved: CurvedEdgeView,
  tier: TierEdgeView,
  backend: BackendEdgeView,
  nextHop: NextHopEdgeView,
  connection: ConnectionEdgeView,
};
const arrowheads: Partial<Record<Link["kind"], Edge["markerEnd"]>> = {
  nextHop: { type: MarkerType.ArrowClosed, color: "var(--external)" },
  connection: { type: MarkerType.ArrowClosed, color: "var(--accent)" },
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

/** listFramedCards returns the cards that the view starts with. More than two rows of tiers would make the text too small. */
function listFramedCards({ cards, tierTops }: Topology, path: Card[] | undefined) {
  const thirdRow = tierTops[2];
  if (thirdRow === undefined) return cards;
  return path ?? cards.filter((card) => card.y < thirdRow);
}

/** Camera fits the view to the cards when they or the window change, and reveals the selection. */
function Camera({ topology, props, onFit }: { topology: Topology; props: DiagramProps; onFit: () => void }) {
  const flow = useReactFlow();
  const reveal = useReveal();
  const shown = topology.cards.filter((card) => !props.showPath || props.highlighted?.has(card.key));
  const selected = topology.cards.find((card) => contains(card, props.selected));
  const size = useStore(({ width, height }) => `${width} ${height}`);
  const fitted = useRef<string>(undefined);
  const viewport = () => JSON.stringify(flow.getViewport());
  // The effects depend only on keys, so that a status update does not move the view.
  useEffect(() => {
    // A new or deleted card must not undo the user's panning and zooming.
    if (!props.showPath && fitted.current && fitted.current !== viewport()) return;
    const nodes = listFramedCards(topology, props.showPath ? shown : undefined).map((card) => ({ id: card.key }));
    const padding = topology.tierTops.length > 2 ? paddingForMoreRows : fitOptions.padding;
    void flow.fitView({ ...fitOptions, nodes, padding }).then(() => {
      if (selected) reveal(selected);
      fitted.current = viewport();
      onFit();
    });
  }, [shown.map((card) => card.key).join(), size]);
  useEffect(() => void (selected && reveal(selected)), [props.selected, size]);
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
  const networks = useExternalNetworks(inventory);
  const nodes = topology.cards.map((card): CardNode => {
    const { key, x, y, width, height } = card;
    const network = networks.find((r) => keyOf(r) === key);
    return {
      id: key,
      type: "card",
      position: { x, y },
      zIndex: props.callouts?.has(key) ? 1 : 0,
      width,
      height,
      measured: { width, height },
      data: { card, props, network, hasDrift: listKeys(card).some((key) => drifted.has(key)) },
    };
  });
  const isOnPath = (link: Link) =>
    !!showPath && link.kind !== "nextHop" && !!highlighted?.has(link.source) && highlighted.has(link.target);
  const cards = new Map(topology.cards.map((card) => [card.key, card]));
  const arrows = connections.filter((link) => cards.has(link.source) && cards.has(link.target));
  const edges = [...topology.links, ...arrows]
    .toSorted((a, b) => Number(isOnPath(a)) - Number(isOnPath(b))) // draw the path last, because links overlap
    .map((link): LinkEdge => ({
      id: `${link.kind} ${link.source} ${link.target}`,
      source: link.source,
      target: link.target,
      type: link.kind in edgeTypes ? link.kind : "curved",
      className: `${link.kind} ${isOnPath(link) ? "lit" : highlighted ? "faded" : ""}`,
      markerEnd: arrowheads[link.kind],
      data: { from: cards.get(link.source)!, to: cards.get(link.target)!, lane: link.lane, topology },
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
