import type { TarHeader } from "../lib/tar.ts";

/**
 * The user's local files as an effect, for `wherry cp`. Supports modes, directories and links, and streams file
 * contents instead of holding them in memory.
 */
export interface LocalFiles {
  /** What is there; a symlink is what it leads to. */
  kindOf(path: string): Promise<"file" | "directory" | undefined>;
  /** The file, or the directory and all below it, each directory before what is in it. Links are not followed; other things are left out. */
  walk(path: string): AsyncIterable<LocalEntry>;
  /** Replaces the file. */
  write(path: string, content: AsyncIterable<Uint8Array>, mode: number): Promise<void>;
  /** Creates a symbolic link in place of any file or link. Rejects if a directory is there. */
  link(path: string, target: string): Promise<void>;
  /** Does nothing unless the path is a symbolic link. */
  removeLink(path: string): Promise<void>;
  /** And its parents; no error when it is there. */
  makeDirectory(path: string): Promise<void>;
}

export interface LocalEntry extends TarHeader {
  /** `path` is as seen from where the walk began: "" is that itself. */
  read(): AsyncIterable<Uint8Array>;
}
