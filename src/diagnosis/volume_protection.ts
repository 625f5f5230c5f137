/** How well each bound volume is protected. `wherry status`, the findings and the metrics all start from these rows. */
import type { PersistentVolume } from "../kinds/core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../kinds/kind.ts";
import { timeMs } from "../kinds/meta/timestamp.ts";
import { isReplicated, type ReplicaRecord, replicaRecordOf } from "../kinds/storage/replicated.ts";
import { backupAnnotation, backupStatusOf } from "../kinds/storage/volume_backup.ts";
import { localVolumes } from "./local_volumes.ts";

/** The fields of the schedule's ConfigMap that concern volumes. `BackupState` in backup/schedule.ts describes them. */
export interface ScheduleState {
  readonly set?: string | undefined;
  readonly to: string;
  readonly due: string;
  readonly last?: string | undefined;
  readonly file?: string | undefined;
  readonly volumes?: "on" | "off" | undefined;
  readonly volumeProblem?: string | undefined;
  readonly checked?: string | undefined;
  readonly checkProblem?: string | undefined;
}

/** "none" if no backups are scheduled, and undefined if the schedule cannot be read. */
export type Backups =
  | "none"
  | { readonly problem: string | undefined; readonly state?: ScheduleState | undefined }
  | undefined;

export interface ProtectionInput {
  readonly volumes?: readonly Observed<PersistentVolume>[];
  readonly claims?: readonly Observed<PersistentVolumeClaim>[];
  readonly backups?: Backups;
}

/** "none": no backup was attempted. "unsupported": backups do not save this type of volume, such as NFS. */
export type BackupResult = "good" | "inconsistent" | "failed" | "overdue" | "none" | "excluded" | "unsupported";

export interface VolumeProtection {
  readonly volume: Observed<PersistentVolume>;
  readonly namespace: string;
  readonly claim: string;
  /** "NAMESPACE/CLAIM". */
  readonly about: string;
  readonly node: string | undefined;
  readonly backup: BackupResult;
  readonly backupProblem: string | undefined;
  readonly lastGoodMs: number | undefined;
  readonly record: ReplicaRecord | undefined;
}

/** The schedule and a volume's record may be written by hosts whose clocks differ. */
const clockSlackMs = 60_000;

export const scheduleOf = (backups: Backups) => (typeof backups === "object" ? backups.state : undefined);

/** Sorted by namespace and claim. */
export function volumeProtection({ volumes = [], claims = [], backups }: ProtectionInput): VolumeProtection[] {
  const claimOf = new Map(claims.map((claim) => [claim.spec.volumeName, claim]));
  const rows = volumes.flatMap((volume): VolumeProtection[] => {
    const { metadata, spec, status } = volume;
    const { namespace, name: claim } = spec.claimRef ?? {};
    if (status.phase !== "Bound" || !namespace || !claim) return [];
    const annotations = { ...metadata.annotations, ...claimOf.get(metadata.name)?.metadata.annotations };
    const { lastGood, lastAttempt } = backupStatusOf(volume) ?? {};
    const record = replicaRecordOf(volume);
    return [
      {
        volume,
        namespace,
        claim,
        about: `${namespace}/${claim}`,
        node: record?.holder ?? localVolumes([volume])[0]?.nodeNames[0],
        backup: annotations[backupAnnotation] === "false" ? "excluded" : backupResult(volume, backups),
        backupProblem: lastAttempt?.problem,
        lastGoodMs: timeMs(lastGood?.time),
        record,
      },
    ];
  });
  return rows.sort((a, b) => a.about.localeCompare(b.about));
}

export const isBackedUpByWherry = ({ backup }: VolumeProtection) => backup !== "excluded" && backup !== "unsupported";

function backupResult(volume: Observed<PersistentVolume>, backups: Backups): BackupResult {
  const { spec, metadata } = volume;
  if ((spec.local === undefined && !isReplicated(volume)) || spec.volumeMode === "Block") return "unsupported";
  const attempt = backupStatusOf(volume)?.lastAttempt;
  if (attempt?.result === "failed" || attempt?.result === "inconsistent") return attempt.result;
  // A volume that was created after a backup began is not late for that backup.
  const seenMs = Math.max(timeMs(attempt?.time) ?? 0, timeMs(metadata.creationTimestamp) ?? 0);
  if (seenMs + clockSlackMs < (expectedBackupMs(backups) ?? 0)) return "overdue";
  return attempt?.result === "good" ? "good" : "none";
}

/** When the latest scheduled backup of volumes began, or should have begun. */
function expectedBackupMs(backups: Backups): number | undefined {
  if (typeof backups !== "object" || backups.state?.volumes !== "on") return undefined;
  return timeMs(backups.problem === undefined ? backups.state.last : backups.state.due);
}
