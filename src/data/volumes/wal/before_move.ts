/** Stores the databases' logs before a planned move stops their pods. */
import { isPodReady } from "../../../control/pod_state.ts";
import { withinTime } from "../../../env/clock.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import type { VolumeCluster } from "../cluster.ts";
import { walFlushOperation } from "./operations.ts";

const timeoutMs = 5000;

/** Never throws, and takes five seconds at most. Returns the problems that the nodes have reported. */
export async function flushBeforeMove(
  { nodeRpc, clock }: Pick<VolumeCluster, "nodeRpc" | "clock">,
  pods: readonly Observed<Pod>[],
): Promise<string[]> {
  const calls = [...Map.groupBy(pods.filter(isPodReady), ({ spec }) => spec.nodeName ?? "")].map(([node, own]) => {
    const podUids = own.map(({ metadata }) => metadata.uid);
    return nodeRpc.call(node, walFlushOperation, { podUids }, { timeoutMs }).catch(() => []);
  });
  return (await withinTime(clock, timeoutMs, Promise.all(calls)))?.flat() ?? [];
}
