/**
 * Delays a new pod while a terminating pod (its predecessor) can still write to the same data. This applies only to
 * pods from a Docker Compose project, because Compose stops a service's old container before it starts the new
 * container. A Kubernetes controller, by contrast, replaces a deleted pod immediately.
 */

import { sleep } from "../../env/clock.ts";
import { storagePathsOverlap, writableStoragePaths } from "../../kinds/core/pod/writable_data.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import type { PodContext } from "./worker_context.ts";

const pollMs = 100;

/**
 * Waits until no terminating pod is using this pod's data. The wait is bounded by the terminating pod's grace period.
 * Throws if this pod is terminated meanwhile.
 */
export async function waitForPredecessors(podContext: PodContext, pod: Observed<Pod>): Promise<void> {
  const { context, terminationSignal } = podContext;
  const { labels, namespace, uid } = pod.metadata;
  const writablePaths = labels?.[composeProjectLabel] === undefined ? [] : writableStoragePaths(pod.spec);
  // Do not wait if this pod already has containers. In that case it is not a new replacement, and has already been
  // sharing the data with the terminating pod.
  if (writablePaths.length === 0 || context.runtimeCache.forPod(uid).containers.length > 0) return;
  const isPredecessor = ({ metadata, spec }: Observed<Pod>) =>
    metadata.namespace === namespace &&
    storagePathsOverlap(writableStoragePaths(spec), writablePaths) &&
    context.runtimeCache.forPod(metadata.uid).containers.some(({ state }) => state === "running");
  let predecessor = context.terminatingPods().find(isPredecessor);
  if (predecessor !== undefined)
    podContext.recordEvent(
      "Normal",
      "WaitingForData",
      `Waiting until the pod ${predecessor.metadata.name} stops using its data`,
    );
  while (predecessor !== undefined) {
    await sleep(context.clock, pollMs, terminationSignal);
    if (terminationSignal.aborted) return podContext.terminationRejection;
    predecessor = context.terminatingPods().find(isPredecessor);
  }
}
