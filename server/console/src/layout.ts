// Turns the resources of a VPC into positioned cards and links.
import { healthOf, isDown } from "./health";
import {
  addressesOf,
  formatListeners,
  keyOf,
  listBackendTiers,
  listTiers,
  nounOf,
  type Inventory,
  type Resource,
  type ResourceOf,
} from "./resources";
import { formatNumber, plural } from "./ui";

/** Sizes in pixels. style.css uses the same heights. */
const cardWidth = 204;
/** The longest state that leaves room for a name in the same row. */
const maxInlineState = 12;
const headerHeight = 66;
const noteHeight = 18;
const rowHeight = 22;
const membersPadding = 9;
export const gap = 32;
const columnWidth = cardWidth + gap;
/** No link passes between the cards in the router's row, so they can be closer. */
const routerColumnWidth = cardWidth + gap / 3;

// These limits let eight tiers fit into a window of 1440 by 850 pixels, with text of about its normal size.

/** More tiers wrap into further rows. */
const maxTiersInRow = 4;
/** With more load balancers, they become members of the router's card. diagram.tsx has as many lanes. */
const maxLoadBalancerCards = 4;
/** A card with more members shows only their number. */
const maxMembers = 8;
/** This replaces maxMembers for tiers that need several rows. */
const maxMembersOfWrappedTier = 4;

interface Note {
  text: string;
  tone: "muted" | "warning";
}

/** Card is a box in the topology. Its members are the resources inside it, such as a tier's attachments. */
export interface Card {
  key: string;
  caption: string;
  name: string;
  detail: string;
  /** Further lines of details. */
  notes: Note[];
  /** Whether the state is below the name instead of beside it. */
  hasStateRow?: boolean;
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
  kind: "uplink" | "tier" | "public" | "backend" | "internal" | "pending" | "nextHop" | "connection";
  /** The links of the kind "backend" run side by side in lanes, which are numbered from 0. */
  lane?: number;
}

export interface Topology {
  cards: Card[];
  links: Link[];
  /** The y coordinate of each row of tiers. */
  tierTops: number[];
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

const wrapsTiers = (inventory: Inventory) => inventory.list("Tier").length > maxTiersInRow;

/** buildTopology lays out a VPC. The resources with the pinned keys are visible even in a collapsed card. */
export function buildTopology(inventory: Inventory, pinned: ReadonlySet<string>): Topology {
  const { cards, links } = collectCards(inventory);
  const tierLimit = wrapsTiers(inventory) ? maxMembersOfWrappedTier : maxMembers;
  for (const card of cards.values()) {
    const limit = card.resource?.kind === "Tier" ? tierLimit : maxMembers;
    const collapsed = card.members.length > limit;
    card.visibleMembers = collapsed ? card.members.filter((r) => pinned.has(keyOf(r))).slice(0, limit) : card.members;
    const rows = card.visibleMembers.length + Number(card.visibleMembers.length < card.members.length);
    const note = describeState(card);
    if (note) card.notes.push(note);
    const state = card.resource && healthOf(card.resource);
    card.hasStateRow = !!state && state.label.length > maxInlineState;
    const notes = card.notes.length + Number(card.hasStateRow);
    card.height = headerHeight + notes * noteHeight + (rows > 0 ? rows * rowHeight + membersPadding : 0);
  }
  // The events of one change may not all have arrived, so a link can lack a card.
  const complete = links.filter((link) => cards.has(link.source) && cards.has(link.target));
  return {
    cards: [...cards.values()],
    links: complete,
    tierTops: placeCards([...cards.values()], complete),
  };
}

/** describeState names the chassis of a gateway, or counts the backends or attachments that do not work. */
function describeState({ resource: r, members }: Card): Note | undefined {
  if (r?.kind === "Gateway" && r.status?.activeChassis)
    return { text: `on chassis ${r.status.activeChassis}`, tone: "muted" };
  if (r?.kind === "LoadBalancer" && r.status) {
    const { backends } = r.status;
    const losing = backends.filter((b) => b.losesConnections).length;
    return losing > 0 ? { text: `${losing} of ${backends.length} lose connections`, tone: "warning" } : undefined;
  }
  const attachments = members.filter((member) => member.kind === "Attachment");
  const down = attachments.filter(isDown).length;
  if (down === 0) return undefined;
  return { text: `${formatNumber(down)} of ${plural(attachments.length, "attachment")} down`, tone: "warning" };
}

/** describeTierRoute says what happens to a tier's traffic with the public gateway. */
function describeTierRoute(tier: ResourceOf<"Tier">, { spec }: ResourceOf<"Route">): Note {
  const isIPv6 = (prefix: string) => prefix.includes(":");
  const coversTier = tier.spec.cidrs.every((cidr) => isIPv6(cidr) === isIPv6(spec.destination));
  const family = coversTier ? "" : ` (${isIPv6(spec.destination) ? "IPv6" : "IPv4"})`;
  const hop = spec.nextHops?.[0];
  const text = hop ? `internet${family} via ${hop.attachment ?? hop.virtualIP}` : `private${family}: no internet`;
  return { text, tone: "muted" };
}

function listNextHopTiers(inventory: Inventory, route: ResourceOf<"Route">) {
  return (route.spec.nextHops ?? []).flatMap(({ attachment, virtualIP = "" }) => {
    const hop = attachment ? inventory.find("Attachment", attachment) : inventory.find("VirtualIP", virtualIP);
    return hop ? [hop.spec.tier] : [];
  });
}

/** collectCards returns the cards of each row in their order from left to right. */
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
      notes: [],
      members: [],
      visibleMembers: [],
      x: 0,
      y: 0,
      width: cardWidth,
      height: 0,
    });
  const addResource = (r: Resource, caption = nounOf(r.kind)) =>
    add(keyOf(r), caption, r.metadata.name, addressesOf(r).join(", "), r);

  // The public gateway comes first, because the first load balancer is to the left of the router.
  const gateways = inventory
    .list("Gateway")
    .sort((a, b) => Number(b.spec.type === "public") - Number(a.spec.type === "public"));
  for (const r of gateways) {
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

  const balancers = inventory
    .list("LoadBalancer")
    .sort((a, b) => Number(b.spec.scheme === "public") - Number(a.spec.scheme === "public"));
  const lanes: string[] = [];
  for (const r of balancers) {
    if (balancers.length > maxLoadBalancerCards) {
      cards.get(router)?.members.push(r);
      continue;
    }
    addResource(r, r.spec.scheme === "internal" ? "Internal load balancer" : "Load balancer");
    cards.get(keyOf(r))!.notes = [{ text: formatListeners(r), tone: "muted" }];
    if (r.spec.scheme === "public")
      links.push({ source: `Gateway/${r.spec.gateway}`, target: keyOf(r), kind: "public" });

    const ownTier = r.spec.tier ? [r.spec.tier] : [];
    const tiers = new Set([...ownTier, ...listBackendTiers(inventory, r)]);

    // An internal load balancer is below its tier, unless further rows of tiers need that place.
    if (r.spec.scheme === "internal" && !wrapsTiers(inventory)) {
      for (const tier of tiers) links.push({ source: `Tier/${tier}`, target: keyOf(r), kind: "internal" });
      continue;
    }

    // Load balancers share a lane only if they have the same tiers. Otherwise each would seem to lead to the other's.
    const tierNames = [...tiers].sort().join();
    if (!lanes.includes(tierNames)) lanes.push(tierNames);
    const lane = lanes.indexOf(tierNames);
    for (const tier of tiers) links.push({ source: keyOf(r), target: `Tier/${tier}`, kind: "backend", lane });
  }

  for (const r of listTiers(inventory)) {
    addResource(r);
    links.push({ source: router, target: keyOf(r), kind: "tier" });
    const routes = inventory.list("Route").filter((route) => route.spec.tiers?.includes(r.metadata.name));
    cards.get(keyOf(r))!.notes = routes.map((route) => describeTierRoute(r, route));
    for (const tier of new Set(routes.flatMap((route) => listNextHopTiers(inventory, route))))
      links.push({ source: keyOf(r), target: `Tier/${tier}`, kind: "nextHop" });
  }
  for (const r of inventory.all) cards.get(parentOf(r, inventory.vpc) ?? "")?.members.push(r);
  return { cards, links };
}

