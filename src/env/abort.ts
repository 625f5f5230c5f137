/**
 * A controller that is aborted with `signal` at the latest. For what lasts, in place of `AbortSignal.any`: on Bun such a signal keeps all
 * that listens to it in memory until it is aborted, which a simulated process that was killed never does.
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
