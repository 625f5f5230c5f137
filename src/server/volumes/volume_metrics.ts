/** The Prometheus metrics of volume backups and standby copies. Every server reports the same series. */
import type { Client } from "../../client/client.ts";
import { isBackedUpByWherry, type VolumeProtection, volumeProtection } from "../../diagnosis/volume_protection.ts";
import { abortAfter, type Clock } from "../../env/clock.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { copyAgeMs, replicaStates, replicationParameters } from "../../kinds/storage/replicated.ts";
import { exposition, type Family, type Labels } from "../../lib/prometheus_text.ts";

/** An external etcd may not respond. */
const timeoutMs = 2000;

/** Reads this server's own copy of the store, so that a scrape does not wait for quorum. Empty after a timeout. */
export function volumeMetricsText(client: Client, clock: Clock): Promise<string> {
  const { signal, cancel } = abortAfter(clock, timeoutMs);
  const timedOut = new Promise<string>((resolve) => signal.addEventListener("abort", () => resolve("")));
  return Promise.race([readMetrics(client, clock.now()), timedOut]).finally(cancel);
}

async function readMetrics(client: Client, nowMs: number): Promise<string> {
  const { items: volumes } = await client.list(persistentVolumeKind, { resourceVersion: "0" });
  if (volumes.length === 0) return "";
  const { items: claims } = await client.list(persistentVolumeClaimKind, { resourceVersion: "0" });
  return exposition(volumeFamilies(volumeProtection({ volumes, claims }), nowMs));
}

export function volumeFamilies(rows: readonly VolumeProtection[], nowMs: number): Family[] {
  const gauge = (name: string, help: string, valueFor: (row: VolumeProtection) => number | undefined): Family => ({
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
        const ageMs = record && copyAgeMs(record, nowMs);
        return ageMs === undefined ? undefined : Math.round(ageMs / 1000);
      },
    ),
    gauge(
      "wherry_volume_failover_armed",
      "1 if the volume would fail over automatically now. Absent if its class has no failoverAfter.",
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

/** The label names are those of the kubelet's volume metrics and of kube-state-metrics. */
function labelsOf({ namespace, claim, volume }: VolumeProtection): Labels {
  return { namespace, persistentvolumeclaim: claim, persistentvolume: volume.metadata.name };
}
