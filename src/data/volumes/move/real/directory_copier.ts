/**
 * Copies a volume's directory in two passes with GNU tar and find: first everything, while the pods run, and then only
 * what has changed. ../DESIGN.md explains how changes are detected.
 */

import { rename, rmdir, unlink } from "node:fs/promises";
import { dirname } from "node:path";
import { isolate } from "../../../../env/real/fs/isolation/isolate.ts";
import { syncPath } from "../../../../env/real/fs/sync_path.ts";
import type { Baseline, DirectoryCopier } from "../directory_copier.ts";
import { digestBytes, digestOf, type Entry, listEntries } from "./directory_entries.ts";
import { patchFile } from "./patch_file.ts";
import { runTool, streamToolOutput } from "./tool_stream.ts";

const removeEntry = (directory: string, path: string, isDirectory: boolean) =>
  (isDirectory ? rmdir : unlink)(Buffer.concat([Buffer.from(`${directory}/`), bytesOf([path])]));
const files = isolate("directoryCopier", { patchFile, removeEntry, rename, syncPath });

/**
 * Options for both creating and extracting archives. `--xattrs` also preserves ACLs and file capabilities. The large
 * blocking factor reduces the number of system calls.
 */
const tarOptions = ["--file=-", "--numeric-owner", "--xattrs", "--xattrs-include=*", "--blocking-factor=128"];
const createOptions = ["--create", "--format=posix", "--sparse", ...tarOptions];
const extractOptions = [
  "--extract",
  "--same-owner",
  "--same-permissions",
  "--delay-directory-restore",
  "--read-full-records",
  // Read the input to its end, so that a stream that fails after the end-of-archive marker is still an error.
  "--ignore-zeros",
  ...tarOptions,
];

/**
 * If a file changed less than this long before the first pass, the second pass always copies it again. Timestamps are
 * coarse, so another write to that file might not change its ctime.
 */
const recentChangeWindowMs = 2000;

/** A smaller file is copied again faster than it is compared. The path must also be usable as an argument. */
const isWorthPatching = ({ fileBytes = 0, hardLinkCount, path }: Entry) =>
  fileBytes >= 8 << 20 && hardLinkCount === 1 && /^[ -~]+$/.test(path);

/** Returns a digest that changes whenever the entry is modified, replaced or renamed. */
const versionDigestOf = ({ inode, ctime, path }: Entry) => digestOf(`${inode} ${ctime} ${path}`);
/**
 * Returns a digest that is equal for an entry in the source and its up-to-date copy. `prune` deletes each copied entry
 * whose digest the source does not list. A directory's digest covers only its path, because the second pass sets the
 * attributes of all directories again.
 */
const comparisonDigestOf = (entry: Entry) => digestOf(entry.isDirectory ? entry.path : entry.attributes);
const bytesOf = (texts: readonly string[]) => Buffer.from(texts.join(""), "latin1");

const sync = (directory: string, signal: AbortSignal) => runTool("sync", ["-f", "."], { directory, signal });

async function largeFilesIn(directory: string, signal: AbortSignal): Promise<Entry[]> {
  const found: Entry[] = [];
  for await (const batch of listEntries(directory, { isLive: false }, signal))
    found.push(...batch.filter(isWorthPatching));
  return found;
}

