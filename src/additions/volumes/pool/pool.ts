/**
 * One node's btrfs pool. A volume in it has up to three parts: its data (the writable subvolume that pods mount), its
 * read-only snapshots, and an epoch marker. A standby has snapshots but no data.
 *
 * Every change is on disk when its promise resolves. After a power cut, a change has happened completely or not at all.
 * Methods mount an existing pool on first use, and reject with PoolError "NoPool" if it is missing. Only `create`,
 * `receive` and `stage` create a pool, and only on a node that never had one.
 */
import type { Threshold } from "../../../node/eviction/thresholds.ts";

export interface Snapshot {
  readonly name: string;
  /** Equal in a snapshot and in all of its received copies, so it identifies the common parent of an increment. */
  readonly id: string;
  /** When it was taken, or for a copy, received. In milliseconds since 1970, with a resolution of one second. */
  readonly createdAtMs: number;
  /** A scrub could not read this standby's copy. Only a complete stream replaces it. */
  readonly isDamaged?: boolean;
}

export interface VolumeUsage {
  readonly usedBytes: number;
  readonly limitBytes: number;
  /** The smaller of what the limit leaves and what the pool has free. */
  readonly availableBytes: number;
}

export interface PoolSpace {
  readonly totalBytes: number;
  readonly freeBytes: number;
}

/** A volume whose data is in this pool. */
export interface LiveVolume {
  readonly name: string;
  readonly sizeBytes: number;
  readonly usedBytes: number;
}

/** The result of budget.ts. */
export interface Budget {
  readonly volumes: readonly LiveVolume[];
  /** The free space, and what an image can still grow by. */
  readonly availableBytes: number;
  /** The part of `availableBytes` that is reserved for `volumes`. */
  readonly reserveBytes: number;
  /** The space that copies may still use. */
  readonly copyBytes: number;
  /** Whether copies must be deleted, because `volumes` or the kubelet need their space. */
  readonly isShort: boolean;
  /** Copies smaller than this are not deleted, because that would lose protection without freeing enough space. */
  readonly minReleaseBytes: number;
  readonly isNearlyFull: boolean;
}

export interface EvictionLimits {
  readonly thresholds: readonly Threshold[];
  /** Undefined while Docker does not respond. */
  dockerRootDir(): Promise<string | undefined>;
}

/** The damage that the last scrub found, except in data that has been replaced since. */
export interface PoolDamage {
  /** Empty if the damage is elsewhere: in other snapshots, in the trash or in the file system's own structures. */
  readonly volumes: readonly { readonly volume: string; readonly part: "data" | "copy"; readonly file: string }[];
}

export interface Pool {
  /** The directory that contains the pool. */
  readonly root: string;
  /** Whether this node has ever had a pool, even if it is missing now. It is cheap, and does not mount anything. */
  isInitialized(): Promise<boolean>;
  /** Why this node cannot have a pool, such as a missing btrfs-progs, and what to do. Undefined if it can. */
  unsupportedReason(): Promise<string | undefined>;

  /** Sets the kubelet's eviction thresholds. The image does not grow so far that its disk gets close to them. */
  setEvictionLimits(limits: EvictionLimits): void;
  /**
   * Grows an image that is running out of space, and returns the result. Rejects with "NoSpace" if it is nearly full.
   */
  ensureHeadroom(): Promise<PoolSpace>;
  budget(): Promise<Budget>;
  /** Gives an image's free space back if the pool has emptied or its disk is short. It takes about a minute at most. */
  shrink(): Promise<void>;
  /** Waits until the space of deleted snapshots is free, which otherwise happens in the background. */
  freeDeleted(): Promise<void>;
  /** Reads the whole pool slowly, if that is due: every week, and after the kernel has met a read error. */
  scrubIfDue(signal: AbortSignal): Promise<void>;
  damage(): Promise<PoolDamage | undefined>;

  /** The names of the volumes that have any part here. Empty on a node that never had a pool. */
  volumes(): Promise<string[]>;
  /** The directory that contains all parts of a volume. */
  directoryOf(volume: string): string;
  dataPath(volume: string): string;
  snapshotPath(volume: string, snapshot: string): string;

  /** Creates empty data, writable by every user. Existing data is kept. Only the provisioner may call this. */
  create(volume: string, limitBytes: number): Promise<void>;
  /** False on a node that never had a pool. */
  hasData(volume: string): Promise<boolean>;
  /** Writes beyond the limit fail with EDQUOT. Snapshots do not count towards it. */
  setLimit(volume: string, limitBytes: number): Promise<void>;
  /**
   * Adjusts the quota so that partly overwritten extents do not count towards the size. Cheap if little has changed.
   */
  fitQuota(volume: string, sizeBytes: number): Promise<void>;
  /** May lag behind the latest writes by 30 s. */
  usage(volume: string): Promise<VolumeUsage>;
  /** Subvolumes that were created inside the data, as relative paths. Their files are missing from every snapshot. */
  nestedSubvolumes(volume: string): Promise<string[]>;
  /** Permanently deletes all parts of a volume. It is not an error if there are none. */
  remove(volume: string): Promise<void>;
  /** Permanently deletes a volume's directory that the trash has moved to `path`, and waits until its space is free. */
  removeTrashed(path: string): Promise<void>;

