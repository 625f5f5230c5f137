import { type Clock, sleep } from "../../env/clock.ts";
import type { PodNetwork } from "./pod_network_link.ts";

/** A slow response counts as finished only after a second of silence. */
const pollMs = 100;
const maxWaitMs = 1500;

/**
 * Closes the connections that `clients` keep open to a pod, so that they connect again. Visitors must be held. A recent
 * request is then one of Wherry's own checks, which come so often that a connection may never be idle.
 */
export async function closeKeptConnections(
  { podNetwork, clock }: { readonly podNetwork: PodNetwork; readonly clock: Clock },
  pid: number,
  clients: readonly string[],
): Promise<void> {
  for (const untilMs = clock.monotonicMs() + maxWaitMs; ; await sleep(clock, pollMs)) {
    const open = (await podNetwork.clientConnections(pid)).filter(({ client }) => clients.includes(client));
    const finished = open.filter(({ hasAnswered }) => hasAnswered);
    await podNetwork.closeConnections(pid, finished);
    if (finished.length === open.length || clock.monotonicMs() >= untilMs) return;
  }
}
