/**
 * Preserves the holes of sparse files in a restore. restic does not record holes, but it stores a long run of zeros as
 * repeated references to one all-zero blob. Counting those references shows which files have holes, and how large the
 * holes are.
 */

import { createHash } from "node:crypto";
import { chmod, chown, link, lstat } from "node:fs/promises";
import { basename, dirname } from "node:path";
import { z } from "zod";
import { realDisk } from "../../../../env/real/fs/disk.ts";
import { isolate } from "../../../../env/real/fs/isolation/isolate.ts";
import { runCommand } from "../../../../env/real/fs/mounts.ts";
import { ResticError } from "../../repository/restic.ts";

const zeroBlobBytes = 512 * 1024;
const blockBytes = 4096;
const zeroBlock = Buffer.alloc(blockBytes);

const files = isolate("sparseFiles", { chown, chmod, link, digHoles });
export const punchHoles = files.digHoles;

export const zeroBlobId = (): string => createHash("sha256").update(Buffer.alloc(zeroBlobBytes)).digest("hex");

export interface SparseFile {
  /** The file's path in the snapshot, starting with "/". */
  readonly path: string;
  /** The restic tree ID of the file's directory. */
  readonly tree: string;
  readonly holeBytes: number;
}

const BlobReference = z.object({ path: z.string(), parent_tree: z.string() });

/**
 * Parses the output of `restic find --json --blob` incrementally. The output is a single line that can be very long,
 * with one object per reference.
 */
export async function readSparseFiles(output: AsyncIterable<Uint8Array>): Promise<SparseFile[]> {
  const zeroBlobCounts = new Map<string, number>();
  const decoder = new TextDecoder();
  let unparsed = "";
  for await (const chunk of output) {
    unparsed += decoder.decode(chunk, { stream: true });
    let end = 0;
    for (const match of unparsed.matchAll(/"path":"(?:[^"\\]|\\.)*","parent_tree":"[0-9a-f]+"/g)) {
      zeroBlobCounts.set(match[0], (zeroBlobCounts.get(match[0]) ?? 0) + 1);
      end = match.index + match[0].length;
    }
    unparsed = unparsed.slice(end);
  }
  return [...zeroBlobCounts].map(([fields, count]) => {
    const { path, parent_tree: tree } = BlobReference.parse(JSON.parse(`{${fields}}`));
    return { path, tree, holeBytes: count * zeroBlobBytes };
  });
}

const TreeNode = z.object({
  name: z.string(),
  /** Go's FileMode. */
  mode: z.number().default(0),
  mtime: z.string(),
  uid: z.number(),
  gid: z.number(),
  size: z.number().default(0),
  inode: z.number().default(0),
  device_id: z.number().default(0),
  links: z.number().default(1),
  extended_attributes: z.array(z.unknown()).nullish(),
});

/** A file that is restored by streaming `restic dump`, with the paths of all its hard links. */
export interface StreamedFile {
  readonly paths: readonly string[];
  readonly node: z.infer<typeof TreeNode>;
  readonly holeBytes: number;
}

/**
 * A file is streamed only if its holes add up to at least this size, because each streamed file needs its own restic
 * process. The value is high enough to exclude PostgreSQL's 16 MiB WAL segments, of which a volume can have hundreds.
 */
const minStreamedHoleBytes = 16 * 1024 ** 2;

/**
 * Selects the files to write from the output of `restic dump` ("streaming"), instead of letting restic restore them.
 * restic 0.14 allocates every file in full, which may exceed the disk or the volume's quota. Files with large holes are
 * therefore streamed. Files with extended attributes are not, because streaming would lose the attributes.
 */
