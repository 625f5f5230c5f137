/** The assignments of devices, and the names of the plugins' resources. They survive a restart and a power failure. */
import { z } from "zod";
import { describeError, type Log } from "../../env/log.ts";
import type { PodFiles } from "../host.ts";

const paths = { hostPath: z.string(), containerPath: z.string() };

/** One container's devices of one resource, and the plugin's Allocate response for them. */
const Assignment = z.object({
  podUid: z.string(),
  container: z.string(),
  resource: z.string(),
  deviceIds: z.array(z.string()),
  /** The plugin's response is valid only until the host reboots. */
  bootId: z.string(),
  preStartRequired: z.boolean(),
  env: z.array(z.object({ name: z.string(), value: z.string() })),
  mounts: z.array(z.object({ ...paths, readOnly: z.boolean() })),
  devices: z.array(z.object({ ...paths, permissions: z.string() })),
  cdiDevices: z.array(z.string()),
});
export type Assignment = z.infer<typeof Assignment>;

const Stored = z.object({ version: z.literal(1), resources: z.array(z.string()), assignments: z.array(Assignment) });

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
  #writing: Promise<unknown> = Promise.resolve();

  constructor(files: PodFiles, path: string, log: Log) {
    this.#files = files;
    this.#path = path;
    this.#log = log;
  }

  get state(): DeviceState {
    return this.#state;
  }

  /** Never rejects. */
  async load(): Promise<void> {
    try {
      if ((await this.#files.kindOf(this.#path)) === undefined) return;
      const bytes = await this.#files.readFile(this.#path, maxBytes);
      this.#state = Stored.parse(JSON.parse(new TextDecoder().decode(bytes)));
    } catch (error) {
      this.#log.warn("cannot read the device assignments; delete the pods that use devices, so that none is shared", {
        path: this.#path,
        error: describeError(error),
      });
    }
  }

  /** Takes effect when it is on disk. If the write fails, it rejects and nothing changes. */
  add(change: (state: DeviceState) => DeviceState): Promise<void> {
    return this.#serialize(async () => {
      const state = change(this.#state);
      await this.#write(state);
      this.#state = state;
    });
  }

  /** Takes effect even if the disk is full, because a stale entry is removed again at the next start. */
  remove(change: (state: DeviceState) => DeviceState): Promise<void> {
    return this.#serialize(async () => {
      this.#state = change(this.#state);
      await this.#write(this.#state).catch((error: unknown) => this.#log.warn(describeError(error)));
    });
  }

  #serialize(task: () => Promise<void>): Promise<void> {
    const done = this.#writing.then(task);
    this.#writing = done.catch(() => undefined);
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
