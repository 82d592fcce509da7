// Loads the external networks of a VPC. They belong to no VPC, and are therefore not in its inventory.
import { useQueries, useQuery } from "@tanstack/react-query";
import { client, unwrap, withTimeout } from "./api";
import type { Inventory } from "./resources";

const describeQuery = (vpc: string, name: string) => ({
  queryKey: ["vpc", vpc, "network", name],
  queryFn: ({ signal }: { signal: AbortSignal }) =>
    unwrap(client.GET("/v1/externalnetworks/{name}", { params: { path: { name } }, signal: withTimeout(signal) })),
});

export const useExternalNetwork = (vpc: string, name: string) => useQuery(describeQuery(vpc, name));

/** useExternalNetworks returns the networks of the VPC's gateways, as far as they are loaded. */
export function useExternalNetworks(inventory: Inventory) {
  const names = new Set(inventory.list("Gateway").map((r) => r.spec.network));
  const results = useQueries({ queries: [...names].map((name) => describeQuery(inventory.vpc, name)) });
  return results.flatMap(({ data }) => data ?? []);
}
