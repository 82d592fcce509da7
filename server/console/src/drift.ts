// Drift checks, whose results several views share.
import { useEffect } from "react";
import { client, useApi, type Schemas } from "./api";
import type { Inventory } from "./resources";

/** listProblems returns the findings of a check, and the unmanaged rows that can change which packets pass. */
export const listProblems = (report: Schemas["Drift"] | undefined) => [
  ...(report?.findings ?? []),
  ...(report?.notes ?? []).filter((note) => note.affectsTraffic),
];

/** hasProblems is like listProblems, for the result of a periodic check. */
export const hasProblems = (check: Schemas["DriftStatus"] | undefined) => !!check?.findings || !!check?.affectsTraffic;

/**
 * useDrift checks a VPC. The check is expensive, so by default it is repeated only while it has problems.
 * A repair causes no event, and the problems would outlive it.
 */
export const useDrift = (vpc: string, { enabled = true, refreshAlways = false } = {}) =>
  useApi(["drift", vpc], (signal) => client.GET("/v1/drift", { params: { query: { vpc } }, signal }), {
    enabled,
    refresh: (report) => refreshAlways || listProblems(report).length > 0,
  });

/** useDriftSummary polls the results of the server's periodic checks, which it has in memory. */
export const useDriftSummary = () =>
  useApi(["drift summary"], (signal) => client.GET("/v1/drift/summary", { signal }), { refresh: true });

/** useLastCheck returns the periodic check of a VPC. Only that check covers the shared resources that the VPC uses. */
export const useLastCheck = (vpc: string) => useDriftSummary().data?.vpcs.find((check) => check.vpc === vpc);

/** Opening a VPC with more resources does not check it. */
const maxCheckedResources = 1000;

/**
 * useDriftCount returns the number of problems of a VPC, and keeps the result of useDrift current.
 * It checks a small VPC when it is opened, and any VPC in which a check has found something.
 */
export function useDriftCount(vpc: string, inventory: Inventory | undefined) {
  const isSmall = !!inventory?.find("VPC", vpc) && inventory.all.length <= maxCheckedResources;
  const lastCheck = useLastCheck(vpc);
  const count = listProblems(useDrift(vpc, { enabled: false }).data).length;
  const { dataUpdatedAt, refetch } = useDrift(vpc, { enabled: isSmall || count > 0 });

  // A check with problems repeats by itself. One without is outdated when the server finds some later.
  const isOutdated = count === 0 && hasProblems(lastCheck) && Date.parse(lastCheck?.checkedAt ?? "") > dataUpdatedAt;
  useEffect(() => void (isOutdated && refetch({ cancelRefetch: false })), [isOutdated, lastCheck?.checkedAt]);

  return count + (lastCheck?.sharedDrift?.length ?? 0);
}

/** useDriftedKeys returns the keys of the resources that had problems in the latest check. It starts no check. */
export function useDriftedKeys(vpc: string): ReadonlySet<string> {
  const own = listProblems(useDrift(vpc, { enabled: false }).data).flatMap(({ resource }) => resource ?? []);
  const shared = useLastCheck(vpc)?.sharedDrift ?? [];
  // A finding names a resource as "Tier shop/web" or "VPC shop".
  return new Set([...own, ...shared].map((resource) => resource.replace(/ (.*\/)?/, "/")));
}
