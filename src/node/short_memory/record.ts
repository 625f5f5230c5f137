/** The node's record that memory is short. See DESIGN.md. */
import { type Clock, sleepUntilNextTick } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { PodFiles } from "../host.ts";
import { hostMemory } from "../metrics/host_stats.ts";
import type { KernelFiles } from "../metrics/kernel_files.ts";
import type { UsageTracker } from "../metrics/usage_tracker.ts";

export interface ShortMemoryOptions {
  readonly files: Pick<PodFiles, "kindOf" | "writeDurably" | "removeTree">;
  readonly dataDir: string;
  readonly clock: Clock;
  readonly log: Log;
  readonly totalBytes: number;
  /** The pods' memory and swap. Undefined if it says nothing about their needs, because they cannot run yet. */
  usedBytes(): number | undefined;
  onChanged(): void;
}

const sampleIntervalMs = 60_000;
/** Apps that have just started take less than they will, so a low usage must last this many samples. */
const samplesToClear = 30;

/** Without swap the pods cannot exceed the memory, so their cgroups are not read. */
export function podsMemoryAndSwap(files: KernelFiles, usage: UsageTracker): number {
  if (!hostMemory(files).SwapTotal) return 0;
  const containers: { memoryBytes: number; swapBytes?: number | undefined }[] = usage
    .report()
    .pods.flatMap((pod) => pod.containers);
  return containers.reduce((sum, { memoryBytes, swapBytes = 0 }) => sum + memoryBytes + swapBytes, 0);
}

export class ShortMemoryRecord {
  readonly #options: ShortMemoryOptions;
  readonly #path: string;
  #isShort = false;
  #isStoredAsShort = false;

  constructor(options: ShortMemoryOptions) {
    this.#options = options;
    this.#path = `${options.dataDir}/memory-short`;
  }

  get isShort(): boolean {
    return this.#isShort;
  }

  /** Reads what an earlier process has recorded. Never throws. */
  async load(): Promise<void> {
    this.#isStoredAsShort = (await this.#options.files.kindOf(this.#path).catch(() => undefined)) !== undefined;
    this.#isShort = this.#isStoredAsShort;
  }

  /** Keeps the record up to date until `signal` is aborted. Never throws. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log, totalBytes, usedBytes, onChanged } = this.#options;
    let lowSamples = 0;
    for (;;) {
      await sleepUntilNextTick(clock, sampleIntervalMs, signal);
      if (signal.aborted) return;
      const used = usedBytes();
      const isOver = used !== undefined && used > totalBytes;
      lowSamples = used === undefined || isOver ? 0 : lowSamples + 1;
      const isShort = isOver || (this.#isShort && lowSamples < samplesToClear);
      if (isShort !== this.#isShort) {
        this.#isShort = isShort;
        log.info(isShort ? "memory is short" : "memory is no longer short", { usedBytes: used, totalBytes });
        onChanged();
      }
      await this.#store().catch((error: unknown) =>
        log.warn("cannot record whether memory is short; retrying", { error: describeError(error) }),
      );
    }
  }

  async #store(): Promise<void> {
    const { files } = this.#options;
    if (this.#isShort === this.#isStoredAsShort) return;
    await (this.#isShort ? files.writeDurably(this.#path, new Uint8Array()) : files.removeTree(this.#path));
    this.#isStoredAsShort = this.#isShort;
  }
}
