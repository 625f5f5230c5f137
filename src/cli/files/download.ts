/** `wherry files --to`. A container chooses the names, so only new files in a new directory are written. */
import { createHash } from "node:crypto";
import { gapText, visibleText } from "../../apps/check/outside_data/advice.ts";
import { deserializeError } from "../../cluster/rpc/wire.ts";
import { rfc3339 } from "../../env/clock.ts";
import type { Disk } from "../../env/disk.ts";
import { describeError } from "../../env/log.ts";
import { readTar, type StreamedTarEntry } from "../../lib/tar.ts";
import { downloadedData } from "../../protocols/download_frames.ts";
import { type FileSet, type FilesGap, isDataFile } from "../../wherry_api/storage/app_files.ts";
import { type FilesTarget, filesRequest } from "../../wherry_api/storage/app_files_api.ts";
import type { Cli } from "../cli.ts";
import { absolutePath, directoryOf } from "../path.ts";
import { sizeText } from "./listing.ts";
import { rethrowPlainly } from "./select.ts";

/** Sorts by service and time, such as "web_2027-01-05T035350Z_0123456789ab_saved". */
const copyNameOf = ({ service, startedMs, id, state }: FileSet) =>
  [service, rfc3339(startedMs), id, state === "running" ? state : "saved"].join("_").replace(/[^\w-]/g, "");

/** Never replaces a file, as one would on a file system that ignores case. Only its owner can read it. */
async function writeEntry(disk: Disk, directory: string, { path, type, content }: StreamedTarEntry) {
  if (type !== "file" || path.split("/").some((part) => /^\.{0,2}$/.test(part))) throw new Error("it is not allowed");
  await disk.makeDirectory(directoryOf(`${directory}/${path}`));
  const file = await disk.open(`${directory}/${path}`, { create: "new" });
  try {
    const hash = createHash("sha256");
    let bytes = 0;
    for await (const chunk of content) {
      await file.write(bytes, chunk);
      hash.update(chunk);
      bytes += chunk.length;
    }
    return { bytes, digest: hash.digest("hex") };
  } finally {
    await file.close();
  }
}

/** Whether the gap leaves data out of a copy. A running container's file can be too large to be listed. */
const isMissingFromCopy = ({ state, isPutBack }: FileSet, { isData, isForecast, reason }: FilesGap) =>
  !isForecast && !isPutBack && (isData || (state === "running" && reason === "size"));

/** Returns the written files, and why others are missing. */
async function downloadSet(cli: Cli, target: FilesTarget, set: FileSet, directory: string) {
  const { node, id, state, gaps, files = [] } = set;
  const { api } = await cli.session();
  const written = new Map<string, Awaited<ReturnType<typeof writeEntry>>>();
  const problems = gaps.filter((gap) => isMissingFromCopy(set, gap)).map(gapText);
  try {
    const frames = await api.stream(filesRequest("read", target, { node, id })).catch(rethrowPlainly);
    const archive = downloadedData(frames, (error) =>
      error ? deserializeError(error) : new Error("the connection was lost"),
    );
    for await (const entry of readTar(archive))
      await writeEntry(cli.env.disk, directory, entry).then(
        (file) => written.set(`/${entry.path}`, file),
        (error: unknown) => problems.push(`cannot write ${entry.path}: ${describeError(error)}`),
      );
  } catch (error) {
    problems.push(describeError(error));
  }
  for (const file of files) {
    const { path, digest, journalOf } = file;
    const copy = written.get(path);
    // A running app deletes its journals and its other files as it likes.
    const isRequired = state !== "running" || (isDataFile(file) && journalOf === undefined);
    if (copy === undefined ? isRequired : (digest ?? copy.digest) !== copy.digest)
      problems.push(`${path} is ${copy === undefined ? "missing" : "damaged"}`);
  }
  return { written: [...written.values()], problems };
}

/** Returns whether every copy is complete. An incomplete copy's name says so. */
export async function downloadFiles(
  cli: Cli,
  target: FilesTarget,
  all: readonly FileSet[],
  to: string,
): Promise<boolean> {
  const { disk, workingDirectory, random } = cli.env;
  const directory = absolutePath(workingDirectory, to);
  const sets = all.filter(({ files }) => files?.length);
  const refuse = () => Promise.reject(new Error(`--to ${to} must be a directory that you may create or write to`));
  if (sets.length > 0) await disk.makeDirectory(directory).catch(refuse);
  const present = sets.length > 0 ? await disk.list(directory) : [];
  const taken = sets.map(copyNameOf).find((name) => present.includes(name));
  if (taken !== undefined)
    throw new Error(`nothing was written, because ${to}/${taken} exists. Name another directory`);
  let isComplete = true;
  for (const set of sets) {
    // Nobody can prepare a link under this name.
    const partial = `${copyNameOf(set)}.incomplete-${random.bytes(6).toHex()}`;
    await disk.makeDirectory(`${directory}/${partial}`);
    const { written, problems } = await downloadSet(cli, target, set, `${directory}/${partial}`);
    const name = problems.length === 0 ? copyNameOf(set) : partial;
    if (name !== partial) await disk.rename(`${directory}/${partial}`, `${directory}/${name}`);
    await cli.print(`${to.replace(/\/+$/, "")}/${name}: ${sizeText(written)}`);
    for (const problem of problems.slice(0, 5)) await cli.warn(`error: ${visibleText(problem)}`);
    if (problems.length > 5) await cli.warn(`error: and ${problems.length - 5} more`);
    isComplete &&= problems.length === 0;
  }
  for (const set of all)
    for (const gap of set.gaps) {
      const isMissing = isMissingFromCopy(set, gap);
      if (isMissing && sets.includes(set)) continue;
      await cli.warn(`${isMissing ? "error" : "warning"}: container ${set.id}: ${gapText(gap)}`);
      isComplete &&= !isMissing;
    }
  const withDatabase = sets.filter(({ files }) => files?.some(({ kind }) => kind === "database"));
  if (withDatabase.some(({ state }) => state === "running"))
    await cli.warn(
      "note: a running container's database may have changed during the copy. For a consistent copy, stop the app first",
    );
  if (withDatabase.length > 1)
    await cli.warn("note: several containers have a database. After a restart, the newest one may be empty");
  return isComplete;
}
