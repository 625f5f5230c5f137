/** The injectable clock, and helpers for sleeping, deadlines and timestamps. */

/** A scheduled timer. Cancelling a timer that has already fired does nothing. */
export interface Timer {
  cancel(): void;
}

/**
 * Provides the time and timers. No code outside env/real reads the system clock or sets a timer directly, so that the
 * simulator can run a whole cluster in virtual time.
 */
export interface Clock {
  /** Wall clock, in milliseconds since the epoch. It may jump, so use it only for timestamps. */
  now(): number;
  /** Monotonic time, in milliseconds from an arbitrary origin. Use it for durations and timeouts. */
  monotonicMs(): number;
  /** Calls `callback` once, not before `delayMs` milliseconds from now. */
  schedule(delayMs: number, callback: () => void): Timer;
  /** The host's time zone, such as "Europe/Berlin". Defaults to UTC. */
  readonly timeZone?: string;
}

/** Resolves after `delayMs` milliseconds, or at once when `signal` is or becomes aborted. Never rejects. */
export function sleep(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted) return resolve();
    const finish = () => {
      timer.cancel();
      signal?.removeEventListener("abort", finish);
      resolve();
    };
    const timer = clock.schedule(delayMs, finish);
    signal?.addEventListener("abort", finish, { once: true });
  });
}

/**
 * Returns the time until the next multiple of `intervalMs`. Polling loops use it so that they all wake the process at
 * the same moments, because waking up costs more CPU than most polls do.
 */
export function untilNextTickMs(clock: Clock, intervalMs: number): number {
  const remainingMs = intervalMs - (clock.monotonicMs() % intervalMs);
  // A timer can fire slightly early, so the caller may have just woken for a tick that is still a moment away. Skip
  // that tick, so that the caller does not run twice for it.
  return remainingMs < intervalMs / 100 ? remainingMs + intervalMs : remainingMs;
}

export function sleepUntilNextTick(clock: Clock, intervalMs: number, signal?: AbortSignal): Promise<void> {
  return sleep(clock, untilNextTickMs(clock, intervalMs), signal);
}

/** Returns a signal that is aborted after `delayMs` milliseconds, unless the timer is cancelled first. */
export function abortAfter(clock: Clock, delayMs: number): Timer & { readonly signal: AbortSignal } {
  const abort = new AbortController();
  const timer = clock.schedule(delayMs, () => abort.abort());
  return { signal: abort.signal, cancel: () => timer.cancel() };
}

/** Resolves to undefined if `work` takes longer than `delayMs`. The work itself goes on. */
export function withinTime<T>(clock: Clock, delayMs: number, work: Promise<T>): Promise<T | undefined> {
  const done = new AbortController();
  return Promise.race([work, sleep(clock, delayMs, done.signal).then(() => undefined)]).finally(() => done.abort());
}

/** Caches the last result of `rfc3339`, because most calls format the current second. */
let lastFormatted = { seconds: Number.NaN, text: "" };

/** RFC 3339 in whole seconds, UTC: the form of Kubernetes' metav1.Time. */
export function rfc3339(epochMs: number): string {
  const seconds = Math.floor(Math.trunc(epochMs) / 1000);
  if (seconds !== lastFormatted.seconds)
    lastFormatted = { seconds, text: `${new Date(epochMs).toISOString().slice(0, 19)}Z` };
  return lastFormatted.text;
}

/** RFC 3339 with microseconds, UTC: the form of Kubernetes' metav1.MicroTime. */
export function rfc3339Micro(epochMs: number): string {
  return `${new Date(epochMs).toISOString().slice(0, 23)}000Z`;
}
