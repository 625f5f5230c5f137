import { sleep } from "../../env/clock.ts";
import { runningSandbox } from "../pod/actions.ts";
import type { PodContext } from "../pod/worker_context.ts";

const maxWaitMs = 10_000;
const connectionPollMs = 200;
/** Other nodes do not report when they have removed an endpoint, so they get this long. */
const otherNodesDelayMs = 2000;

/**
 * Delays SIGTERM while the proxy may still send new connections to the pod. The wait is bounded, so a pod can always
 * terminate.
 */
export async function waitForEndpointRemoval(
  podContext: PodContext,
  address: string,
  { graceSeconds, isComposeService }: { readonly graceSeconds: number; readonly isComposeService: boolean },
  signal: AbortSignal,
): Promise<void> {
  const { context, identity } = podContext;
  const timeout = new AbortController();
  const stop = () => timeout.abort();
  signal.addEventListener("abort", stop, { once: true });
  const timer = context.clock.schedule(Math.max(1000, Math.min(graceSeconds * 1000, maxWaitMs)), stop);
  try {
    await context.endpointGate.waitUntilDrained(address, timeout.signal, identity.uid);
    if (isComposeService) await waitForRequests(podContext, address, timeout.signal);
  } finally {
    timer.cancel();
    signal.removeEventListener("abort", stop);
  }
}

/**
 * Lets a replaced pod finish its requests, because many apps exit at once on SIGTERM. Every node's proxy closes each
 * connection to a removed endpoint after its response. Other pods keep theirs open, so those count only while busy.
 */
async function waitForRequests(podContext: PodContext, address: string, signal: AbortSignal): Promise<void> {
  const { clock, endpointGate, podNetwork } = podContext.context;
  const peers = endpointGate.peersOfReplaced?.(podContext.identity.namespace, address);
  const pid = runningSandbox(podContext.observation())?.pid;
  if (peers === undefined || !pid) return;
  if (endpointGate.hasOtherNodes?.()) await sleep(clock, otherNodesDelayMs, signal);
  const hasRequests = async () =>
    (await podNetwork.clientConnections(pid)).some(({ client, isBusy }) => isBusy || !peers.has(client));
  while (!signal.aborted && (await hasRequests())) await sleep(clock, connectionPollMs, signal);
}