export async function chooseStreamedFiles(
  files: readonly SparseFile[],
  readTree: (id: string) => Promise<unknown>,
): Promise<StreamedFile[]> {
  const candidates: (SparseFile & Pick<StreamedFile, "node">)[] = [];
  const filesWithLargeHoles = files.filter(({ holeBytes }) => holeBytes >= minStreamedHoleBytes);
  for (const [tree, siblings] of Map.groupBy(filesWithLargeHoles, (file) => file.tree)) {
    const { nodes } = z.object({ nodes: z.array(z.looseObject({ name: z.string() })) }).parse(await readTree(tree));
    for (const file of siblings) {
      const { data: node } = TreeNode.safeParse(nodes.find(({ name }) => name === basename(file.path)));
      if (node !== undefined && !node.extended_attributes?.length) candidates.push({ ...file, node });
    }
  }
  const byInode = Map.groupBy(candidates, ({ node, path }) =>
    node.links > 1 ? `${node.device_id}:${node.inode}` : path,
  );
  return [...byInode.values()].flatMap(([first, ...others]) =>
    first === undefined ? [] : [{ ...first, paths: [first, ...others].map(({ path }) => path) }],
  );
}

/**
 * Creates the file and its hard links below the directory `target`. Blocks of zeros are not written, so they become
 * holes.
 */
export async function writeStreamedFile(
  target: string,
  { paths, node }: StreamedFile,
  content: AsyncIterable<Uint8Array>,
): Promise<void> {
  const [path = "", ...links] = paths.map((each) => target + each);
  for (const each of [path, ...links]) await realDisk.makeDirectory(dirname(each));
  const file = await realDisk.open(path, { create: "new" });
  try {
    let position = 0;
    for await (const chunk of content) {
      for (const [start, end] of dataRanges(chunk, position))
        await file.write(position + start, chunk.subarray(start, end));
      position += chunk.length;
    }
    if (position !== node.size)
      throw new ResticError("Damaged", `the repository has ${position} of the ${node.size} bytes of ${paths[0]}`);
    await file.truncate(position);
  } finally {
    await file.close();
  }
  // Go's FileMode stores the setuid, setgid and sticky flags in bits 23, 22 and 20.
  const modeIfBitSet = (bit: number, mode: number) => ((node.mode >>> bit) & 1) * mode;
  await files.chown(path, node.uid, node.gid);
  await files.chmod(
    path,
    (node.mode & 0o777) | modeIfBitSet(23, 0o4000) | modeIfBitSet(22, 0o2000) | modeIfBitSet(20, 0o1000),
  );
  await runCommand("touch", [`--date=${node.mtime}`, "--", path]);
  for (const other of links) await files.link(path, other);
}

/**
 * Returns the ranges of the chunk that hold non-zero data, aligned to file blocks. `position` is the chunk's offset in
 * the file.
 */
function dataRanges(chunk: Uint8Array, position: number): [start: number, end: number][] {
  const ranges: [number, number][] = [];
  for (let start = 0, end = 0; start < chunk.length; start = end) {
    end = Math.min(chunk.length, start + blockBytes - ((position + start) % blockBytes));
    if (zeroBlock.compare(chunk, start, end, 0, end - start) === 0) continue;
    const last = ranges.at(-1);
    if (last?.[1] === start) last[1] = end;
    else ranges.push([start, end]);
  }
  return ranges;
}

/**
 * Punches holes where restic has written blocks of zeros. Does nothing on a file system without sparse file support.
 */
async function digHoles(path: string): Promise<void> {
  // Ignore a missing file. If a file name is not valid UTF-8, restic prints an altered name, so `path` does not exist.
  const originalStats = await lstat(path, { bigint: true }).catch(() => undefined);
  if (originalStats === undefined || !originalStats.isFile()) return;
  await runCommand("fallocate", ["--dig-holes", "--", path]).catch(() => undefined);
  const time = `@${originalStats.mtimeNs / 1_000_000_000n}.${String(originalStats.mtimeNs % 1_000_000_000n).padStart(9, "0")}`;
  if (originalStats.mtimeNs >= 0n) await runCommand("touch", ["-m", `--date=${time}`, "--", path]);
}