  /**
   * Takes a snapshot of the data, including writes that were not synced. Rejects with "Exists" if the name is taken.
   */
  snapshot(volume: string, name: string): Promise<Snapshot>;
  /** Complete snapshots only, oldest first. Empty for an unknown volume, and on a node that never had a pool. */
  snapshots(volume: string): Promise<Snapshot[]>;
  /** The size of a snapshot's contents, and the part that it shares with nothing else. */
  snapshotBytes(volume: string, name: string): Promise<{ totalBytes: number; exclusiveBytes: number }>;
  /** It is not an error if there is no such snapshot. */
  deleteSnapshot(volume: string, name: string): Promise<void>;
  /** Needs no free space. Rejects with "Exists" if the new name is taken. */
  renameSnapshot(volume: string, name: string, newName: string): Promise<void>;
  /** Writes out the unsynced data of all volumes, so that a snapshot that follows is quick. */
  sync(): Promise<void>;
  /**
   * False only if the data equals this snapshot, which was taken of it. Unsynced writes count as changes. On an idle
   * volume, it writes nothing to the disk.
   */
  hasChangedSince(volume: string, snapshot: string): Promise<boolean>;

  /**
   * The snapshot as a stream: complete, or as an increment on `parent`, which the receiver must also have. The
   * iteration throws on any failure, so a stream that ends is complete.
   */
  send(volume: string, snapshot: string, parent: string | undefined, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /**
   * Stores a stream from `send` under the snapshot's original name. If the stream is cut or damaged, or its parent is
   * missing or damaged, it rejects ("BadStream" or the stream's own error) and leaves nothing behind. It rejects with
   * "NoSpace" as soon as the budget for copies is used up. A damaged snapshot of the same name is replaced.
   */
  receive(volume: string, snapshot: string, stream: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<Snapshot>;

  /**
   * Replaces the data with a writable clone of a snapshot. Existing data is first kept as the snapshot `keepAs`; if
   * that name is taken by a snapshot with other contents, it rejects with "Exists". No pod may be using the volume.
   */
  clone(volume: string, snapshot: string, options: { keepAs: string; limitBytes: number }): Promise<void>;
  /**
   * Turns the data into the snapshot `keepAs`, as `clone` does, so that nothing is left to mount. It does nothing if
   * there is no data. Both reject with "Nested" rather than lose the files of a nested subvolume.
   */
  retire(volume: string, keepAs: string): Promise<void>;

  /**
   * Creates an empty subvolume beside the data, for a restore of about `bytes`, and returns its path. It replaces an
   * earlier stage. Rejects with "NoSpace" if that much would leave too little for the other volumes.
   */
  stage(volume: string, bytes: number): Promise<string>;
  /** Syncs the stage and makes it the data. Existing data is kept as in `clone`. */
  commitStage(volume: string, options: { keepAs: string; limitBytes: number }): Promise<void>;
  /** It is not an error if there is no stage. */
  discardStage(volume: string): Promise<void>;

  /** Undefined if none was written. The marker is outside the data, so snapshots and streams do not contain it. */
  readEpoch(volume: string): Promise<number | undefined>;
  /** Needs a pool, but no other part of the volume. */
  writeEpoch(volume: string, epoch: number): Promise<void>;
  /** Replication's record of where the data came from (replication/lineage.ts). It is stored like the marker. */
  readLineage(volume: string): Promise<string | undefined>;
  writeLineage(volume: string, text: string): Promise<void>;
}

export type PoolErrorCode =
  | "Unsupported"
  | "NoPool"
  | "NoSpace"
  | "NotFound"
  | "Exists"
  | "InvalidName"
  | "BadStream"
  | "Nested"
  | "Failed";

export class PoolError extends Error {
  readonly code: PoolErrorCode;

  constructor(code: PoolErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = "PoolError";
    this.code = code;
  }
}

/**
 * Names of volumes and snapshots become file names and arguments, so they are limited to those of Kubernetes objects.
 */
export function checkPoolName(name: string): string {
  if (/^[a-z0-9][a-z0-9.-]{0,252}$/.test(name)) return name;
  const rule = "use lower-case letters, digits, dots and dashes, and start with a letter or digit";
  throw new PoolError("InvalidName", `${JSON.stringify(name)} is not a valid volume or snapshot name: ${rule}`);
}

/**
 * Each owner of snapshots has a prefix, and deletes only its own. `wherry volume snapshot` lists "user-" and "kept-"
 * snapshots, and only a user deletes those.
 */
export const snapshotPrefixes = { user: "user-", kept: "kept-", replication: "copy-", backup: "backup-" } as const;
