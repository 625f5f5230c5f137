/**
 * Returns a child controller that is aborted when `signal` is aborted. Use it instead of `AbortSignal.any` for
 * long-lived signals. On Bun, a signal from `AbortSignal.any` keeps its listeners until it is aborted, so the listeners
 * leak if it is never aborted. This happens, for example, when a simulation test kills a simulated process.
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
export function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener("abort", () => resolve(), { once: true });
  });
}
