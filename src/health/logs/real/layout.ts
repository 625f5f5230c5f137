/** The paths of a node's logs, and its index. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fieldOf } from "../../../lib/record.ts";
import type { ArchiveIndex } from "../archive_index.ts";
import type { ContainerOrigin } from "../node_logs.ts";

export interface LogPaths {
  /** DATA-DIR/app-logs. */
  readonly directory: string;
  readonly requestsDirectory: string;
}

/** `spool/NAMESPACE_ID` has this file, and links to the container's log files. */
export const sourceFileName = "source.json";
export interface SourceFile extends ContainerOrigin {
  /** The file that Docker writes to. */
  readonly path: string;
}

/** A container's ID as a source is the name of its directory in the spool. */
export const requestSourceId = (directoryName: string) => `requests/${directoryName}`;

export function requestStreamOf(directoryName: string): { readonly namespace: string; readonly app: string } {
  const [namespace = "", app = ""] = directoryName.split(/_(.*)/);
  return { namespace, app };
}

export const spoolOf = ({ directory }: LogPaths) => join(directory, "spool");
export const archiveOf = ({ directory }: LogPaths) => join(directory, "archive");
export const indexPathOf = ({ directory }: LogPaths) => join(directory, "index.json");

export const hasCode = (error: unknown, ...codes: readonly string[]) => codes.includes(String(fieldOf(error, "code")));

export function unlessMissing<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (hasCode(error, "ENOENT")) return undefined;
    throw error;
  }
}

export const listDirectory = (path: string): string[] => unlessMissing(() => readdirSync(path).sort()) ?? [];

export const readIndexText = (paths: LogPaths) => unlessMissing(() => readFileSync(indexPathOf(paths), "utf8"));

export function parseIndex(text: string | undefined): ArchiveIndex {
  if (text === undefined) return { version: 1, nextNumber: 1, files: [], gaps: [], positions: {} };
  // Safe cast: only the archiver writes the index, and it replaces it atomically.
  const index = JSON.parse(text) as ArchiveIndex;
  if (index.version !== 1) throw new Error("a later release of Wherry has written the index of the logs");
  return index;
}
