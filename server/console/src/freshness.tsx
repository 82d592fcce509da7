// Says whether the data on the page is current.
import { useEffect, useState } from "react";
import { queryClient } from "./api";
import { Badge, formatRecentTime } from "./ui";

const tickMs = 1000;
/** The slowest regular refresh, that of connections, takes 15 seconds. */
const maxLiveAgeMs = 25_000;

/** findOldestUpdate returns when the oldest result was received that a view of a VPC shows, and that is no longer live. */
function findOldestUpdate(vpc: string, types: string[]) {
  const times = queryClient
    .getQueryCache()
    .findAll({ type: "active" })
    .filter(({ queryKey, state }) => types.includes(String(queryKey[0])) && queryKey[1] === vpc && state.data)
    .map(({ state }) => state.dataUpdatedAt);
  const oldest = Math.min(...times);
  return Date.now() - oldest > maxLiveAgeMs ? oldest : undefined;
}

/**
 * Freshness is the badge "live". It shows the time of the data instead if a request is repeated too rarely for that,
 * for example because it is slow or paused. types has the first elements of the keys of the requests.
 */
export function Freshness({ vpc, types }: { vpc: string; types: string[] }) {
  const [oldest, setOldest] = useState<number>();
  useEffect(() => {
    const timer = setInterval(() => setOldest(findOldestUpdate(vpc, types)), tickMs);
    return () => clearInterval(timer);
  }, [vpc, types.join()]);
  if (!oldest) return <Badge tone="good" label="live" />;
  return <Badge tone="idle" label={`as of ${formatRecentTime(new Date(oldest).toISOString())}`} />;
}
