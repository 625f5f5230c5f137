import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf } from "../../../lib/record.ts";
import type { DeployContext } from "../context.ts";
import { isCompleted } from "../execute/outcome.ts";
import type { Manifest } from "../manifest.ts";
import { isKind, projectOf } from "../record/workloads.ts";
import { waitForObject } from "../wait.ts";

/** Whether all pods have the current version and are ready. */
function isReady(workload: AnyObject | undefined): boolean {
  if (workload === undefined) return false;
  const count = (key: string) => Number(fieldOf(workload, "status", key) ?? 0);
  const counts =
    workload.kind === "DaemonSet"
      ? [count("desiredNumberScheduled"), count("updatedNumberScheduled"), count("numberAvailable")]
      : [fieldOf(workload, "spec", "replicas"), ...["replicas", "updatedReplicas", "availableReplicas"].map(count)];
  return count("observedGeneration") === workload.metadata?.generation && new Set(counts).size === 1;
}

/** Returns the workloads that are still not ready after `timeoutMs`. A service that has completed counts as ready. */
export async function unreadyWorkloads(
  context: DeployContext,
  manifests: readonly Manifest[],
  timeoutMs: number,
): Promise<Manifest[]> {
  const workloads = manifests.filter((one) => isKind(one, "Deployment", "StatefulSet", "DaemonSet"));
  const results = await Promise.all(
    workloads.map((one) =>
      waitForObject(
        context,
        one,
        timeoutMs,
        async (live) => isReady(live) || (projectOf(one) !== undefined && (await isCompleted(context, one))),
      ),
    ),
  );
  return workloads.filter((_, index) => !results[index]);
}
