/**
 * The API requests that the console's overview page needs. The HTML page starts them while the scripts are still
 * downloading.
 */

import { sourcesPath } from "../../../apps/sources/definition/sources_path.ts";
import { mountFailureSelector } from "../../../health/diagnosis/findings/cluster_findings.ts";
import { ownAccountPath } from "../../../wherry_api/access/routes.ts";
import { alertsPath } from "../../../wherry_api/cluster/alerts.ts";
import { overviewFindingsPath } from "../../../wherry_api/cluster/overview.ts";
import { forecastPath } from "../../../wherry_api/metrics/forecast.ts";
import { domainChecksPath, portChecksPath } from "../../../wherry_api/networking/checks.ts";
import { closedRoutesPath } from "../../../wherry_api/networking/closed_route.ts";
import { pathOf, withStaleRead } from "./paths.ts";

/** Lists the Raft members of the cluster's store. */
export const membersPath = "/wherry/v1/members";
export const backupStatePath = withStaleRead(pathOf("v1", "configmaps", "kube-system", "wherry-backup"));
export const mountFailuresPath = `/api/v1/events?fieldSelector=${encodeURIComponent(mountFailureSelector)}`;

const pluralsByApiVersion = {
  v1: ["pods", "nodes", "namespaces", "services", "persistentvolumeclaims", "persistentvolumes"],
  "apps/v1": ["deployments", "statefulsets", "daemonsets", "replicasets"],
  "batch/v1": ["jobs", "cronjobs"],
  "networking.k8s.io/v1": ["ingresses"],
};

export const prefetchedPaths = (): string[] => [
  ownAccountPath,
  membersPath,
  alertsPath,
  overviewFindingsPath,
  ...Object.entries(pluralsByApiVersion).flatMap(([apiVersion, plurals]) =>
    plurals.map((plural) => withStaleRead(pathOf(apiVersion, plural, undefined))),
  ),
  backupStatePath,
  mountFailuresPath,
  // Disk usage forecasts.
  forecastPath,
  // The Ingresses that return 503 because their access control cannot be enforced.
  closedRoutesPath,
  domainChecksPath,
  portChecksPath,
  // The Git repositories that apps are deployed from.
  sourcesPath,
];
