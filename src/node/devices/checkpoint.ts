/** Persists device assignments and the plugins' resource names, so that they survive a restart or a power failure. */
import { z } from "zod";
import { describeError, type Log } from "../../env/log.ts";
import type { PodFiles } from "../host.ts";

const paths = { hostPath: z.string(), containerPath: z.string() };

/** Records which devices of one resource a container was given, together with the plugin's Allocate response. */
const Assignment = z.object({
  podUid: z.string(),
  container: z.string(),
  resource: z.string(),
  deviceIds: z.array(z.string()),
  /** The host's boot ID at allocation time. The plugin's response is valid only until the host reboots. */
  bootId: z.string(),
  preStartRequired: z.boolean(),
  env: z.array(z.object({ name: z.string(), value: z.string() })),
  mounts: z.array(z.object({ ...paths, readOnly: z.boolean() })),
  devices: z.array(z.object({ ...paths, permissions: z.string() })),
  cdiDevices: z.array(z.string()),
});
export type Assignment = z.infer<typeof Assignment>;

const CheckpointFile = z.object({
  version: z.literal(1),
  resources: z.array(z.string()),
  assignments: z.array(Assignment),
});

export interface DeviceState {
  readonly resources: readonly string[];
  readonly assignments: readonly Assignment[];
}

const maxBytes = 8 << 20;

export class Checkpoint {
  readonly #files: PodFiles;
  readonly #path: string;
  readonly #log: Log;
  #state: DeviceState = { resources: [], assignments: [] };
  #lastWrite: Promise<unknown> = Promise.resolve();

  constructor(files: PodFiles, path: string, log: Log) {
    this.#files = files;
    this.#path = path;
    this.#log = log;
  }

  get state(): DeviceState {
    return this.#state;
  }

  /** Reads the checkpoint file. Never throws: a corrupt file is logged and ignored. */
  async load(): Promise<void> {
    try {
      if ((await this.#files.kindOf(this.#path)) === undefined) return;
      const bytes = await this.#files.readFile(this.#path, maxBytes);
      this.#state = CheckpointFile.parse(JSON.parse(new TextDecoder().decode(bytes)));
    } catch (error) {
      this.#log.warn("cannot read the device assignments; delete the pods that use devices, so that none is shared", {
        path: this.#path,
        error: describeError(error),
      });
    }
  }

  /** Writes a change to disk, then applies it in memory. If the write fails, throws and changes nothing. */
  writeThenApply(change: (state: DeviceState) => DeviceState): Promise<void> {
    return this.#enqueue(async () => {
      const state = change(this.#state);
      await this.#write(state);
      this.#state = state;
    });
  }

  /**
   * Applies a change in memory, then writes it to disk. Use this only to remove entries. A failed write is only logged,
   * because the kubelet removes stale entries again at its next start.
   */
  applyThenWrite(change: (state: DeviceState) => DeviceState): Promise<void> {
    return this.#enqueue(async () => {
      this.#state = change(this.#state);
      await this.#write(this.#state).catch((error: unknown) => this.#log.warn(describeError(error)));
    });
  }

  #enqueue(task: () => Promise<void>): Promise<void> {
    const done = this.#lastWrite.then(task);
    this.#lastWrite = done.catch(() => undefined);
    return done;
  }

  async #write({ resources, assignments }: DeviceState): Promise<void> {
    const bytes = new TextEncoder().encode(JSON.stringify({ version: 1, resources, assignments }));
    try {
      if (bytes.length > maxBytes) throw new Error(`they are larger than ${maxBytes} bytes`);
      await this.#files.writeDurably(this.#path, bytes);
    } catch (cause) {
      throw new Error(`cannot write the device assignments to ${this.#path}`, { cause });
    }
  }
}
