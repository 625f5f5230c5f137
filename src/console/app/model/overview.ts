/**
 * Computes the problems (findings) that the overview page shows. `finding_places.ts` says which checks it runs. The
 * functions here are pure.
 */

import { objectName } from "../../../apps/compose/project/names.ts";
import type { Source } from "../../../apps/sources/definition/source.ts";
import type { ClusterObjects } from "../../../health/diagnosis/apps.ts";
import { onceForEachApp } from "../../../health/diagnosis/by_app.ts";
import { closedRouteFindings } from "../../../health/diagnosis/closed_routes.ts";
import { type Finding, severities } from "../../../health/diagnosis/finding.ts";
import { type ClusterSnapshot, clusterChecks } from "../../../health/diagnosis/findings/cluster_findings.ts";
import type { FindingsFor, ServerFindings } from "../../../health/diagnosis/findings/finding_places.ts";
import { appFindings, healthFindings } from "../../../health/diagnosis/findings/health_findings.ts";
import { sourceFindings } from "../../../health/diagnosis/findings/source_findings.ts";
import type { ClosedRoute } from "../../../health/diagnosis/observation.ts";
import { outsideForks } from "../../../health/diagnosis/outside_forks.ts";
import type { Forecast } from "../../../wherry_api/metrics/forecast.ts";
import type { DomainCheck } from "../../../wherry_api/networking/checks.ts";
import type { App } from "./apps.ts";
import { type ListedApp, listedApps } from "./listed_apps.ts";
import { forecastFindings } from "./metrics/forecast.ts";

export interface OverviewInput {
  readonly snapshot: ClusterSnapshot;
  /**
   * The cluster's apps. Undefined if any workload list could not be read, because incomplete data would make apps
   * appear to have no pods.
   */
  readonly apps: readonly App[] | undefined;
  readonly objects: Pick<ClusterObjects, "services" | "ingresses">;
  readonly domainChecks?: readonly DomainCheck[] | undefined;
  /** The Ingresses that return 503 because their access control cannot be enforced. */
  readonly closedRoutes: readonly ClosedRoute[];
  /** The Git repositories that apps are deployed from. */
  readonly sources: readonly Source[];
  readonly forecast: Pick<Forecast, "nodes"> | undefined;
  /** Undefined until the server has answered. */
  readonly serverFindings?: ServerFindings | undefined;
  /** The findings whose code is loaded on demand. */
  readonly lazyFindings: Pick<FindingsFor<"console">, "drills" | "continuousBackups" | "memoryWaits">;
}

export interface OverviewFinding extends Finding {
  /** The URL parts of the page of the app that has failed. */
  readonly appRoute?: readonly string[];
}

/** `doctor` and alerts speak of the cluster, which the owner of one server does not have. */
const ownTexts: Partial<Record<Finding["id"], Pick<Finding, "finding" | "risk">>> = {
  NoBackup: {
    finding: "Your apps are not backed up",
    risk: "a disk failure or a wrong command can destroy everything",
  },
  BackupsPaused: {
    finding: "backups are paused, because Wherry was restored from a backup",
    risk: "nothing is backed up until you confirm that it replaces the original. If you practise, turn the schedule off",
  },
};

const bySeverity = (a: Finding, b: Finding) => severities.indexOf(a.severity) - severities.indexOf(b.severity);
const isAppFinding = ({ id }: Finding) => /^(App(Down|Degraded)|JobFailed)$/.test(id);

