/**
 * Under Compose, a service's old container exits before its new one starts. A controller replaces a deleted pod at
 * once, so the node holds a project's new pod back while a terminating one can still write to its data.
 */

import { composeProjectLabel } from "../../additions/wherry_api/deploy/compose_label.ts";
import { sleep } from "../../env/clock.ts";
import { sharesData, writableData } from "../../kinds/core/pod/writable_data.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { PodContext } from "./worker_context.ts";

const pollMs = 100;

/** The grace period of the other pod limits the wait. It also ends if this pod is terminated. */
export async function waitForPredecessors(podContext: PodContext, pod: Observed<Pod>): Promise<void> {
  const { context, starting } = podContext;
  const { labels, namespace, uid } = pod.metadata;
  const data = labels?.[composeProjectLabel] === undefined ? [] : writableData(pod.spec);
  // If this pod has already started, its containers run beside the other pod's anyway.
  if (data.length === 0 || context.observed.of(uid).containers.length > 0) return;
  const isPredecessor = ({ metadata, spec }: Observed<Pod>) =>
    metadata.namespace === namespace &&
    sharesData(writableData(spec), data) &&
    context.observed.of(metadata.uid).containers.some(({ state }) => state === "running");
  let other = context.terminatingPods().find(isPredecessor);
  if (other !== undefined)
    podContext.event("Normal", "WaitingForData", `Waiting until the pod ${other.metadata.name} stops using its data`);
  while (other !== undefined) {
    await sleep(context.clock, pollMs, starting);
    if (starting.aborted) return podContext.cancelled;
    other = context.terminatingPods().find(isPredecessor);
  }
}
