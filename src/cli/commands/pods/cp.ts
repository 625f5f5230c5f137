import { Command } from "@commander-js/extra-typings";
import { bodyChunks } from "../../../env/http.ts";
import type { LocalFiles } from "../../../env/local_files.ts";
import type { Terminal } from "../../../env/terminal.ts";
import { readTar, type StreamedTarEntry, TruncatedArchive, tarEnd, tarHeader, tarPadding } from "../../../lib/tar.ts";
import type { Cli } from "../../cli.ts";
import { ExitError, UsageError } from "../../errors.ts";
import { absolutePath, baseName, directoryOf, isOnDrive } from "../../path.ts";
import { type StreamFlags, streamPod } from "../../streams/pod_stream.ts";

interface Location {
  readonly namespace: string | undefined;
  /** Undefined for a local path. */
  readonly pod: string | undefined;
  readonly path: string;
}

interface Flags {
  readonly container?: string | undefined;
  /**
   * If true, copied files keep their ownership and permissions. If false, they get the container user's ownership and
   * umask.
   */
  readonly preserve: boolean;
  /** If true, copy a directory's contents into the destination, instead of the directory itself. */
  readonly copiesContents?: boolean | undefined;
}

export function define(cli: Cli) {
  return new Command()
    .description("Copy files and directories to and from a container. The container must have tar")
    .argument("[from]", "Source: PATH, POD:PATH or NAMESPACE/POD:PATH")
    .argument("[to]", "Destination, in the same format. Exactly one of the two must be in a pod")
    .option("-c, --container <name>", "Container name (default: the first container)")
    .option("--no-preserve", "Do not preserve permissions and ownership when copying into a container")
    .addHelpText("after", "\nExample:\n  wherry cp web:/etc/nginx/nginx.conf nginx.conf")
    .action(async (source, destination, flags) => {
      if (source === undefined || destination === undefined)
        throw new UsageError("source and destination are required");
      const from = parseLocation(cli, source);
      const to = parseLocation(cli, destination);
      if (from.path === "" || to.path === "") throw new UsageError("filepath can not be empty");
      if (from.pod === undefined && to.pod === undefined)
        throw new UsageError("one of src or dest must be a remote file specification");
      if (from.pod !== undefined && to.pod !== undefined)
        throw new UsageError("one of src or dest must be a local file specification");
      if (to.pod !== undefined) await copyIn(cli, from.path, { ...to, pod: to.pod }, flags);
      else if (from.pod !== undefined)
        await copyOut(cli, { ...from, pod: from.pod }, flags, (entries) => unpackEntries(cli, entries, to.path));
    });
}

function parseLocation({ env }: Cli, text: string): Location {
  const colon = text.indexOf(":");
  if (colon < 0 || isOnDrive(env.workingDirectory, text)) return { namespace: undefined, pod: undefined, path: text };
  const [first = "", second, ...more] = text.slice(0, colon).split("/");
  // A path that starts with "./" or "../" is local, even if it contains a colon.
  if (first === "." || first === "..") return { namespace: undefined, pod: undefined, path: text };
  const pod = second ?? first;
  if (pod === "" || first === "" || more.length > 0)
    throw new UsageError("filespec must match the canonical format: [[namespace/]pod:]file/path");
  return { namespace: second === undefined ? undefined : first, pod, path: text.slice(colon + 1) };
}

type PodLocation = Location & { readonly pod: string };

export async function copyIn(
  cli: Cli,
  source: string,
  { namespace, pod, path }: PodLocation,
  flags: Flags,
): Promise<void> {
  const { files, terminal, workingDirectory } = cli.env;
  const from = absolutePath(workingDirectory, source);
  if ((await files.kindOf(from)) === undefined) throw new Error(`${source} doesn't exist in local filesystem`);
  const containerFlags = { container: flags.container, namespace };
  const isDirectory = await streamPod(cli, "exec", pod, { ...containerFlags, quiet: true }, ["test", "-d", path]).then(
    () => true,
    (error: unknown) => {
      if (error instanceof ExitError) return false;
      throw error;
    },
  );
  const to =
    isDirectory && !flags.copiesContents
      ? `${path.replace(/\/+$/, "")}/${baseName(from)}`
      : path.replace(/(?<=.)\/+$/, "");
  let failure: unknown;
  async function* archive(): AsyncGenerator<Uint8Array> {
    try {
      for await (const { read, ...entry } of files.walk(from)) {
        yield tarHeader({ ...entry, path: [baseName(to), entry.path].filter((part) => part !== "").join("/") });
        if (entry.type !== "file") continue;
        let remaining = entry.size;
        for await (const chunk of read()) {
          // If the file has grown, truncate it to the size in its tar header.
          yield chunk.subarray(0, remaining);
          remaining -= Math.min(remaining, chunk.length);
        }
        if (remaining > 0) throw new Error(`${source} shrank while it was being read`);
        yield tarPadding(entry.size);
      }
      yield tarEnd;
    } catch (error) {
      // Save the error and end the stream normally. That closes tar's standard input, so tar exits. The error is
      // rethrown below.
      failure = error;
    }
  }
  const directoryArgs = to.includes("/") ? ["-C", to.slice(0, Math.max(1, to.lastIndexOf("/")))] : [];
  const preserveArgs = flags.preserve ? [] : ["--no-same-permissions", "--no-same-owner"];
  const tarCommand = ["tar", ...preserveArgs, "-xmf", "-", ...directoryArgs];
  await runTar(cli, pod, { ...containerFlags, stdin: true }, tarCommand, { ...terminal, input: archive }).catch(
    (error: unknown) => {
      throw failure ?? error;
    },
  );
  if (failure !== undefined) throw failure;
}

