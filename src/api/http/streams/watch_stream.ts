import type { Clock } from "../../../env/clock.ts";
import { abortResponse } from "../../../env/http.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { CoreEvent } from "../../core.ts";
import { internalError, streamResponse } from "../respond.ts";
import { pullStream } from "./pull_stream.ts";

const encoder = new TextEncoder();
/** How long the headers are delayed, so that an early error can be returned as an HTTP status. */
const headerDelayMs = 5;
/** The maximum duration of a watch, so that clients are periodically rebalanced across servers. */
const maxWatchMs = 60 * 60_000;
/**
 * How long a client may take to read the remaining events after its watch has ended. Without this limit, a stalled
 * client would hold its connection forever.
 */
const drainTimeoutMs = 30_000;

export interface WatchStreamOptions {
  readonly clock: Clock;
  readonly log: Log;
  /** The timeout that the client requested. */
  readonly timeoutSeconds: number | undefined;
  /** Aborted when the client disconnects. */
  readonly disconnectSignal: AbortSignal;
  readonly warnings?: readonly string[];
  /** Starts the watch. `onDropped` is called if the watch is terminated because the client is too slow. */
  start(signal: AbortSignal, onDropped: () => void): AsyncIterable<CoreEvent>;
  /** Encodes one event, including its newline or length prefix. */
  encode(event: CoreEvent): Uint8Array;
  /** The content type for protobuf. For JSON, omit both `contentType` and `encodeError`. */
  readonly contentType?: string;
  encodeError?(status: unknown): Uint8Array;
}

/**
 * Streams a watch as JSON lines or protobuf frames. The next event is read only after the client has consumed the
 * previous one. A slow client's backlog therefore stays in the ApiCore's queue, which has a size limit.
 */
export async function watchResponse(options: WatchStreamOptions): Promise<Response> {
  const { clock, log, disconnectSignal } = options;
  const abortController = new AbortController();
  let response: Response | undefined;
  let isDrainTimeoutStarted = false;
  const startDrainTimeout = () => {
    if (isDrainTimeoutStarted) return;
    isDrainTimeoutStarted = true;
    // The abort has no effect if the response has been completely written by then.
    clock.schedule(drainTimeoutMs, () => response && abortResponse(response));
  };
  const stopWatch = () => abortController.abort();
  const timer = clock.schedule(Math.min((options.timeoutSeconds ?? 3600) * 1000, maxWatchMs), () => {
    startDrainTimeout();
    stopWatch();
  });
  disconnectSignal.addEventListener("abort", stopWatch, { once: true });
  if (disconnectSignal.aborted) stopWatch();
  const release = () => {
    timer.cancel();
    disconnectSignal.removeEventListener("abort", stopWatch);
    abortController.abort();
  };

  let events: AsyncIterator<CoreEvent>;
  try {
    events = options.start(abortController.signal, startDrainTimeout)[Symbol.asyncIterator]();
  } catch (error) {
    release();
    throw error;
  }
  const firstEvent = events.next();
  // Wait briefly for an early error, so that an invalid request gets an HTTP error status. The exception is 410 Gone,
  // which clients expect as an ERROR event in the stream.
  const earlyFailure = firstEvent.catch((error: unknown) => {
    if (!(error instanceof StatusError) || error.code !== 410) throw error;
  });
  let headerTimer = clock.schedule(0, () => {});
  const headerDelayElapsed = new Promise<"started">((resolve) => {
    headerTimer = clock.schedule(headerDelayMs, () => resolve("started"));
  });
  try {
    await Promise.race([earlyFailure, headerDelayElapsed]);
  } catch (error) {
    release();
    throw error;
  } finally {
    headerTimer.cancel();
  }

  let unreadFirstEvent: Promise<IteratorResult<CoreEvent>> | undefined = firstEvent;
  const body = pullStream<CoreEvent>({
    source: {
      next() {
        const next = unreadFirstEvent ?? events.next();
        unreadFirstEvent = undefined;
        return next;
      },
      return: () => events.return?.() ?? Promise.resolve({ done: true, value: undefined }),
    },
    encode: options.encode,
    encodeError(error) {
      const status = error instanceof StatusError ? error : internalError();
      if (status !== error) log.error("a watch failed", { error: describeError(error) });
      if (options.encodeError) return options.encodeError(status.toStatus());
      return encoder.encode(`${JSON.stringify({ type: "ERROR", object: status.toStatus() })}\n`);
    },
    release,
  });
  firstEvent.catch(() => undefined);
  response = streamResponse(body, options.warnings, options.contentType);
  return response;
}
