/** Finds the pods of each volume, and groups the volumes that must be captured at the same instant. */
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { composeServiceOf, isSameService } from "../../kinds/storage/image_volumes.ts";
import type { VolumeJob } from "./operations.ts";

export function usesVolume(pod: Observed<Pod>, { claim, service }: VolumeJob): boolean {
  const { metadata, spec } = pod;
  if (service !== undefined && isSameService(composeServiceOf(pod), service)) return true;
  return (spec.volumes ?? []).some((volume) => {
    const name = volume.ephemeral ? `${metadata.name}-${volume.name}` : volume.persistentVolumeClaim?.claimName;
    return name !== undefined && `${metadata.namespace}/${name}` === claim;
  });
}

/** Two volumes are in one group if a pod uses both, such as a database's data and its write-ahead log. */
export function groupVolumes(jobs: readonly VolumeJob[], pods: readonly Observed<Pod>[]): VolumeJob[][] {
  let groups = jobs.map((job) => [job]);
  for (const pod of pods) {
    if (pod.status.phase === "Succeeded" || pod.status.phase === "Failed") continue;
    const used = groups.filter((group) => group.some((job) => usesVolume(pod, job)));
    if (used.length > 1) groups = [...groups.filter((group) => !used.includes(group)), used.flat()];
  }
  return groups;
}
