/**
 * The interface of a node's pool: the btrfs file system that stores its replicated volumes. The pool is usually inside
 * an image file that can grow and shrink.
 *
 * A volume has up to three parts in a pool: its "data" (the writable subvolume that pods mount), its read-only
 * snapshots, and a marker file with its epoch (a number that increases whenever the volume changes nodes). A node that
 * stores only a standby copy has snapshots but no data.
 *
 * Every change is on disk when its promise resolves, and is atomic across a power cut. Methods mount an existing pool
 * on first use, and throw PoolError "NoPool" if it is missing. Only `create`, `receive` and `stage` create a pool, and
 * only on a node that never had one.
 */
import type { Threshold } from "../../../node/eviction/thresholds.ts";

export interface Snapshot {
  readonly name: string;
  /**
   * An ID that a snapshot shares with all of its copies on other nodes. Two nodes use it to find a common base for an
   * incremental transfer.
   */
  readonly id: string;
  /** When the snapshot was taken or, for a copy, received. In Unix milliseconds, with a resolution of one second. */
  readonly createdAtMs: number;
  /**
   * True if a scrub (a checksum verification of the pool) could not read this standby copy. Only a full transfer can
   * replace it.
   */
  readonly isDamaged?: boolean;
}

export interface VolumeUsage {
  readonly usedBytes: number;
  readonly limitBytes: number;
  /** The space left below the limit, or the pool's free space if that is less. */
  readonly availableBytes: number;
}

export interface PoolSpace {
  readonly totalBytes: number;
  readonly freeBytes: number;
}

/** A volume whose data is in this pool. */
export interface LocalVolumeUsage {
  readonly name: string;
  readonly sizeBytes: number;
  readonly usedBytes: number;
}

/**
 * How the pool's space is divided between the node's own volumes and copies of other nodes' volumes. budget.ts computes
 * it.
 */
export interface PoolBudget {
  readonly volumes: readonly LocalVolumeUsage[];
  /** The free space, plus the amount by which the image file can still grow. */
  readonly availableBytes: number;
  /** The part of `availableBytes` that is reserved for `volumes`. */
  readonly reserveBytes: number;
  /** The space that copies may still use. */
  readonly availableForCopiesBytes: number;
  /** Whether copies must be deleted, to free space for this node's own volumes or to prevent pod evictions. */
  readonly isLowOnSpace: boolean;
  /**
   * Copies smaller than this are not deleted to free space, because the small gain would not justify the lost
   * redundancy.
   */
  readonly minDeletableCopyBytes: number;
  readonly isNearlyFull: boolean;
}

export interface EvictionLimits {
  readonly thresholds: readonly Threshold[];
  /** Returns Docker's root directory, or undefined while Docker does not respond. */
  dockerRootDir(): Promise<string | undefined>;
}

/** The damage that the last scrub found. Damage is left out if the affected data has since been replaced. */
export interface PoolDamage {
  /**
   * The volumes whose data or standby copy is damaged. Empty if the damage is elsewhere: in another kind of snapshot,
   * in a deleted volume or in btrfs metadata.
   */
  readonly volumes: readonly { readonly volume: string; readonly part: "data" | "copy"; readonly file: string }[];
}

export interface Pool {
  /** The directory that contains the pool. */
  readonly root: string;
  /** Whether this node has ever had a pool, even if it is missing now. It is cheap, and does not mount anything. */
  isInitialized(): Promise<boolean>;
  /**
   * Returns why this node cannot have a pool (for example, btrfs-progs is missing) and how to fix that. Returns
   * undefined if pools are supported.
   */
  unsupportedReason(): Promise<string | undefined>;
  /** Whether btrfs-progs is missing. */
  lacksPrograms(): Promise<boolean>;