/**
 * An archive entry. `relativeParts` is its path relative to the copied directory, split at "/". It never contains "..".
 */
export type CopiedEntry = StreamedTarEntry & {
  readonly relativeParts: readonly string[];
  /** The `relativeParts` of the earlier entry that this entry links to. Set only for hard links. */
  readonly hardLinkTarget?: readonly string[];
};

/**
 * Yields the content of an archive entry. For a hard link, reads the linked file, which has already been extracted
 * below `root`.
 */
export async function* contentOf(
  files: LocalFiles,
  { content, hardLinkTarget }: CopiedEntry,
  root: string,
): AsyncGenerator<Uint8Array> {
  if (hardLinkTarget === undefined) return yield* content;
  const path = [root, ...hardLinkTarget].join("/");
  for await (const { type, read } of files.walk(path)) {
    if (type === "file") return yield* read();
    break;
  }
  throw new Error(`cannot copy a hard link, because ${path} is no longer a file`);
}

export async function copyOut(
  cli: Cli,
  { namespace, pod, path }: PodLocation,
  flags: Flags,
  unpack: (entries: AsyncIterable<CopiedEntry>) => Promise<void>,
): Promise<void> {
  const { terminal } = cli.env;
  const archive = new TransformStream<Uint8Array, Uint8Array>();
  const writer = archive.writable.getWriter();
  const tarFinished = runTar(cli, pod, { container: flags.container, namespace }, ["tar", "cf", "-", path], {
    ...terminal,
    write: (bytes) => writer.write(typeof bytes === "string" ? new TextEncoder().encode(bytes) : bytes),
  }).finally(() => writer.close().catch(() => undefined));
  // Suppress the unhandled rejection for now. If tar fails, its error is thrown below, after the entries received so
  // far have been written.
  tarFinished.catch(() => undefined);
  try {
    await unpack(entriesWithin(bodyChunks(archive.readable), path));
  } catch (error) {
    // If the archive is truncated, tar's own error is more useful.
    if (error instanceof TruncatedArchive) await tarFinished;
    throw error;
  }
  await tarFinished;
}

/**
 * Runs tar in the container, and throws if it fails. Also prints an explanation if the container has no usable tar
 * (exit code 126 or 127).
 */
export async function runTar(
  cli: Cli,
  pod: string,
  flags: StreamFlags,
  command: readonly string[],
  terminal: Terminal,
): Promise<void> {
  try {
    await streamPod(cli, "exec", pod, flags, command, terminal);
  } catch (error) {
    if (error instanceof ExitError && (error.code === 126 || error.code === 127))
      await cli.warn("error: wherry cp requires tar in the container, but this container does not have it");
    throw error;
  }
}

export async function* entriesWithin(archive: AsyncIterable<Uint8Array>, path: string): AsyncGenerator<CopiedEntry> {
  const rootParts = path.split("/").filter((part) => part !== "" && part !== ".");
  const partsOf = (text: string) => text.split("/").filter((part) => part !== "" && part !== ".");
  const previousEntries = new Map<string, Pick<CopiedEntry, "type" | "target" | "relativeParts">>();
  for await (const entry of readTar(archive, { hardLinks: true })) {
    const parts = partsOf(entry.path);
    const relativeParts = parts.slice(rootParts.length);
    // The container is untrusted: reject entries outside the requested path.
    if (rootParts.some((part, index) => parts[index] !== part) || relativeParts.includes(".."))
      throw new Error(`tar contents corrupted: "${entry.path}" is not within ${path}`);
    previousEntries.delete(parts.join("/"));
    let copied: CopiedEntry = { ...entry, relativeParts };
    if (entry.isHardLink) {
      const linkedEntry = previousEntries.get(partsOf(entry.target ?? "").join("/"));
      if (linkedEntry === undefined || linkedEntry.type === "directory")
        throw new Error(
          `tar contents corrupted: "${entry.path}" links to "${entry.target}", which is not a copied file`,
        );
      copied = {
        ...copied,
        type: linkedEntry.type,
        target: linkedEntry.target ?? "",
        hardLinkTarget: linkedEntry.relativeParts,
      };
    }
    previousEntries.set(parts.join("/"), { type: copied.type, target: copied.target ?? "", relativeParts });
    yield copied;
  }
}

/** Extracts archive entries to the local path `destination`. Skips symbolic links, as kubectl does. */
async function unpackEntries(cli: Cli, entries: AsyncIterable<CopiedEntry>, destination: string): Promise<void> {
  const { files, workingDirectory } = cli.env;
  const to = absolutePath(workingDirectory, destination);
  for await (const entry of entries) {
    const { relativeParts } = entry;
    const target = [to, ...relativeParts].join("/");
    if (entry.type === "symlink")
      await cli.warn(`warning: skipping symlink: "${[destination, ...relativeParts].join("/")}" -> "${entry.target}"`);
    else if (entry.type === "directory") await files.makeDirectory(target);
    else {
      if ((await files.kindOf(target)) === "directory") throw new Error(`open ${destination}: is a directory`);
      await files.makeDirectory(directoryOf(target));
      await files.write(target, contentOf(files, entry, to), entry.mode & 0o777);
    }
  }
}
