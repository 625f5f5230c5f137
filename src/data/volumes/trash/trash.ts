/**
 * The interface of a node's trash. It keeps the data of deleted volumes, and data that a restore, move or rollback
 * replaced, so that `wherry undelete` can restore it.
 */
import { z } from "zod";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { isRecord } from "../../../lib/record.ts";

/**
 * Why data is in the trash.
 * - "deleted": it is the main copy of a deleted volume.
 * - "restored", "moved": a restore or a move superseded it.
 * - "replaced": an undelete replaced it, or it is a secondary copy of a deleted replicated volume.
 */
export type TrashReason = "deleted" | "restored" | "moved" | "replaced";

/** The name of the TrashStorage for replicated volumes, which are stored in the node's btrfs pool. */
export const poolStorageName = "pool";
/** The name of the TrashStorage for the Docker volumes that store an image's VOLUME paths. */
export const dockerStorageName = "docker-volume";

/** Describes the data that replaced a trash entry's data. */
export const Replacement = z.object({
  /** The point in time that the new data is from, such as when its backup was taken. */
  timeMs: z.number(),
  /**
   * Undeleting one PVC can also replace the data of other PVCs that belong with it. In that case, this is the name of
   * the PVC that the user asked to undelete.
   */
  along: z.string().optional(),
});
export type Replacement = z.infer<typeof Replacement>;

/**
 * Describes a bind mount or host path whose data a restore replaced. `id` is its ID in the storage inventory. `path` is
 * the path that pods mount (default: the entry's `originalPath`).
 */
const HostPath = z.object({
  id: z.string(),
  namespace: z.string(),
  path: z.string().optional(),
  /** The exclude patterns. The restore left matching files in place, and so does an undelete. */
  excludes: z.array(z.string()).readonly().optional(),
  /** The paths that the restore left in place. An undelete leaves them in place too. */
  keep: z.array(z.string()).readonly().optional(),
});

/** Describes a file or directory of a claim's volume. The entry is a directory that has the data at `path`. */
const VolumeFile = z.object({ claim: z.string(), path: z.string() });

/** The contents of a replicated volume's directory. */
const PoolContents = z.object({
  /** The names of the intact standby copies, oldest first. */
  copies: z.array(z.string()),
  /** The newest snapshot that either was taken by a user or preserves replaced data. */
  snapshot: z.object({ name: z.string(), createdAtMs: z.number() }).optional(),
  /** Whether the directory still contains old data that was replaced by a failover, a rollback or a restore. */
  hasKeptData: z.boolean(),
});

/** The data to move to the trash: the argument of `Trash.put`. */
export interface TrashItem {
  /** The directory, file or subvolume. No pod may be using it. */
  readonly path: string;
  readonly reason: TrashReason;
  /** The volume that the data belonged to. `wherry undelete` re-creates it with this spec and these annotations. */
  readonly volume?: Observed<PersistentVolume> | undefined;
  /** Set instead of `volume` for a host path. `wherry undelete` swaps the data back to `path`. */
  readonly hostPath?: z.infer<typeof HostPath> | undefined;
  /** Set if the data is only a part of `volume`, which a restore with `--path` replaced. */
  readonly file?: z.infer<typeof VolumeFile> | undefined;
  readonly replacement?: Replacement | undefined;
  /** An ID that links the items replaced by one operation. An undelete restores these items together. */
  readonly group?: string | undefined;
  readonly pool?: z.infer<typeof PoolContents> | undefined;
  /** The name of a TrashStorage (default: a plain directory). */
  readonly storage?: string | undefined;
  /**
   * The directory whose `.trash` receives the data (default: the parent of `path`). It must be on the same file system
   * as `path`.
   */
  readonly baseDirectory?: string;
}

const isVolume = (value: unknown) =>
  isRecord(value) && isRecord(value.spec) && isRecord(value.metadata) && typeof value.metadata.name === "string";

/** The record that is stored beside the data. */
export const TrashEntry = z.object({
  version: z.literal(1),
  id: z.string().regex(/^[0-9a-f]+$/),
  /** A TrashReason, or one that a later release added. */
  reason: z.string(),
  storage: z.string().optional(),
  /** Where the data was. */
  originalPath: z.string(),
  /** Where the data is. */
  path: z.string(),
  trashedAtMs: z.number(),
  /** The volume that the data belonged to. A host path gets a placeholder, because 0.6.0 requires the field. */
  volume: z.custom<Observed<PersistentVolume>>(isVolume),
  hostPath: HostPath.optional(),
  file: VolumeFile.optional(),
  replacement: Replacement.optional(),
  group: z.string().optional(),
  pool: PoolContents.optional(),
});
export type TrashEntry = z.infer<typeof TrashEntry>;

/** Handles data that is not a plain directory, such as a btrfs subvolume. The trash moves it with rename(2). */
export interface TrashStorage {
  /** Deletes the data, and resolves when its space is free. It is not an error if the data is absent. */
  remove(path: string): Promise<void>;
  /** The directory whose size is the entry's size (default: `path`). It must not contain other subvolumes. */
  contentsPathOf?(path: string): string;
  /** Mounts the storage if it exists, and returns the directory that contains its trash. */
  openRoot?(): Promise<string>;
  /** Called before the data is moved back. */
  prepareRecovery?(entry: TrashEntry): Promise<void>;
  /** Called after the data was moved back to `entry.originalPath`. */
  afterRecovery?(entry: TrashEntry): Promise<void>;
}

export interface Trash {
  /**
   * Durably renames the data into the trash, and returns its entry. Returns undefined in two cases:
   * - `path` does not exist. This makes it safe to repeat an interrupted call.
   * - The data was deleted immediately, because the trash is turned off or the disk is full. Data that the trash would
   *   keep indefinitely is never deleted in this way.
   *
   * Throws without moving the data if something is mounted at or below `path`.
   */
  put(item: TrashItem): Promise<TrashEntry | undefined>;
  /** Lists the entries, oldest first. */
  list(): Promise<readonly TrashEntry[]>;
  /** Moves an entry's data to `path`, which must be in its original parent directory. It is safe to repeat. */
  recover(id: string, path: string): Promise<void>;
  /**
   * Changes the reason of a claim's entries from "deleted" to "restored". Call this before a restore re-creates the
   * claim with the same UID, because that UID will then refer to different data.
   */
  markRestored(claimUid: string): Promise<void>;
  /** Permanently deletes the least valuable entry below `directory`. Returns false if all entries must be kept. */
  purgeLeastValuable(directory: string): Promise<boolean>;
  /**
   * Registers a kind of storage. Call this at startup. Entries of a storage that is not registered are never purged.
   */
  registerStorage(name: string, storage: TrashStorage): void;
}

/** Returns the ID of the entry whose data is at `path`. Its name is the ID, an underscore and the original name. */
export const trashIdOf = (path: string): string => path.slice(path.lastIndexOf("/") + 1).replace(/_.*/s, "");
