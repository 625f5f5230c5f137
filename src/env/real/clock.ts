import type { Clock, Timer } from "../clock.ts";

/** Longest delay that setTimeout keeps; a longer one would fire at once. */
const longestDelayMs = 2 ** 31 - 1;

let hostTimeZone: string | undefined;

export const realClock: Clock = {
  now: () => Date.now(),
  monotonicMs: () => performance.now(),
  schedule(delayMs, callback): Timer {
    const handle = setTimeout(callback, Math.min(Math.max(0, delayMs), longestDelayMs));
    return { cancel: () => clearTimeout(handle) };
  },
  // Asked late: it loads tables that a command and the proxy have no use for.
  get timeZone() {
    hostTimeZone ??= new Intl.DateTimeFormat().resolvedOptions().timeZone;
    return hostTimeZone;
  },
};
