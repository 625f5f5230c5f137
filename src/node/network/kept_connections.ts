import { type Clock, sleep } from "../../env/clock.ts";
import type { PodNetwork } from "./pod_network_link.ts";

/** A connection counts as busy for a second after its last response. */
const [pollMs, maxWaitMs] = [100, 1500];

/** Closes the connections that `clients` keep open to a pod, each once it is idle, so that they connect again. */
export async function closeKeptConnections(
  { podNetwork, clock }: { readonly podNetwork: PodNetwork; readonly clock: Clock },
  pid: number,
  clients: readonly string[],
): Promise<void> {
  for (const untilMs = clock.monotonicMs() + maxWaitMs; ; await sleep(clock, pollMs)) {
    const open = (await podNetwork.clientConnections(pid)).filter(({ client }) => clients.includes(client));
    const idle = open.filter(({ isBusy }) => !isBusy);
    await podNetwork.closeConnections(pid, idle);
    if (idle.length === open.length || clock.monotonicMs() >= untilMs) return;
  }
}
