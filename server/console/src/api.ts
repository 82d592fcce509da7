// Access to the REST API with the caller's token. "make lint" generates the types from the OpenAPI document.
import { QueryClient, useQuery, type UseQueryOptions } from "@tanstack/react-query";
import createClient from "openapi-fetch";
import type { components, paths } from "./openapi";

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

// The token is kept only for this tab, and is sent only in the Authorization header.
export const hasToken = () => sessionStorage.getItem("token") !== null;

/** setToken signs in, or out if token is null. The reload discards everything that the previous token could see. */
export function setToken(token: string | null) {
  if (token === null) sessionStorage.clear();
  else sessionStorage.setItem("token", token);
  location.reload();
}

/** unauthenticatedEvent is dispatched on window when the server rejects the caller's credentials. */
export const unauthenticatedEvent = "unauthenticated";

export const client = createClient<paths>({
  baseUrl: ".", // also works behind a proxy that adds a path prefix
  headers: {
    Accept: "application/json",
    Authorization: hasToken() ? `Bearer ${sessionStorage.getItem("token")}` : null,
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
  // The server can be reachable while the browser considers itself offline.
  defaultOptions: { queries: { retry, refetchOnWindowFocus: false, networkMode: "always" } },
});

/** useApi sends a request, and caches the response. useWatch reloads the keys ["vpc", NAME, ...] after changes. */
export function useApi<T>(
  key: unknown[],
  send: (signal: AbortSignal) => Promise<{ data?: T; error?: unknown; response: Response }>,
  options: Pick<UseQueryOptions<T>, "enabled" | "refetchInterval" | "staleTime"> = {},
) {
  return useQuery({ queryKey: key, queryFn: ({ signal }) => unwrap(send(withTimeout(signal))), ...options });
}

/** The server checks its database for at most five seconds. */
const readyTimeoutMs = 15_000;

/** useReady reports whether the server and its database are available. */
export const useReady = (options?: { refetchInterval: number }) =>
  useApi(["ready"], () => client.GET("/readyz", { signal: AbortSignal.timeout(readyTimeoutMs) }), options);
