import { expect, test } from "bun:test";
import { listVolumeProtections, type ProtectionInput } from "../../health/diagnosis/storage/volume_protection.ts";
import { formatPrometheusText } from "../../lib/prometheus_text.ts";
import { volumeMetricFamilies } from "./volume_metrics.ts";

test("a lagging replicated volume without a backup reports the expected metrics", () => {
  const copiedAt = "2026-12-19T12:00:00Z";
  // The volume's replication status. `holder` is the node with the live data, and `armed` means that automatic failover
  // is enabled.
  const record = {
    version: 1,
    sequence: 1,
    epoch: 1,
    holder: "n1",
    standby: "n2",
    state: "Behind",
    since: copiedAt,
    copiedAt,
    armed: true,
  };
  const volume = {
    metadata: { name: "pv1", annotations: { "wherry.io/replica": JSON.stringify(record) } },
    spec: {
      claimRef: { namespace: "shop", name: "data" },
      csi: { driver: "replicated.wherry.io", volumeAttributes: { failoverAfter: "30s" } },
    },
    status: { phase: "Bound" },
  };
  // Safe cast: no other fields are read.
  const rows = listVolumeProtections({ volumes: [volume] } as unknown as ProtectionInput);
  const lines = formatPrometheusText(volumeMetricFamilies(rows, Date.parse(copiedAt) + 90_000)).split("\n");
  const labels = 'namespace="shop",persistentvolumeclaim="data",persistentvolume="pv1"';
  expect(lines).toContain(`wherry_volume_backup_last_success_timestamp_seconds{${labels}} 0`);
  expect(lines).toContain(`wherry_volume_replica_lag_seconds{${labels}} 90`);
  // The metric is 0 although `armed` is true, because a volume does not fail over while its standby is behind.
  expect(lines).toContain(`wherry_volume_failover_armed{${labels}} 0`);
  expect(lines).toContain(`wherry_volume_replica_state{${labels},state="Behind"} 1`);
  expect(lines).toContain(`wherry_volume_replica_state{${labels},state="Protected"} 0`);
});
