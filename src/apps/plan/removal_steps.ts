/** Decides which candidate objects may be deleted, and in which order. Every deletion of a deploy goes through here. */

import type { AnyObject } from "../../client/rest/object.ts";
import { fieldOf } from "../../lib/record.ts";
import { composeEnvironmentLabel } from "../../wherry_api/deploy/compose_label.ts";
import { phaseOf } from "../model/objects/fields.ts";
import type { LiveObject } from "../model/objects/manifest.ts";
import { type Manifest, refOf, type Target } from "../model/objects/manifest.ts";
import { dependenciesOf, isOwnedBy, podTemplateOf, referencesObject, selects } from "../model/objects/usage.ts";
import { targetKey } from "../model/objects/workloads.ts";
import { isExternallyExposed } from "./facts/external_exposure.ts";
import type { ClusterSnapshot, KeptObject, Step } from "./facts/plan.ts";

export interface RemovalSteps {
  readonly steps: readonly Step[];
  readonly kept: readonly KeptObject[];
}

const titleOf = ({ kind, name }: Target) => `the ${kind.kind} ${name}`;
const hasPods = ({ object }: LiveObject) => podTemplateOf(object) !== undefined;
const isNeededBy = (object: AnyObject, consumer: AnyObject) =>
  referencesObject(consumer, object) || selects(object, consumer);

/**
 * Splits the deletion candidates into those that are deleted (returned as steps) and those that must be kept. A
 * candidate is kept if:
 * - A remaining workload uses it, as a pod uses a Secret.
 * - Its selector matches a remaining workload, as with a Service or NetworkPolicy. This rule ignores the workloads in
 *   `applied`, which lists the manifests that the plan applies before these steps.
 * - It owns PVCs. With `orphansClaims`, such a candidate is deleted anyway, after the PVCs' owner references to it have
 *   been removed.
 */
export function removalSteps(
  observed: ClusterSnapshot,
  candidates: readonly LiveObject[],
  applied: readonly Manifest[] = [],
  { orphansClaims = false }: { readonly orphansClaims?: boolean } = {},
): RemovalSteps {
  const kept: KeptObject[] = [];
  let toDelete = [...new Map(candidates.map((one) => [targetKey(one), one])).values()];
  // Repeat until nothing changes, because a kept object may need other candidates.
  for (let count = -1; count !== kept.length;) {
    count = kept.length;
    const remaining = remainingAfterDeleting(observed.objects, toDelete);
    toDelete = toDelete.filter((candidate) => {
      const reason =
        (orphansClaims ? undefined : whyDeletionLosesData(observed, candidate)) ??
        whyNeeded(observed, candidate, remaining, applied);
      if (reason !== undefined) kept.push({ object: refOf(candidate), reason });
      return reason === undefined;
    });
  }
  const ordered = inDeletionOrder(toDelete);
  const deletions = ordered.map((target, index): Step => {
    const after = prerequisites(target, ordered.slice(0, index), applied, observed).map(refOf);
    return { type: "delete", target, ...(after.length === 0 ? {} : { after }) };
  });
  return { steps: [...ownerReferenceRemovalSteps(observed, toDelete), ...deletions], kept };
}

/** Returns the objects that remain after `gone` is deleted and the garbage collector has deleted its dependents. */
function remainingAfterDeleting(objects: readonly LiveObject[], gone: readonly LiveObject[]): readonly LiveObject[] {
  if (gone.length === 0) return objects;
  const keys = new Set(gone.map(targetKey));
  const others = objects.filter((one) => !keys.has(targetKey(one)));
  return remainingAfterDeleting(
    others,
    others.filter(({ object }) => gone.some((owner) => isOwnedBy(object, owner.object))),
  );
}

const claimsIn = ({ objects }: ClusterSnapshot) => objects.filter(({ kind }) => kind.kind === "PersistentVolumeClaim");

const hasDeleteRetentionPolicy = (owner: AnyObject) =>
  fieldOf(owner, "spec", "persistentVolumeClaimRetentionPolicy", "whenDeleted") === "Delete";

/**
 * Whether deleting `owner` deletes the claim. A StatefulSet's PVC retention policy is checked too, because the owner
 * references may not be set yet.
 */
const deletesClaim = (owner: AnyObject, claim: AnyObject) =>
  isOwnedBy(claim, owner) || (hasDeleteRetentionPolicy(owner) && referencesObject(owner, claim));

function whyDeletionLosesData(observed: ClusterSnapshot, { object }: LiveObject): string | undefined {
  const ownsData =
    hasDeleteRetentionPolicy(object) || claimsIn(observed).some((claim) => isOwnedBy(claim.object, object));
  return ownsData ? "its volumes would be deleted with it" : undefined;
}

