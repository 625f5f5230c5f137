/**
 * Records which images were pulled from a registry without credentials, by this node or by the node that served them.
 * The list survives a restart.
 */
import { z } from "zod";
import type { PodFiles } from "../host.ts";

/** Version 1. A later one must go on reading it. */
const Stored = z.object({ version: z.literal(1), images: z.record(z.string(), z.string()) });
/** Far more than a node has images; who deploys every hour gets a new name each time. */
const maxNames = 2000;
const longestFile = 4 << 20;

export class ImageOrigins {
  readonly #files: Pick<PodFiles, "readFile" | "writeFile">;
  readonly #path: string;
  /** Ids by whole names. */
  #known: Promise<Map<string, string>> | undefined;
  #written: Promise<unknown> = Promise.resolve();

  constructor(files: Pick<PodFiles, "readFile" | "writeFile">, path: string) {
    this.#files = files;
    this.#path = path;
  }

  async isPublic(name: string, id: string): Promise<boolean> {
    return (await this.#all()).get(name) === id;
  }

  /** Resolves when it is written. */
  async add(name: string, id: string): Promise<void> {
    const all = await this.#all();
    if (all.get(name) === id) return;
    all.delete(name);
    all.set(name, id);
    for (const oldest of [...all.keys()].slice(0, -maxNames)) all.delete(oldest);
    const write = this.#written.then(() => {
      const text = JSON.stringify({ version: 1, images: Object.fromEntries(all) });
      return this.#files.writeFile(this.#path, new TextEncoder().encode(text), 0o600);
    });
    this.#written = write.catch(() => undefined);
    await write;
  }

  #all(): Promise<Map<string, string>> {
    this.#known ??= this.#read();
    return this.#known;
  }

  /** A list that cannot be read is none: then less is given. */
  async #read(): Promise<Map<string, string>> {
    try {
      const bytes = await this.#files.readFile(this.#path, longestFile);
      if (bytes !== undefined)
        return new Map(Object.entries(Stored.parse(JSON.parse(new TextDecoder().decode(bytes))).images));
    } catch {
      // Written anew with the next pull.
    }
    return new Map();
  }
}
