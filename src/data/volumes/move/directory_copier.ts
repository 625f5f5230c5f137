/**
 * Copies a directory between nodes in two passes: a full copy while the pods run, and then only the changes after the
 * pods have stopped. The source node calls `recordBaseline` and `archive`. The target node calls `extract`, `prune`,
 * `sync` and `rename`. Both nodes call `summarize`, so that their directories can be compared.
 */

export type ByteStream = AsyncIterable<Uint8Array>;

/**
 * A checksum of a directory's metadata. Equal digests mean equal names, types, sizes, owners, modes, times and link
 * targets.
 */
export interface DirectorySummary {
  readonly entries: number;
  readonly digest: string;
}

/** The state of a directory before the first pass, used to find the changes for the second pass. */
export interface Baseline {
  /**
   * Updates the changed blocks of large files in a copy on the same node, so that these files count as unchanged. Stop
   * all writes before calling this, and call it before `listUnchanged`.
   */
  patchLargeFiles(copy: string, signal: AbortSignal): Promise<void>;
  /**
   * Streams a list of all subdirectories and all unchanged entries. Stop all writes to the directory before calling
   * this.
   */
  listUnchanged(signal: AbortSignal): ByteStream;
  /** Streams an archive of all subdirectories and all changed entries. Call it after `listUnchanged`. */
  archiveChanges(signal: AbortSignal): ByteStream;
}

/**
 * File system operations for the copy. No method follows a symbolic link inside the directory, and streams throw on any
 * failure.
 */
export interface DirectoryCopier {
  /** Records the directory's state before the first pass. */
  recordBaseline(path: string, signal: AbortSignal): Promise<Baseline>;
  /** Streams an archive of the directory. With `isLive`, files may change or disappear while they are read. */
  archive(path: string, options: { readonly isLive: boolean }, signal: AbortSignal): ByteStream;
  summarize(path: string, signal: AbortSignal): Promise<DirectorySummary>;

  extract(path: string, archive: ByteStream, signal: AbortSignal): Promise<void>;
  /** Deletes everything that is not in the stream from `Baseline.listUnchanged`. */
  prune(path: string, unchanged: ByteStream, signal: AbortSignal): Promise<void>;
  /** Writes the directory's data to the disk. */
  sync(path: string, signal: AbortSignal): Promise<void>;
  /** Renames the directory, durably. */
  rename(from: string, to: string): Promise<void>;
}