  /**
   * Tells the pool the kubelet's eviction thresholds, so that the image file stops growing before it would trigger pod
   * evictions.
   */
  setEvictionLimits(limits: EvictionLimits): void;
  /**
   * Grows the image file if the pool is running out of space, and returns the resulting space. Throws "NoSpace" if the
   * pool is still nearly full.
   */
  ensureHeadroom(): Promise<PoolSpace>;
  budget(): Promise<PoolBudget>;
  /**
   * Shrinks the image file if the pool has a lot of free space or the disk is low on space. Takes at most about a
   * minute.
   */
  shrink(): Promise<void>;
  /** Waits until the space of deleted snapshots is free, which otherwise happens in the background. */
  reclaimDeletedSpace(): Promise<void>;
  /**
   * Verifies the checksums of the whole pool at low speed. It does so only once a week, or after the kernel has
   * reported a read error.
   */
  scrubIfDue(signal: AbortSignal): Promise<void>;
  damage(): Promise<PoolDamage | undefined>;

  /** The names of the volumes that have any part here. Empty on a node that never had a pool. */
  volumes(): Promise<string[]>;
  /** The directory that contains all parts of a volume. */
  directoryOf(volume: string): string;
  dataPath(volume: string): string;
  snapshotPath(volume: string, snapshot: string): string;

  /**
   * Creates the volume's data subvolume, empty and world-writable, unless it exists. Only the provisioner may call
   * this.
   */
  create(volume: string, limitBytes: number): Promise<void>;
  /** Whether the volume's writable data is in this pool. Returns false on a node that never had a pool. */
  hasData(volume: string): Promise<boolean>;
  /** Sets the volume's size limit. Writes beyond it fail with EDQUOT. Snapshots do not count towards it. */
  setLimit(volume: string, limitBytes: number): Promise<void>;
  /**
   * Sets the btrfs quota so that the volume can hold `sizeBytes` of files. The quota must be higher than `sizeBytes`,
   * because overwritten data can still count towards it: btrfs frees an extent only once all of it has been
   * overwritten. The call is cheap if little has changed.
   */
  adjustQuota(volume: string, sizeBytes: number): Promise<void>;
  /** Returns the volume's space usage, which may lag behind the latest writes by 30 s. */
  usage(volume: string): Promise<VolumeUsage>;
  /**
   * Returns the relative paths of subvolumes that were created inside the data. Snapshots do not include their files.
   */
  nestedSubvolumes(volume: string): Promise<string[]>;
  /** Permanently deletes all parts of a volume. It is not an error if there are none. */
  remove(volume: string): Promise<void>;
  /**
   * Permanently deletes a volume that was moved to the trash, and waits until its space is free. `path` is the volume's
   * directory in the trash.
   */
  removeTrashed(path: string): Promise<void>;

  /** Takes a snapshot of the data, including writes that were not synced. Throws "Exists" if the name is in use. */
  snapshot(volume: string, name: string): Promise<Snapshot>;
  /**
   * Lists the volume's complete snapshots, oldest first. The list is empty for an unknown volume, and on a node that
   * never had a pool.
   */
  snapshots(volume: string): Promise<Snapshot[]>;
  /** Returns a snapshot's total size, and the size of the blocks that only this snapshot uses. */
  snapshotBytes(volume: string, name: string): Promise<{ totalBytes: number; exclusiveBytes: number }>;
  /** Deletes a snapshot, if it exists. A power cut can bring a replication snapshot back until the next sync. */
  deleteSnapshot(volume: string, name: string): Promise<void>;
  /** Renames a snapshot, which needs no free space. Throws "Exists" if the new name is in use. */
  renameSnapshot(volume: string, name: string, newName: string): Promise<void>;
  /** Writes out the unsynced data of all volumes, so that a snapshot that follows is quick. */
  sync(): Promise<void>;
  /**
   * Whether the data may have changed since the snapshot. Returns false only if the snapshot was taken from the current
   * data subvolume and nothing has been written since. Unsynced writes count as changes. If the volume is idle, this
   * check causes no disk writes.
   */
  hasChangedSince(volume: string, snapshot: string): Promise<boolean>;

