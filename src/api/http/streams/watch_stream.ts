import type { Clock } from "../../../env/clock.ts";
import { abortResponse } from "../../../env/http.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { CoreEvent } from "../../core.ts";
import { internalError, streamResponse } from "../respond.ts";
import { pullStream } from "./pull_stream.ts";

const encoder = new TextEncoder();
/** How long a watch may take to be refused with a proper HTTP status; after that its headers go out. */
const earlyErrorMs = 5;
/** Watches end after this time at the latest, so that clients spread over members again. */
const longestMs = 60 * 60_000;
/** How long a client may take for the rest of a watch that is over: one that stands still would keep its connection for ever. */
const restMs = 30_000;

export interface WatchStreamOptions {
  readonly clock: Clock;
  readonly log: Log;
  /** The client's wish, in seconds. */
  readonly timeoutSeconds: number | undefined;
  /** Aborted when the client is gone. */
  readonly disconnected: AbortSignal;
  readonly warnings?: readonly string[];
  /** `dropped` is called when the client is too slow. */
  start(signal: AbortSignal, dropped: () => void): AsyncIterable<CoreEvent>;
  /** One line, with its line end. */
  encode(event: CoreEvent): Uint8Array;
  /** Both are absent for JSON. */
  readonly contentType?: string;
  encodeError?(status: unknown): Uint8Array;
}

/**
 * A watch as JSON lines. Headers go out at once; the next event is taken from the core only when the client has taken
 * the one before, so that the core's bound on a slow watcher holds.
 */
export async function watchResponse(options: WatchStreamOptions): Promise<Response> {
  const { clock, log, disconnected } = options;
  const stop = new AbortController();
  let response: Response | undefined;
  let isOver = false;
  const limitRest = () => {
    if (isOver) return;
    isOver = true;
    // Where it was written meanwhile, nothing happens.
    clock.schedule(restMs, () => response && abortResponse(response));
  };
  const end = () => stop.abort();
  const timer = clock.schedule(Math.min((options.timeoutSeconds ?? 3600) * 1000, longestMs), () => {
    limitRest();
    end();
  });
  disconnected.addEventListener("abort", end, { once: true });
  if (disconnected.aborted) end();
  const release = () => {
    timer.cancel();
    disconnected.removeEventListener("abort", end);
    stop.abort();
  };

  let events: AsyncIterator<CoreEvent>;
  try {
    events = options.start(stop.signal, limitRest)[Symbol.asyncIterator]();
  } catch (error) {
    release();
    throw error;
  }
  const first = events.next();
  // A bad request fails before anything was awaited for long. It gets its own HTTP status, not an event in a stream; a history that is gone
  // is told as an event, for that is where clients look for it.
  const refused = first.catch((error: unknown) => {
    if (!(error instanceof StatusError) || error.code !== 410) throw error;
  });
  let grace = clock.schedule(0, () => {});
  const started = new Promise<"started">((resolve) => {
    grace = clock.schedule(earlyErrorMs, () => resolve("started"));
  });
  try {
    await Promise.race([refused, started]);
  } catch (error) {
    release();
    throw error;
  } finally {
    grace.cancel();
  }

  let pending: Promise<IteratorResult<CoreEvent>> | undefined = first;
  const body = pullStream<CoreEvent>({
    source: {
      next() {
        const next = pending ?? events.next();
        pending = undefined;
        return next;
      },
      return: () => events.return?.() ?? Promise.resolve({ done: true, value: undefined }),
    },
    encode: options.encode,
    lastWords(error) {
      const status = error instanceof StatusError ? error : internalError();
      if (status !== error) log.error("a watch failed", { error: describeError(error) });
      if (options.encodeError) return options.encodeError(status.toStatus());
      return encoder.encode(`${JSON.stringify({ type: "ERROR", object: status.toStatus() })}\n`);
    },
    release,
  });
  first.catch(() => undefined);
  response = streamResponse(body, options.warnings, options.contentType);
  return response;
}
