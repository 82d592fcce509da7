// Access to the REST API with the caller's token. "make lint" generates the types from the OpenAPI document.
import { hashKey, QueryClient, useQuery } from "@tanstack/react-query";
import createClient from "openapi-fetch";
import type { components, paths } from "./openapi";
import { getToken, hasToken } from "./session";

export type Schemas = components["schemas"];

/** The server gives up on a request after 30 seconds. */
const requestTimeoutMs = 35_000;

/** ApiError is an error response (RFC 9457). Any other error means that the server did not respond. */
export class ApiError extends Error {
  constructor(
    readonly status: number,
    readonly problem?: Schemas["Problem"],
  ) {
    super(problem?.detail ?? `HTTP status ${status}`);
  }
}

export const hasStatus = (error: unknown, ...statuses: number[]) =>
  error instanceof ApiError && statuses.includes(error.status);

/** unauthenticatedEvent is dispatched on window when the server rejects the caller's credentials. */
export const unauthenticatedEvent = "unauthenticated";

export const client = createClient<paths>({
  baseUrl: ".", // also works behind a proxy that adds a path prefix
  headers: { Accept: "application/json" },
});
client.use({
  onRequest({ request }) {
    if (hasToken()) request.headers.set("Authorization", `Bearer ${getToken()}`);
  },
});

/** unwrap returns the body of a successful response, and throws an ApiError otherwise. */
export async function unwrap<T>(request: Promise<{ data?: T; error?: unknown; response: Response }>): Promise<T> {
  const { data, error, response } = await request;
  if (response.ok) return data as T;
  if (response.status === 401) dispatchEvent(new Event(unauthenticatedEvent));
  throw new ApiError(response.status, typeof error === "object" ? (error as Schemas["Problem"]) : undefined);
}

export const withTimeout = (signal: AbortSignal) => AbortSignal.any([signal, AbortSignal.timeout(requestTimeoutMs)]);

/** A request that exceeds a limit of the token is repeated after 1, 2 and 4 seconds. Other errors are shown at once. */
const retry = (failures: number, error: Error) => failures < 3 && hasStatus(error, 429);

export const queryClient = new QueryClient({
  defaultOptions: {
    queries: {
      retry,
      refetchOnWindowFocus: false,
      networkMode: "always", // the server can be reachable while the browser considers itself offline
      gcTime: 0, // a view that opens again must not start with the data of its last visit
    },
  },
});

const refreshMs = 5000;
const maxRefreshMs = 300_000;

/**
 * Pace sets the time between the repetitions of a request. A slow request must not keep the server busy.
 * It takes two slow responses to lengthen the pause, because a single one may only have met a server that hung.
 */
export class Pace {
  private latestMs = 0;
  private previousMs = 0;

  record(durationMs: number) {
    this.previousMs = this.latestMs;
    this.latestMs = durationMs;
  }

  /** restMs is the time that the server should have for other work. */
  get restMs() {
    return 10 * Math.min(this.latestMs, this.previousMs);
  }

  get intervalMs() {
    return Math.min(Math.max(this.restMs, refreshMs), maxRefreshMs);
  }
}

const paces = new Map<string, Pace>();
queryClient.getQueryCache().subscribe(({ type, query }) => type === "removed" && paces.delete(query.queryHash));

function paceOf(key: unknown[]) {
  const pace = paces.get(hashKey(key)) ?? new Pace();
  paces.set(hashKey(key), pace);
  return pace;
}

interface ApiOptions<T> {
  enabled?: boolean;
  /** If true, or true for the latest result, the request is repeated for as long as the result is shown. */
  refresh?: boolean | ((data: T) => boolean);
}

/** useApi sends a request. Components with the same key share the response. useWatch reloads the keys ["vpc", NAME, ...] after changes. */
export function useApi<T>(
  key: unknown[],
  send: (signal: AbortSignal) => Promise<{ data?: T; error?: unknown; response: Response }>,
  { enabled, refresh = false }: ApiOptions<T> = {},
) {
  return useQuery<T>({
    queryKey: key,
    queryFn: async ({ signal }) => {
      const start = performance.now();
      try {
        return await unwrap(send(withTimeout(signal)));
      } finally {
        paceOf(key).record(performance.now() - start);
      }
    },
    enabled,
    refetchInterval: ({ state: { data, error } }) => {
      const isWanted = typeof refresh === "boolean" ? refresh : data !== undefined && refresh(data);
      return isWanted && !hasStatus(error, 403) && paceOf(key).intervalMs;
    },
  });
}

/** The server checks a database for at most five seconds. */
const readyTimeoutMs = 15_000;

/** useReady reports whether the server and its database are available. */
export const useReady = (options?: { refetchInterval: number }) =>
  useQuery({
    queryKey: ["ready"],
    queryFn: () => unwrap(client.GET("/readyz", { signal: AbortSignal.timeout(readyTimeoutMs) })),
    ...options,
  });

/** useSouthboundState returns whether the server can read the southbound database, and whether that is up to date. */
export function useSouthboundState(options?: { refetchInterval: number }) {
  const { data } = useQuery({
    queryKey: ["southbound"],
    queryFn: () => unwrap(client.GET("/v1/southbound", { signal: AbortSignal.timeout(readyTimeoutMs) })),
    ...options,
  });
  return data?.state;
}
