/**
 * Returns a controller that is also aborted when `signal` is. Use it instead of `AbortSignal.any` for long-lived
 * signals. On Bun, such a signal retains all its listeners until it is aborted, which never happens in a simulated
 * process that was killed.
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
