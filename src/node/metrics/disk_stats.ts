/** File system capacity and disk usage. */
export interface FileSystemStats {
  readonly sizeBytes: number;
  readonly freeBytes: number;
  /** Of the free ones those that others than root may use. */
  readonly availableBytes: number;
  /** Files that it can hold; 0 where there is no limit. */
  readonly inodes: number;
  readonly freeInodes: number;
}

export interface DiskStats {
  /** Of the file system that holds the path; undefined when there is no such path, or it does not answer. */
  fileSystem(path: string): Promise<FileSystemStats | undefined>;
  /** Bytes that each of the paths takes with all below it, without what is mounted there. Those that are gone are left out. */
  taken(paths: readonly string[]): Promise<ReadonlyMap<string, number>>;
}
