/** Stores the contents of saved files, each once, under its SHA-256. */
import { createHash } from "node:crypto";
import { type Disk, DiskError, type DiskFile } from "../../../env/disk.ts";
import { type LayerFile, mapInBatches } from "./layers.ts";
import { makeDurableDirectory } from "./records.ts";

export async function digestOf(chunks: AsyncIterable<Uint8Array>): Promise<string> {
  const hash = createHash("sha256");
  for await (const chunk of chunks) hash.update(chunk);
  return hash.digest("hex");
}

export interface Content {
  /** Without it, the content is read to compute it. */
  readonly digest?: string | undefined;
  read(): AsyncIterable<Uint8Array>;
}

/** A content of one chunk is read only once. */
async function hashed({ digest, read }: Content) {
  if (digest !== undefined) return { digest, chunks: read() };
  const hash = createHash("sha256");
  let last: Uint8Array = new Uint8Array();
  let count = 0;
  for await (last of read()) {
    hash.update(last);
    count++;
  }
  return { digest: hash.digest("hex"), chunks: count > 1 ? read() : [last] };
}

async function write(file: DiskFile, chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Promise<void> {
  let offset = 0;
  for await (const chunk of chunks) {
    // A sparse file keeps its holes.
    if (chunk.some((byte) => byte !== 0)) await file.write(offset, chunk);
    else await file.truncate(offset + chunk.length);
    offset += chunk.length;
  }
}

export class Objects {
  readonly #disk: Disk;
  readonly directory: string;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.directory = directory;
  }

  /**
   * Stores the contents, and returns their digests. They are durable on return, and their names after `sync`. Only one
   * call may run at a time. An existing object is reused only if it is among `complete`, because a crash may have cut
   * any other short.
   */
  async put(contents: readonly Content[], complete: Pick<ReadonlySet<string>, "has">): Promise<string[]> {
    await makeDurableDirectory(this.#disk, this.directory);
    const seen = new Set<string>();
    const created = new Map<string, DiskFile>();
    const putOne = async (content: Content) => {
      const { digest, chunks } = await hashed(content);
      if (seen.has(digest)) return digest;
      seen.add(digest);
      const path = `${this.directory}/${digest}`;
      if (complete.has(digest) && (await this.#disk.exists(path))) return digest;
      const file = await this.#create(path);
      created.set(path, file);
      await write(file, chunks);
      return digest;
    };
    try {
      const digests = await mapInBatches(contents, putOne);
      const isSynced = await this.#disk.trySyncTogether?.([...created.keys()]);
      if (!isSynced) for (const file of created.values()) await file.sync();
      return digests;
    } catch (error) {
      for (const path of created.keys()) await this.#disk.remove(path);
      throw error;
    } finally {
      await mapInBatches([...created.values()], (file) => file.close());
    }
  }

  async #create(path: string): Promise<DiskFile> {
    try {
      return await this.#disk.open(path, { create: "new" });
    } catch (error) {
      if (!(error instanceof DiskError && error.code === "EEXIST")) throw error;
      await this.#disk.remove(path);
      return this.#disk.open(path, { create: "new" });
    }
  }

  async sync(): Promise<void> {
    if (await this.#disk.exists(this.directory)) await this.#disk.syncDirectory(this.directory);
  }

  async open(digest: string): Promise<LayerFile> {
    const file = await this.#disk.open(`${this.directory}/${digest}`, { readOnly: true });
    return { bytes: await file.size(), read: (offset, length) => file.read(offset, length), close: () => file.close() };
  }

  /** Deletes every other object, and what an interrupted `put` has left. */
  async retainOnly(digests: Pick<ReadonlySet<string>, "has">): Promise<void> {
    for (const name of (await this.#disk.exists(this.directory)) ? await this.#disk.list(this.directory) : [])
      if (!digests.has(name)) await this.#disk.remove(`${this.directory}/${name}`);
  }
}
