/** Finds out from an image's history and layers which files of its context were copied into it. */
import { posix } from "node:path";
import { Readable } from "node:stream";
import { createGunzip } from "node:zlib";
import { z } from "zod";
import { archivedImages, documentAt, scanArchive } from "../../../lib/images/archive.ts";
import { readTar } from "../../../lib/tar.ts";
import { matchesPart } from "../context/copy_sources.ts";
import { isEnvFileName, isPackageDirectory } from "../context/file_kinds.ts";
import { maxContextEntries, maxCopiedFiles } from "../protocol.ts";

const Config = z.object({
  history: z.array(z.object({ created_by: z.string().default(""), empty_layer: z.boolean().optional() })).default([]),
});

/** Returns paths in the context, with env files and those near the top first. Throws if the archive is damaged. */
export async function copiedFilesIn(archive: AsyncIterable<Uint8Array>): Promise<string[]> {
  // The manifest comes last, so every entry that may be a layer is listed.
  const listings = new Map<string, string[]>();
  const contents = await scanArchive(archive, async (path, content) => {
    listings.set(path, await listLayer(content));
  });
  const [{ config = "", layers = [] } = {}] = archivedImages(contents);
  const { history = [] } = documentAt(contents, config, Config) ?? {};
  if (history.length === 0 && layers.length > 0) throw new Error("the image has no history");
  const remainingLayers = [...layers];
  const copies: Copy[] = [];
  let workingDirectory = "/";
  for (const { created_by: instruction, empty_layer: isEmpty } of history) {
    const layer = isEmpty ? "" : (remainingLayers.shift() ?? "");
    const [keyword, ...words] = instruction
      .replace(/^.*#\(nop\)|# buildkit$/g, "")
      .trim()
      .split(/\s+/);
    const operands = words.filter((word) => !word.startsWith("--"));
    if (keyword === "WORKDIR") workingDirectory = posix.resolve(workingDirectory, operands.join(" "));
    if (keyword !== "COPY" && keyword !== "ADD") continue;
    const destination = posix.resolve(workingDirectory, operands.pop() ?? ".");
    const files = listings.get(contents.links.get(layer) ?? layer) ?? [];
    copies.push({ files, sources: operands, destination });
  }
  const found = new Set(copies.flatMap((copy) => contextPathsOf(copy, workingDirectory)));
  const rank = (path: string) => (isEnvFileName(path) ? 0 : path.split("/").length);
  return [...found].sort((a, b) => rank(a) - rank(b)).slice(0, maxCopiedFiles);
}

interface Copy {
  /** The absolute paths in the layer that one instruction has made. */
  readonly files: readonly string[];
  readonly sources: readonly string[];
  readonly destination: string;
}

/** Whether a copy from another stage seems to be the project's whole directory, and not only a build's output. */
function isOfProject({ sources, destination }: Copy, copied: readonly string[], appDirectory: string): boolean {
  if (copied.includes("Dockerfile") || copied.includes(".gitignore")) return true;
  const source = posix.resolve("/", sources[0] ?? "");
  if (source === "/" || isPackageDirectory(source)) return false;
  return source === appDirectory || (source === destination && posix.dirname(source) === "/");
}

/** `appDirectory` is the image's working directory. */
function contextPathsOf(copy: Copy, appDirectory: string): string[] {
  const { files, sources, destination } = copy;
  const copied = files.map((file) => posix.relative(destination, file)).filter((path) => !path.startsWith("../"));
  // The history does not show --from, but such a source is usually absolute. Docker's classic builder shows a digest.
  const isInContext = (source: string) => !/^(\/|\w+:|in$|<<)|\.(tar(\.\w+)?|tgz)$/.test(source);
  if (!sources.every(isInContext)) {
    const paths = copied.map((path) => path || posix.basename(destination));
    return isOfProject(copy, copied, appDirectory) ? paths : paths.filter((path) => /^\.env[^/]*$/.test(path));
  }
  const isFileOf = (source: string, path: string) => !path.includes("/") && matchesPart(posix.basename(source), path);
  const directories = sources.filter((source) => !/[*?[]/.test(source) && !copied.some((one) => isFileOf(source, one)));
  return copied.flatMap((path) => {
    if (path === "") return sources.map((source) => posix.normalize(source));
    const source = sources.find((one) => isFileOf(one, path));
    if (source !== undefined) return posix.join(posix.dirname(source), path);
    return directories.map((directory) => posix.join(directory, path));
  });
}

/** Returns no paths if the content is not a tar archive, plain or compressed with gzip. */
async function listLayer(content: AsyncIterable<Uint8Array>): Promise<string[]> {
  const chunks = content[Symbol.asyncIterator]();
  const head: Uint8Array[] = [];
  const readChunk = async () => (await chunks.next()).value as Uint8Array | undefined;
  while (Buffer.concat(head).length < 512) {
    const chunk = await readChunk();
    if (chunk === undefined) break;
    head.push(chunk);
  }
  const start = Buffer.concat(head);
  async function* all(): AsyncGenerator<Uint8Array> {
    for (let chunk: Uint8Array | undefined = start; chunk !== undefined; chunk = await readChunk()) yield chunk;
  }
  const isCompressed = start[0] === 0x1f && start[1] === 0x8b;
  const paths: string[] = [];
  if (isCompressed || start.subarray(257, 262).toString() === "ustar")
    for await (const { type, path } of readTar(isCompressed ? Readable.from(all()).compose(createGunzip()) : all()))
      if (
        type !== "directory" &&
        paths.length < maxContextEntries &&
        !/\/(\.git|node_modules)\/|\/\.wh\./.test(`/${path}`)
      )
        paths.push(posix.resolve("/", path));
  while ((await readChunk()) !== undefined);
  return paths;
}
