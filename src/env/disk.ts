/**
 * File system access that the simulator can replace. Paths are absolute. Every failure is a DiskError with the
 * operating system's error code (ENOENT, EEXIST, ENOSPC, EIO ...) and its cause. Written data is durable only after the
 * file's sync(). Creating, renaming or removing a file is durable only after syncDirectory() on its directory. In a
 * crash, the simulated disk loses or partially writes anything that was not synced.
 */
export interface Disk {
  /**
   * Opens a file for reading and, unless `readOnly` is set, for writing. `create: true` creates a missing file with
   * mode 0600. `create: "new"` does the same, but fails with EEXIST if the file exists.
   */
  open(path: string, options?: { readonly create?: boolean | "new"; readonly readOnly?: boolean }): Promise<DiskFile>;
  /** Reads the entire file. Fails with ENOENT if it does not exist. */
  readFile(path: string): Promise<Uint8Array>;
  /**
   * Replaces `path` atomically and durably: writes a temporary file (mode 0600), syncs it, renames it, and syncs the
   * directory.
   */
  writeFileAtomic(path: string, bytes: Uint8Array, options?: { readonly mode?: number }): Promise<void>;
  /** Returns the sorted names (not paths) of the directory's entries. Fails with ENOENT if it does not exist. */
  list(directory: string): Promise<string[]>;
  /** Creates the directory and its parents (mode 0700); no error when it exists. */
  makeDirectory(path: string): Promise<void>;
  rename(from: string, to: string): Promise<void>;
  /** Removes a file; no error when it is absent. */
  remove(path: string): Promise<void>;
  /** fsync of a directory, so that names created, renamed or removed in it survive a power cut. */
  syncDirectory(path: string): Promise<void>;
  exists(path: string): Promise<boolean>;
  /**
   * Syncs many files at once, which the caller keeps open. If it returns false, the caller must sync each itself, and
   * so learns which one has failed.
   */
  trySyncTogether?(paths: readonly string[]): Promise<boolean>;
}

export interface DiskFile {
  /** Reads `length` bytes from `offset`. Returns fewer bytes only at the end of the file. */
  read(offset: number, length: number): Promise<Uint8Array>;
  /** Writes all of `bytes` at `offset`. */
  write(offset: number, bytes: Uint8Array): Promise<void>;
  /** fdatasync. After a failure, earlier writes may be lost, and the call must not be retried. */
  sync(): Promise<void>;
  truncate(length: number): Promise<void>;
  /**
   * Preallocates space and extends the file to `length` bytes, so that later writes change no metadata. Fails with
   * ENOSPC if the disk is full.
   */
  allocate(length: number): Promise<void>;
  size(): Promise<number>;
  close(): Promise<void>;
}

export class DiskError extends Error {
  override readonly name = "DiskError";
  /** The operating system's code, for example "ENOSPC". */
  readonly code: string;
  readonly path: string;

  constructor(action: string, path: string, code: string, cause?: unknown) {
    super(`Cannot ${action} ${path}: ${code}`, { cause });
    this.code = code;
    this.path = path;
  }
}
