// Keeps the resources of a VPC up to date.
import { createParser } from "eventsource-parser";
import { useEffect, useState, useSyncExternalStore } from "react";
import { client, hasStatus, Pace, queryClient, unwrap, withTimeout, type Schemas } from "./api";
import { healthOf } from "./health";
import { Inventory, keyOf, type Resource } from "./resources";

const reconnectMs = 1000;
/** The server's Retry-After if the token has too many watches. */
const throttledReconnectMs = 5000;
/** The server sends a keepalive every 15 seconds. */
const idleTimeoutMs = 40_000;
const renderDelayMs = 100;
const pollTickMs = 500;
const maxPauseMs = 30_000;

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

export interface WatchState {
  /** The latest complete snapshot. It is kept while the watch reconnects. */
  inventory?: Inventory;
  /** When the statuses were last read. */
  statusTime?: number;
  /** Why the watch is not connected. */
  error?: Error;
}

/** readEvents calls onEvent until the stream fails or ends, and then throws. EventSource cannot send a token. */
async function readEvents(vpc: string, signal: AbortSignal, onEvent: (event: Schemas["WatchEvent"]) => void) {
  const idle = new AbortController();
  const startTimer = () => setTimeout(() => idle.abort(), idleTimeoutMs);
  let timer = startTimer();
  try {
    const body = await unwrap(
      client.GET("/v1/watch", {
        params: { query: { vpc } },
        parseAs: "stream",
        signal: AbortSignal.any([signal, idle.signal]),
      }),
    );
    const parser = createParser({
      onEvent: ({ data }) => onEvent(JSON.parse(data)),
    });
    const reader = body!.pipeThrough(new TextDecoderStream()).getReader();
    for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
      clearTimeout(timer);
      timer = startTimer();
      parser.feed(chunk.value);
    }
    throw new Error("the server closed the connection");
  } finally {
    clearTimeout(timer);
  }
}

/** Polled has the resources of the latest read, for their statuses. It outlives a Watcher, whose first read can fail. */
interface Polled {
  resources: Map<string, Schemas["Resource"]>;
  time: number;
}

/**
 * isHiddenFromStream reports whether a resource has bad news that only a read can end. The stream knows only
 * the northbound database, so it says "up" for a guest on a failed chassis, and "unknown" for a failed gateway.
 */
function isHiddenFromStream(r: Schemas["Resource"]) {
  if (healthOf(r)?.tone === "bad") return true;
  if (r.kind !== "Attachment") return false;
  const isBoundButDown = r.status.state === "down" && !!r.status.chassis;
  return isBoundButDown || r.status.state === "unknown";
}

/** Watcher combines the watch stream with the statuses that the stream lacks, such as a gateway's chassis. */
class Watcher {
  private resources?: Map<string, Resource>;
  /** The current state, while the server is still sending it. */
  private incoming?: Map<string, Resource>;
  /** The first snapshot waits for the statuses. They make some cards taller, and a click on a moving card would miss. */
  private isFirstReadDone = false;
  /** The resources that have changed since the latest read of the statuses began. */
  private changed = new Set<string>();
  private changeCount = 0;
  private reconnectCount = 0;
  private renderTimer?: number;
  private error?: Error;

  constructor(
    private readonly vpc: string,
    private readonly polled: Polled,
    private readonly signal: AbortSignal,
    private readonly onChange: (state: WatchState) => void,
  ) {}

  async watch() {
    while (!this.signal.aborted) {
      this.incoming = new Map();
      await readEvents(this.vpc, this.signal, (event) => this.handle(event)).catch((error) => (this.error = error));
      this.publish();
      if (hasStatus(this.error, 400, 401, 403)) return;
      await sleep(hasStatus(this.error, 429) ? throttledReconnectMs : reconnectMs);
    }
  }

  /** poll reads the statuses, and reloads the VPC's other data. A slow analysis must not delay the statuses. */
  poll() {
    void this.repeat(() => this.readStatuses());
    void this.repeat((hasChanged) => (hasChanged ? this.reloadQueries() : this.refreshQueries()));
  }

