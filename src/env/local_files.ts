import type { TarHeader } from "../lib/tar.ts";

/**
 * The user's local files as an effect, for `wherry cp`. Supports modes, directories and links, and streams file
 * contents instead of holding them in memory.
 */
export interface LocalFiles {
  /** Follows symbolic links. Returns undefined if the path does not exist. */
  kindOf(path: string): Promise<"file" | "directory" | undefined>;
  /**
   * Yields a file, or a directory tree with each directory before its contents. Symbolic links are not followed, and
   * special files are skipped.
   */
  walk(path: string): AsyncIterable<LocalEntry>;
  /** Replaces the file. */
  write(path: string, content: AsyncIterable<Uint8Array>, mode: number): Promise<void>;
  /** Creates a symbolic link in place of any file or link. Rejects if a directory is there. */
  link(path: string, target: string): Promise<void>;
  /** Does nothing unless the path is a symbolic link. */
  removeLink(path: string): Promise<void>;
  /** Like `mkdir -p`. */
  makeDirectory(path: string): Promise<void>;
}

export interface LocalEntry extends TarHeader {
  /** Reads the file's content. The entry's `path` is relative to the root of the walk, and "" is the root itself. */
  read(): AsyncIterable<Uint8Array>;
}
