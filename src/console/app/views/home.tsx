import { useEffect, useState } from "preact/hooks";
import type { Source } from "../../../apps/sources/source.ts";
import { sourcesPath } from "../../../apps/sources/sources_path.ts";
import { itemStatusConfigMap, parseItemStatuses } from "../../../cluster/inventory/backup_status.ts";
import { type BackupStatusSummary, backupProblem } from "../../../data/backup/backup_problem.ts";
import type { ClusterSnapshot } from "../../../health/diagnosis/findings/cluster_findings.ts";
import { outsideForks } from "../../../health/diagnosis/outside_forks.ts";
import type { ScheduleState } from "../../../health/diagnosis/storage/volume_protection.ts";
import type { ConfigMap } from "../../../kinds/core/config_map.ts";
import type { Event } from "../../../kinds/core/event_versions.ts";
import type { Namespace } from "../../../kinds/core/namespace.ts";
import type { Node } from "../../../kinds/core/node.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { type Forecast, legacyForecastPath } from "../../../wherry_api/metrics/forecast.ts";
import { isNodeReady } from "../../../wherry_api/node/node_ready.ts";
import { Age, Failure, Stat } from "../components.tsx";
import { useNamespaces } from "../fork_badge.tsx";
import { linkTo, useLiveObjects, usePolled } from "../hooks.ts";
import { lazyView } from "../lazy.tsx";
import { backupStatePath, mountFailuresPath } from "../model/first_requests.ts";
import { overviewFindings } from "../model/overview.ts";
import { pathOf } from "../model/paths.ts";
import { useNodeStorage } from "../node_storage.ts";
import { strings } from "../strings.ts";
import { Empty } from "../ui/index.ts";
import type { ViewProps } from "../view_props.ts";
import { NoApps, ProjectCards } from "./apps.tsx";
import { Findings, HealthBanner } from "./findings.tsx";
import { ForecastStats, ForecastTables } from "./forecast.tsx";

const { home: texts } = strings;
const SurvivalNotice = lazyView(async () => (await import("./survival.tsx")).SurvivalNotice);
/** The ConfigMap with the backup status of items other than volumes: host paths, database dumps and local images. */
const itemStatusPath = pathOf("v1", "configmaps", itemStatusConfigMap.namespace, itemStatusConfigMap.name);

