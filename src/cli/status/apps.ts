/**
 * Reads the health of all apps and the forecast of when disks will fill up, for `wherry status` and `wherry doctor`.
 */

import { readRefusedConnections } from "../../client/rest/checks.ts";
import { readCeilings } from "../../client/rest/memory_ceilings.ts";
import { readList } from "../../client/rest/object.ts";
import { appStateOf, worstFirst } from "../../health/diagnosis/app_state.ts";
import { type ClusterApp, clusterApps } from "../../health/diagnosis/apps.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import { lostAccessControlFindings } from "../../health/diagnosis/findings/access_findings.ts";
import { ceilingFindings } from "../../health/diagnosis/findings/ceiling_findings.ts";
import type { FindingsFor } from "../../health/diagnosis/findings/finding_places.ts";
import { healthFindings } from "../../health/diagnosis/findings/health_findings.ts";
import { limitsFindings } from "../../health/diagnosis/findings/limits_findings.ts";
import type { ClosedRoute } from "../../health/diagnosis/observation.ts";
import { outsideForks } from "../../health/diagnosis/outside_forks.ts";
import { qualifiedProjectOf } from "../../health/diagnosis/project_of.ts";
import { lostAccessControl } from "../../ingress/lost_access_control.ts";
import { daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { replicaSetKind } from "../../kinds/apps/replica_set.ts";
import { statefulSetKind } from "../../kinds/apps/stateful_set.ts";
import { cronJobKind } from "../../kinds/batch/cron_job.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import type { Namespace } from "../../kinds/core/namespace.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { type Ingress, ingressKind } from "../../kinds/networking/ingress.ts";
import { ingressClassKind } from "../../kinds/networking/ingress_class.ts";
import { isRecord } from "../../lib/record.ts";
import { type Forecast, forecastPath } from "../../wherry_api/metrics/forecast.ts";
import type { Cli, ClusterReader } from "../cli.ts";
import { printable } from "../output/table.ts";
import { readChecks, readIngressEvidence, readServedIngressRoutes } from "../why/route_checks.ts";

export interface AppsReport {
  readonly ingresses: readonly Observed<Ingress>[];
  readonly apps: readonly ClusterApp[];
  readonly found: Pick<FindingsFor<"status">, "accessControl" | "apps" | "appLimits">;
}

/** Stands in for apps that cannot be read. */
export const noAppFindings: AppsReport["found"] = { accessControl: [], apps: [], appLimits: [] };

/** The findings that the status lists under "Apps". */
export function appProblemsOf({ accessControl, apps, appLimits }: AppsReport["found"]): Finding[] {
  return [...accessControl, ...apps, ...appLimits];
}

interface PrefetchedObjects {
  readonly pods: readonly Observed<Pod>[];
  readonly services: readonly Observed<Service>[];
  /** The Ingresses that return 503 because their access control cannot be enforced. */
  readonly closedRoutes: readonly ClosedRoute[];
  /** The forks among these are left out. */
  readonly namespaces: readonly Observed<Namespace>[] | undefined;
}

/**
 * Reads the health of all apps, or of those in `namespace`. If any list cannot be read, returns the API error instead,
 * because partial data would make healthy apps look down.
 */
export async function readApps(
  cli: ClusterReader,
  { pods, services, closedRoutes, namespaces }: PrefetchedObjects,
  { isFresh = true } = {},
  namespace?: string,
): Promise<AppsReport | StatusError> {
  const { api } = await cli.session();
  try {
    const [deployments, statefulSets, daemonSets, replicaSets, jobs, cronJobs, ingresses] = await Promise.all([
      readList(api, deploymentKind, namespace),
      readList(api, statefulSetKind, namespace),
      readList(api, daemonSetKind, namespace),
      readList(api, replicaSetKind, namespace),
      readList(api, jobKind, namespace),
      readList(api, cronJobKind, namespace),
      readList(api, ingressKind, namespace),
    ]);
    const [checks, classes, refused, nodes] = await Promise.all([
      readChecks(api, namespace, { isFresh }),
      ingresses.length === 0 ? [] : readList(api, ingressClassKind, undefined).catch(() => []),
      readRefusedConnections(api, namespace),
      readList(api, nodeKind, undefined).catch(() => readCeilings(api, namespace)),
    ]);
    const routes = [...ingresses, ...(await readServedIngressRoutes(api, namespace, checks))];
    const ingressChecks = await readIngressEvidence(api, routes, namespace);
    const objects = {
      deployments,
      statefulSets,
      daemonSets,
      replicaSets,
      jobs,
      cronJobs,
      ingresses: routes,
      pods,
      services,
    };
    const nowMs = cli.env.clock.now();
    const apps = clusterApps(objects, nowMs, { ...ingressChecks, ...checks, closedRoutes });
    // This is reported in a fork too, because a fork has production's data.
    const unprotected = ingresses.flatMap((ingress) =>
      lostAccessControlFindings(ingress, lostAccessControl(ingress, classes)),
    );
    return {
      apps: outsideForks(apps, namespaces),
      ingresses: outsideForks(ingresses, namespaces),
      found: {
        accessControl: unprotected,
        apps: outsideForks(healthFindings(apps, objects, nowMs, checks.domainChecks), namespaces),
        appLimits: [...limitsFindings(refused, apps), ...ceilingFindings(nodes, apps)],
      },
    };
  } catch (error) {
    if (error instanceof StatusError) return error;
    throw error;
  }
}

/** Returns the nodes' disks and memory, or nothing if the server has no forecast or the user may not read it. */
export async function readNodeForecasts(cli: Cli): Promise<Forecast["nodes"]> {
  const { api } = await cli.session();
  const forecast = await api.json({ method: "GET", path: forecastPath }).catch(() => undefined);
  // Safe cast: the server has validated each node's report.
  return isRecord(forecast) && Array.isArray(forecast.nodes) ? (forecast.nodes as Forecast["nodes"]) : [];
}

const maxNamesShown = 5;

/** Groups workloads into apps as the console does, and names them by state, such as "1 down (a), 2 healthy (b, c)". */
export function formatApps(workloads: readonly ClusterApp[]): string {
  const apps = Map.groupBy(worstFirst(workloads), qualifiedProjectOf);
  const byState = Map.groupBy(apps, ([, members]) => {
    const state = appStateOf(members);
    const waits = members.some(({ status }) => status.waitsForMemory);
    return state === "starting" && waits ? "waiting to start because memory is short" : state;
  });
  const texts = [...byState].map(([state, group]) => {
    const names = group.length > maxNamesShown ? "" : ` (${group.map(([name]) => name).join(", ")})`;
    return `${group.length} ${state}${names}`;
  });
  return printable(texts.join(", ")) || "none";
}

/** Converts an app to its `-o json` representation. */
export const appToJson = ({ namespace, kind, name, status: { state, ready, wanted, reason } }: ClusterApp) => ({
  namespace,
  kind,
  name,
  health: state,
  ready,
  wanted,
  reason,
});

const maxFindingsShown = 10;

/**
 * Formats the findings. High-severity findings are labelled "Problem" and come first; the others are labelled
 * "Warning".
 */
export function findingLines(findings: readonly Finding[]): string[] {
  const sorted = findings.toSorted((a, b) => Number(b.severity === "high") - Number(a.severity === "high"));
  const hiddenCount = sorted.length - maxFindingsShown;
  return [
    ...sorted
      .slice(0, maxFindingsShown)
      .flatMap(({ severity, finding, command }) => [
        `${severity === "high" ? "Problem" : "Warning"}:\t${printable(finding)}`,
        `\t  ${printable(command)}`,
      ]),
    ...(hiddenCount > 0 ? [`\t${hiddenCount} more: run wherry doctor`] : []),
  ];
}
