/** One node's trash: the data of deleted volumes, and data that a restore, move or rollback replaced. */
import { z } from "zod";
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isRecord } from "../../lib/record.ts";

/** "deleted" is only for the authoritative copy of a deleted volume, because `wherry undelete` binds that copy. */
export type TrashReason = "deleted" | "restored" | "moved" | "replaced";

export interface TrashItem {
  /** The directory or subvolume. No pod may be using it. */
  readonly path: string;
  readonly reason: TrashReason;
  /** The volume that the data belonged to. `wherry undelete` re-creates it with this spec and these annotations. */
  readonly volume: Observed<PersistentVolume>;
  /** The name of a TrashStorage (default: a plain directory). */
  readonly storage?: string;
  /** The data goes to `.trash` in this directory, which must be on its file system (default: the parent of `path`). */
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
  volume: z.custom<Observed<PersistentVolume>>(isVolume),
});
export type TrashEntry = z.infer<typeof TrashEntry>;

/** Handles data that is not a plain directory, such as a btrfs subvolume. The trash moves it with rename(2). */
export interface TrashStorage {
  /** Deletes the data, and resolves when its space is free. It is not an error if the data is absent. */
  remove(path: string): Promise<void>;
  /** The directory whose size is the entry's size (default: `path`). It must not contain other subvolumes. */
  contentsOf?(path: string): string;
  /** Called before the data is moved back. */
  prepareRecovery?(entry: TrashEntry): Promise<void>;
  /** Called after the data was moved back to `entry.originalPath`. */
  recovered?(entry: TrashEntry): Promise<void>;
}

export interface Trash {
  /**
   * Renames the data into the trash, durably. If the trash is turned off, the data is deleted. Resolves to undefined in
   * that case, and if `path` does not exist, so an interrupted call can be repeated. Rejects, and leaves the data where
   * it is, if something is mounted at or below `path`.
   */
  put(item: TrashItem): Promise<TrashEntry | undefined>;
  /** Oldest first. */
  list(): Promise<readonly TrashEntry[]>;
  /** Permanently deletes the oldest entry below `directory`. Resolves to false if there is none. */
  purgeOldest(directory: string): Promise<boolean>;
  /** Call this at startup. Entries of a storage that is not registered are kept. */
  registerStorage(name: string, storage: TrashStorage): void;
}
