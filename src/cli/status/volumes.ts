/**
 * Formats the "Volumes" section of `wherry status`. Healthy volumes share one line. Each other volume gets a line with
 * the age of its last successful backup, and of its copy on the standby node.
 */

import { readReplicationLagMs } from "../../data/volumes/listing/replication_lag.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import type { ClusterSnapshot } from "../../health/diagnosis/findings/cluster_findings.ts";
import type { FindingsFor } from "../../health/diagnosis/findings/finding_places.ts";
import { heldVolumeFindings } from "../../health/diagnosis/storage/held_volumes.ts";
import { protectionFindings } from "../../health/diagnosis/storage/protection_findings.ts";
import { volumeFindings } from "../../health/diagnosis/storage/volume_problems.ts";
import { listVolumeProtections, type VolumeProtection } from "../../health/diagnosis/storage/volume_protection.ts";
import { type ReplicaState, replicationParameters } from "../../kinds/storage/replicated.ts";
import { humanDuration } from "../../lib/duration.ts";
import { shownReplicaState } from "../../wherry_api/storage/data_api.ts";
import type { Cli } from "../cli.ts";
import { printable } from "../output/table.ts";
import { connectVolumeCluster } from "../volumes/volume_cluster.ts";
import { type BackupStatus, backupStatus, backupSummary, backupText } from "./backup_status.ts";

/** A volume's status, as printed by `-o json`. Fields that do not apply or are unknown are omitted. */
export interface VolumeStatus {
  readonly namespace: string;
  readonly claim: string;
  readonly volume: string;
  readonly node?: string | undefined;
  readonly backup: BackupStatus;
  readonly replication?:
    | {
        readonly state: ReplicaState;
        readonly standby?: string | undefined;
        readonly copyAgeSeconds?: number | undefined;
        /** Why the volume's workloads would not start on the standby. */
        readonly standbyObstacle?: string | undefined;
        /** Whether automatic failover is currently ready to act. Omitted if it is not configured. */
        readonly failoverArmed?: boolean | undefined;
      }
    | undefined;
}

export interface VolumesReport {
  readonly volumes: readonly VolumeStatus[];
  /** Findings of high and medium severity. */
  readonly volumeProblems: readonly Finding[];
}

type Input = Pick<
  ClusterSnapshot,
  | "nowMs"
  | "nodes"
  | "pods"
  | "volumes"
  | "claims"
  | "backups"
  | "backupObjects"
  | "servers"
  | "nodeStorage"
  | "connections"
>;

/** Returns the findings of high and medium severity. A restore is shown at once, because Ctrl-C may have cut it. */
export function volumeChecksOf(input: Input): Pick<FindingsFor<"status">, "volumes" | "protection"> {
  const isProblem = ({ severity }: Finding) => severity !== "low";
  const held = heldVolumeFindings(input, 0);
  // A held volume that also lacks its node or its directory has one remedy, so it is listed once.
  const others = volumeFindings(input).filter(
    ({ about, command }) => !held.some((one) => one.about === about && one.command === command),
  );
  return {
    volumes: [...held, ...others].filter(isProblem),
    protection: protectionFindings(input).filter(isProblem),
  };
}

export const volumeProblemsOf = (input: Input): Finding[] => Object.values(volumeChecksOf(input)).flat();

export async function readVolumesReport(cli: Cli, input: Input): Promise<VolumesReport> {
  const cluster = await connectVolumeCluster(cli);
  const volumes = await Promise.all(
    listVolumeProtections(input).map(async (row) =>
      volumeStatus(row, await readReplicationLagMs(cluster, row.volume), input.nowMs),
    ),
  );
  return { volumes, volumeProblems: volumeProblemsOf(input) };
}

function volumeStatus(row: VolumeProtection, copyAgeMs: number | undefined, nowMs: number): VolumeStatus {
  const { namespace, claim, volume, node, record } = row;
  return {
    namespace,
    claim,
    volume: volume.metadata.name,
    node,
    backup: backupStatus(row, nowMs),
    replication: record && {
      state: record.state,
      standby: record.standby,
      standbyObstacle: record.standbyObstacle,
      copyAgeSeconds: copyAgeMs === undefined ? undefined : Math.ceil(copyAgeMs / 1000),
      failoverArmed:
        replicationParameters(volume).failoverAfterMs === undefined
          ? undefined
          : record.armed && record.state === "Protected" && record.failoverBlocked === undefined,
    },
  };
}