function ownerReferenceRemovalSteps(observed: ClusterSnapshot, toDelete: readonly LiveObject[]): Step[] {
  const keys = new Set(toDelete.map(targetKey));
  return claimsIn(observed)
    .filter((claim) => !keys.has(targetKey(claim)))
    .flatMap((target): Step[] => {
      const owners = toDelete.filter(({ object }) => deletesClaim(object, target.object));
      const ownerUids = owners.flatMap(({ object }) => object.metadata?.uid ?? []);
      return ownerUids.length === 0 ? [] : [{ type: "release", target, ownerUids }];
    });
}

const podDependencyKinds = ["Secret", "ConfigMap", "ServiceAccount", "PersistentVolumeClaim", "NetworkPolicy"];

function whyNeeded(
  { unreadable, objects }: ClusterSnapshot,
  { kind, namespace, object }: LiveObject,
  remaining: readonly LiveObject[],
  applied: readonly Manifest[],
): string | undefined {
  if (
    podDependencyKinds.includes(kind.kind) &&
    unreadable.some((one) => one.kind.kind === "Pod" && one.namespace === namespace)
  )
    return "you may not list the containers that could use it";
  const appliedConsumer = applied.find((manifest) => referencesObject(manifest.object, object));
  if (appliedConsumer !== undefined) return `${titleOf(appliedConsumer)} uses it`;
  const appliedKeys = new Set(applied.map(targetKey));
  const isApplied = (one: LiveObject) => appliedKeys.has(targetKey(one));
  const current = remaining.filter((one) => !isObsoleteConsumer(one, object));
  const unchanged = remainingAfterDeleting(current, objects.filter(isApplied));
  const selectedWorkload = unchanged.find((one) => selects(object, one.object));
  if (selectedWorkload !== undefined) return `it applies to ${titleOf(selectedWorkload)}`;
  // The old pods of an updated workload still count as consumers. The rollout may stall, and those pods must then be
  // able to restart.
  const consumer = [...unchanged, ...current.filter((one) => !isApplied(one))].find((one) =>
    referencesObject(one.object, object),
  );
  return consumer && `${titleOf(consumer)} uses it`;
}

/**
 * Whether the object is a finished pod or a ReplicaSet with no replicas. Such an object does not prevent the deletion
 * of `candidate`, even if it refers to it. Always false if `candidate` is a Compose service's environment Secret,
 * because a rollback needs that Secret.
 */
function isObsoleteConsumer({ object }: LiveObject, candidate: AnyObject): boolean {
  if (candidate.metadata?.labels?.[composeEnvironmentLabel] !== undefined) return false;
  if (object.kind === "Pod") return ["Succeeded", "Failed"].includes(String(phaseOf(object)));
  return object.kind === "ReplicaSet" && fieldOf(object, "spec", "replicas") === 0;
}

function inDeletionOrder(objects: readonly LiveObject[]): LiveObject[] {
  const otherObjects = objects.filter((one) => !isExternallyExposed(one) && !hasPods(one));
  const rank = ({ kind }: LiveObject) => ["PersistentVolumeClaim", "NetworkPolicy"].indexOf(kind.kind);
  return [
    ...objects.filter(isExternallyExposed),
    ...dependentsFirst(objects.filter(hasPods)),
    ...otherObjects.toSorted((a, b) => rank(a) - rank(b)),
  ];
}

const dependsOn = (dependent: LiveObject, { name }: LiveObject) =>
  Object.hasOwn(dependenciesOf(dependent.object), name);

function dependentsFirst(workloads: readonly LiveObject[]): readonly LiveObject[] {
  const first = workloads.filter((one) => !workloads.some((other) => dependsOn(other, one)));
  if (first.length === 0) return workloads;
  return [...first, ...dependentsFirst(workloads.filter((one) => !first.includes(one)))];
}

/**
 * Returns the objects whose steps must succeed before `target` is deleted. For example, a NetworkPolicy must stay until
 * the Ingresses and the protected pods are gone.
 */
function prerequisites(
  target: LiveObject,
  earlier: readonly LiveObject[],
  applied: readonly Manifest[],
  { objects }: ClusterSnapshot,
): Target[] {
  if (isExternallyExposed(target)) return [];
  if (hasPods(target)) return earlier.filter((one) => dependsOn(one, target));
  const isNetworkPolicy = target.kind.kind === "NetworkPolicy";
  const consumerKeys = new Set(objects.filter(({ object }) => isNeededBy(target.object, object)).map(targetKey));
  return [
    ...earlier.filter((one) => consumerKeys.has(targetKey(one)) || (isNetworkPolicy && isExternallyExposed(one))),
    ...applied.filter((one) => consumerKeys.has(targetKey(one)) || (isNetworkPolicy && one.kind === target.kind)),
  ];
}
