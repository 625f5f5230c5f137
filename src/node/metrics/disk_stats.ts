/** File system capacity and disk usage. */
export interface FileSystemStats {
  readonly sizeBytes: number;
  readonly freeBytes: number;
  /** The free bytes that unprivileged users may use. */
  readonly availableBytes: number;
  /** The total number of inodes, or 0 if there is no limit. */
  readonly inodes: number;
  readonly freeInodes: number;
}

export interface DiskStats {
  /**
   * The statistics of the file system that holds the path. Undefined if the path does not exist or the file system does
   * not respond.
   */
  fileSystem(path: string): Promise<FileSystemStats | undefined>;
  /** The disk usage of each path in bytes, like `du -x`. Missing paths are omitted. */
  usedBytes(paths: readonly string[]): Promise<ReadonlyMap<string, number>>;
  /**
   * The size of the files, or any larger number once it exceeds `limitBytes`. Of `excludes`, only "/PATH" and "/PATH/*"
   * count. Undefined if the path is missing or does not respond.
   */
  sizeUpTo(path: string, limitBytes: number, excludes: readonly string[]): Promise<number | undefined>;
}
