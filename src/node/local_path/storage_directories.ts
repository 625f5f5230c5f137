/**
 * What the local-path provisioner needs from the node's disk. The real implementation is in env/real/, and the
 * simulated one is in sim/.
 */
export interface StorageDirectories {
  /**
   * Makes the folder, open to every user (mode 0777), and those above it, closed to others (0700) where they are new. What is there already
   * stays as it is. When it resolves no power cut takes it away.
   */
  make(path: string): Promise<void>;
  /** Removes the folder with all that is in it; no error when it is absent. Rejects, and removes nothing, while something is mounted there or below. */
  remove(path: string): Promise<void>;
  /** Renames a directory within its file system, durably. Rejects while something is mounted at or below it. */
  move(from: string, to: string): Promise<void>;
  /** Removes the folder if nothing is in it; resolves to whether it is gone. */
  removeEmpty(path: string): Promise<boolean>;
  /** Names in a folder; none when it does not exist. */
  list(path: string): Promise<readonly string[]>;
  /**
   * Bounds what the folder may hold, where its file system has project quotas; resolves to whether it does. Rejects when it has them and
   * they cannot be set.
   */
  limit(path: string, bytes: number): Promise<boolean>;
  /** Bytes that are free for others than root on the file system that holds `path`, or the nearest folder above it that is there. */
  freeBytes(path: string): Promise<number>;
}
