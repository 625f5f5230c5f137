/** Shares flushes among the responses that wait for them. See data/volumes/output_gate/DESIGN.md. */
import type { Clock, Timer } from "../env/clock.ts";
import { describeError } from "../env/log.ts";

export interface FlushRequest {
  /** "NAMESPACE/PROJECT" */
  readonly app: string;
  /** How long the oldest response has waited. */
  readonly waitedMs: number;
}

/** Resolves when the app's earlier writes are safe. `dataAgeMs` is absent if the app has no replicated volume. */
export type Flush = (request: FlushRequest) => Promise<{ readonly dataAgeMs?: number | undefined }>;

export const maxFlushWaitMs = 30_000;
const gapsMs = {
  new: 25,
  afterFailure: 200,
  /** A call to a lost server hangs, while a new one would find its successor. */
  unanswered: 1000,
};
const maxInFlight = 8;

interface Waiter {
  /** The number of flushes that had been asked for when the wait began. Only a later one covers this response. */
  readonly after: number;
  readonly sinceMs: number;
  readonly forwardedAtMs: number;
  readonly timeout: Timer;
  readonly done: (problem?: string) => void;
}

/** The flushes of one app. */
export class Flushes {
  readonly #app: string;
  readonly #flush: Flush;
  readonly #clock: Clock;
  /** The oldest comes first. */
  readonly #waiters = new Set<Waiter>();
  /** The flushes by number, without those that a later one has overtaken. */
  readonly #inFlight = new Set<number>();
  #count = 0;
  #askedAtMs = Number.NEGATIVE_INFINITY;
  #hasNewWaiter = false;
  #failure: string | undefined;
  #timer: Timer | undefined;

  constructor(app: string, flush: Flush, clock: Clock) {
    this.#app = app;
    this.#flush = flush;
    this.#clock = clock;
  }

  /**
   * Waits for a flush that is asked for after this call. Calls `done` later, with the cause if the request's writes
   * cannot be confirmed. `forwardedAtMs` is a monotonic time before the app got the request.
   */
  wait(forwardedAtMs: number, done: (problem?: string) => void): Timer {
    const timeout = this.#clock.schedule(maxFlushWaitMs, () => {
      cancel();
      done(this.#failure ?? `no flush finished within ${maxFlushWaitMs / 1000} s`);
    });
    const waiter = { after: this.#count, sinceMs: this.#clock.monotonicMs(), forwardedAtMs, timeout, done };
    const cancel = () => {
      timeout.cancel();
      this.#waiters.delete(waiter);
    };
    this.#waiters.add(waiter);
    this.#hasNewWaiter = true;
    this.#askWhenDue();
    return { cancel };
  }

  #askWhenDue(): void {
    this.#timer?.cancel();
    const [oldest] = this.#waiters;
    if (oldest === undefined) return;
    const nowMs = this.#clock.monotonicMs();
    const leftMs = this.#askedAtMs + this.#gapMs() - nowMs;
    if (leftMs <= 0) this.#ask(nowMs - oldest.sinceMs);
    this.#timer = this.#clock.schedule(leftMs <= 0 ? this.#gapMs() : leftMs, () => this.#askWhenDue());
  }

  #gapMs(): number {
    if (this.#inFlight.size >= maxInFlight) return gapsMs.unanswered;
    if (this.#failure !== undefined) return gapsMs.afterFailure;
    // The gap grows, so that the flushes in flight last through a slow round, and the next round covers late responses.
    return this.#hasNewWaiter ? gapsMs.new * Math.max(1, this.#inFlight.size) : gapsMs.unanswered;
  }

  #ask(waitedMs: number): void {
    const number = ++this.#count;
    this.#inFlight.add(number);
    this.#askedAtMs = this.#clock.monotonicMs();
    this.#hasNewWaiter = false;
    void this.#flush({ app: this.#app, waitedMs })
      .then(
        ({ dataAgeMs }) => this.#release(number, dataAgeMs ?? Number.POSITIVE_INFINITY),
        (error: unknown) => {
          if (this.#inFlight.delete(number)) this.#failure = describeError(error);
        },
      )
      .then(() => this.#askWhenDue());
  }

  #release(number: number, dataAgeMs: number): void {
    for (const other of this.#inFlight) if (other <= number) this.#inFlight.delete(other);
    this.#failure = undefined;
    const intactSinceMs = this.#clock.monotonicMs() - dataAgeMs;
    for (const waiter of this.#waiters) {
      if (waiter.after >= number) break;
      this.#waiters.delete(waiter);
      waiter.timeout.cancel();
      const isIntact = waiter.forwardedAtMs > intactSinceMs;
      waiter.done(isIntact ? undefined : "a volume has failed over, or its server has restarted, during the request");
    }
  }
}
