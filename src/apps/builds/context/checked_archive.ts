/**
 * Validates an uploaded build context (a tar archive). The archive is also rewritten, so that `tar` later extracts
 * exactly the entries that were validated.
 */
import { posix } from "node:path";
import { describeError } from "../../../env/log.ts";
import { readTar, type StreamedTarEntry, tarEnd, tarHeader, tarPadding } from "../../../lib/tar.ts";
import { BuildFailed, buildFailedError, maxContextBytes, maxContextEntries } from "../protocol.ts";
import { blobHash, type InputsDigest } from "./inputs_digest.ts";
import { contextTooLargeError, tooManyEntriesError } from "./pack.ts";

const maxPathLength = 4000;
/** The limit for the sum of all path lengths. It bounds the memory that the check needs. */
const maxTotalPathLength = 30_000_000;
/** The latest time that fits into a tar header. */
const maxModifiedAt = 8 ** 11 - 1;

/**
 * Yields the rewritten archive. Throws BuildFailed if an entry breaks one of these rules:
 * - Its path must be unique.
 * - It must be one of the `roots`, or its parent must appear earlier in the archive as a directory.
 * The rules ensure that no entry is written through a symbolic link. Links may point anywhere, because BuildKit
 * resolves them inside the context.
 */
export async function* checkedArchive(
  archive: AsyncIterable<Uint8Array>,
  roots: readonly string[],
  inputs?: InputsDigest,
): AsyncGenerator<Uint8Array> {
  const typesByPath = new Map<string, StreamedTarEntry["type"]>();
  let totalBytes = 0;
  let totalPathLength = 0;
  try {
    for await (const entry of readTar(archive, { hardLinks: true })) {
      const { type, target = "", modifiedAt = 0 } = entry;
      const path = entry.path.replace(/\/$/, "");
      const problem = entryProblem({ ...entry, path }, typesByPath, roots);
      if (problem !== undefined)
        throw buildFailedError(
          "InvalidContext",
          `the context's entry ${JSON.stringify(path.slice(0, 200))} ${problem}`,
        );
      const size = type === "file" ? entry.size : 0;
      typesByPath.set(path, type);
      totalBytes += size;
      totalPathLength += path.length;
      if (totalBytes > maxContextBytes) throw contextTooLargeError();
      if (typesByPath.size > maxContextEntries || totalPathLength > maxTotalPathLength) throw tooManyEntriesError();
      const time = modifiedAt > 0 ? Math.min(modifiedAt, maxModifiedAt) : 0;
      const header = { path, type, size, target, mode: entry.mode & 0o7777, modifiedAt: time };
      yield tarHeader(header);
      const hash = blobHash(size);
      for await (const chunk of type === "file" ? entry.content : []) {
        hash.update(chunk);
        yield chunk;
      }
      inputs?.add(header, hash.digest("hex"));
      yield tarPadding(size);
    }
  } catch (error) {
    if (error instanceof BuildFailed) throw error;
    throw buildFailedError("InvalidContext", `the context is not a valid archive: ${describeError(error)}`);
  }
  const missing = roots.find((root) => !typesByPath.has(root));
  if (missing !== undefined) throw buildFailedError("InvalidContext", `the upload lacks the directory "${missing}"`);
  yield tarEnd;
}

function entryProblem(
  { path, type, size, target = "", isHardLink }: StreamedTarEntry,
  typesByPath: ReadonlyMap<string, StreamedTarEntry["type"]>,
  roots: readonly string[],
): string | undefined {
  if (isHardLink) return "is a hard link";
  if (size < 0) return "has a negative size";
  if ([path, target].some((text) => text.length > maxPathLength || text.includes("\0"))) return "has an invalid name";
  if (typesByPath.has(path)) return "appears twice";
  if (type === "directory" && roots.includes(path)) return undefined;
  const parentType = typesByPath.get(posix.dirname(path));
  if (parentType === "symlink") return "is below a symbolic link";
  const isPlainPath = path.split("/").every((name) => !["", ".", ".."].includes(name));
  return isPlainPath && parentType === "directory" ? undefined : "is outside the context's directories";
}