async function recordBaseline(directory: string, signal: AbortSignal): Promise<Baseline> {
  const ctimeCutoffSeconds = (Date.now() - recentChangeWindowMs) / 1000;
  // Flush dirty pages first, so that later writes through mmap are detected. Such a write updates the ctime only if the
  // page was clean.
  await sync(directory, signal);
  const baselineVersions = new Set<string>();
  for await (const batch of listEntries(directory, { isLive: true }, signal))
    for (const entry of batch)
      if (Number(entry.ctime) < ctimeCutoffSeconds) baselineVersions.add(versionDigestOf(entry));

  // If one hard link to a file has changed, all of its links are sent again. tar preserves hard links only within one
  // archive, so they would otherwise become separate files.
  const changedHardLinkInodes = new Set<string>();
  const isChanged = (entry: Entry) =>
    changedHardLinkInodes.has(entry.inode) || !baselineVersions.has(versionDigestOf(entry));
  return {
    async patchLargeFiles(copy, signal) {
      // Both lists are of trees that nothing changes, so no parent of a listed path is a symbolic link.
      const [sources, copied] = await Promise.all([largeFilesIn(directory, signal), largeFilesIn(copy, signal)]);
      const copiedPaths = new Set(copied.map(({ path }) => path));
      for (const entry of sources.filter((one) => isChanged(one) && copiedPaths.has(one.path))) {
        const { path } = entry;
        await files.patchFile(`${directory}/${path}`, `${copy}/${path}`);
        const attributes = ["--attributes-only", "--preserve=mode,ownership,timestamps,xattr"];
        await runTool("cp", [...attributes, path, `${copy}/${path}`], { directory, signal });
        baselineVersions.add(versionDigestOf(entry));
      }
    },
    async *listUnchanged(signal) {
      for await (const batch of listEntries(directory, { isLive: false }, signal))
        for (const entry of batch)
          if (!entry.isDirectory && entry.hardLinkCount > 1 && isChanged(entry)) changedHardLinkInodes.add(entry.inode);
      for await (const batch of listEntries(directory, { isLive: false }, signal))
        yield bytesOf(batch.filter((entry) => entry.isDirectory || !isChanged(entry)).map(comparisonDigestOf));
    },
    archiveChanges(signal) {
      const input = (async function* () {
        for await (const batch of listEntries(directory, { isLive: false }, signal))
          yield bytesOf(batch.filter((entry) => entry.isDirectory || isChanged(entry)).map(({ path }) => `${path}\0`));
      })();
      const fileListOptions = ["--no-recursion", "--null", "--verbatim-files-from", "--no-unquote", "--files-from=-"];
      return streamToolOutput("tar", [...createOptions, ...fileListOptions], { directory, signal, input });
    },
  };
}

export const realDirectoryCopier: DirectoryCopier = {
  recordBaseline,
  sync,

  archive: (directory, { isLive }, signal) =>
    streamToolOutput("tar", [...createOptions, ...(isLive ? ["--ignore-failed-read"] : []), "."], {
      directory,
      signal,
      // tar exits with 1 if a file changes while it is read.
      toleratedExitCodes: isLive ? [1] : [],
    }),

  async summarize(directory, signal) {
    // XOR makes the digest independent of the order, which differs between file systems.
    const sum = Buffer.alloc(digestBytes);
    let entries = 0;
    for await (const batch of listEntries(directory, { isLive: false }, signal))
      for (const { attributes } of batch) {
        const digest = digestOf(attributes);
        for (let index = 0; index < digestBytes; index++) sum[index] = (sum[index] ?? 0) ^ digest.charCodeAt(index);
        entries++;
      }
    return { entries, digest: sum.toString("hex") };
  },

  extract: (directory, input, signal) => runTool("tar", extractOptions, { directory, signal, input }),

  async prune(directory, unchanged, signal) {
    const unchangedDigests = new Set<string>();
    let buffered = Buffer.alloc(0);
    for await (const chunk of unchanged)
      for (
        buffered = Buffer.concat([buffered, chunk]);
        buffered.length >= digestBytes;
        buffered = buffered.subarray(digestBytes)
      )
        unchangedDigests.add(buffered.toString("latin1", 0, digestBytes));
    const outdated: Pick<Entry, "path" | "isDirectory">[] = [];
    for await (const batch of listEntries(directory, { isLive: false }, signal))
      for (const entry of batch)
        if (!unchangedDigests.has(comparisonDigestOf(entry)))
          outdated.push({ path: entry.path, isDirectory: entry.isDirectory });
    for (const { path, isDirectory } of outdated.reverse()) {
      signal.throwIfAborted();
      await files.removeEntry(directory, path, isDirectory);
    }
  },

  async rename(from, to) {
    await files.rename(from, to);
    await files.syncPath(dirname(to));
  },
};
