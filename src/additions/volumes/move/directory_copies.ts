/** Copies a directory between nodes in two passes. The source and the target each use one half of this interface. */

export type Bytes = AsyncIterable<Uint8Array>;

/** A directory's contents. Equal digests mean equal names, types, sizes, owners, modes, times and link targets. */
export interface DirectorySummary {
  readonly entries: number;
  readonly digest: string;
}

/** The state of a directory before its first pass. */
export interface Baseline {
  /**
   * Streams the identities of all directories and all unchanged entries. No process may be writing to the directory.
   */
  unchanged(signal: AbortSignal): Bytes;
  /** An archive of the directories, and of the entries that `unchanged` left out. Call it after `unchanged`. */
  changes(signal: AbortSignal): Bytes;
}

/** No method follows a symbolic link inside the directory. A stream throws on any failure. */
export interface DirectoryCopies {
  baseline(path: string, signal: AbortSignal): Promise<Baseline>;
  /** With `isLive`, files may change or vanish while they are read. */
  archive(path: string, isLive: boolean, signal: AbortSignal): Bytes;
  summarize(path: string, signal: AbortSignal): Promise<DirectorySummary>;

  extract(path: string, archive: Bytes, signal: AbortSignal): Promise<void>;
  /** Deletes everything that is not in the stream from `Baseline.unchanged`. */
  prune(path: string, unchanged: Bytes, signal: AbortSignal): Promise<void>;
  /** Writes the directory's data to the disk. */
  sync(path: string, signal: AbortSignal): Promise<void>;
  /** Renames the directory, durably. */
  rename(from: string, to: string): Promise<void>;
}
