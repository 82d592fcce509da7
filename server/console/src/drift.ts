// Drift checks, whose results several views share.
import { useEffect } from "react";
import { client, useApi } from "./api";
import type { Inventory } from "./resources";

/** useDrift checks a VPC once. The check is expensive, so it is not repeated after changes. */
export const useDrift = (vpc: string, enabled = true) =>
  useApi(["drift", vpc], (signal) => client.GET("/v1/drift", { params: { query: { vpc } }, signal }), { enabled });

/** useDriftSummary polls the results of the server's periodic checks, which it has in memory. */
export const useDriftSummary = () =>
  useApi(["drift summary"], (signal) => client.GET("/v1/drift/summary", { signal }), { refetchInterval: 5000 });

/** Opening a VPC with more resources does not check it. */
const maxCheckedResources = 1000;

/**
 * useDriftCount returns the number of findings in a VPC, and keeps the result of useDrift current.
 * It checks a small VPC when it is opened, and any VPC when a later check of the server has another result.
 */
export function useDriftCount(vpc: string, inventory: Inventory | undefined) {
  const isSmall = !!inventory?.find("VPC", vpc) && inventory.all.length <= maxCheckedResources;
  const { data, dataUpdatedAt, refetch } = useDrift(vpc, isSmall);
  const count = data?.findings.length ?? 0;
  const lastCheck = useDriftSummary().data?.vpcs.find((check) => check.vpc === vpc);
  const isOutdated =
    !!lastCheck?.checkedAt && Date.parse(lastCheck.checkedAt) > dataUpdatedAt && lastCheck.findings !== count;
  useEffect(() => void (isOutdated && refetch({ cancelRefetch: false })), [isOutdated, lastCheck?.checkedAt]);
  return count;
}

/** useDriftedKeys returns the keys of the resources that had findings in the latest check. It starts no check. */
export function useDriftedKeys(vpc: string): ReadonlySet<string> {
  const findings = useDrift(vpc, false).data?.findings ?? [];
  // A finding names a resource as "Tier shop/web" or "VPC shop".
  return new Set(findings.flatMap(({ resource }) => resource?.replace(/ (.*\/)?/, "/") ?? []));
}
