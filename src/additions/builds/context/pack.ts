/** Selects the files of a build's contexts, and writes them as one tar archive. */
import { posix } from "node:path";
import type { LocalEntry } from "../../../env/local_files.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import { tarEnd, tarHeader, tarPadding } from "../../../lib/tar.ts";
import { buildFailedError, contextDirectory, maxContextBytes, maxContextEntries } from "../protocol.ts";
import { IgnoreRules } from "./dockerignore.ts";

export interface ContextFiles {
  /** The position of an additional context in the build's `contexts`. Absent for the main context. */
  readonly index?: number;
  /** The text of the `.dockerignore` that applies, or "". */
  readonly dockerignoreText: string;
  /**
   * Yields the entries like `LocalFiles.walk`. It may omit the contents of a directory for which `shouldEnter` returns
   * false.
   */
  walk(shouldEnter: (directory: string) => boolean): AsyncIterable<LocalEntry> | Iterable<LocalEntry>;
}

export interface PackedContext {
  readonly sizeBytes: number;
  readonly fileCount: number;
  /**
   * Reads the files and streams the tar archive. Throws BuildFailed if a file's size has changed since it was listed.
   */
  archive(): AsyncIterable<Uint8Array>;
}

/**
 * Lists the files to include, and returns an object that can stream them as an archive. No file is read yet. Throws
 * BuildFailed if the files are too many or too large.
 */
export async function packContext(contexts: readonly ContextFiles[]): Promise<PackedContext> {
  const entries: LocalEntry[] = [];
  let sizeBytes = tarEnd.length;
  for (const context of contexts)
    for await (const entry of includedEntries(context)) {
      const archiveEntry = { ...entry, path: posix.join(contextDirectory(context.index), entry.path) };
      if (entries.push(archiveEntry) > maxContextEntries) throw tooManyEntriesError();
      sizeBytes += tarHeader(archiveEntry).length + entry.size + tarPadding(entry.size).length;
    }
  if (sizeBytes > maxContextBytes)
    throw contextTooLargeError(` It has ${formatBytes(sizeBytes)}, ${describeLargestTopLevelEntry(entries)}.`);
  return {
    sizeBytes,
    fileCount: entries.filter(({ type }) => type !== "directory").length,
    archive: () => archiveOf(entries),
  };
}

const advice = "List the files that the build does not need in .dockerignore";

export const contextTooLargeError = (detail = ""): Error =>
  buildFailedError(
    "ContextTooLarge",
    `the context exceeds the limit of ${formatBytes(maxContextBytes)}.${detail} ${advice}`,
  );

export const tooManyEntriesError = (): Error =>
  buildFailedError("ContextTooLarge", `the context exceeds the limit of ${maxContextEntries} files. ${advice}`);

function describeLargestTopLevelEntry(entries: readonly LocalEntry[]): string {
  const sizes = [...Map.groupBy(entries, ({ path }) => path.split("/")[1] ?? "")].map(([name, group]) => ({
    name,
    bytes: group.reduce((sum, { size }) => sum + size, 0),
  }));
  const largest = sizes.reduce((a, b) => (b.bytes > a.bytes ? b : a));
  return `including ${formatBytes(largest.bytes)} in ${largest.name}`;
}

/**
 * Yields the entries that .dockerignore does not exclude. An excluded directory is still yielded if something below it
 * is included.
 */
export async function* includedEntries({ dockerignoreText, walk }: ContextFiles): AsyncGenerator<LocalEntry> {
  const rules = new IgnoreRules(dockerignoreText);
  const excludedDirectories = new Map<string, LocalEntry>();
  for await (const entry of walk((path) => path === "" || !rules.excludes(path) || rules.mayIncludeBelow(path))) {
    if (entry.path !== "" && rules.excludes(entry.path)) {
      if (entry.type === "directory") excludedDirectories.set(entry.path, entry);
      continue;
    }
    for (const { index } of entry.path.matchAll(/\//g)) {
      const parent = excludedDirectories.get(entry.path.slice(0, index));
      if (parent !== undefined && excludedDirectories.delete(parent.path)) yield parent;
    }
    yield { ...entry, modifiedAt: Math.max(0, entry.modifiedAt ?? 0) };
  }
}

async function* archiveOf(entries: readonly LocalEntry[]): AsyncGenerator<Uint8Array> {
  for (const entry of entries) {
    yield tarHeader(entry);
    if (entry.type !== "file") continue;
    let readBytes = 0;
    for await (const chunk of entry.read()) {
      readBytes += chunk.length;
      if (readBytes > entry.size) break;
      yield chunk;
    }
    if (readBytes !== entry.size) {
      const path = entry.path.slice(entry.path.indexOf("/") + 1);
      throw buildFailedError("InvalidContext", `the file ${path} changed after the build was started. Build again`);
    }
    yield tarPadding(entry.size);
  }
  yield tarEnd;
}
