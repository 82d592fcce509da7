// Turns the resources of a VPC into positioned cards and links.
import { Graph, layout } from "@dagrejs/dagre";
import { addressesOf, keyOf, nounOf, type Inventory, type Resource } from "./resources";

/** Sizes in pixels. style.css uses the same heights. */
const cardWidth = 208;
const headerHeight = 66;
const rowHeight = 22;
const membersPadding = 9;
export const gap = 32;

/** A card with more members shows only their number. */
const maxMembers = 8;
/** With more load balancers, they become members of the router's card. */
const maxLoadBalancerCards = 6;
/** More tiers are arranged in a grid. */
const maxTiersInRow = 6;

/** Card is a box in the topology. Its members are the resources inside it, such as a tier's attachments. */
export interface Card {
  key: string;
  caption: string;
  name: string;
  detail: string;
  resource?: Resource;
  members: Resource[];
  visibleMembers: Resource[];
  x: number;
  y: number;
  width: number;
  height: number;
}

export interface Link {
  source: string;
  target: string;
  kind: "uplink" | "tier" | "backend" | "pending";
}

export interface Topology {
  cards: Card[];
  links: Link[];
  /** The y coordinate of the first row of tiers. */
  tierTop: number;
}

/** parentOf returns the key of the card that contains a resource, if there is one. */
export function parentOf(r: Resource, vpc: string) {
  switch (r.kind) {
    case "Attachment":
    case "VirtualIP":
      return `Tier/${r.spec.tier}`;
    case "FloatingIP":
    case "PortForward":
      return `Gateway/${r.spec.gateway}`;
    case "Route":
      return `VPC/${vpc}`;
  }
}

/** buildTopology lays out a VPC. The resources with the pinned keys are visible even in a collapsed card. */
export function buildTopology(inventory: Inventory, pinned: ReadonlySet<string>): Topology {
  const { cards, links } = collectCards(inventory);
  for (const card of cards.values()) {
    const collapsed = card.members.length > maxMembers;
    card.visibleMembers = collapsed
      ? card.members.filter((r) => pinned.has(keyOf(r))).slice(0, maxMembers)
      : card.members;
    const rows = card.visibleMembers.length + Number(card.visibleMembers.length < card.members.length);
    card.height = headerHeight + (rows > 0 ? rows * rowHeight + membersPadding : 0);
  }
  // The events of one change may not all have arrived, so a link can lack a card.
  const complete = links.filter((link) => cards.has(link.source) && cards.has(link.target));
  return {
    cards: [...cards.values()],
    links: complete,
    tierTop: placeCards([...cards.values()], complete, `VPC/${inventory.vpc}`),
  };
}

function collectCards(inventory: Inventory) {
  const router = `VPC/${inventory.vpc}`;
  const cards = new Map<string, Card>();
  const links: Link[] = [];
  const add = (key: string, caption: string, name: string, detail: string, resource?: Resource) =>
    cards.set(key, {
      key,
      caption,
      name,
      detail,
      resource,
      members: [],
      visibleMembers: [],
      x: 0,
      y: 0,
      width: cardWidth,
      height: 0,
    });
  const addResource = (r: Resource, caption = nounOf(r.kind)) =>
    add(keyOf(r), caption, r.metadata.name, addressesOf(r).join(", "), r);

  for (const r of inventory.list("Gateway")) {
    const network = `ExternalNetwork/${r.spec.network}`;
    add(network, "External network", r.spec.network, "");
    addResource(r, r.spec.type === "private" ? "Private gateway" : "Gateway");
    links.push(
      { source: network, target: keyOf(r), kind: "uplink" },
      { source: keyOf(r), target: router, kind: "uplink" },
    );
  }
  for (const r of inventory.list("Peering")) {
    add(keyOf(r), "Peer VPC", r.spec.peer, r.status?.peerCIDRs?.join(", ") ?? "", r);
    links.push({ source: keyOf(r), target: router, kind: r.status?.state === "pending" ? "pending" : "uplink" });
  }
  for (const r of inventory.list("VPC")) addResource(r, "Router");
  const balancers = inventory.list("LoadBalancer");
  for (const r of balancers) {
    if (balancers.length > maxLoadBalancerCards) {
      cards.get(router)?.members.push(r);
      continue;
    }
    addResource(r, r.spec.scheme === "internal" ? "Internal load balancer" : "Load balancer");
    if (r.spec.scheme === "public")
      links.push({ source: `Gateway/${r.spec.gateway}`, target: keyOf(r), kind: "backend" });
    const tiers = new Set([
      r.spec.tier,
      ...(r.spec.backends ?? []).map((name) => inventory.find("Attachment", name)?.spec.tier),
    ]);
    for (const tier of tiers) links.push({ source: keyOf(r), target: `Tier/${tier}`, kind: "backend" });
  }
  for (const r of inventory.list("Tier")) {
    addResource(r);
    links.push({ source: router, target: keyOf(r), kind: "tier" });
  }
  for (const r of inventory.all) cards.get(parentOf(r, inventory.vpc) ?? "")?.members.push(r);
  return { cards, links };
}

/** placeCards sets the cards' positions, and returns the top of the tiers. */
function placeCards(cards: Card[], links: Link[], router: string) {
  // dagre arranges the cards in rows with few crossings. Each column of a grid of tiers is one of its nodes.
  const tiers = cards.filter((card) => card.resource?.kind === "Tier");
  const columns = tiers.length <= maxTiersInRow ? tiers.length : Math.ceil(Math.sqrt(tiers.length));
  const columnOf = new Map(tiers.map((tier, i) => [tier.key, `column ${i % columns}`]));
  const nodeOf = (key: string) => columnOf.get(key) ?? key;
  const graph = new Graph().setGraph({ ranksep: 2 * gap });
  for (const { key, width, height } of cards)
    graph.setNode(nodeOf(key), { width, height: columnOf.has(key) ? 1 : height });
  for (const link of links) graph.setEdge(link.source, nodeOf(link.target), {});
  // Public load balancers go to the left of the router, and internal ones to the right.
  const constraints = cards.flatMap(({ key, resource: r }) => {
    if (r?.kind !== "LoadBalancer") return [];
    return r.spec.scheme === "public" ? { left: key, right: router } : { left: router, right: key };
  });
  layout(graph, { constraints });

  // Centered rows are more compact than dagre's coordinates.
  const nodes = graph.nodes().map((name) => graph.node(name));
  for (const card of cards) {
    const node = graph.node(nodeOf(card.key));
    const row = nodes.filter((other) => other.y === node.y);
    card.x = offsetInRow(row.filter((other) => other.x < node.x).length, row.length);
    card.y = node.y - node.height / 2;
  }
  // Each external network goes above its gateway.
  for (const network of cards.filter((card) => card.key.startsWith("ExternalNetwork/"))) {
    const gateway = links.find((link) => link.source === network.key)?.target;
    network.x = cards.find((card) => card.key === gateway)?.x ?? network.x;
  }

  const tierTop = tiers[0]?.y ?? 0;
  if (tiers.length <= maxTiersInRow) return tierTop;
  for (let i = 0, y = tierTop; i < tiers.length; i += columns) {
    const row = tiers.slice(i, i + columns);
    row.forEach((tier, column) => Object.assign(tier, { x: offsetInRow(column, columns), y }));
    y += Math.max(...row.map((tier) => tier.height)) + gap;
  }
  return tierTop;
}

const offsetInRow = (index: number, count: number) => (index - count / 2) * (cardWidth + gap);
