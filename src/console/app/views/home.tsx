import { useEffect, useState } from "preact/hooks";
import type { Source } from "../../../apps/sources/definition/source.ts";
import { sourcesPath } from "../../../apps/sources/definition/sources_path.ts";
import { itemStatusConfigMap, parseItemStatuses } from "../../../cluster/inventory/backup_status.ts";
import { type BackupStatusSummary, backupProblem } from "../../../data/backup/backup_problem.ts";
import type { ClusterSnapshot } from "../../../health/diagnosis/findings/cluster_findings.ts";
import type { ServerFindings } from "../../../health/diagnosis/findings/finding_places.ts";
import { outsideForks } from "../../../health/diagnosis/outside_forks.ts";
import type { ScheduleState } from "../../../health/diagnosis/storage/volume_protection.ts";
import type { ConfigMap } from "../../../kinds/core/config_map.ts";
import type { Event } from "../../../kinds/core/event_versions.ts";
import type { Namespace } from "../../../kinds/core/namespace.ts";
import type { Node } from "../../../kinds/core/node.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { type AlertSetup, alertsPath } from "../../../wherry_api/cluster/alerts.ts";
import { overviewFindingsPath } from "../../../wherry_api/cluster/overview.ts";
import { type Forecast, forecastPath } from "../../../wherry_api/metrics/forecast.ts";
import { isNodeReady } from "../../../wherry_api/node/node_ready.ts";
import type { BackupListing } from "../../../wherry_api/storage/backup_listing.ts";
import { dataPath } from "../../../wherry_api/storage/data_api.ts";
import { Age, Failure, Stat } from "../components.tsx";
import { useConnections } from "../connections.ts";
import { useNamespaces } from "../fork_badge.tsx";
import { linkTo, useLiveObjects, usePolled } from "../hooks.ts";
import { lazyView } from "../lazy.tsx";
import { backupStatePath, mountFailuresPath } from "../model/first_requests.ts";
import { isFailing, listedApps } from "../model/listed_apps.ts";
import { overviewFindings } from "../model/overview.ts";
import { pathOf } from "../model/paths.ts";
import { isRunning } from "../model/verdict.ts";
import { useNodeStorage } from "../node_storage.ts";
import { strings } from "../strings.ts";
import { Empty } from "../ui/index.ts";
import type { ViewProps } from "../view_props.ts";
import { AppSummary, NoApps } from "./apps.tsx";
import { Findings, HealthBanner } from "./findings.tsx";

const { home: texts } = strings;
const SurvivalNotice = lazyView(async () => (await import("./forecast.tsx")).SurvivalNotice);
/** The ConfigMap with the backup status of items other than volumes: host paths, database dumps and local images. */
const itemStatusPath = pathOf("v1", "configmaps", itemStatusConfigMap.namespace, itemStatusConfigMap.name);