  /**
   * Serializes a snapshot as a stream: in full, or as the difference from `parent`, which the receiver must also have.
   * The iteration throws on any failure, so a stream that ends normally is complete.
   */
  send(volume: string, snapshot: string, parent: string | undefined, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /**
   * Stores a stream from `send` under the snapshot's original name, replacing a damaged snapshot of that name. A
   * failure leaves nothing behind. Throws:
   * - "BadStream" if the stream is truncated or corrupt, or if the parent snapshot is missing or damaged
   * - "NoSpace" as soon as the space allowed for copies is used up
   * - the stream's own error if reading the stream fails
   */
  receive(volume: string, snapshot: string, stream: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<Snapshot>;

  /**
   * Replaces the data with a writable clone of a snapshot. Existing data is first preserved as the snapshot `keepAs`.
   * Throws "Exists" if a snapshot with other contents has that name. No pod may be using the volume.
   */
  clone(volume: string, snapshot: string, options: { keepAs: string; limitBytes: number }): Promise<void>;
  /**
   * Preserves the data as the snapshot `keepAs` and then deletes the data subvolume, so that nothing is left to mount.
   * Does nothing if there is no data. Like `clone`, it throws "Nested" if the data contains a nested subvolume, because
   * the snapshot would not include that subvolume's files.
   */
  convertDataToSnapshot(volume: string, keepAs: string): Promise<void>;

  /**
   * Creates an empty staging subvolume next to the data, for a restore of about `bytes`, and returns its path. It
   * replaces an earlier staging subvolume. Throws "NoSpace" if the restore would leave too little space for the other
   * volumes.
   */
  stage(volume: string, bytes: number): Promise<string>;
  /** Syncs the staging subvolume and makes it the volume's data. Existing data is preserved as in `clone`. */
  commitStage(volume: string, options: { keepAs: string; limitBytes: number }): Promise<void>;
  /** Deletes the staging subvolume, if there is one. */
  discardStage(volume: string): Promise<void>;

  /**
   * Reads the epoch marker, or returns undefined if none was written. The marker is outside the data, so snapshots and
   * streams do not contain it.
   */
  readEpoch(volume: string): Promise<number | undefined>;
  /** Writes the epoch marker. The pool must exist, but the volume needs no data or snapshots in it. */
  writeEpoch(volume: string, epoch: number): Promise<void>;
  /**
   * Reads the list of snapshots that the data descends from (see replication/lineage.ts). Like the epoch marker, it is
   * stored outside the data.
   */
  readLineage(volume: string): Promise<string | undefined>;
  writeLineage(volume: string, text: string): Promise<void>;
  /** Returns "" if the note was never written. Notes are stored outside the data too. */
  readNote(volume: string, note: VolumeNote): Promise<string>;
  /** The volume must have a part in the pool. */
  writeNote(volume: string, note: VolumeNote, text: string): Promise<void>;
}

/**
 * - "interrupted" is not empty while an orderly stop may have left the standby's copy incomplete.
 * - "unchanged" has a line for each kept snapshot that has no lost writes.
 * - "in-sync" has a line for each kept snapshot whose lost writes were not confirmed, and when it was kept.
 */
export type VolumeNote = "interrupted" | "unchanged" | "in-sync";

export type PoolErrorCode =
  "Unsupported" | "NoPool" | "NoSpace" | "NotFound" | "Exists" | "InvalidName" | "BadStream" | "Nested" | "Failed";

export class PoolError extends Error {
  readonly code: PoolErrorCode;

  constructor(code: PoolErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = "PoolError";
    this.code = code;
  }
}

/**
 * Returns `name` if it is a valid volume or snapshot name, and throws otherwise. These names become file names and
 * command arguments, so only the characters of Kubernetes object names are allowed.
 */
export function checkVolumeOrSnapshotName(name: string): string {
  if (/^[a-z0-9][a-z0-9.-]{0,252}$/.test(name)) return name;
  const rule = "use lower-case letters, digits, dots and dashes, and start with a letter or digit";
  throw new PoolError("InvalidName", `${JSON.stringify(name)} is not a valid volume or snapshot name: ${rule}`);
}

/**
 * The name prefix for each kind of snapshot. Each feature deletes only snapshots with its own prefix. "kept-" snapshots
 * preserve data that was replaced, for example by a rollback. `wherry volume snapshot` lists the "user-" and "kept-"
 * snapshots, and only a user deletes those.
 */
export const snapshotPrefixes = { user: "user-", kept: "kept-", replication: "copy-", backup: "backup-" } as const;
