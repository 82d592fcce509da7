// Says whether the data on the page is current.
import { useEffect, useState } from "react";
import { queryClient } from "./api";
import { Badge, formatRecentTime } from "./ui";

const tickMs = 1000;
/** The slowest regular refresh, that of connections, takes 15 seconds. */
const maxLiveAgeMs = 25_000;

/** listUpdateTimes returns when the results were received that the page shows for a VPC. */
function listUpdateTimes(vpc: string, types: string[]) {
  return queryClient
    .getQueryCache()
    .findAll({ type: "active" })
    .filter(({ queryKey, state }) => types.includes(String(queryKey[0])) && queryKey[1] === vpc && state.data)
    .map(({ state }) => state.dataUpdatedAt);
}

/**
 * Freshness is the badge "live". It shows the time of the oldest data instead if a request is slow, fails or is paused.
 * types has the first elements of the keys of the requests.
 */
export function Freshness({ vpc, types, statusTime }: { vpc: string; types: string[]; statusTime?: number }) {
  const [now, setNow] = useState(Date.now);
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), tickMs);
    return () => clearInterval(timer);
  }, []);

  const oldest = Math.min(statusTime ?? now, ...listUpdateTimes(vpc, types));
  if (now - oldest <= maxLiveAgeMs) return <Badge tone="good" label="live" />;
  return <Badge tone="idle" label={`as of ${formatRecentTime(oldest)}`} />;
}
