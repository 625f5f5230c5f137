import { type Clock, sleep } from "../../env/clock.ts";

const checkIntervalMs = 250;
/** Several times what the pipes between a process and Wherry hold. */
const maxAheadBytes = 8 * 1024 * 1024;

/**
 * Passes an exec's output on, and reads ahead of a slow reader once the process has exited. Two seconds after the exit,
 * Docker drops what is still in the process's pipe, and reports the exit code as if nothing were missing.
 */
export async function* drainAtExit(
  output: AsyncIterable<Uint8Array>,
  mayHaveExited: () => Promise<boolean>,
  clock: Clock,
): AsyncGenerator<Uint8Array> {
  const source = output[Symbol.asyncIterator]();
  const ahead: Promise<IteratorResult<Uint8Array>>[] = [];
  let aheadBytes = 0;
  let isReaderBusy = false;
  let isWatching = false;

  /** Resolves to true at the end of the output. */
  async function readAhead(): Promise<boolean> {
    while (aheadBytes < maxAheadBytes) {
      const next = source.next();
      ahead.push(next);
      const { done, value } = await next;
      if (done) return true;
      aheadBytes += value.length;
    }
    return false;
  }

  async function watch(): Promise<void> {
    isWatching = true;
    do {
      await sleep(clock, checkIntervalMs);
      if (isReaderBusy && aheadBytes < maxAheadBytes && (await mayHaveExited()) && (await readAhead())) return;
    } while (isReaderBusy);
    isWatching = false;
  }

  try {
    for (;;) {
      const early = ahead.shift();
      const { done, value } = await (early ?? source.next());
      if (done) return;
      if (early !== undefined) aheadBytes -= value.length;
      isReaderBusy = true;
      // The reader gets a failure of the source from `ahead`.
      if (!isWatching) watch().catch(() => undefined);
      yield value;
      isReaderBusy = false;
    }
  } finally {
    isReaderBusy = false;
    // Not awaited, because it would wait for a read ahead.
    source.return?.().catch(() => undefined);
  }
}
