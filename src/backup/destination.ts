/** A destination where backups are stored. */
export interface Destination {
  /** For what is said of it: "/mnt/backups", "s3://bucket/harbour". */
  readonly name: string;
  /** Names of files, sorted. */
  list(): Promise<readonly StoredFile[]>;
  /** Whether a file exists. `path` may name a file in a subdirectory. */
  contains(path: string): Promise<boolean>;
  /**
   * Keeps `content` under a new name. What lies there is read again and given to `check` before it counts: when that rejects, nothing is left.
   */
  write(file: string, content: AsyncIterable<Uint8Array>, check: VerifyContent): Promise<void>;
  /** Rejects with BackupError when there is none. */
  read(file: string): AsyncIterable<Uint8Array>;
  remove(file: string): Promise<void>;
  /** Deletes what interrupted writes left behind, for the file names that `isOwn` accepts. */
  removeIncomplete?(isOwn: (file: string) => boolean): Promise<void>;
}

export interface StoredFile {
  readonly name: string;
  readonly bytes: number;
}

export type VerifyContent = (content: AsyncIterable<Uint8Array>) => Promise<void>;
