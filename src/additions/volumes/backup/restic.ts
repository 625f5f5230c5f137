/** The restic program on this host. `real/restic.ts` runs it. */
import { BackupError } from "../../backup/backup_error.ts";
import type { Repository } from "./repository.ts";

/** The first release with compressed repositories. Debian 12 has it. */
export const oldestResticVersion = "0.14.0";

export interface Restic {
  /**
   * The version, such as "0.14.0". Like every other call, it rejects with the code "NotInstalled" if restic is missing
   * or too old.
   */
  version(): Promise<string>;
  /** Does no I/O. Aborting `signal` stops the command in progress, which then rejects. */
  open(repository: Repository, signal: AbortSignal): ResticRepository;
}

/** All calls reject with ResticError. Reading takes no lock, so it works on a read-only or full destination. */
export interface ResticRepository {
  /** The snapshots that have all of `tags`, oldest first. */
  snapshots(tags?: readonly string[]): Promise<Snapshot[]>;
  /**
   * Writes a snapshot below the directory `target`, with owners, modes, times and holes, and verifies the files. The
   * volume's root directory becomes `target/snapshot.root`. `path` restores only that file or directory, relative to
   * the volume's root; it is not a pattern, and the code is "NotFound" if the snapshot does not contain it. Does not
   * sync.
   */
  restore(snapshot: Snapshot, target: string, options?: RestoreOptions): Promise<void>;
  /** The entry at `path`, relative to the volume's root ("" is the root), followed by its direct children. */
  ls(snapshot: Snapshot, path: string): Promise<SnapshotEntry[]>;
  /** The content of an image or dump snapshot, or of the file `path` in a volume. Throws if it is incomplete. */
  dump(snapshot: Snapshot, path?: string): AsyncIterable<Uint8Array>;
  /** The space that `restore` needs for a snapshot's files. The holes of sparse files do not count. */
  sizeBytes(snapshot: Snapshot): Promise<number>;

  /** Creates the repository. Never changes an existing one. */
  init(): Promise<void>;
  /** Removes the locks of processes that no longer run. */
  unlock(): Promise<void>;
  /** `directory` may also be a single file. Rejects with the code "NotFound" if it does not exist. */
  backUpDirectory(directory: string, options: BackupOptions): Promise<BackupSummary>;
  /** If `content` throws, no snapshot is created. */
  backUpStream(fileName: string, content: AsyncIterable<Uint8Array>, options: BackupOptions): Promise<BackupSummary>;
  forget(snapshotIds: readonly string[]): Promise<void>;
  /** Deletes the data that no snapshot uses. */
  prune(): Promise<void>;
  /** Checks the structure, and reads back part `part` (from 1) of `parts` equal parts of the data. */
  check(subset: { readonly part: number; readonly parts: number }): Promise<void>;
}

export interface Snapshot {
  readonly id: string;
  /** RFC 3339. */
  readonly time: string;
  /** `tags.ts` interprets them. */
  readonly tags: readonly string[];
  /** The name of the only entry at the top of the snapshot: the volume's directory, or the file of a stream. */
  readonly root: string;
}

export interface SnapshotEntry {
  /** Relative to the volume's root. */
  readonly path: string;
  /** "file", "dir", "symlink" or another of restic's node types. */
  readonly type: string;
  readonly bytes: number;
}

export interface TransferProgress {
  readonly doneBytes: number;
  /** Absent while it is unknown. */
  readonly totalBytes?: number | undefined;
  readonly elapsedSeconds: number;
}

export interface RestoreOptions {
  readonly path?: string | undefined;
  /** Called about once a second by restic 0.16 and later. Older releases report nothing. */
  readonly onProgress?: (progress: TransferProgress) => void;
}

export interface BackupOptions {
  readonly tags: readonly string[];
  /** Files that are unchanged since this snapshot are not read again. */
  readonly parentId?: string | undefined;
  /** restic's patterns. One that starts with "/" is relative to the directory. */
  readonly excludes?: readonly string[];
  /** Stops this command only. */
  readonly signal?: AbortSignal;
  readonly onProgress?: (progress: TransferProgress) => void;
}

export interface BackupSummary {
  /** May be abbreviated. */
  readonly snapshotId: string;
  readonly totalBytes: number;
  /** New data, before compression. */
  readonly addedBytes: number;
  /** Set if the snapshot lacks files that could not be read: the first such error. */
  readonly unreadable?: string | undefined;
}

export type ResticErrorCode =
  | "NotInstalled"
  | "NoRepository"
  | "WrongPassword"
  | "Locked"
  | "Full"
  | "Damaged"
  | "NotFound"
  | "OutOfMemory"
  | "Aborted"
  | "Failed";

export class ResticError extends BackupError {
  readonly code: ResticErrorCode;

  constructor(code: ResticErrorCode, message: string) {
    super(message);
    this.code = code;
  }
}
