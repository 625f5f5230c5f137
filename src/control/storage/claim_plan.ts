/** Pure functions that decide the next action for a PersistentVolumeClaim. volume_binder.ts executes the action. */

import type { Observed } from "../../kinds/kind.ts";
import { isDefaultClass, type StorageClass } from "../../kinds/storage/storage_class.ts";
import { volumeAnnotations } from "../../kinds/storage/volume_annotations.ts";
import {
  bestVolume,
  type Claim,
  hasAnnotation,
  isBoundOrPreBoundTo,
  type StoredVolume,
  storageClassNameOf,
  whyVolumeMismatches,
} from "./volume_match.ts";

export interface ClaimEvent {
  readonly type: "Normal" | "Warning";
  readonly reason: string;
  readonly message: string;
}

export type ClaimPlan =
  /**
   * Make the claim and the volume refer to each other, and mark both as Bound. Steps that are already done are skipped.
   */
  | { readonly action: "bind"; readonly volume: StoredVolume }
  | { readonly action: "setClass"; readonly className: string }
  /** Annotate the claim with its class's provisioner, which then creates a volume. */
  | { readonly action: "provision"; readonly provisioner: string; readonly event: ClaimEvent }
  | { readonly action: "wait"; readonly event: ClaimEvent | undefined }
  /** Set the claim's phase to Lost. */
  | { readonly action: "markLost"; readonly event: ClaimEvent };

export interface ClaimContext {
  readonly volumes: readonly StoredVolume[];
  readonly classes: readonly Observed<StorageClass>[];
  /** Names of the pods that use the claim and have no node yet. */
  readonly waitingPods: readonly string[];
}

const normalEvent = (reason: string, message: string): ClaimEvent => ({ type: "Normal", reason, message });
const warningEvent = (reason: string, message: string): ClaimEvent => ({ type: "Warning", reason, message });

export function planClaim(claim: Claim, context: ClaimContext): ClaimPlan {
  if (hasAnnotation(claim, volumeAnnotations.bindCompleted)) return planBound(claim, context.volumes);
  return claim.spec.volumeName ? planPreBound(claim, context.volumes) : planUnbound(claim, context);
}

function planBound(claim: Claim, volumes: readonly StoredVolume[]): ClaimPlan {
  const markLost = (reason: string, message: string): ClaimPlan => ({
    action: "markLost",
    event: warningEvent(reason, message),
  });
  const { volumeName } = claim.spec;
  if (!volumeName)
    return markLost("ClaimLost", "Bound claim has lost reference to PersistentVolume. Data on the volume is lost!");
  const volume = volumes.find(({ metadata }) => metadata.name === volumeName);
  if (volume === undefined)
    return markLost("ClaimLost", "Bound claim has lost its PersistentVolume. Data on the volume is lost!");
  if (volume.spec.claimRef !== undefined && !isBoundOrPreBoundTo(volume, claim))
    return markLost("ClaimMisbound", "Two claims are bound to the same volume, this one is bound incorrectly");
  return { action: "bind", volume };
}

/** Plans a claim whose `spec.volumeName` was set by the user. */
function planPreBound(claim: Claim, volumes: readonly StoredVolume[]): ClaimPlan {
  const volume = volumes.find(({ metadata }) => metadata.name === claim.spec.volumeName);
  if (volume === undefined) return { action: "wait", event: undefined };
  const { name, deletionTimestamp } = volume.metadata;
  if (deletionTimestamp !== undefined)
    return { action: "wait", event: warningEvent("FailedBinding", `volume "${name}" is being deleted.`) };
  if (volume.spec.claimRef !== undefined) {
    if (isBoundOrPreBoundTo(volume, claim)) return { action: "bind", volume };
    return {
      action: "wait",
      event: warningEvent("FailedBinding", `volume "${name}" already bound to a different claim.`),
    };
  }
  const mismatchReason = whyVolumeMismatches(volume, claim);
  if (mismatchReason === undefined) return { action: "bind", volume };
  return {
    action: "wait",
    event: warningEvent("VolumeMismatch", `Cannot bind to requested volume "${name}": ${mismatchReason}`),
  };
}

function planUnbound(claim: Claim, { volumes, classes, waitingPods }: ClaimContext): ClaimPlan {
  const className = storageClassNameOf(claim);
  const storageClass = classes.find(({ metadata }) => metadata.name === className);
  const isBindingDelayed = storageClass?.volumeBindingMode === "WaitForFirstConsumer";
  const volume = bestVolume(claim, volumes, { onlyPreBound: isBindingDelayed });
  if (volume !== undefined) return { action: "bind", volume };
  if (className === "") {
    // An explicit "" means no class, so the default class does not apply.
    const fallback = claim.spec.storageClassName === undefined ? defaultClass(classes) : undefined;
    if (fallback !== undefined) return { action: "setClass", className: fallback.metadata.name };
    const message = "no persistent volumes available for this claim and no storage class is set";
    return { action: "wait", event: normalEvent("FailedBinding", message) };
  }
  if (isBindingDelayed && !hasAnnotation(claim, volumeAnnotations.selectedNode))
    return { action: "wait", event: waitingForPodEvent(waitingPods) };
  const fail = (message: string): ClaimPlan => ({
    action: "wait",
    event: warningEvent("ProvisioningFailed", message),
  });
  if (storageClass === undefined) return fail(`storageclass.storage.k8s.io "${className}" not found`);
  const { provisioner } = storageClass;
  if (provisioner.startsWith("kubernetes.io/")) return fail(`no volume plugin matched name: ${provisioner}`);
  const message = `Waiting for a volume to be created either by the external provisioner '${provisioner}' or manually by the system administrator. If volume creation is delayed, please verify that the provisioner is running and correctly registered.`;
  return { action: "provision", provisioner, event: normalEvent("ExternalProvisioning", message) };
}

function waitingForPodEvent(pods: readonly string[]): ClaimEvent {
  if (pods.length === 0)
    return normalEvent("WaitForFirstConsumer", "waiting for first consumer to be created before binding");
  return normalEvent(
    "WaitForPodScheduled",
    `waiting for pod${pods.length > 1 ? "s" : ""} ${pods.join(",")} to be scheduled`,
  );
}

/** Returns the default StorageClass. If there are several, the newest wins, as in admission. */
function defaultClass(classes: readonly Observed<StorageClass>[]): Observed<StorageClass> | undefined {
  const [first] = classes
    .filter(isDefaultClass)
    .sort(({ metadata: a }, { metadata: b }) =>
      a.creationTimestamp === b.creationTimestamp
        ? a.name < b.name
          ? -1
          : 1
        : a.creationTimestamp > b.creationTimestamp
          ? -1
          : 1,
    );
  return first;
}
