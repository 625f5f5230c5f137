/**
 * Lists a directory tree. It uses find(1), because find never follows a symbolic link, even if another process changes
 * the tree during the walk.
 */
import { createHash } from "node:crypto";
import { streamToolOutput } from "./tool_stream.ts";

/**
 * A file or directory in the tree. Its strings are decoded as latin1 (one character per byte), because file names need
 * not be valid UTF-8.
 */
export interface Entry {
  /** The relative path, which starts with ".". */
  readonly path: string;
  readonly isDirectory: boolean;
  /** Undefined unless the entry is a regular file. */
  readonly fileBytes: number | undefined;
  readonly inode: string;
  readonly hardLinkCount: number;
  /** The ctime in seconds, with a fraction. */
  readonly ctime: string;
  /** The metadata that a copy must preserve, as one string: type, size, mode, owner, mtime, link target and path. */
  readonly attributes: string;
}

export const digestBytes = 16;

export const digestOf = (text: string): string =>
  createHash("sha256").update(text, "latin1").digest().toString("latin1", 0, digestBytes);

const fieldsPerEntry = 3;
const format = "%y %D:%i %n %C@ %s %m:%U:%G:%Ts\\0%l\\0%p\\0";

/**
 * Yields the entries in batches, with parents before their children. It skips sockets, because they cannot be copied.
 */
export async function* listEntries(
  directory: string,
  { isLive }: { readonly isLive: boolean },
  signal: AbortSignal,
): AsyncGenerator<Entry[]> {
  // find exits with 1 if an entry vanishes. That is expected if the directory is still in use (`isLive`).
  const options = { directory, signal, toleratedExitCodes: isLive ? [1] : [] };
  let incompleteEntry = "";
  for await (const chunk of streamToolOutput("find", [".", "!", "-type", "s", "-printf", format], options)) {
    const fields = (incompleteEntry + Buffer.from(chunk).toString("latin1")).split("\0");
    const completeFieldCount = fields.length - 1 - ((fields.length - 1) % fieldsPerEntry);
    incompleteEntry = fields.slice(completeFieldCount).join("\0");
    const batch: Entry[] = [];
    for (let index = 0; index < completeFieldCount; index += fieldsPerEntry) {
      const [statFields = "", target = "", path = ""] = fields.slice(index, index + fieldsPerEntry);
      const [type, inode = "", links, ctime = "", size, metadata] = statFields.split(" ");
      const isDirectory = type === "d";
      const attributes = [type, isDirectory ? "" : size, metadata, target, path].join("\0");
      const fileBytes = type === "f" ? Number(size) : undefined;
      batch.push({ path, isDirectory, fileBytes, inode, hardLinkCount: Number(links), ctime, attributes });
    }
    yield batch;
  }
}
