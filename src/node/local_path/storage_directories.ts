/**
 * The disk operations that the local-path provisioner uses. The real implementation is in env/real/, and the simulated
 * one is in sim/.
 */
export interface StorageDirectories {
  /**
   * Durably creates the directory with mode 0777, and any missing parents with mode 0700. Existing directories are left
   * unchanged.
   */
  create(path: string): Promise<void>;
  /**
   * Removes the directory recursively. A missing directory is not an error. Throws, and removes nothing, if something
   * is mounted at or below it.
   */
  remove(path: string): Promise<void>;
  /** Durably renames a directory within its file system. Throws if something is mounted at or below it. */
  move(from: string, to: string): Promise<void>;
  /** Removes the directory if it is empty. Returns true if it no longer exists. */
  removeEmpty(path: string): Promise<boolean>;
  /** Lists the names in a directory. Empty if the directory does not exist. */
  list(path: string): Promise<readonly string[]>;
  /**
   * Limits the directory's size with a project quota. Returns false if the file system has no project quotas. Throws if
   * setting the quota fails.
   */
  setQuota(path: string, bytes: number): Promise<boolean>;
  /** The bytes available to unprivileged users on the file system of `path`, or of its nearest existing parent. */
  freeBytes(path: string): Promise<number>;
}
