import type { Clock, Timer } from "../../../env/clock.ts";
import type { StatusError } from "../../../kinds/meta/status_error.ts";
import type { CoreEvent } from "../../core.ts";

/**
 * Soft limits on the size of one client's queue. The queue can grow beyond them, because all events of one revision are
 * queued together.
 */
const maxQueuedEvents = 500;
const maxQueuedBytes = 4 << 20;
/** A client with a full queue is dropped if it reads nothing for this long. */
const stallTimeoutMs = 30_000;

export interface WatchEventQueueOptions {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** 0 means no timeout. */
  readonly timeoutMs: number;
  /** Called when the client has consumed all events, so that the producer can resume. */
  onEmptied(): void;
  /** Called once, when the queue is closed. */
  onClosed(): void;
  /**
   * Called if the client has stopped reading and is dropped. The client then receives only the events that are already
   * queued.
   */
  onDropped(): void;
}

/**
 * The queue of watch events for one client. It stays open until the watch is aborted, times out or fails. `push`
 * accepts events even if the queue is full, so the producer must check `isFull`.
 */
export class WatchEventQueue {
  #events: { readonly event: CoreEvent; readonly size: number }[] = [];
  #bytes = 0;
  #pendingBookmark: (() => CoreEvent) | undefined;
  #isClosed = false;
  #error: StatusError | undefined;
  #isDraining = false;
  #pendingRead: PromiseWithResolvers<IteratorResult<CoreEvent, undefined>> | undefined;
  readonly #options: WatchEventQueueOptions;
  readonly #timer: Timer | undefined;
  #stallTimer: Timer | undefined;
  readonly #onAbortOrTimeout = () => this.#close();

  constructor(options: WatchEventQueueOptions) {
    const { clock, signal, timeoutMs } = options;
    this.#options = options;
    this.#isClosed = signal.aborted;
    if (this.#isClosed) return;
    signal.addEventListener("abort", this.#onAbortOrTimeout, { once: true });
    if (timeoutMs > 0) this.#timer = clock.schedule(timeoutMs, this.#onAbortOrTimeout);
  }

  push(event: CoreEvent, size: number): void {
    if (this.#rejectsNewEvents) return;
    const reader = this.#pendingRead;
    this.#pendingRead = undefined;
    // A reader waits only while the queue is empty.
    if (reader) reader.resolve({ done: false, value: event });
    else {
      this.#events.push({ event, size });
      this.#bytes += size;
    }
  }

  /**
   * Whether the queue has reached a size limit. If so, this getter also starts the timer that drops a stalled client.
   */
  get isFull(): boolean {
    const isFull = this.#events.length >= maxQueuedEvents || this.#bytes >= maxQueuedBytes;
    if (isFull) this.#startStallTimer();
    return isFull;
  }

  #startStallTimer(): void {
    this.#stallTimer ??= this.#options.clock.schedule(stallTimeoutMs, () => {
      this.closeAfterDraining();
      this.#options.onDropped();
    });
  }

  /**
   * Requests a bookmark. The bookmark is created only once the queue is empty, so that the client receives all earlier
   * events first.
   */
  requestBookmark(create: () => CoreEvent): void {
    this.#pendingBookmark = create;
    this.#settleReader();
  }

  fail(error: StatusError): void {
    this.#error ??= error;
    this.#settleReader();
  }

  /** Stops accepting events. Queued events are still delivered. */
  closeAfterDraining(): void {
    this.#isDraining = true;
    this.#settleReader();
  }

  /**
   * Returns the next event. Queued events are delivered before an error. This is not an async function, because that
   * would create an extra promise for each event, which is measurably slower with many watchers.
   */
  next(): Promise<IteratorResult<CoreEvent, undefined>> {
    this.#stallTimer?.cancel();
    this.#stallTimer = undefined;
    if (this.#events.length === 0 && !this.#isClosed) this.#options.onEmptied();
    const reader = Promise.withResolvers<IteratorResult<CoreEvent, undefined>>();
    this.#pendingRead = reader;
    this.#settleReader();
    return reader.promise;
  }

  /** Settles the pending `next`, if there is one and its result is known. */
  #settleReader(): void {
    const reader = this.#pendingRead;
    if (reader === undefined) return;
    const value = this.#take();
    if (value === undefined && !this.#rejectsNewEvents) return;
    this.#pendingRead = undefined;
    if (value !== undefined) reader.resolve({ done: false, value });
    else {
      if (this.#error && !this.#isClosed) reader.reject(this.#error);
      else reader.resolve({ done: true, value: undefined });
      this.#close();
    }
  }

  /** Takes the oldest event from the queue. If the queue is empty, returns a bookmark if one was requested. */
  #take(): CoreEvent | undefined {
    const first = this.#events.shift();
    if (first) {
      this.#bytes -= first.size;
      return first.event;
    }
    const bookmark = this.#rejectsNewEvents ? undefined : this.#pendingBookmark;
    this.#pendingBookmark = undefined;
    return bookmark?.();
  }

  get #rejectsNewEvents(): boolean {
    return this.#isClosed || this.#error !== undefined || this.#isDraining;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  close(): void {
    this.#close();
  }

  #close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#events = [];
    this.#timer?.cancel();
    this.#stallTimer?.cancel();
    this.#options.signal.removeEventListener("abort", this.#onAbortOrTimeout);
    this.#options.onClosed();
    this.#settleReader();
  }
}
