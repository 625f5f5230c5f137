import type { Volume } from "../../kinds/core/pod/volume.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { ObservedPod } from "../pod_state.ts";

/**
 * The name of the claim behind a pod's volume, or undefined if there is none. The claim of an ephemeral volume is named
 * after the pod and the volume.
 */
export function claimNameOf(podName: string, volume: DeepReadonly<Volume>): string | undefined {
  const { name, persistentVolumeClaim, ephemeral } = volume;
  return persistentVolumeClaim?.claimName ?? (ephemeral === undefined ? undefined : `${podName}-${name}`);
}

export function claimNamesOf({ metadata, spec }: ObservedPod): string[] {
  return (spec.volumes ?? []).flatMap((volume) => claimNameOf(metadata.name, volume) ?? []);
}

/** The name of the pod index that is keyed by "NAMESPACE/CLAIM". */
export const claimIndexName = "claim";
export function claimKeysOf(pod: ObservedPod): string[] {
  return claimNamesOf(pod).map((name) => `${pod.metadata.namespace}/${name}`);
}
