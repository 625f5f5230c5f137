import type { Client } from "../client/client.ts";
import type { Informer } from "../client/informer.ts";
import { type AnyObserved, asAnyObserved } from "../client/object.ts";
import type { Kind, KubeObject, Observed } from "../kinds/kind.ts";
import { matchesLabels, requirementsOf } from "../kinds/meta/label_selector.ts";
import type { LabelSelector, OwnerReference } from "../kinds/meta/meta.ts";
import type { DeepReadonly } from "../kinds/schema.ts";

/** The owner reference with `controller: true`. */
export function controllerOf(object: AnyObserved): DeepReadonly<OwnerReference> | undefined {
  return object.metadata.ownerReferences?.find((owner) => owner.controller === true);
}

/** The name of the informer index that is keyed by the UID of each object's controller. */
export const byControllerUid = "controllerUid";
export function controllerUids(object: AnyObserved): string[] {
  const owner = controllerOf(object);
  return owner === undefined ? [] : [owner.uid];
}

/**
 * Returns a function that lists the objects an owner may claim: those it controls, and the orphans in its namespace. An
 * index avoids scanning the other objects.
 */
export function indexOwnershipCandidates<T extends KubeObject>(
  informer: Informer<T>,
): (owner: AnyObserved) => Observed<T>[] {
  const indexKey = ({ metadata }: AnyObserved, uid = "") => `${metadata.namespace}/${uid}`;
  informer.addIndex("claimant", (each) => {
    const object = asAnyObserved<T>(each);
    return [indexKey(object, controllerOf(object)?.uid)];
  });
  return (owner) => [
    ...informer.byIndex("claimant", indexKey(owner, owner.metadata.uid)),
    ...informer.byIndex("claimant", indexKey(owner)),
  ];
}

export function controllerReference(owner: AnyObserved): OwnerReference {
  return {
    apiVersion: owner.apiVersion,
    kind: owner.kind,
    name: owner.metadata.name,
    uid: owner.metadata.uid,
    controller: true,
    blockOwnerDeletion: true,
  };
}

/** The objects that an owner keeps, adopts and releases, as in Kubernetes' ControllerRefManager. */
export interface OwnershipPlan<T> {
  /** Controlled by the owner, and matching its selector. */
  readonly owned: readonly T[];
  /** Matching the selector, and without a controller. */
  readonly adopt: readonly T[];
  /** Controlled by the owner, but no longer matching its selector. */
  readonly release: readonly T[];
}

/**
 * Decides which candidates `owner` keeps, adopts and releases. Terminating objects are neither adopted nor released.
 */
export function planOwnership<T extends AnyObserved>(
  owner: AnyObserved,
  selector: DeepReadonly<LabelSelector> | undefined,
  candidates: readonly T[],
): OwnershipPlan<T> {
  const owned: T[] = [];
  const adopt: T[] = [];
  const release: T[] = [];
  const requirements = requirementsOf(selector);
  for (const object of candidates) {
    const controller = controllerOf(object);
    if (controller !== undefined && controller.uid !== owner.metadata.uid) continue;
    const matches = requirements !== undefined && matchesLabels(requirements, object.metadata.labels);
    const isTerminating = object.metadata.deletionTimestamp !== undefined;
    if (controller !== undefined) {
      if (matches) owned.push(object);
      else if (!isTerminating && owner.metadata.deletionTimestamp === undefined) release.push(object);
    } else if (matches && !isTerminating && owner.metadata.deletionTimestamp === undefined) adopt.push(object);
  }
  return { owned, adopt, release };
}

/**
 * Performs the planned adoptions and releases. Before adopting, it checks with the API server that the owner has not
 * been deleted. `finalizer` is added on adoption and removed on release. Returns true if the plan had anything to adopt
 * or release. The caller should then end its reconcile, because watch events will trigger a new one.
 */
export async function applyOwnershipPlan<Owner extends KubeObject, T extends KubeObject>(
  client: Client,
  ownerKind: Kind<Owner>,
  owner: AnyObserved,
  kind: Kind<T>,
  plan: OwnershipPlan<AnyObserved>,
  finalizer?: string,
): Promise<boolean> {
  if (plan.adopt.length + plan.release.length === 0) return false;
  if (plan.adopt.length > 0) {
    // Safe cast: objects of every kind have metadata.
    const liveOwner = (await client.get(ownerKind, owner.metadata)) as AnyObserved;
    if (liveOwner.metadata.uid !== owner.metadata.uid || liveOwner.metadata.deletionTimestamp !== undefined)
      return true;
  }
  const otherFinalizers = ({ metadata }: AnyObserved) =>
    (metadata.finalizers ?? []).filter((each) => each !== finalizer);
  for (const object of plan.adopt)
    await setOwners(
      client,
      kind,
      object,
      [...(object.metadata.ownerReferences ?? []), controllerReference(owner)],
      finalizer === undefined ? undefined : [...otherFinalizers(object), finalizer],
    );
  for (const object of plan.release)
    await setOwners(
      client,
      kind,
      object,
      (object.metadata.ownerReferences ?? []).filter(({ uid }) => uid !== owner.metadata.uid),
      finalizer === undefined ? undefined : otherFinalizers(object),
    );
  return true;
}

/** Replaces the owner references, and the finalizers if given. Fails with 409 if the object has changed. */
export async function setOwners<T extends KubeObject>(
  client: Client,
  kind: Kind<T>,
  object: AnyObserved,
  ownerReferences: readonly DeepReadonly<OwnerReference>[],
  finalizers?: readonly string[],
): Promise<void> {
  const { uid, resourceVersion } = object.metadata;
  const nullIfEmpty = <Item>(list: readonly Item[]) => (list.length > 0 ? list : null);
  await client.patch(kind, object.metadata, "application/merge-patch+json", {
    metadata: {
      uid,
      resourceVersion,
      ownerReferences: nullIfEmpty(ownerReferences),
      ...(finalizers === undefined ? {} : { finalizers: nullIfEmpty(finalizers) }),
    },
  });
}
