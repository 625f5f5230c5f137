/**
 * Limits the space that incoming btrfs streams may use. The streams carry copies of other nodes' volumes, and these
 * copies must never take the space that is reserved for this node's own volumes. ../budget.ts computes the limit.
 */
import { type BudgetInput, noSpaceForCopyError, planBudget } from "../budget.ts";

const mebibyte = 2 ** 20;

export interface IncomingStream {
  readonly volume: string;
  /** Stops the stream. The abort reason is the PoolError to report. */
  readonly abortController: AbortController;
  writtenBytes: number;
}

export interface PoolSpaceControl {
  /** Grows the pool's image file if necessary, and returns the current space measurements. */
  measure(): Promise<BudgetInput>;
  reclaimDeletedSpace(): Promise<void>;
}

export class IncomingStreams {
  readonly #streams = new Set<IncomingStream>();
  readonly #space: PoolSpaceControl;

  constructor(space: PoolSpaceControl) {
    this.#space = space;
  }

  get writtenBytes(): number {
    return [...this.#streams].reduce((sum, { writtenBytes }) => sum + writtenBytes, 0);
  }

  async track<T>(volume: string, receive: (stream: IncomingStream) => Promise<T>): Promise<T> {
    const stream = { volume, abortController: new AbortController(), writtenBytes: 0 };
    this.#streams.add(stream);
    try {
      return await receive(stream);
    } finally {
      this.#streams.delete(stream);
    }
  }

  /**
   * Aborts the incoming streams if the pool is short of space. `withSpaceLimit` checks the space only when a chunk
   * arrives, so without this method a stalled stream would keep its space.
   */
  stopIfLowOnSpace(measurements: BudgetInput): void {
    if (!planBudget(measurements).isLowOnSpace) return;
    for (const { volume, abortController, writtenBytes } of this.#streams)
      if (writtenBytes > 0) abortController.abort(noSpaceForCopyError(volume, measurements));
  }

  /**
   * Yields the chunks unchanged, and throws when the space allowed for copies is used up. It checks the space before
   * the first chunk, and then at intervals that get shorter as space runs out.
   */
  async *withSpaceLimit(stream: IncomingStream, chunks: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
    let checkAtBytes = 0;
    let hasReclaimedSpace = false;
    for await (const chunk of chunks) {
      if (stream.writtenBytes + chunk.length > checkAtBytes) {
        let measurements = await this.#space.measure();
        if (planBudget(measurements).availableForCopiesBytes < chunk.length && !hasReclaimedSpace) {
          hasReclaimedSpace = true;
          await this.#space.reclaimDeletedSpace();
          measurements = await this.#space.measure();
        }
        const { availableForCopiesBytes } = planBudget(measurements);
        if (availableForCopiesBytes < chunk.length) throw noSpaceForCopyError(stream.volume, measurements);
        // Check again once the streams together have written an eighth of the remaining space. The margin is large,
        // because a small file can take several times as many bytes on disk as in the stream.
        const bytesUntilNextCheck = availableForCopiesBytes / 8 / this.#streams.size;
        checkAtBytes = stream.writtenBytes + Math.min(32 * mebibyte, Math.max(mebibyte / 2, bytesUntilNextCheck));
      }
      stream.writtenBytes += chunk.length;
      yield chunk;
    }
  }
}
