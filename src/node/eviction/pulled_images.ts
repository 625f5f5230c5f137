/**
 * Records which images were pulled for this node's pods. Images that were built, loaded or pulled outside Wherry are
 * never removed, however full the disk is, and a pull that finds the image already present does not record it. The list
 * survives a restart.
 */
import { z } from "zod";
import type { ContainerRuntime } from "../container/runtime.ts";
import type { PodFiles } from "../host.ts";

/** Version 1. A later one must go on reading it. */
const Brought = z.object({ version: z.literal(1), images: z.array(z.string()) });
const longestFile = 1 << 20;

export class PulledImages {
  readonly #files: Pick<PodFiles, "readFile" | "writeFile">;
  readonly #path: string;
  #ids: Promise<Set<string>> | undefined;

  constructor(files: Pick<PodFiles, "readFile" | "writeFile">, path: string) {
    this.#files = files;
    this.#path = path;
  }

  /** `runtime` as it is, but that what it pulls is remembered. */
  follow(runtime: ContainerRuntime): ContainerRuntime {
    const pullImage: ContainerRuntime["pullImage"] = async (image, signal, login) => {
      const before = new Set((await runtime.listImages()).map(({ id }) => id));
      await runtime.pullImage(image, signal, login);
      const pulled = await runtime.imageStatus(image);
      if (pulled !== undefined && !before.has(pulled.id)) await this.add(pulled.id);
    };
    return new Proxy(runtime, {
      get(target, name) {
        const value: unknown = name === "pullImage" ? pullImage : Reflect.get(target, name, target);
        return typeof value === "function" ? value.bind(target) : value;
      },
    });
  }

  async has(id: string): Promise<boolean> {
    return (await this.#known()).has(id);
  }

  add(id: string): Promise<void> {
    return this.#change((ids) => ids.add(id));
  }

  forget(id: string): Promise<void> {
    return this.#change((ids) => ids.delete(id));
  }

  #known(): Promise<Set<string>> {
    this.#ids ??= this.#read();
    return this.#ids;
  }

  /** A list that cannot be read is none: then images stay that could go. */
  async #read(): Promise<Set<string>> {
    try {
      const bytes = await this.#files.readFile(this.#path, longestFile);
      if (bytes !== undefined) return new Set(Brought.parse(JSON.parse(new TextDecoder().decode(bytes))).images);
    } catch {
      // Written anew with the next pull.
    }
    return new Set();
  }

  async #change(change: (ids: Set<string>) => void): Promise<void> {
    const ids = await this.#known();
    change(ids);
    const text = JSON.stringify({ version: 1, images: [...ids] });
    await this.#files.writeFile(this.#path, new TextEncoder().encode(text), 0o600);
  }
}
