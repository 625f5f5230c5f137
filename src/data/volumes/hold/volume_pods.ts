/** Finds the pods that use a volume, and checks whether each pod can be stopped and re-created safely. */
import type { Client } from "../../../client/client.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import { type Pod, podKind } from "../../../kinds/core/pod.ts";
import { mutableCopy, type Observed } from "../../../kinds/kind.ts";
import { lastPodAnnotation } from "../../../wherry_api/storage/image_volumes.ts";

/** The pods that are assigned to a node and may still run containers on the volume. */
export async function podsOfVolume(client: Client, volume: Observed<PersistentVolume>): Promise<Observed<Pod>[]> {
  const { namespace, name } = volume.spec.claimRef ?? {};
  // Wherry creates volumes for an image's VOLUME instructions, and these do not appear in the pod spec. For such a
  // volume, an annotation on the PersistentVolume records the UID of the last pod that used it.
  const lastPodUid = volume.metadata.annotations?.[lastPodAnnotation];
  if (!namespace || !name) return [];
  const { items } = await client.listAll(podKind, { namespace });
  return items.filter(
    ({ metadata, spec, status }) =>
      spec.nodeName &&
      status.phase !== "Succeeded" &&
      status.phase !== "Failed" &&
      (metadata.uid === lastPodUid ||
        spec.volumes?.some((volume) =>
          volume.ephemeral === undefined
            ? volume.persistentVolumeClaim?.claimName === name
            : `${metadata.name}-${volume.name}` === name,
        )),
  );
}

const controllerOf = ({ metadata }: Observed<Pod>) => metadata.ownerReferences?.find(({ controller }) => controller);

/** Whether Wherry must re-create the pod after stopping it: it has no controller, and is not being deleted. */
export const needsRecreating = (pod: Observed<Pod>): boolean =>
  controllerOf(pod) === undefined && pod.metadata.deletionTimestamp === undefined;

/**
 * Returns why the pod must not be stopped, or undefined if it may be stopped. With `force`, a running pod may be
 * stopped even if it belongs to a Job or has restartPolicy Never.
 */
export function whyNotStoppable(pod: Observed<Pod>, claimName: string, force: boolean): string | undefined {
  const { metadata, spec, status } = pod;
  if (metadata.deletionTimestamp !== undefined) return undefined;
  const name = `pod "${metadata.namespace}/${metadata.name}"`;
  if (spec.volumes?.some((volume) => volume.ephemeral && `${metadata.name}-${volume.name}` === claimName))
    return `it is an ephemeral volume of ${name}, so stopping that pod would delete it`;
  const hasStarted = [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])].some(
    ({ containerID }) => containerID,
  );
  if (force || !hasStarted) return undefined;
  const controller = controllerOf(pod);
  const advice = "Wait until it finishes, or delete it";
  if (controller?.kind === "Job")
    return `${name} of Job "${controller.name}" is running, and stopping it would count as a failure. ${advice}`;
  if (controller === undefined && (spec.restartPolicy ?? "Always") === "Never")
    return `${name} is running and has restartPolicy Never, so it must not run twice. ${advice}`;
  return undefined;
}

/** The manifest has no node name, because the volume may have moved to another node. */
export function manifestForRecreating(pod: Observed<Pod>): Record<string, unknown> {
  const { metadata, spec } = mutableCopy(pod);
  const { name, namespace, labels, annotations, ownerReferences } = metadata;
  const { nodeName: _node, ephemeralContainers: _debuggers, priority: _priority, ...portableSpec } = spec;
  return { metadata: { name, namespace, labels, annotations, ownerReferences }, spec: portableSpec };
}
