/** Stores the contents of saved files, each once, under its SHA-256. */
import { createHash } from "node:crypto";
import type { Disk } from "../../../env/disk.ts";
import type { LayerFile } from "./layers.ts";
import { makeDurableDirectory } from "./records.ts";

export async function digestOf(chunks: AsyncIterable<Uint8Array>): Promise<string> {
  const hash = createHash("sha256");
  for await (const chunk of chunks) hash.update(chunk);
  return hash.digest("hex");
}

export class Objects {
  readonly #disk: Disk;
  readonly directory: string;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.directory = directory;
  }

  /** The content is durable on return, and its name after `sync`. Only one call may run at a time. */
  async put(digest: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    if (await this.#disk.exists(`${this.directory}/${digest}`)) return;
    const temporary = `${this.directory}/incoming`;
    await makeDurableDirectory(this.#disk, this.directory);
    await this.#disk.remove(temporary);
    const file = await this.#disk.open(temporary, { create: "new" });
    try {
      let offset = 0;
      for await (const chunk of chunks) {
        // A sparse file keeps its holes.
        if (chunk.some((byte) => byte !== 0)) await file.write(offset, chunk);
        else await file.truncate(offset + chunk.length);
        offset += chunk.length;
      }
      await file.sync();
    } finally {
      await file.close();
    }
    await this.#disk.rename(temporary, `${this.directory}/${digest}`);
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
