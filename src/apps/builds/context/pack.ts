/** Selects the files of a build's contexts, and writes them as one tar archive. */
import { posix } from "node:path";
import type { LocalEntry } from "../../../env/local_files.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import { tarEnd, tarHeader, tarPadding } from "../../../lib/tar.ts";
import { restoreDirectoryName } from "../../../wherry_api/storage/host_paths.ts";
import { type BuildSpec, buildFailedError, contextDirectory, maxContextBytes, maxContextEntries } from "../protocol.ts";
import { IgnoreRules } from "./dockerignore.ts";
import { blobHash, InputsDigest } from "./inputs_digest.ts";

export interface ContextEntry extends LocalEntry {
  /** Git's hash of a file's content, if it is known. */
  readonly blobId?: string;
}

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
  /** Reads the files and streams the tar archive. Throws BuildFailed if a large file has shrunk since it was listed. */
  archive(): AsyncIterable<Uint8Array>;
  /** Returns the digest that a node computes for this build. Reads the files that have no `blobId`. */
  inputsDigest(spec: BuildSpec): Promise<string>;
}

/**
 * Lists the files to include, and returns an object that can stream them as an archive. No file is read yet. Throws
 * BuildFailed if the files are too many or too large.
 */
export async function packContext(contexts: readonly ContextFiles[]): Promise<PackedContext> {
  const entries: ContextEntry[] = [];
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
    inputsDigest: (spec) => inputsDigestOf(entries, spec),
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
 * is included. The work directory of a restore is always left out, because it holds the app's replaced data.
 */
export async function* includedEntries({ dockerignoreText, walk }: ContextFiles): AsyncGenerator<LocalEntry> {
  const rules = new IgnoreRules(dockerignoreText);
  const excludedDirectories = new Map<string, LocalEntry>();
  const isRestoreData = (path: string) => `/${path}/`.includes(`/${restoreDirectoryName}/`);
  const shouldEnter = (path: string) =>
    path === "" || (!isRestoreData(path) && (!rules.excludes(path) || rules.mayIncludeBelow(path)));
  for await (const entry of walk(shouldEnter)) {
    if (isRestoreData(entry.path)) continue;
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

/** Returns the first work directory of a restore that .dockerignore lets into the context. */
export async function findRestoreData({ dockerignoreText, walk }: ContextFiles): Promise<string | undefined> {
  const rules = new IgnoreRules(dockerignoreText);
  for await (const { path } of walk((each) => each === "" || !rules.excludes(each) || rules.mayIncludeBelow(each)))
    if (`/${path}`.endsWith(`/${restoreDirectoryName}`) && !rules.excludes(path)) return path;
  return undefined;
}

async function inputsDigestOf(entries: readonly ContextEntry[], spec: BuildSpec): Promise<string> {
  const digest = new InputsDigest();
  for (const entry of entries) {
    // A repository that uses SHA-256 has longer IDs.
    const knownId = entry.blobId?.length === 40 ? entry.blobId : undefined;
    const hash = blobHash(entry.size);
    if (entry.type === "file" && knownId === undefined) for await (const chunk of entry.read()) hash.update(chunk);
    digest.add(entry, knownId ?? hash.digest("hex"));
  }
  return digest.of(spec);
}

export async function* archiveOf(entries: readonly LocalEntry[]): AsyncGenerator<Uint8Array> {
  for (const entry of entries)
    if (entry.type === "file") yield* fileArchive(entry);
    else yield tarHeader(entry);
  yield tarEnd;
}

const maxBufferedBytes = 4 * 2 ** 20;

/**
 * A file may change after it was listed, as a log does. A small file is sent as it is now. A large file is cut off at
 * the size that was listed, because its header is sent before its end is read.
 */
async function* fileArchive(entry: LocalEntry): AsyncGenerator<Uint8Array> {
  const buffered: Uint8Array[] = [];
  let readBytes = 0;
  let size: number | undefined;
  for await (const chunk of entry.read()) {
    buffered.push(chunk.subarray(0, size === undefined ? undefined : size - readBytes));
    readBytes += chunk.length;
    if (size === undefined && readBytes > maxBufferedBytes) {
      size = Math.max(entry.size, readBytes);
      yield tarHeader({ ...entry, size });
    }
    if (size === undefined) continue;
    yield* buffered.splice(0);
    if (readBytes >= size) break;
  }
  if (size === undefined) yield* [tarHeader({ ...entry, size: readBytes }), ...buffered];
  else if (readBytes < size) {
    const path = entry.path.slice(entry.path.indexOf("/") + 1);
    throw buildFailedError("InvalidContext", `the file ${path} shrank during the upload. Build again. ${advice}`);
  }
  yield tarPadding(size ?? readBytes);
}
