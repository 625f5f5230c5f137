/**
 * Determines the backup and replication status of each item of stored data: volumes, bind mounts, host paths, database
 * dumps and images. `wherry status`, the health checks and the metrics use the results.
 */

import { type BackupObjects, backupStatusOfItem, type ItemStatuses } from "../../../cluster/inventory/backup_status.ts";
import { type InventoryInput, takeInventory } from "../../../cluster/inventory/inventory.ts";
import type { Item } from "../../../cluster/inventory/item.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { type ReplicaRecord, replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import type { VolumeBackupStatus } from "../../../wherry_api/storage/volume_backup.ts";

/** The volume-related fields of the backup schedule's ConfigMap. */
export interface ScheduleState {
  /** When the schedule was saved. */
  readonly set?: string | undefined;
  /** The backup destination. */
  readonly to: string;
  /** When the next backup is due. */
  readonly due: string;
  /** When the last backup succeeded. */
  readonly last?: string | undefined;
  /** The file name of the last successful backup. */
  readonly file?: string | undefined;
  readonly paused?: "true" | undefined;
  /** Set if the destination is on the same file system as the data. */
  readonly onDataDisk?: "true" | undefined;
  readonly volumes?: "on" | "off" | undefined;
  readonly bindMounts?: "on" | "off" | undefined;
  readonly volumeProblem?: string | undefined;
  /** When the backup data was last verified. */
  readonly checked?: string | undefined;
  readonly checkProblem?: string | undefined;
}

/**
 * The state of scheduled backups. It is "none" if no backups are scheduled, and undefined if the schedule cannot be
 * read.
 */
export type BackupScheduleStatus =
  "none" | { readonly problem: string | undefined; readonly state?: ScheduleState | undefined } | undefined;

export interface ProtectionInput extends Pick<InventoryInput, "volumes" | "claims" | "pods"> {
  readonly backups?: BackupScheduleStatus;
  readonly backupObjects?: BackupObjects | undefined;
}

/**
 * The backup status of an item. The less obvious values are:
 * - "none": no backup was attempted.
 * - "unsupported": the item is an NFS, CSI or block volume, or a path that its node refuses to back up.
 * - "not-requested": the user has not opted in. Either the item is a host path without the opt-in annotation, or it is
 *   a bind mount and the schedule was saved before Wherry could back up bind mounts.
 */
export type BackupResult =
  "good" | "inconsistent" | "failed" | "overdue" | "none" | "excluded" | "unsupported" | "not-requested";

interface BackupProtection {
  readonly node: string | undefined;
  readonly backup: BackupResult;
  readonly backupProblem: string | undefined;
  readonly lastGoodMs: number | undefined;
}

export interface ItemProtection extends BackupProtection, Pick<Item, "id" | "kind" | "title" | "namespace" | "path"> {
  /** The name of its claim, if it is a bound volume. */
  readonly claim: string | undefined;
  /** The first workload that uses it, such as "deployment/web". */
  readonly workload: string | undefined;
}

/** The backup and replication status of a bound volume. */
export interface VolumeProtection extends BackupProtection {
  readonly volume: Observed<PersistentVolume>;
  readonly namespace: string;
  readonly claim: string;
  /** The claim, as "NAMESPACE/CLAIM". */
  readonly about: string;
  /** The replication state of a replicated volume. */
  readonly record: ReplicaRecord | undefined;
}

/**
 * The tolerance for comparing timestamps, because different hosts may write the schedule's state and a volume's backup
 * status.
 */
const clockSlackMs = 60_000;

export const backupStateOf = (backups: BackupScheduleStatus) =>
  typeof backups === "object" ? backups.state : undefined;

/** Returns the status of each bound volume, sorted by namespace and PVC name. */
export function listVolumeProtections({ volumes, claims, backups }: ProtectionInput): VolumeProtection[] {
  const rows = takeInventory({ volumes, claims }).flatMap((item): VolumeProtection[] => {
    const { volume, namespace = "" } = item;
    const claim = boundClaimOf(item);
    if (volume === undefined || claim === undefined) return [];
    const about = `${namespace}/${claim}`;
    return [{ volume, namespace, claim, about, record: replicaRecordOf(volume), ...protectionOf(item, {}, backups) }];
  });
  return rows.sort((a, b) => a.about.localeCompare(b.about));
}

/**
 * Returns the status of every item of stored data. The items are sorted by ID, except that locally built images come
 * last. Images have no Kubernetes objects, so they are found in the results of earlier backups.
 */
