/**
 * Returns a child controller that is aborted when `signal` is aborted. Use it instead of `AbortSignal.any` for
 * long-lived signals. On Bun, a signal from `AbortSignal.any` retains all its listeners until it is aborted, so it
 * leaks if a simulated process is killed without aborting it.
 */
export function abortedWith(signal: AbortSignal): AbortController {
  const own = new AbortController();
  const abort = () => own.abort(signal.reason);
  if (signal.aborted) abort();
  else {
    signal.addEventListener("abort", abort, { once: true });
    own.signal.addEventListener("abort", () => signal.removeEventListener("abort", abort), { once: true });
  }
  return own;
}

/** Resolves when `signal` is aborted. */
export function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener("abort", () => resolve(), { once: true });
  });
}
