/** The interface to the restic backup tool on this host. `../backup/real/restic.ts` implements it. */
import { BackupError } from "../../backup/backup_error.ts";
import type { Repository } from "./repository.ts";

/** The oldest supported restic version. It is the first with compressed repositories, and Debian 12 ships it. */
export const oldestResticVersion = "0.14.0";

export interface Restic {
  /**
   * Returns the version, such as "0.14.0". Every method throws a ResticError with the code "NotInstalled" if restic is
   * missing or too old.
   */
  version(): Promise<string>;
  /**
   * Returns a handle for the repository, without doing any I/O. Aborting `signal` stops the running command, which then
   * throws.
   */
  open(repository: Repository, signal: AbortSignal): ResticRepository;
}

/**
 * A restic repository. All methods throw ResticError on failure. Reads take no lock, so they work on a read-only or
 * full destination.
 */
export interface ResticRepository {
  /** The snapshots that have all of `tags`, oldest first. */
  snapshots(tags?: readonly string[]): Promise<Snapshot[]>;
  /**
   * Restores a snapshot to `target/<snapshot.root>`, and verifies the files. Preserves owners, modes, times and the
   * holes of sparse files, but does not fsync.
   *
   * `options.path` selects one file or directory, relative to the volume's root. It is not a pattern. If it does not
   * exist, the error code is "NotFound".
   */
  restore(snapshot: Snapshot, target: string, options?: RestoreOptions): Promise<void>;
  /** The entry at `path`, relative to the volume's root ("" is the root), followed by its direct children. */
  ls(snapshot: Snapshot, path: string): Promise<SnapshotEntry[]>;
  /**
   * Streams one file from a snapshot. For a volume, `path` selects the file. Omit `path` for an image or a database
   * dump, whose snapshot has only one file. Throws if the content is incomplete.
   */
  dump(snapshot: Snapshot, path?: string): AsyncIterable<Uint8Array>;
  /** The space that `restore` needs for a snapshot's files. The holes of sparse files do not count. */
  sizeBytes(snapshot: Snapshot): Promise<number>;

  /** Creates the repository. Never changes an existing one. */
  init(): Promise<void>;
  /** Makes later commands start faster, if the repository can be written to. Never throws. */
  addQuickKey?(): Promise<void>;
  /**
   * Whether a backup of the directory can be expected to succeed without reading a file. `parent.totalBytes` is the
   * size of the files that were saved last. This estimate must not decide whether data is saved. Never throws.
   */
  looksUnchanged?(directory: string, parent: { readonly time: string; readonly totalBytes: number }): Promise<boolean>;
  /** Removes the locks of processes that no longer run. */
  unlock(): Promise<void>;
  /** Backs up a directory or a single file. Throws the code "NotFound" if it does not exist. */
  backUpDirectory(directory: string, options: DirectoryBackupOptions): Promise<BackupSummary>;
  /** Backs up a stream as one file. If `content` throws, no snapshot is created. */
  backUpStream(fileName: string, content: AsyncIterable<Uint8Array>, options: BackupOptions): Promise<BackupSummary>;
  forget(snapshotIds: readonly string[]): Promise<void>;
  /** Deletes the data that no snapshot uses. */
  prune(): Promise<void>;
  /**
   * Checks the repository's structure and a subset of its data. The data is divided into `parts` equal parts, and part
   * number `part` (starting at 1) is read.
   */
  check(subset: { readonly part: number; readonly parts: number }): Promise<void>;
}

export interface Snapshot {
  readonly id: string;
  /** RFC 3339. */
  readonly time: string;
  /** The snapshot's tags, which `tags.ts` parses. */
  readonly tags: readonly string[];
  /**
   * The name of the snapshot's only top-level entry: the volume's directory, or the file name given to `backUpStream`.
   */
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
  /** Called about once a second by restic 0.16 and later. Older versions of restic report nothing. */
  readonly onProgress?: (progress: TransferProgress) => void;
}

export interface BackupOptions {
  readonly tags: readonly string[];
  /** The parent snapshot. Files that are unchanged since that snapshot are not read again. */
  readonly parentId?: string | undefined;
  /** restic exclude patterns. A pattern that starts with "/" is anchored to the backed-up directory. */
  readonly excludes?: readonly string[];
  /** Aborts only this command, unlike the signal given to `Restic.open`. */
  readonly signal?: AbortSignal;
  readonly onProgress?: (progress: TransferProgress) => void;
}

export interface DirectoryBackupOptions extends BackupOptions {
  /**
   * Called once the repository is open and locked. Nothing in the directory is read until it resolves. If it rejects,
   * no snapshot is created.
   */
  readonly beforeReading?: (() => Promise<void>) | undefined;
}

export interface BackupSummary {
  /** The new snapshot's ID, which may be abbreviated. */
  readonly snapshotId: string;
  readonly totalBytes: number;
  /** New data, before compression. */
  readonly addedBytes: number;
  /** The first read error. Set if some files could not be read and are therefore missing from the snapshot. */
  readonly readError?: string | undefined;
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

  override get isFull(): boolean {
    return this.code === "Full";
  }
}

/** Aborts a backup that was started ahead. Unlike other reasons, it casts no doubt on the destination. */
export const notNeeded = new ResticError("Aborted", "restic backup is not needed");