export function listItemProtections({
  volumes,
  claims,
  pods,
  backups,
  backupObjects,
}: ProtectionInput): ItemProtection[] {
  const { itemStatuses = {}, ...objects } = backupObjects ?? {};
  const images = Object.entries(itemStatuses).flatMap(([id, { title }]): Item[] => {
    const image = { id, group: id, title, excludes: [], workloads: [] };
    return id.startsWith("image/") ? [{ ...image, kind: "image", coverage: { action: "save" } }] : [];
  });
  return [...takeInventory({ ...objects, volumes, claims, pods }), ...images]
    .filter(({ coverage }) => coverage.action !== "system")
    .map((item) => {
      const { id, kind, title, namespace, path } = item;
      const claim = boundClaimOf(item);
      const workload = workloadOf(item);
      return { id, kind, title, namespace, path, claim, workload, ...protectionOf(item, itemStatuses, backups) };
    });
}

export const isBackedUpByWherry = ({ backup }: Pick<BackupProtection, "backup">) =>
  backup !== "excluded" && backup !== "unsupported" && backup !== "not-requested";

/** The name of the bound claim. It is read from the volume, because the caller may not have the list of claims. */
const boundClaimOf = ({ volume }: Item): string | undefined =>
  volume?.status.phase === "Bound" && volume.spec.claimRef?.namespace ? volume.spec.claimRef.name : undefined;

function workloadOf({ workloads: [first] }: Item): string | undefined {
  const owner = first?.pod?.metadata.ownerReferences?.find(({ kind }) => kind === "StatefulSet");
  return owner === undefined ? first?.name : `statefulset/${owner.name}`;
}

function protectionOf(item: Item, statuses: ItemStatuses, backups: BackupScheduleStatus): BackupProtection {
  const { lastGood, lastAttempt } = backupStatusOfItem(item, statuses) ?? {};
  return {
    node: item.node,
    backup: exclusionResultOf(item, backups) ?? resultOf(item, lastAttempt, backups),
    backupProblem: lastAttempt?.problem,
    lastGoodMs: timeMs(lastGood?.time),
  };
}

function exclusionResultOf(
  { kind, coverage: { action } }: Item,
  backups: BackupScheduleStatus,
): BackupResult | undefined {
  if (action === "excluded" || action === "unsupported") return action;
  if (action === "on-request") return "not-requested";
  const { volumes, bindMounts } = backupStateOf(backups) ?? {};
  if (kind !== "bind-mount" || volumes !== "on" || bindMounts === "on") return undefined;
  return bindMounts === "off" ? "excluded" : "not-requested";
}

function resultOf(
  item: Item,
  attempt: VolumeBackupStatus["lastAttempt"] | undefined,
  backups: BackupScheduleStatus,
): BackupResult {
  if (attempt?.result === "failed" || attempt?.result === "inconsistent") return attempt.result;
  // The node refused to back up the path, for example because it links to a system directory.
  if (attempt?.result === "excluded" && item.volume === undefined && attempt.problem !== undefined)
    return "unsupported";
  const baselineMs = overdueBaselineMs(item, attempt, backups);
  if (baselineMs !== undefined && baselineMs + clockSlackMs < (expectedBackupMs(backups) ?? 0)) return "overdue";
  return attempt?.result === "good" ? "good" : "none";
}

/**
 * Returns the time of the item's last backup attempt or of its creation, whichever is later. The item is overdue if a
 * scheduled backup was expected after that time. Returns undefined if the item must not count as overdue.
 */
function overdueBaselineMs(
  item: Item,
  attempt: VolumeBackupStatus["lastAttempt"] | undefined,
  backups: BackupScheduleStatus,
) {
  const attemptMs = timeMs(attempt?.time);
  if (item.volume !== undefined) return Math.max(attemptMs ?? 0, timeMs(item.volume.metadata.creationTimestamp) ?? 0);
  // Other items have no creation time, so only the last recorded attempt is known. That record may be out of date,
  // because versions before 0.2.1 backed up these items without recording the result. To avoid a false alarm, such an
  // item can be overdue only if the schedule also reports a problem.
  const hasProblem = typeof backups === "object" && (backups.problem ?? backups.state?.volumeProblem) !== undefined;
  return hasProblem && attempt?.result === "good" ? attemptMs : undefined;
}

/** When the latest scheduled backup of volumes began, or should have begun. */
function expectedBackupMs(backups: BackupScheduleStatus): number | undefined {
  if (typeof backups !== "object" || backups.state?.volumes !== "on" || backups.state.paused) return undefined;
  return timeMs(backups.problem === undefined ? backups.state.last : backups.state.due);
}
