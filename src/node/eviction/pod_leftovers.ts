/** Deletes what pods have left on the disk and no app needs. */
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { ContainerRuntime } from "../container/runtime.ts";
import type { PodFiles } from "../host.ts";
import { emptyDirPaths } from "../metrics/pod_disk_usage.ts";
import type { RuntimeCache } from "../pod/runtime_cache.ts";

export interface PodLeftoversOptions {
  readonly runtimeCache: RuntimeCache;
  readonly runtime: Pick<ContainerRuntime, "removeContainer">;
  readonly podFiles: Pick<PodFiles, "list" | "removeTree">;
  readonly podsDir: string;
  pods(): readonly Observed<Pod>[];
}

/**
 * Removes the containers and the emptyDir volumes of terminated pods. An evicted pod counts as soon as it has stopped,
 * because its phase cannot be stored while the disk is full.
 */
export async function removeTerminatedPodData(
  options: PodLeftoversOptions,
  evictedUids: readonly string[],
): Promise<void> {
  const { pods, runtimeCache, runtime, podFiles, podsDir } = options;
  const isTerminated = ({ metadata, status }: Observed<Pod>) =>
    status.phase === "Succeeded" || status.phase === "Failed" || evictedUids.includes(metadata.uid);
  for (const pod of pods().filter(isTerminated)) {
    const { containers } = runtimeCache.forPod(pod.metadata.uid);
    if (containers.some(({ state }) => state === "running")) continue;
    for (const { id, state } of containers) if (state === "exited") await runtime.removeContainer(id);
    if (containers.length > 0) await runtimeCache.refresh(pod.metadata.uid);
    for (const { directory } of emptyDirPaths(podsDir, pod)) await podFiles.removeTree(directory);
  }
}

/** Removes the log files that Docker has rotated. Each container keeps the file that it writes to. */
export async function removeRotatedLogs(
  podFiles: PodLeftoversOptions["podFiles"],
  dockerRoot: string | undefined,
  containers: readonly { readonly id: string }[],
): Promise<void> {
  if (dockerRoot === undefined) return;
  for (const { id } of containers) {
    const directory = `${dockerRoot}/containers/${id}`;
    for (const name of await podFiles.list(directory))
      if (name.startsWith(`${id}-json.log.`)) await podFiles.removeTree(`${directory}/${name}`);
  }
}
