/**
 * The file operations that a restore needs on a node. If the last component of a path is a symbolic link, only
 * `resolve` follows it.
 */
export interface RestoreFiles {
  kindOf(path: string): Promise<"directory" | "symlink" | "other" | undefined>;
  /** Lists a directory. Returns an empty list if it does not exist. */
  list(directory: string): Promise<readonly string[]>;
  /** Returns the path with every symbolic link resolved. Components that do not exist are left unchanged. */
  resolve(path: string): Promise<string>;
  isMountPoint(path: string): Promise<boolean>;
  /** The mount points at `path` and below. */
  mountsBelow(path: string): Promise<readonly string[]>;
  /** Creates the directory and its parents (default mode: 0700). */
  makeDirectory(path: string, mode?: number): Promise<void>;
  /** Creates a file, unless something exists at `path`. */
  createFile(path: string, text: string): Promise<void>;
  /** Deletes `path` recursively, if it exists. It never crosses into another file system. */
  remove(path: string): Promise<void>;
  /** Renames a path atomically and durably. */
  rename(from: string, to: string): Promise<void>;
  /**
   * Like `rename`, but falls back to copying, for example across project quotas or btrfs subvolumes. It is not atomic
   * or durable.
   */
  move(from: string, to: string): Promise<void>;
  /**
   * Moves the entries of `from` into `to`, and gives `to` the owner, mode and times of `from`. Then removes `from` and
   * its parent directory, which must contain nothing else.
   */
  moveContents(from: string, to: string): Promise<void>;
  /** Renames these entries of the directory `from` into the directory `to`. It is not durable. */
  renameEntries(from: string, to: string, names: readonly string[]): Promise<void>;
  /** Gives the directory `to` the owner, mode and times of the directory `from`. */
  copyAttributes(from: string, to: string): Promise<void>;
  /** Copies the file or directory tree `from` to `to`, using hard links for the files. */
  linkTree(from: string, to: string): Promise<void>;
  /** Like `linkTree`, but falls back to reflinks or copies, for example across project quotas or btrfs subvolumes. */
  linkOrCopyTree(from: string, to: string): Promise<void>;
  /** Copies a file or a directory tree with its owners and modes, without entering other file systems. */
  copyTree(from: string, to: string): Promise<void>;
  /** Writes everything on the file system of `path` to disk. */
  sync(path: string): Promise<void>;
  /** Returns the free space on the file system that contains `path`, or its nearest existing parent. */
  freeBytes(path: string): Promise<number>;
}