/** The overview: whether anything is wrong, then the apps, and the disks on request. */
export function Home({ cluster, members, mayDeploy, nowMs }: ViewProps) {
  const nodes = useLiveObjects<Observed<Node>>(pathOf("v1", "nodes", undefined));
  const claims = useLiveObjects<Observed<PersistentVolumeClaim>>(pathOf("v1", "persistentvolumeclaims", undefined));
  const volumes = useLiveObjects<Observed<PersistentVolume>>(pathOf("v1", "persistentvolumes", undefined));
  const mountFailures = usePolled<{ readonly items: readonly Observed<Event>[] }>(mountFailuresPath, 30_000);
  const backupPoll = usePolled<{ readonly data?: BackupStatusSummary & ScheduleState }>(backupStatePath, 60_000);
  // Only the server can see the destination, and with it a manual backup, or that the backups are gone.
  const mayHaveBackups =
    backupPoll.value !== undefined || (backupPoll.failure?.status === 404 && volumes.items.length > 0);
  const listing = usePolled<BackupListing>(mayHaveBackups ? `${dataPath}/backups` : undefined, 60_000).value;
  const backsUpVolumes = backupPoll.value?.data?.volumes === "on";
  const itemStatusPoll = usePolled<Observed<ConfigMap>>(backsUpVolumes ? itemStatusPath : undefined, 60_000);
  const namespaces = useNamespaces();
  const drillProblems = useDrillFindings(namespaces.items, cluster.objects.pods);
  const { value: forecast, failure: forecastFailure } = usePolled<Forecast>(forecastPath, 30_000);
  // Null if the code could not be loaded.
  const [forecastView, setForecastView] = useState<typeof import("./forecast.tsx") | null>();
  useEffect(() => void import("./forecast.tsx").then(setForecastView, () => setForecastView(null)), []);
  const sources = usePolled<{ readonly items: readonly Source[] }>(sourcesPath, 30_000);
  const alerts = usePolled<AlertSetup>(alertsPath, 60_000);
  const serverFindings = usePolled<ServerFindings>(overviewFindingsPath, 30_000);
  const nodeStorage = useNodeStorage(nodes.items, volumes.items, nowMs);
  const connections = useConnections(nodes.items);
  if (nodes.failure?.status === 403) return cluster.loaded ? <Forbidden /> : null;
  if (!nodes.loaded || !cluster.loaded || (members.value ?? members.failure) === undefined)
    return nodes.failure ? <Failure failure={nodes.failure} /> : <HealthBanner findings={[]} isComplete={false} />;
  const backupState = backupPoll.value?.data;
  const lastBackup = listing
    ? listing.backups.find(({ fork, isIncomplete }) => fork === undefined && !isIncomplete)?.created
    : backupState?.last;
  const hasNoBackupSchedule = backupPoll.failure?.status === 404;
  const snapshot: ClusterSnapshot = {
    nowMs,
    servers: members.value,
    // Without a quorum, a refused member's Node stays ready.
    connections: [...(members.value?.members ?? []), ...connections],
    nodes: nodes.items,
    // Pass no Leases, which skips the checks based on them. Those checks would compare Lease times with the browser's
    // clock, which may be wrong. Clock skew between nodes is reported through `forecast` instead.
    leases: [],
    pods: cluster.objects.pods,
    claims: claims.items,
    volumes: volumes.items,
    events: mountFailures.value?.items ?? [],
    services: cluster.objects.services,
    backups: backupState
      ? {
          problem: backupProblem(
            { ...backupState, ...(listing && { destinationProblem: listing.destinationProblem }) },
            nowMs,
          ),
          state: backupState,
        }
      : hasNoBackupSchedule
        ? "none"
        : undefined,
    builtInBackups: listing?.builtInDirectory
      ? { to: listing.builtInDirectory, last: lastBackup, running: listing.running?.since }
      : undefined,
    backupObjects: {
      ...cluster.objects,
      namespaces: namespaces.items,
      itemStatuses: parseItemStatuses(itemStatusPoll.value?.data),
    },
    nodeStorage: nodeStorage ?? [],
    certificates: forecast?.certificates ?? [],
  };
  const apps = listedApps(cluster.apps);
  const isEmpty = apps.length === 0 && cluster.failure === undefined;
  const findings = overviewFindings({
    snapshot,
    apps: cluster.failure === undefined ? cluster.apps : undefined,
    objects: cluster.objects,
    domainChecks: cluster.reachability.domainChecks,
    // The Ingresses that return 503 because their access control cannot be enforced.
    closedRoutes: cluster.reachability.closedRoutes ?? [],
    sources: sources.value?.items ?? [],
    forecast,
    serverFindings: serverFindings.value,
    lazyFindings: {
      ...(drillProblems ?? noDrillFindings),
      memoryWaits: forecastView?.memoryWaitFindings(forecast?.nodes ?? []) ?? [],
    },
  });
  const areChecksComplete =
    [
      forecast ?? forecastFailure,
      backupPoll.value ?? backupPoll.failure,
      sources.value ?? sources.failure,
      serverFindings.value ?? serverFindings.failure,
      nodeStorage,
      drillProblems,
      forecastView,
    ].every((one) => one !== undefined) &&
    [claims, volumes, namespaces].every(({ loaded, failure }) => loaded || failure !== undefined) &&
    (!backsUpVolumes || (itemStatusPoll.value ?? itemStatusPoll.failure) !== undefined) &&
    cluster.isHealthKnown &&
    // Status 0 means that the server is unreachable.
    members.failure?.status !== 0;
  const activeApps = outsideForks(apps, namespaces.items).filter(({ services }) =>
    services.some(({ health }) => health !== "idle"),
  );
  const runningApps = activeApps.filter(({ services }) => isRunning(services));
  const hasAlerts = alerts.value && (alerts.value.receivers.length > 0 || alerts.value.heartbeatHost !== undefined);
  // Count an unreachable server as not ready, even if its Node is still marked Ready. A cluster that has lost quorum
  // cannot update Node statuses.
  const unreachableServers = new Set(
    members.value?.members.flatMap(({ name, connected }) => (connected ? [] : [name])),
  );
  const readyNodeCount = nodes.items.filter(
    (node) => isNodeReady(node) && !unreachableServers.has(node.metadata.name),
  ).length;
  return (
    <>
      <HealthBanner findings={findings} isComplete={areChecksComplete} isEmpty={isEmpty} />
      <Findings findings={findings} />
      {isEmpty && <NoApps mayDeploy={mayDeploy} />}
      <dl class="facts">
        {!isEmpty && (
          <Stat name={texts.appsRunning} tone={activeApps.some(isFailing) ? "bad" : undefined}>
            {runningApps.length}/{activeApps.length}
          </Stat>
        )}
        <Stat name={texts.nodesReady} tone={readyNodeCount < nodes.items.length ? "bad" : undefined}>
          {readyNodeCount}/{nodes.items.length}
        </Stat>
        {nodes.items.length > 1 && <Stat name={texts.failuresTolerated}>{members.value?.tolerates ?? "?"}</Stat>}
        {forecast && forecastView && <forecastView.RoomStat nodes={forecast.nodes} />}
        <Stat name={texts.lastBackup}>
          {lastBackup !== undefined ? (
            <>
              <Age since={lastBackup} nowMs={nowMs} /> {strings.ago}
            </>
          ) : hasNoBackupSchedule ? (
            <a href={linkTo("data", "backups", "schedule")}>{texts.setUpBackups}</a>
          ) : snapshot.backups === undefined ? (
            "?"
          ) : (
            texts.noBackup
          )}
        </Stat>
        {alerts.value && (
          <Stat name={texts.alerts} tone={alerts.value.problem ? "bad" : undefined}>
            <a href={linkTo("alerts")}>
              {texts.alertStates[alerts.value.problem ? "failing" : hasAlerts ? "on" : "off"]}
            </a>
          </Stat>
        )}
      </dl>
      {apps.length > 0 && <AppSummary apps={apps} />}
      {nodes.items.length > 1 && <SurvivalNotice />}
      {forecastView === null && <p class="failure">{strings.loadFailed}</p>}
      {forecast && forecastView && (
        <details class="forecast">
          <summary>{texts.forecast}</summary>
          <dl class="facts">
            <forecastView.ForecastStats forecast={forecast} nowMs={nowMs} />
          </dl>
          <forecastView.ForecastTables forecast={forecast} nowMs={nowMs} />
        </details>
      )}
    </>
  );
}

const noDrillFindings = { drills: [], continuousBackups: [] };

/** Loads the code only if an app was ever drilled, or has continuous backups. Returns undefined until it has loaded. */
function useDrillFindings(namespaces: readonly Observed<Namespace>[], pods: ClusterSnapshot["pods"]) {
  const [code, setCode] = useState<Pick<typeof import("./pages.ts"), "drillFindings" | "walFindings">>();
  const isNeeded = namespaces.some(
    ({ metadata: { annotations } }) =>
      annotations?.["wherry.io/drills"] ?? annotations?.["wherry.io/recoverable-periods"],
  );
  useEffect(() => void (isNeeded && import("./pages.ts").then(setCode)), [isNeeded]);
  if (!isNeeded) return noDrillFindings;
  return code && { drills: code.drillFindings(namespaces, pods), continuousBackups: code.walFindings(namespaces) };
}

function Forbidden() {
  return (
    <Empty icon="lock" title={texts.forbidden}>
      <a class="button" href={linkTo("apps")}>
        {texts.showApps}
      </a>
    </Empty>
  );
}