/** All findings in the owner's words, the most severe first. The first one's severity is the overall health. */
export function overviewFindings(input: OverviewInput): OverviewFinding[] {
  const { snapshot, apps, objects, closedRoutes, sources, forecast } = input;
  const health = apps ? healthFindings(apps, objects, snapshot.nowMs, input.domainChecks) : [];
  const hasNothingToLose = apps?.length === 0 && snapshot.claims.length === 0 && !snapshot.volumes?.length;
  const hasLocalBackups =
    snapshot.backups !== "none" || snapshot.builtInBackups?.last || snapshot.builtInBackups?.running;
  const namespaces = snapshot.backupObjects?.namespaces;
  const cluster = clusterChecks(snapshot);
  const found: Omit<FindingsFor<"console">, keyof ServerFindings> = {
    apps: outsideForks(
      [...listedApps(apps ?? []).flatMap(findingOfApp), ...health.filter((finding) => !isAppFinding(finding))],
      namespaces,
    ),
    closedRoutes: outsideForks(closedRouteFindings(closedRoutes), namespaces),
    // The forecast also reports wrong clocks, which the console's snapshot cannot.
    disks: forecast ? forecastFindings(forecast) : [],
    sources: sourceFindings(sources),
    ...input.lazyFindings,
    ...input.serverFindings,
    ...cluster,
    // The findings about the apps cover their pods.
    pods: apps ? [] : cluster.pods,
  };
  const findings: OverviewFinding[] = Object.values(found).flat();
  return onceForEachApp(findings, snapshot)
    .filter(({ id }) => !(id === "NoBackup" && hasNothingToLose))
    .map((one) => (one.id === "NoBackup" && hasLocalBackups ? one : { ...one, ...ownTexts[one.id] }))
    .sort(bySeverity);
}

/** Names the app once, with its worst service. Its page has the others. */
function findingOfApp({ name, services, route }: ListedApp): OverviewFinding[] {
  const [worst, ...others] = services.flatMap(appFindings).sort(bySeverity);
  if (worst === undefined) return [];
  const { about = "", finding } = worst;
  const subject = services.length === 1 ? name : `${name}/${about.split("/")[1]}`;
  const also = others.length === 0 ? "" : `. Also failing: ${others.map((one) => one.about?.split("/")[1]).join(", ")}`;
  return [{ ...worst, finding: `${subject}${finding.slice(about.length)}${also}`, appRoute: route }];
}

const maxHeadlineLength = 100;

/**
 * Splits a long finding at a colon into a headline and details. The first word is capitalised only if it is "the" or
 * "a", because any other word may be an object's name.
 */
export function headlineOf({ finding }: Pick<Finding, "finding">): readonly [headline: string, detail?: string] {
  const text = finding.replace(/^(the|a) /, (article) => article.charAt(0).toUpperCase() + article.slice(1));
  const end = text.indexOf(": ", 20) + 1;
  return text.length > maxHeadlineLength && end > 0 ? [text.slice(0, end), text.slice(end + 1)] : [text];
}

export interface NextStep {
  readonly page: "app" | "ingress" | "backups" | "volumes" | "servers" | "source";
  /** The parts of the page's URL. */
  readonly route: readonly string[];
}

/**
 * Returns the console page on which the user can act on a finding, if there is one. `about` names the affected object.
 */
export function nextStepOf({ id, about = "", command, appRoute }: OverviewFinding): NextStep | undefined {
  const [namespace = "", name = ""] = about.split("/");
  if (appRoute !== undefined) return { page: "app", route: appRoute };
  if (id === "RouteClosed" || (id === "DomainDown" && / ingress /.test(command)))
    return { page: "ingress", route: ["object", "networking.k8s.io/v1", "ingresses", namespace, name] };
  // An interrupted release has stored no log, but the app's logs have the output of its migration.
  const tab = id === "ReleaseInterrupted" ? "logs" : "releases";
  if (id.startsWith("Release")) return { page: "app", route: ["project", namespace, objectName(name), tab] };
  if (id.startsWith("Source")) return { page: "source", route: ["sources", about] };
  if (/Backup|BackedUp|Drill/.test(id)) return { page: "backups", route: ["data", "backups"] };
  if (/^(Volume|Replica|Claim)/.test(id)) return { page: "volumes", route: ["data", "volumes"] };
  return /^(Node|Member|EvenMembers)|Pressure$/.test(id) ? { page: "servers", route: ["servers"] } : undefined;
}
