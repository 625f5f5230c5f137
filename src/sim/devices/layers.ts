/** The layers of simulated containers. They survive a restart of the node, like Docker's directories. */
import type { LayerEntry, LayerFile, Layers } from "../../data/files/node/layers.ts";
import type { Clock } from "../../env/clock.ts";

export class SimLayers implements Layers {
  readonly #clock: Clock;
  readonly #files = new Map<string, { readonly content: Uint8Array; readonly atMs: number }>();

  /** While it is pending, no file opens. */
  gate: Promise<void> = Promise.resolve();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** `container` is a container's ID, or "image" for the one layer that all images have. `text` is Latin-1. */
  write(container: string, path: string, text: string): void {
    const file = { content: Buffer.from(text, "latin1"), atMs: this.#clock.now() };
    this.#files.set(`/var/lib/containerd/${container}${path}`, file);
  }

  /** The texts of a container's files, by path. */
  filesOf(container: string): Record<string, string> {
    const prefix = `/var/lib/containerd/${container}`;
    const own = [...this.#files].filter(([key]) => key.startsWith(`${prefix}/`));
    return Object.fromEntries(
      own.map(([key, { content }]) => [key.slice(prefix.length), Buffer.from(content).toString("latin1")]),
    );
  }

  async list(layer: string, path: string, maxCount: number): Promise<LayerEntry[] | undefined> {
    const prefix = `${layer}${path}/`;
    const entries = new Map<string, LayerEntry>();
    for (const [key, { content, atMs }] of this.#files) {
      const [name = "", ...rest] = key.slice(prefix.length).split("/");
      const fields = { bytes: content.length, modifiedMs: atMs, changedMs: atMs, mode: 0o644, uid: 1000, gid: 1000 };
      if (key.startsWith(prefix)) entries.set(name, { name, type: rest.length > 0 ? "directory" : "file", ...fields });
    }
    return entries.size === 0 && path !== "" ? undefined : [...entries.values()].slice(0, maxCount);
  }

  async changedMs(): Promise<undefined> {}

  async open(layer: string, path: string): Promise<LayerFile | undefined> {
    await this.gate;
    const content = this.#files.get(`${layer}${path}`)?.content;
    if (content === undefined) return undefined;
    return { bytes: content.length, read: async (at, length) => content.slice(at, at + length), close: async () => {} };
  }
}
