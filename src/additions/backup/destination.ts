/** A destination where backups are stored. */
export interface Destination {
  /** Used in messages: "/mnt/backups", "s3://bucket/harbour". */
  readonly name: string;
  /** Lists the files, sorted by name. */
  list(): Promise<readonly StoredFile[]>;
  /** Whether a file exists. `path` may name a file in a subdirectory. */
  contains(path: string): Promise<boolean>;
  /** Writes a new file, then reads it back and passes it to `check`. If `check` rejects, the file is removed. */
  write(file: string, content: AsyncIterable<Uint8Array>, check: VerifyContent): Promise<void>;
  /** Rejects with BackupError if the file does not exist. */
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
