import type { Clock, Timer } from "../clock.ts";

/** The longest delay that setTimeout supports. A longer one would fire at once. */
const maxDelayMs = 2 ** 31 - 1;

let hostTimeZone: string | undefined;

export const realClock: Clock = {
  now: () => Date.now(),
  monotonicMs: () => performance.now(),
  schedule(delayMs, callback): Timer {
    const handle = setTimeout(callback, Math.min(Math.max(0, delayMs), maxDelayMs));
    return { cancel: () => clearTimeout(handle) };
  },
  // Computed on first use, because Intl loads tables that CLI commands and the proxy do not need.
  get timeZone() {
    hostTimeZone ??= new Intl.DateTimeFormat().resolvedOptions().timeZone;
    return hostTimeZone;
  },
};
