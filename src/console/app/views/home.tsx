import { type BackupView, backupProblem } from "../../../backup/backup_problem.ts";
import { type ClusterSnapshot, clusterFindings, mountFailureSelector } from "../../../diagnosis/cluster_findings.ts";
import { type Finding, severities } from "../../../diagnosis/finding.ts";
import { healthFindings, isPodFinding } from "../../../diagnosis/health_findings.ts";
import type { Event } from "../../../kinds/core/event_versions.ts";
import type { Node } from "../../../kinds/core/node.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { type Forecast, legacyForecastPath } from "../../../kinds/metrics/forecast.ts";
import type { Cluster } from "../cluster.ts";
import { Age, Command, Failure, Stat } from "../components.tsx";
import { type Polled, useLive, usePolled } from "../hooks.ts";
import { forecastFindings } from "../model/forecast.ts";
import type { Members } from "../model/members.ts";
import { anyState, pathOf } from "../model/paths.ts";
import { strings } from "../strings.ts";
import { ForecastStats, ForecastTables } from "./forecast.tsx";

interface ConfigMapView {
  readonly data?: Readonly<Record<string, string>>;
}

interface HomeProps {
  readonly cluster: Cluster;
  readonly members: Polled<Members>;
  readonly nowMs: number;
}

/** The overview: whether the cluster is healthy, and any findings. */
export function Home({ cluster, members, nowMs }: HomeProps) {
  const nodes = useLive<Observed<Node>>(pathOf("v1", "nodes", undefined));
  const claims = useLive<Observed<PersistentVolumeClaim>>(pathOf("v1", "persistentvolumeclaims", undefined));
  const volumes = useLive<Observed<PersistentVolume>>(pathOf("v1", "persistentvolumes", undefined));
  const mountFailures = usePolled<{ readonly items: readonly Observed<Event>[] }>(
    `${pathOf("v1", "events", undefined)}?fieldSelector=${encodeURIComponent(mountFailureSelector)}`,
    30_000,
  );
  const backup = usePolled<ConfigMapView>(anyState(pathOf("v1", "configmaps", "kube-system", "wherry-backup")), 60_000);
  const { value: forecast, failure: noForecast } = usePolled<Forecast>(legacyForecastPath, 30_000);
  // Sound: whoever writes this ConfigMap writes these keys.
  const lastBackup = backup.value?.data as BackupView | undefined;
  const known = nodes.loaded && cluster.loaded && (members.value ?? members.failure) !== undefined;
  if (nodes.failure?.status === 403) return <p class="verdict">{strings.home.unknown}</p>;
  if (!known) return <Waiting failure={nodes.failure} />;
  const facts: ClusterSnapshot = {
    nowMs,
    servers: members.value,
    nodes: nodes.items,
    // No watch tells of their renewals, and a browser's clock is no measure: the outlook compares the servers' clocks.
    leases: [],
    pods: cluster.objects.pods,
    claims: claims.items,
    volumes: volumes.items,
    events: mountFailures.value?.items ?? [],
    services: cluster.objects.services,
    backups:
      lastBackup !== undefined
        ? { problem: backupProblem(lastBackup, nowMs), state: lastBackup }
        : backup.failure?.status === 404
          ? "none"
          : undefined,
    certificates: forecast?.certificates ?? [],
  };
  // If a list of workloads is missing, apps would seem to have no pods.
  const hasApps = cluster.failure === undefined;
  const findings = [
    ...(hasApps ? healthFindings(cluster.apps, cluster.objects, nowMs) : []),
    ...clusterFindings(facts).filter((finding) => !hasApps || !isPodFinding(finding)),
    ...(forecast ? forecastFindings(forecast) : []),
  ].sort((a, b) => severities.indexOf(a.severity) - severities.indexOf(b.severity));
  const worst = findings[0]?.severity;
  const apps = cluster.apps.filter(({ health }) => health !== "idle");
  // Without a majority nobody writes that into their Nodes.
  const away = new Set(members.value?.members.flatMap(({ name, connected }) => (connected ? [] : [name])));
  const { home } = strings;
  const verdict = worst === undefined ? home.yes : worst === "high" ? home.no : home.mostly;
  // No yes before all is heard, and none of a server that has fallen silent.
  const isHeard = (forecast ?? noForecast) !== undefined && (backup.value ?? backup.failure) !== undefined;
  const isSettled = worst === "high" || (isHeard && cluster.isChecked && members.failure?.status !== 0);
  return (
    <>
      <p class={`verdict ${isSettled ? (worst ?? "fine") : ""}`}>{isSettled ? verdict : home.wait}</p>
      <dl class="facts">
        <Stat name={home.tolerates}>{members.value?.tolerates ?? "?"}</Stat>
        <Stat name={home.nodes}>
          {nodes.items.filter((node) => isReady(node) && !away.has(node.metadata.name)).length}/{nodes.items.length}
        </Stat>
        <Stat name={home.apps}>
          {apps.filter(({ health }) => health === "good").length}/{apps.length}
        </Stat>
        <Stat name={home.backup}>
          {lastBackup?.last === undefined ? (
            facts.backups === undefined ? (
              "?"
            ) : (
              home.noBackup
            )
          ) : (
            <Age since={lastBackup.last} nowMs={nowMs} />
          )}
        </Stat>
        {forecast && <ForecastStats forecast={forecast} nowMs={nowMs} />}
      </dl>
      <ul class="findings">
        {findings.map((finding) => (
          <FindingItem key={`${finding.id}${finding.finding}`} finding={finding} />
        ))}
      </ul>
      {forecast && <ForecastTables forecast={forecast} nowMs={nowMs} />}
    </>
  );
}

const isReady = ({ status }: Observed<Node>) =>
  status.conditions?.some((condition) => condition.type === "Ready" && condition.status === "True") === true;

function Waiting({ failure }: { readonly failure: Parameters<typeof Failure>[0]["failure"] }) {
  return failure === undefined ? <p class="verdict">{strings.home.wait}</p> : <Failure failure={failure} />;
}

function FindingItem({ finding: { severity, finding, risk, command } }: { readonly finding: Finding }) {
  return (
    <li class={`finding ${severity}`}>
      <strong>{finding}</strong>
      <p>
        {strings.home.risk}
        {risk}
      </p>
      <Command line={command} />
    </li>
  );
}