  /** repeat runs a task at an interval, sooner after changes, and at once when the stream is back. */
  private async repeat(task: (hasChanged: boolean) => Promise<void>) {
    const pace = new Pace();
    let end = 0;
    let seenChanges = 0;
    let seenReconnects = 0;
    while (!this.signal.aborted) {
      const start = Date.now();
      const hasChanged = this.changeCount > seenChanges;
      // A large VPC must not keep the server busy, but a change must not wait for minutes.
      const pauseMs = hasChanged ? Math.min(pace.restMs, maxPauseMs) : pace.intervalMs;
      const isDue = start >= end + pauseMs || this.reconnectCount > seenReconnects;

      if (this.resources && !this.error && isDue) {
        seenChanges = this.changeCount;
        seenReconnects = this.reconnectCount;
        await task(hasChanged).catch(() => {}); // the data then ages, and the badge says so
        end = Date.now();
        pace.record(end - start);
      }
      await sleep(this.isFirstReadDone ? pollTickMs : renderDelayMs);
    }
  }

  private noteChange(key: string) {
    this.changed.add(key);
    this.changeCount++;
  }

  private async reloadQueries() {
    const filter = { queryKey: ["vpc", this.vpc] };
    await queryClient.cancelQueries(filter); // invalidation alone keeps the result of a running first request
    await queryClient.invalidateQueries(filter);
  }

  /** refreshQueries picks up the changes that cause no event in this VPC, such as a new rule in a peer. */
  private async refreshQueries() {
    await queryClient.invalidateQueries({
      queryKey: ["vpc", this.vpc],
      predicate: ({ state }) => state.data !== undefined, // a retry would make an error message flicker
    });
  }

  private async readStatuses() {
    this.changed.clear();
    try {
      const { items } = await unwrap(
        client.GET("/v1/resources", { params: { query: { vpc: this.vpc } }, signal: withTimeout(this.signal) }),
      );
      this.polled.resources = new Map(items.map((r) => [keyOf(r), r]));
      this.polled.time = Date.now();
      for (const key of this.changed) this.preferStream(key);
    } finally {
      this.isFirstReadDone = true;
      this.publish();
    }
  }

  private handle(event: Schemas["WatchEvent"]) {
    if (event.type === "reset") {
      this.incoming = new Map();
    } else if (event.type === "synced") {
      if (this.resources) {
        // Events may have been missed. The polled statuses stay until the next read replaces them.
        this.changeCount++;
        this.reconnectCount++;
      }
      this.resources = this.incoming;
      this.incoming = this.error = undefined;
    } else {
      const key = keyOf(event.object);
      const resources = this.incoming ?? this.resources;
      if (event.type === "deleted") resources?.delete(key);
      else resources?.set(key, event.object);
      if (event.type === "deleted") this.polled.resources.delete(key);
      else if (!this.incoming && "status" in event.object) this.preferStream(key);
      if (!this.incoming) this.noteChange(key);
    }
    if (!this.incoming) this.publish();
  }

  /** preferStream forgets a polled status, unless that would hide bad news. */
  private preferStream(key: string) {
    const polled = this.polled.resources.get(key);
    if (polled && !isHiddenFromStream(polled)) this.polled.resources.delete(key);
  }

  /** publish reports the state after a short delay, which combines the events of one change. */
  private publish() {
    this.renderTimer ??= setTimeout(() => {
      this.renderTimer = undefined;
      if (this.signal.aborted) return;
      const withStatus = ([key, r]: [string, Resource]) => {
        const polled = this.polled.resources.get(key);
        return polled && "status" in polled ? ({ ...r, status: polled.status } as Resource) : r;
      };
      const resources = this.isFirstReadDone ? this.resources : undefined;
      const inventory = resources && new Inventory(this.vpc, Array.from(resources, withStatus));
      this.onChange({ inventory, error: this.error, statusTime: this.polled.time });
    }, renderDelayMs);
  }
}

function subscribeToVisibility(notify: () => void) {
  document.addEventListener("visibilitychange", notify);
  return () => document.removeEventListener("visibilitychange", notify);
}

/** useWatch returns the live state of a VPC. Hidden tabs pause, because browsers allow few connections per server. */
export function useWatch(vpc: string) {
  const [state, setState] = useState<WatchState>({});
  const [polled] = useState<Polled>(() => ({ resources: new Map(), time: Date.now() }));
  const hidden = useSyncExternalStore(subscribeToVisibility, () => document.hidden);
  useEffect(() => {
    if (hidden) return;
    const stop = new AbortController();
    const watcher = new Watcher(vpc, polled, stop.signal, (next) =>
      setState((previous) => ({ ...next, inventory: next.inventory ?? previous.inventory })),
    );
    void watcher.watch();
    watcher.poll();
    void queryClient.invalidateQueries({ queryKey: ["vpc", vpc] }, { cancelRefetch: false });
    return () => stop.abort();
  }, [vpc, hidden]);
  return state;
}
