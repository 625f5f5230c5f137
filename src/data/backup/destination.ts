/** A destination where backups are stored. */
export interface Destination {
  /** The destination's name in messages, such as "/mnt/backups" or "s3://bucket/harbour". */
  readonly name: string;
  /** Lists the files, sorted by name. */
  list(): Promise<readonly StoredFile[]>;
  /** Lists the paths that begin with `prefix`, which has the form DIRECTORY/START, in order. */
  namesFrom(prefix: string): Promise<readonly string[]>;
  /** Lists a subdirectory, which ends in a slash, with its files' paths and sizes. */
  filesIn(directory: string): Promise<readonly StoredFile[]>;
  /** Whether a file exists. `path` may name a file in a subdirectory. */
  contains(path: string): Promise<boolean>;
  /**
   * Writes a new file, then reads it back and passes the content to `verify`. If `verify` throws, the file is removed.
   * `file` may be in a subdirectory.
   */
  write(file: string, content: AsyncIterable<Uint8Array>, verify: VerifyContent): Promise<void>;
  /** Streams a file's content. Throws BackupError if the file does not exist. */
  read(file: string): AsyncIterable<Uint8Array>;
  remove(file: string): Promise<void>;
  /**
   * Deletes the partial files that interrupted writes left behind. A file is deleted only if `shouldRemove` returns
   * true for its name.
   */
  removeIncomplete?(shouldRemove: (file: string) => boolean): Promise<void>;
}

export interface StoredFile {
  readonly name: string;
  readonly bytes: number;
}

export type VerifyContent = (content: AsyncIterable<Uint8Array>) => Promise<void>;
