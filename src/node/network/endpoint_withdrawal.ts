import type { PodContext } from "../pod/worker_context.ts";

const maxWaitMs = 10_000;

/**
 * Delays SIGTERM while the proxy may still send new connections to the pod. The wait is bounded, so a pod can always
 * terminate.
 */
export async function waitForEndpointRemoval(
  { context, identity }: PodContext,
  address: string,
  graceSeconds: number,
  signal: AbortSignal,
): Promise<void> {
  const timeout = new AbortController();
  const stop = () => timeout.abort();
  signal.addEventListener("abort", stop, { once: true });
  const timer = context.clock.schedule(Math.max(1000, Math.min(graceSeconds * 1000, maxWaitMs)), stop);
  try {
    await context.endpointGate.waitUntilDrained(address, timeout.signal, identity.uid);
  } finally {
    timer.cancel();
    signal.removeEventListener("abort", stop);
  }
}
