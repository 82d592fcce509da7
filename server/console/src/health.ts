// The colors of the states that the API reports. The words are those of the API and of "ovn-vpc get".
// Each table must have every value of its type, so a new state in the API fails the type check.
import type { Schemas } from "./api";
import type { Resource, ResourceOf } from "./resources";

/** The tone "bad" makes a state a problem. The tone "idle" is for states that are often intended, or not known. */
export type Tone = "good" | "warning" | "bad" | "idle";

/** Health is a state as a badge shows it. */
export interface Health {
  tone: Tone;
  label: string;
  reason?: string;
}

type Backend = Schemas["BackendStatus"];

const attachmentTones: Record<Schemas["AttachmentStatus"]["state"], Tone> = {
  up: "good",
  plugged: "good",
  migrating: "good",
  degraded: "bad",
  down: "warning", // usually a guest that is stopped
  unresponsive: "bad",
  disabled: "idle",
  unknown: "idle",
};

export const pathTones: Record<Schemas["GatewayStatus"]["state"], Tone> = { up: "good", down: "bad", unknown: "idle" };

/** lacksAgent is true if no agent is known to keep the routes of a routed network on the uplink's chassis. */
export const lacksAgent = ({ cause }: Schemas["UplinkStatus"]) => cause === "no-service" || cause === "no-report";

export const backendTones: Record<Backend["health"], Tone> = {
  healthy: "good",
  unhealthy: "bad",
  unknown: "idle",
  unchecked: "idle",
};

/** That a floating IP is assigned does not show that it works. */
const floatingIPTones: Record<Schemas["FloatingIPStatus"]["state"], Tone> = { assigned: "idle", held: "idle" };

const peeringTones: Record<Schemas["PeeringStatus"]["state"], Tone> = { active: "good", pending: "idle" };

export const livenessTones: Record<Schemas["Chassis"]["liveness"], Tone> = {
  alive: "good",
  lagging: "idle",
  unresponsive: "bad",
  unknown: "idle",
};

/** healthOf returns the state of a resource, if its kind has one and its status has arrived. */
export function healthOf(r: Resource): Health | undefined {
  if (!("status" in r) || !r.status) return undefined;
  switch (r.kind) {
    case "Attachment": {
      const { state, reason } = r.status;
      return { tone: attachmentTones[state], label: r.spec.suspended ? "suspended" : state, reason };
    }
    case "Gateway": {
      const { state, hasStandby, reason } = r.status;
      const standbyNote = hasStandby ? undefined : "no standby can take over";
      return { tone: pathTones[state], label: state, reason: reason ?? standbyNote };
    }
    case "FloatingIP": {
      const { state, reason } = r.status; // it has a reason only if it does not work, or may not
      return { tone: reason ? "bad" : floatingIPTones[state], label: state, reason };
    }
    case "LoadBalancer":
      return summarizeBackends(r.status.backends);
    case "Peering":
      return { tone: peeringTones[r.status.state], label: r.status.state, reason: r.status.reason };
    case "ExternalNetwork":
      return summarizeUplinks(r.status.uplinks ?? []);
    case "VPC":
      return describeResolver(r.status.dns);
    case "ACL":
    case "AddressGroup":
    case "PortForward":
    case "SecurityGroup":
    case "Tier":
    case "VirtualIP":
    case "VPCOffering":
      return undefined;
    default:
      return r satisfies never;
  }
}

/** summarizeStates returns a label such as "2 healthy, 1 unhealthy", in the order of the table of tones. */
function summarizeStates<State extends string>(states: State[], tones: Record<State, Tone>): Health {
  const present = (Object.keys(tones) as State[]).filter((state) => states.includes(state));
  const label = present.map((state) => `${states.filter((s) => s === state).length} ${state}`).join(", ");
  if (present.some((state) => tones[state] === "bad")) return { tone: "bad", label };
  return { tone: present.every((state) => tones[state] === "good") ? "good" : "idle", label };
}

function summarizeBackends(backends: Backend[]): Health | undefined {
  if (backends.length === 0) return undefined;
  const states = backends.map((b) => b.health);
  const { tone, label } = summarizeStates(states, backendTones);
  const reasons = backends
    .filter((b) => b.reason)
    .map((b) => `${b.attachment}: ${b.reason}${b.losesConnections ? " (it still gets connections)" : ""}`);
  return { tone: backends.some((b) => b.losesConnections) ? "bad" : tone, label, reason: reasons.join("; ") };
}

function summarizeUplinks(uplinks: Schemas["UplinkStatus"][]): Health | undefined {
  if (uplinks.length === 0) return undefined;
  const states = uplinks.map((uplink) => uplink.state);
  const reasons = uplinks.flatMap((uplink) => uplink.reason ?? []);
  const { tone, label } = summarizeStates(states, pathTones);
  return { tone: uplinks.some(lacksAgent) ? "bad" : tone, label, reason: reasons.join("; ") };
}

function describeResolver(dns: Schemas["DNSStatus"] | undefined): Health | undefined {
  if (dns?.chassisWithoutAgent?.length) {
    const reason = `missing on ${dns.chassisWithoutAgent.join(", ")}, so guests get no answers there`;
    return { tone: "bad", label: "DNS agents missing", reason };
  }
  if (dns?.chassisWithSilentAgent?.length) {
    const reason = `the agent does not answer on ${dns.chassisWithSilentAgent.join(", ")}, so guests may get no answers there`;
    return { tone: "bad", label: "DNS agents silent", reason };
  }
  if (dns?.chassisWithoutUpstream?.length) {
    const reason = `no upstream server answers ${dns.chassisWithoutUpstream.join(", ")}`;
    return { tone: "bad", label: "DNS forwarding fails", reason };
  }
  if (dns && !dns.chassisWithoutAgent) {
    return { tone: "idle", label: "DNS unknown", reason: "the southbound database is not available" };
  }
  return undefined;
}

export const isFailing = (r: Resource) => healthOf(r)?.tone === "bad";

/** isUp also holds for an attachment that is plugged or migrating. With the state unknown, up is only the last report. */
export const isUp = (r: Resource) => r.kind === "Attachment" && r.status?.up === true && r.status.state !== "unknown";

/** healthOfBackend returns the state of an attachment as a backend of a load balancer. */
export function healthOfBackend(balancer: ResourceOf<"LoadBalancer">, attachment: string): Health | undefined {
  const backend = balancer.status?.backends.find((b) => b.attachment === attachment);
  if (!backend) return undefined;
  const { health, reason, losesConnections } = backend;
  return { tone: losesConnections ? "bad" : backendTones[health], label: health, reason };
}

export const isDown = (r: Resource) => r.kind === "Attachment" && r.status?.state === "down";
