/**
 * Returns a child controller that is aborted when `signal` is aborted. Use this function instead of `AbortSignal.any`
 * for long-lived signals. On Bun, a signal from `AbortSignal.any` releases its listeners only when it is aborted. The
 * listeners therefore leak if the abort never comes, for example when a test kills a simulated process.
 */
export function childAbortController(signal: AbortSignal): AbortController {
  const child = new AbortController();
  const abort = () => child.abort(signal.reason);
  if (signal.aborted) abort();
  else {
    signal.addEventListener("abort", abort, { once: true });
    child.signal.addEventListener("abort", () => signal.removeEventListener("abort", abort), { once: true });
  }
  return child;
}

/** Resolves when `signal` is aborted. */
export function untilAborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener("abort", () => resolve(), { once: true });
  });
}