/** The overview: whether the cluster is healthy, what is wrong, and then the apps and disks. */
export function Home({ cluster, members, nowMs }: ViewProps) {
  const nodes = useLiveObjects<Observed<Node>>(pathOf("v1", "nodes", undefined));
  const claims = useLiveObjects<Observed<PersistentVolumeClaim>>(pathOf("v1", "persistentvolumeclaims", undefined));
  const volumes = useLiveObjects<Observed<PersistentVolume>>(pathOf("v1", "persistentvolumes", undefined));
  const mountFailures = usePolled<{ readonly items: readonly Observed<Event>[] }>(mountFailuresPath, 30_000);
  const backupPoll = usePolled<{ readonly data?: BackupStatusSummary & ScheduleState }>(backupStatePath, 60_000);
  const backsUpVolumes = backupPoll.value?.data?.volumes === "on";
  const itemStatusPoll = usePolled<Observed<ConfigMap>>(backsUpVolumes ? itemStatusPath : undefined, 60_000);
  const namespaces = useNamespaces();
  const drillProblems = useDrillFindings(namespaces.items, cluster.objects.pods);
  const { value: forecast, failure: forecastFailure } = usePolled<Forecast>(legacyForecastPath, 30_000);
  const sources = usePolled<{ readonly items: readonly Source[] }>(sourcesPath, 30_000);
  const nodeStorage = useNodeStorage(nodes.items, volumes.items, nowMs);
  if (nodes.failure?.status === 403) return <Forbidden />;
  if (!nodes.loaded || !cluster.loaded || (members.value ?? members.failure) === undefined)
    return nodes.failure ? <Failure failure={nodes.failure} /> : <HealthBanner findings={[]} isComplete={false} />;
  const backupState = backupPoll.value?.data;
  const hasNoBackupSchedule = backupPoll.failure?.status === 404;
  const snapshot: ClusterSnapshot = {
    nowMs,
    servers: members.value,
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
      ? { problem: backupProblem(backupState, nowMs), state: backupState }
      : hasNoBackupSchedule
        ? "none"
        : undefined,
    backupObjects: {
      ...cluster.objects,
      namespaces: namespaces.items,
      itemStatuses: parseItemStatuses(itemStatusPoll.value?.data),
    },
    nodeStorage: nodeStorage ?? [],
    certificates: forecast?.certificates ?? [],
  };
  const findings = overviewFindings({
    snapshot,
    apps: cluster.failure === undefined ? cluster.apps : undefined,
    objects: cluster.objects,
    domainChecks: cluster.reachability.domainChecks,
    // The Ingresses that return 503 because their access control cannot be enforced.
    closedRoutes: cluster.reachability.closedRoutes ?? [],
    sources: sources.value?.items ?? [],
    forecast,
    drillProblems,
  });
  const areChecksComplete =
    [
      forecast ?? forecastFailure,
      backupPoll.value ?? backupPoll.failure,
      sources.value ?? sources.failure,
      nodeStorage,
      drillProblems,
    ].every((one) => one !== undefined) &&
    [claims, volumes, namespaces].every(({ loaded, failure }) => loaded || failure !== undefined) &&
    (!backsUpVolumes || (itemStatusPoll.value ?? itemStatusPoll.failure) !== undefined) &&
    cluster.isHealthKnown &&
    // Status 0 means that the server is unreachable.
    members.failure?.status !== 0;
  const activeApps = outsideForks(cluster.apps, namespaces.items).filter(({ health }) => health !== "idle");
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
      <HealthBanner findings={findings} isComplete={areChecksComplete} />
      <Findings findings={findings} />
      {nodes.items.length > 1 && <SurvivalNotice />}
      <dl class="facts">
        <Stat name={texts.appsRunning} tone={activeApps.some(({ health }) => health === "bad") ? "bad" : undefined}>
          {activeApps.filter(({ health }) => health === "good").length}/{activeApps.length}
        </Stat>
        <Stat name={texts.nodesReady} tone={readyNodeCount < nodes.items.length ? "bad" : undefined}>
          {readyNodeCount}/{nodes.items.length}
        </Stat>
        <Stat name={texts.failuresTolerated}>{members.value?.tolerates ?? "?"}</Stat>
        <Stat name={texts.lastBackup} tone={hasNoBackupSchedule ? "warning" : undefined}>
          {backupState?.last !== undefined ? (
            <>
              <Age since={backupState.last} nowMs={nowMs} /> {strings.ago}
            </>
          ) : snapshot.backups === undefined ? (
            "?"
          ) : (
            texts.noBackup
          )}
        </Stat>
        {forecast && <ForecastStats forecast={forecast} nowMs={nowMs} />}
      </dl>
      {cluster.apps.length > 0 ? <ProjectCards apps={cluster.apps} /> : cluster.failure === undefined && <NoApps />}
      {forecast && <ForecastTables forecast={forecast} nowMs={nowMs} />}
    </>
  );
}

/** Loads the code only if an app was ever drilled. Returns undefined until it has loaded. */
function useDrillFindings(namespaces: readonly Observed<Namespace>[], pods: ClusterSnapshot["pods"]) {
  const [code, setCode] = useState<Pick<typeof import("./pages.ts"), "drillFindings">>();
  const isNeeded = namespaces.some(({ metadata }) => metadata.annotations?.["wherry.io/drills"]);
  useEffect(() => void (isNeeded && import("./pages.ts").then(setCode)), [isNeeded]);
  return isNeeded ? code?.drillFindings(namespaces, pods) : [];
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
