import type { TarHeader } from "../lib/tar.ts";

/**
 * Access to the user's local files, for `wherry cp`. Supports modes, directories and links, and streams file contents
 * instead of holding them in memory.
 */
export interface LocalFiles {
  /** Returns the type of the path, following symbolic links, or undefined if it does not exist. */
  kindOf(path: string): Promise<"file" | "directory" | undefined>;
  /**
   * Yields a file, or a directory tree with each directory before its contents. Symbolic links are not followed, and
   * special files are skipped. If `shouldEnter` returns false for a directory, its contents are not read.
   */
  walk(path: string, shouldEnter?: (directory: string) => boolean): AsyncIterable<LocalEntry>;
  /** Replaces the file. */
  write(path: string, content: AsyncIterable<Uint8Array>, mode: number): Promise<void>;
  /** Creates a symbolic link, replacing any existing file or link. Throws if the path is a directory. */
  link(path: string, target: string): Promise<void>;
  /** Removes the path if it is a symbolic link, and does nothing otherwise. */
  removeLink(path: string): Promise<void>;
  /** Like `mkdir -p`. */
  makeDirectory(path: string): Promise<void>;
}

/** An entry yielded by `walk`. Its `path` is relative to the root of the walk, and "" is the root itself. */
export interface LocalEntry extends TarHeader {
  /** Reads the file's content. */
  read(): AsyncIterable<Uint8Array>;
}
