/** Finds the pods and the containers of this node that use a host path. */
import type { Client } from "../../../../client/client.ts";
import { podKind } from "../../../../kinds/core/pod.ts";
import type { ContainerRuntime } from "../../../../node/container/runtime.ts";
import { staticPodUidOf } from "../../../../node/static_pods/mirror_pod.ts";
import { volumeUsingPath } from "../../../../node/volumes/path_holds.ts";
import type { RestoreFiles } from "../files.ts";

export interface PathUseOptions {
  readonly nodeName: string;
  readonly client: Client;
  readonly runtime: Pick<ContainerRuntime, "list">;
  readonly files: Pick<RestoreFiles, "resolve">;
}

/**
 * Finds out which pods use a host path. Returns:
 * - `podUids`: the unfinished pods that mount the path.
 * - `running`: the name of a pod whose running container may be using the path.
 * - `orphaned`: the name of a pod that was deleted from the API, but still has a running container.
 */
export async function findPathUse({ nodeName, client, runtime, files }: PathUseOptions, path: string) {
  // List the containers before the pods, so that a pod that has a container but is missing from the pod list must have
  // been deleted. If the pods were listed first, the missing pod could also be one that was created between the two
  // calls.
  const { containers } = await runtime.list();
  const { items } = await client.listAll(podKind, { fieldSelector: `spec.nodeName=${nodeName}` });
  const podUids: string[] = [];
  const unrelatedPodUids = new Set<string>();
  for (const pod of items)
    if ((await volumeUsingPath(files, pod, path)) === undefined)
      unrelatedPodUids.add(staticPodUidOf(pod) ?? pod.metadata.uid);
    else if (pod.status.phase !== "Succeeded" && pod.status.phase !== "Failed") podUids.push(pod.metadata.uid);
  // The mounts of a force-deleted pod are unknown, so assume that its containers use the path until they stop.
  const podUsingPath = containers.find(({ state, pod }) => state === "running" && !unrelatedPodUids.has(pod.uid))?.pod;
  const apiPodUids = new Set(items.map((pod) => staticPodUidOf(pod) ?? pod.metadata.uid));
  const orphan = containers.find(({ state, pod }) => state === "running" && !apiPodUids.has(pod.uid))?.pod;
  const [running, orphaned] = [podUsingPath, orphan].map((pod) => pod && `${pod.namespace}/${pod.name}`);
  return { podUids, running, orphaned };
}
