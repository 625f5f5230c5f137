import type { AnyObserved } from "../../../client/object.ts";
import type { StatefulSet } from "../../../kinds/apps/stateful_set.ts";
import type { PersistentVolumeClaim } from "../../../kinds/core/persistent_volume_claim.ts";
import { mutableCopy, type Observed } from "../../../kinds/kind.ts";
import type { OwnerReference } from "../../../kinds/meta/meta.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import { jsonEqual } from "../../json_equal.ts";
import { controllerReference } from "../../ownership.ts";

export type ObservedStatefulSet = Observed<StatefulSet>;

type ClaimTemplate = DeepReadonly<PersistentVolumeClaim>;

export function claimName(set: ObservedStatefulSet, template: ClaimTemplate, ordinal: number): string {
  return `${template.metadata?.name}-${set.metadata.name}-${ordinal}`;
}

/** The claims to create for the pod with this ordinal. */
export function claimsOf(
  set: ObservedStatefulSet,
  ordinal: number,
): (PersistentVolumeClaim & { metadata: { name: string } })[] {
  const owners =
    set.spec.persistentVolumeClaimRetentionPolicy?.whenDeleted === "Delete" ? [controllerReference(set)] : [];
  return (set.spec.volumeClaimTemplates ?? []).map((template) => {
    const { metadata, spec } = mutableCopy(template);
    return {
      metadata: {
        name: claimName(set, template, ordinal),
        ...(set.metadata.namespace === undefined ? {} : { namespace: set.metadata.namespace }),
        labels: { ...metadata?.labels, ...set.spec.selector.matchLabels },
        ...(metadata?.annotations === undefined ? {} : { annotations: metadata.annotations }),
        ...(owners.length > 0 ? { ownerReferences: owners } : {}),
      },
      ...(spec === undefined ? {} : { spec }),
    };
  });
}

const refersToSet = (owner: DeepReadonly<OwnerReference>, set: ObservedStatefulSet) =>
  owner.kind === "StatefulSet" && owner.apiVersion.startsWith("apps/") && owner.name === set.metadata.name;
const refersToPod = (owner: DeepReadonly<OwnerReference>, podName: string) =>
  owner.kind === "Pod" && owner.apiVersion === "v1" && owner.name === podName;

/**
 * Returns the owner references that a claim should have under the retention policy, so that it is garbage-collected
 * with the pod or the StatefulSet. `isCondemned` means that the pod is being removed by a scale-down. Returns undefined
 * if the claim already has these references, or if another controller owns it.
 */
export function updatedClaimOwners(
  set: ObservedStatefulSet,
  pod: AnyObserved,
  claim: Observed<PersistentVolumeClaim>,
  isCondemned: boolean,
): readonly DeepReadonly<OwnerReference>[] | undefined {
  const { whenDeleted, whenScaled } = set.spec.persistentVolumeClaimRetentionPolicy ?? {};
  const currentOwners = claim.metadata.ownerReferences ?? [];
  const others = currentOwners.filter((owner) => !refersToSet(owner, set) && !refersToPod(owner, pod.metadata.name));
  if (others.some(({ controller }) => controller === true)) return undefined;
  const owner = isCondemned && whenScaled === "Delete" ? pod : whenDeleted === "Delete" ? set : undefined;
  const desiredOwners = owner === undefined ? others : [...others, controllerReference(owner)];
  return jsonEqual(desiredOwners, currentOwners) ? undefined : desiredOwners;
}

/**
 * Whether the claim is owned by an earlier pod with the same name, and so is about to be garbage-collected. The new pod
 * must not be created until the claim is gone.
 */
export function isOwnedByEarlierPod(claim: Observed<PersistentVolumeClaim>, podName: string): boolean {
  return claim.metadata.ownerReferences?.some((owner) => refersToPod(owner, podName)) ?? false;
}