/**
 * Returns the section's lines in this order: the volumes, `nonVolumeDataLines` (for data such as bind mounts), and the
 * problems.
 */
export function volumeLines(
  report: VolumesReport,
  nonVolumeDataLines: readonly string[] = [],
  { isSingleServer = false } = {},
): string[] {
  const volumeProblems = report.volumeProblems.filter(({ isCovered }) => !isCovered);
  // An app's problem already names its volumes, and says what is wrong with their copies.
  const isNamed = ({ namespace, claim }: VolumeStatus) =>
    report.volumeProblems.some(({ about, app }) => app !== undefined && about === `${namespace}/${claim}`);
  const volumes = report.volumes
    .map((volume) => (isSingleServer ? { ...volume, replication: undefined } : volume))
    .filter((volume) => isHealthy(volume) || !isNamed(volume));
  const healthy = volumes.filter(isHealthy);
  const listed = healthy.length > 1 ? volumes.filter((volume) => !isHealthy(volume)) : volumes;
  const width = Math.max(0, ...listed.map(({ namespace, claim }) => `${namespace}/${claim}`.length));
  const rows = listed.map(({ namespace, claim, node, backup, replication }) => {
    const parts = [...(node ? [`on ${node}`] : []), backupText(backup), ...replicationText(replication)];
    return `${`${namespace}/${claim}`.padEnd(width)}  ${parts.join(", ")}`;
  });
  if (healthy.length > 1) rows.unshift(summaryOf(healthy));
  return [
    ...rows.map((row, index) => `${index === 0 ? "Volumes:" : ""}\t${printable(row)}`),
    ...nonVolumeDataLines,
    ...volumeProblems.flatMap(({ severity, finding, command }) => [
      `${severity === "high" ? "Problem" : "Warning"}:\t${printable(finding)}`,
      `\t  ${printable(command)}`,
    ]),
  ];
}

export const failoverLines = (failovers: readonly Finding[]): string[] =>
  failovers.flatMap(({ finding, risk, command }) => [
    `Failover:\t${printable(finding)}`,
    `\t  ${printable(risk)}: ${printable(command)}`,
  ]);

function isHealthy({ backup, replication }: VolumeStatus): boolean {
  if (backup.result === "failed" || backup.result === "inconsistent" || backup.result === "overdue") return false;
  if (replication === undefined) return true;
  const { state, standbyObstacle, failoverArmed, copyAgeSeconds } = replication;
  return (
    state === "Protected" && standbyObstacle === undefined && failoverArmed !== false && copyAgeSeconds !== undefined
  );
}

function summaryOf(healthy: readonly VolumeStatus[]): string {
  const copyAges = healthy.flatMap(({ replication }) => replication?.copyAgeSeconds ?? []);
  const oldestCopy = humanDuration(Math.max(0, ...copyAges) * 1000);
  const copies = copyAges.length === 0 ? "" : `; ${copyAges.length} replicated (the oldest copy ${oldestCopy} old)`;
  return `${backupSummary(healthy.map(({ backup }) => backup))}${copies}. List them with "wherry volume list -A"`;
}

function replicationText(replication: VolumeStatus["replication"]): string[] {
  if (replication === undefined) return [];
  const { standby, copyAgeSeconds, failoverArmed } = replication;
  const copy =
    standby === undefined
      ? "no standby"
      : copyAgeSeconds === undefined
        ? `no copy on ${standby} yet`
        : `copy on ${standby} ${humanDuration(copyAgeSeconds * 1000)} old`;
  const isMoving = ["Fencing", "Promoting", "Switching"].includes(replication.state);
  const failover = failoverArmed === undefined || isMoving ? [] : [`failover ${failoverArmed ? "" : "NOT "}armed`];
  return [`${copy} (${shownReplicaState(replication)})`, ...failover];
}
