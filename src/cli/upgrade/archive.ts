/** Finds and verifies release archives on this host, and uploads them. */
import { createHash } from "node:crypto";
import { z } from "zod";
import { type ArchiveInfo, archivePath, chunkBytes, Sha256 } from "../../cluster/upgrade/status.ts";
import { concatBytes } from "../../lib/bytes.ts";
import { checksumInList } from "../../lib/checksum_list.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { absolutePath } from "../path.ts";

export interface LocalArchive extends ArchiveInfo {
  readonly path: string;
}

/**
 * Streams a file, following symlinks. This does not use the `Disk` interface, because `Disk` cannot stream a file
 * without opening it for writing.
 */
async function* read(cli: Cli, path: string): AsyncGenerator<Uint8Array> {
  const directory = path.slice(0, path.lastIndexOf("/")) || "/";
  for await (const entry of cli.env.files.walk(path))
    yield* entry.type === "symlink" ? read(cli, absolutePath(directory, entry.target ?? "")) : entry.read();
}

/** Expands each directory argument to the release archives that it contains. File arguments are returned unchanged. */
export async function findArchives(cli: Cli, paths: readonly string[]): Promise<string[]> {
  const { files, disk, workingDirectory } = cli.env;
  const found: string[] = [];
  for (const file of paths) {
    if (file === "")
      throw new UsageError(
        'the archive path is empty: specify a file or directory. For the working directory, use "."',
      );
    const path = absolutePath(workingDirectory, file);
    if ((await files.kindOf(path)) !== "directory") {
      found.push(file);
      continue;
    }
    const matches = (await disk.list(path)).map((name) => /^wherry-(.+)-linux-\w+\.tar\.[gx]z$/.exec(name));
    const archives = matches.filter((match) => match !== null);
    const versions = [...new Set(archives.map(([, version]) => version))];
    if (versions.length === 0) throw new UsageError(`${file} contains no wherry-VERSION-linux-ARCH.tar.xz`);
    if (versions.length > 1)
      throw new UsageError(`${file} contains several versions (${versions.join(", ")}): specify the archives of one`);
    found.push(...archives.map(([name]) => `${path}/${name}`));
  }
  return found;
}

/**
 * Verifies the file's SHA-256 checksum against `expected`, or else against the SHA256SUMS file in the same directory.
 */
export async function verifyArchive(cli: Cli, file: string, expected: string | undefined): Promise<LocalArchive> {
  const path = absolutePath(cli.env.workingDirectory, file);
  if ((await cli.env.files.kindOf(path)) !== "file") throw new Error(`cannot read the archive ${file}: no such file`);
  const expectedChecksum = (expected ?? (await listedChecksum(cli, path))).toLowerCase();
  if (!Sha256.safeParse(expectedChecksum).success)
    throw new UsageError(`--sha256 must be 64 hexadecimal digits, not "${expectedChecksum}"`);
  const hash = createHash("sha256");
  let size = 0;
  for await (const chunk of read(cli, path)) {
    hash.update(chunk);
    size += chunk.length;
  }
  const sha256 = hash.digest("hex");
  if (sha256 !== expectedChecksum || size === 0)
    throw new Error(
      `${file} is damaged: its SHA-256 checksum is ${sha256}, not ${expectedChecksum}. Download it again`,
    );
  return { path, sha256, size };
}

async function listedChecksum({ env }: Cli, path: string): Promise<string> {
  const nameStart = path.lastIndexOf("/") + 1;
  const checksumFile = `${path.slice(0, nameStart)}SHA256SUMS`;
  const name = path.slice(nameStart);
  const text = (await env.disk.exists(checksumFile))
    ? new TextDecoder().decode(await env.disk.readFile(checksumFile))
    : "";
  const checksum = checksumInList(text, name);
  if (checksum !== undefined) return checksum;
  throw new UsageError(
    `cannot verify ${name}, because ${checksumFile} does not list it: download the release's SHA256SUMS, or pass --sha256`,
  );
}

/** Uploads the archives in order, and resolves to the name of the node that stores them. */
export async function uploadArchives(cli: Cli, archives: readonly LocalArchive[]): Promise<string> {
  let node: string | undefined;
  for (const [index, archive] of archives.entries()) node = await upload(cli, archive, node, archives.slice(0, index));
  return node ?? "";
}

async function upload(
  cli: Cli,
  archive: LocalArchive,
  storingNode: string | undefined,
  uploadedArchives: readonly LocalArchive[],
) {
  const { api } = await cli.session();
  const { path, sha256, size } = archive;
  // The server deletes all stored archives whose checksums are not in `keep`.
  const keep = uploadedArchives.map((uploaded) => uploaded.sha256);
  let node = storingNode;
  let offset = 0;
  const send = async (bytes: Uint8Array) => {
    const body = { sha256, size, offset, node, keep, data: Buffer.from(bytes).toString("base64") };
    ({ node } = z.object({ node: z.string() }).parse(await api.json({ method: "PUT", path: archivePath, body })));
    offset += bytes.length;
  };
  let pending: Uint8Array = new Uint8Array();
  for await (const chunk of read(cli, path))
    for (pending = concatBytes([pending, chunk]); pending.length >= chunkBytes; pending = pending.subarray(chunkBytes))
      await send(pending.subarray(0, chunkBytes));
  if (pending.length > 0) await send(pending);
  return node;
}
