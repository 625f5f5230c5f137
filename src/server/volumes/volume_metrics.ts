/**
 * The Prometheus metrics of volume backups and of replicated volumes' standby copies. Every server reports the same
 * series.
 */

import type { Client } from "../../client/client.ts";
import { type ItemStatuses, itemStatusConfigMap, parseItemStatuses } from "../../cluster/inventory/backup_status.ts";
import { abortAfter, type Clock } from "../../env/clock.ts";
import {
  isBackedUpByWherry,
  listVolumeProtections,
  type VolumeProtection,
} from "../../health/diagnosis/storage/volume_protection.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { timeMs } from "../../kinds/meta/timestamp.ts";
import { estimateReplicationLagMs, replicaStates, replicationParameters } from "../../kinds/storage/replicated.ts";
import { formatPrometheusText, type Labels, type MetricFamily } from "../../lib/prometheus_text.ts";
import { type DrillSummary, drillsOf, summarizeDrills } from "../../wherry_api/storage/drills.ts";

/** Limits how long a scrape waits, because an external etcd may not respond. */
const timeoutMs = 2000;

/**
 * Returns the metrics in the Prometheus text format, or "" after a timeout. Reads this server's own copy of the store,
 * so that a scrape does not wait for quorum.
 */
export function volumeMetricsText(client: Client, clock: Clock): Promise<string> {
  const { signal, cancel } = abortAfter(clock, timeoutMs);
  const timedOut = new Promise<string>((resolve) => signal.addEventListener("abort", () => resolve("")));
  return Promise.race([readMetrics(client, clock.now()), timedOut]).finally(cancel);
}

async function readMetrics(client: Client, nowMs: number): Promise<string> {
  const fromCache = { resourceVersion: "0" };
  const { items: volumes } = await client.list(persistentVolumeKind, fromCache);
  const claims = volumes.length === 0 ? [] : (await client.list(persistentVolumeClaimKind, fromCache)).items;
  const { namespace, name } = itemStatusConfigMap;
  const { items } = await client.list(configMapKind, {
    ...fromCache,
    namespace,
    fieldSelector: `metadata.name=${name}`,
  });
  const statuses = parseItemStatuses(items[0]?.data);
  const drills = (await client.list(namespaceKind, fromCache)).items.flatMap(drillsOf);
  return formatPrometheusText([
    ...(volumes.length === 0 ? [] : volumeMetricFamilies(listVolumeProtections({ volumes, claims }), nowMs)),
    ...backupItemMetrics(statuses),
    ...(drills.length === 0 ? [] : drillMetrics(summarizeDrills(drills))),
  ]);
}

function drillMetrics(summaries: readonly DrillSummary[]): MetricFamily[] {
  const gauge = (name: string, help: string, valueFor: (summary: DrillSummary) => number): MetricFamily => ({
    name,
    help,
    type: "gauge",
    samples: summaries.map((summary) => {
      const { namespace, app = namespace } = summary.last;
      return { labels: { namespace, app }, value: valueFor(summary) };
    }),
  });
  return [
    gauge(
      "wherry_backup_drill_last_success_timestamp_seconds",
      "Time at which the app last passed a restore drill, or 0 if it never has.",
      ({ lastPassed }) => (timeMs(lastPassed?.at) ?? 0) / 1000,
    ),
    gauge(
      "wherry_backup_drill_last_success_duration_seconds",
      "How long that drill took.",
      ({ lastPassed }) => (lastPassed?.durationMs ?? 0) / 1000,
    ),
    gauge(
      "wherry_backup_drill_last_attempt_failed",
      "1 if a drill of the app has failed, and none has passed since.",
      ({ lastRun }) => Number(lastRun?.result === "failed"),
    ),
  ];
}

/**
 * Returns the metrics of the backup items other than volumes: bind mounts, host paths, database dumps and images. The
 * values come from the stored results of the last backup, so that a scrape does not need to list every pod.
 */
function backupItemMetrics(statuses: ItemStatuses): MetricFamily[] {
  const includedItems = Object.entries(statuses).filter(([, { lastAttempt }]) => lastAttempt.result !== "excluded");
  const gauge = (name: string, help: string, valueFor: (status: ItemStatuses[string]) => number): MetricFamily => ({
    name,
    help,
    type: "gauge",
    samples: includedItems.map(([item, status]) => {
      const [kind = "", namespace = ""] = item.split("/");
      return { labels: { item, kind, namespace: kind === "image" ? "" : namespace }, value: valueFor(status) };
    }),
  });
  if (includedItems.length === 0) return [];
  return [
    gauge(
      "wherry_item_backup_last_success_timestamp_seconds",
      "Time of the last good backup of a bind mount, host path, dump or image, or 0 if it has none.",
      ({ lastGood }) => (timeMs(lastGood?.time) ?? 0) / 1000,
    ),
    gauge(
      "wherry_item_backup_last_attempt_failed",
      "1 if the last backup of the item failed or is inconsistent.",
      ({ lastAttempt }) => Number(lastAttempt.result !== "good"),
    ),
  ];
}

/**
 * Returns the per-volume metrics. Each row describes one volume. `row.record` holds the replication status of a
 * replicated volume.
 */
export function volumeMetricFamilies(rows: readonly VolumeProtection[], nowMs: number): MetricFamily[] {
  const gauge = (
    name: string,
    help: string,
    valueFor: (row: VolumeProtection) => number | undefined,
  ): MetricFamily => ({
    name,
    help,
    type: "gauge",
    samples: rows.flatMap((row) => {
      const value = valueFor(row);
      return value === undefined ? [] : [{ labels: labelsOf(row), value }];
    }),
  });
  return [
    gauge(
      "wherry_volume_backup_last_success_timestamp_seconds",
      "Time of the volume's last good backup, or 0 if it has none.",
      (row) => (isBackedUpByWherry(row) ? (row.lastGoodMs ?? 0) / 1000 : undefined),
    ),
    gauge(
      "wherry_volume_backup_last_attempt_failed",
      "1 if the last backup of the volume failed or is inconsistent.",
      (row) => (isBackedUpByWherry(row) ? Number(row.backup === "failed" || row.backup === "inconsistent") : undefined),
    ),
    gauge(
      "wherry_volume_replica_lag_seconds",
      "Age of the standby copy once copying has stalled, and 0 while copies arrive on time. Absent without a copy.",
      ({ record }) => {
        const lagMs = record && estimateReplicationLagMs(record, nowMs);
        return lagMs === undefined ? undefined : Math.round(lagMs / 1000);
      },
    ),
    gauge(
      "wherry_volume_failover_armed",
      "1 if the volume would fail over automatically now. Absent if automatic failover is not turned on.",
      ({ record, volume }) =>
        record === undefined || replicationParameters(volume).failoverAfterMs === undefined
          ? undefined
          : Number(record.armed && record.state === "Protected" && record.failoverBlocked === undefined),
    ),
    {
      name: "wherry_volume_replica_state",
      help: "1 for the current state of a replicated volume, and 0 for the other states.",
      type: "gauge",
      samples: rows
        .filter(({ record }) => record !== undefined)
        .flatMap((row) =>
          replicaStates.map((state) => ({
            labels: { ...labelsOf(row), state },
            value: Number(row.record?.state === state),
          })),
        ),
    },
  ];
}

/**
 * Returns a volume's metric labels. The label names match those of the kubelet's volume metrics and of
 * kube-state-metrics.
 */
function labelsOf({ namespace, claim, volume }: VolumeProtection): Labels {
  return { namespace, persistentvolumeclaim: claim, persistentvolume: volume.metadata.name };
}
