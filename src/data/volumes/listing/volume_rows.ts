/** The rows of `wherry volume list`: each volume's node, backup status and replication state. */

import { nodeOfVolume } from "../../../cluster/inventory/volume_items.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { describeHold, holdOf } from "../../../kinds/storage/volume_hold.ts";
import type { VolumeSummary } from "../../../wherry_api/storage/data_api.ts";
import { isFork } from "../../../wherry_api/storage/fork_label.ts";
import { backupStatusOf } from "../../../wherry_api/storage/volume_backup.ts";

export function volumeRow(volume: Observed<PersistentVolume>, copyAgeMs: number | undefined): VolumeSummary {
  const { metadata, spec, status } = volume;
  const backup = backupStatusOf(volume);
  const record = replicaRecordOf(volume);
  const hold = holdOf(volume);
  return {
    name: metadata.name,
    namespace: spec.claimRef?.namespace,
    claim: spec.claimRef?.name,
    phase: status.phase ?? "Pending",
    storageClass: spec.storageClassName || undefined,
    node: nodeOfVolume(volume),
    capacity: spec.capacity?.storage,
    lastGoodBackup: backup?.lastGood?.time,
    lastBackupResult: isFork(volume) ? "excluded" : backup?.lastAttempt.result,
    replication: record && {
      state: record.state,
      standby: record.standby,
      reason: record.reason ?? record.failoverBlocked ?? record.standbyObstacle,
      standbyObstacle: record.standbyObstacle,
      copyAgeSeconds: copyAgeMs === undefined ? undefined : Math.ceil(copyAgeMs / 1000),
    },
    // A "hold" is a stored marker that keeps pods from using data during an operation such as a restore.
    hold: hold && { operation: hold.operation, message: describeHold(hold) },
  };
}
