// Drift checks, whose results several views share.
import { useEffect } from "react";
import { client, useApi } from "./api";
import type { Inventory } from "./resources";

/**
 * useDrift checks a VPC. The check is expensive, so by default it is repeated only while it has findings.
 * A repair causes no event, and the findings would outlive it.
 */
export const useDrift = (vpc: string, { enabled = true, refreshAlways = false } = {}) =>
  useApi(["drift", vpc], (signal) => client.GET("/v1/drift", { params: { query: { vpc } }, signal }), {
    enabled,
    refresh: ({ findings }) => refreshAlways || findings.length > 0,
  });

/** useDriftSummary polls the results of the server's periodic checks, which it has in memory. */
export const useDriftSummary = () =>
  useApi(["drift summary"], (signal) => client.GET("/v1/drift/summary", { signal }), { refresh: true });

/** Opening a VPC with more resources does not check it. */
const maxCheckedResources = 1000;

/**
 * useDriftCount returns the number of findings in a VPC, and keeps the result of useDrift current.
 * It checks a small VPC when it is opened, and any VPC in which a check has found something.
 */
export function useDriftCount(vpc: string, inventory: Inventory | undefined) {
  const isSmall = !!inventory?.find("VPC", vpc) && inventory.all.length <= maxCheckedResources;
  const lastCheck = useDriftSummary().data?.vpcs.find((check) => check.vpc === vpc);
  const count = useDrift(vpc, { enabled: false }).data?.findings.length ?? 0;
  const { dataUpdatedAt, refetch } = useDrift(vpc, { enabled: isSmall || count > 0 });
  const isOutdated =
    !!lastCheck?.checkedAt && Date.parse(lastCheck.checkedAt) > dataUpdatedAt && lastCheck.findings !== count;
  useEffect(() => void (isOutdated && refetch({ cancelRefetch: false })), [isOutdated, lastCheck?.checkedAt]);
  return count;
}

/** useDriftedKeys returns the keys of the resources that had findings in the latest check. It starts no check. */
export function useDriftedKeys(vpc: string): ReadonlySet<string> {
  const findings = useDrift(vpc, { enabled: false }).data?.findings ?? [];
  // A finding names a resource as "Tier shop/web" or "VPC shop".
  return new Set(findings.flatMap(({ resource }) => resource?.replace(/ (.*\/)?/, "/") ?? []));
}