/**
 * placeCards sets the cards' positions, and returns the top of each row of tiers:
 *
 *                    external networks
 *                     gateways, peers
 *        load balancers   router   load balancers
 *               tier    tier    tier    tier
 *          more tiers, or internal load balancers
 */
function placeCards(cards: Card[], links: Link[]) {
  const ofKind = (kind: string) => cards.filter((card) => card.key.startsWith(`${kind}/`));
  const xOf = (key: string | undefined) => cards.find((card) => card.key === key)?.x ?? 0;
  const isBelowTiers = (card: Card) => links.some((link) => link.kind === "internal" && link.target === card.key);
  const networks = ofKind("ExternalNetwork");
  const uplinks = [...ofKind("Gateway"), ...ofKind("Peering")];
  const balancers = ofKind("LoadBalancer").filter((card) => !isBelowTiers(card));
  const internal = ofKind("LoadBalancer").filter(isBelowTiers);
  const tiers = ofKind("Tier");
  const columns = Math.min(tiers.length, maxTiersInRow);

  uplinks.forEach((card, i) => (card.x = offsetInRow(i, uplinks.length)));
  tiers.forEach((card, i) => (card.x = offsetInRow(i % columns, columns)));
  for (const card of networks) card.x = xOf(links.find((link) => link.source === card.key)?.target);

  // The router is in the middle, with half of the load balancers on each side.
  const routerIndex = Math.ceil(balancers.length / 2);
  const routerRow = balancers.toSpliced(routerIndex, 0, ...ofKind("VPC"));
  routerRow.forEach((card, i) => (card.x = offsetInRow(0, 1) + (i - routerIndex) * routerColumnWidth));

  // An internal load balancer goes below its tier, or to the next free place on the right.
  for (const card of internal) card.x = xOf(links.find((link) => link.target === card.key)?.source);
  let nextFree = -Infinity;
  for (const card of internal.toSorted((a, b) => a.x - b.x)) {
    card.x = Math.max(card.x, nextFree);
    nextFree = card.x + columnWidth;
  }

  let y = 0;
  const placeRow = (row: Card[], spaceBelow: number) => {
    if (row.length === 0) return;
    for (const card of row) card.y = y;
    y += Math.max(...row.map((card) => card.height)) + spaceBelow;
  };
  placeRow(networks, 0.75 * gap);
  placeRow(uplinks, 1.25 * gap);
  placeRow(routerRow, 2 * gap);
  const tierTops: number[] = [];
  for (let i = 0; i < tiers.length; i += columns) {
    tierTops.push(y);
    placeRow(tiers.slice(i, i + columns), gap);
  }
  y += gap / 2; // a trace attaches its decisions below the tiers
  placeRow(internal, 0);
  return tierTops;
}

const offsetInRow = (index: number, count: number) => (index - count / 2) * columnWidth;
