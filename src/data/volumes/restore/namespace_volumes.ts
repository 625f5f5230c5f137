/**
 * Handles the volumes of a namespace that is being restored from a backup. It reserves the volumes that still exist for
 * their restored claims, and reports the claims whose volumes are gone.
 *
 * restored_claims.ts makes a plan for each claim. The action "leaveUnbound" leaves the claim without a volume until the
 * user decides.
 */

import type { Client } from "../../../client/client.ts";
import { sleep } from "../../../env/clock.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { mutableCopy } from "../../../kinds/kind.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { volumeAnnotations } from "../../../kinds/storage/volume_annotations.ts";
import { isRecord } from "../../../lib/record.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import type { AnyRecord } from "../../backup/restored_objects.ts";
import type { RestoreContext } from "./context.ts";
import { getIfExists } from "./restore_volume.ts";
import { type Claim, type ClaimPlan, describeLocation, planRestoredClaim, type Volume } from "./restored_claims.ts";

const bindTimeoutMs = 30_000;
const pollMs = 250;

export interface BackedUpStorage {
  /**
   * The UID of the backup's cluster. Undefined if the namespace is restored under a new name, because the copy must not
   * take over the original's storage.
   */
  readonly clusterUid: string | undefined;
  readonly claims: readonly Claim[];
  readonly volumes: readonly Volume[];
}

export async function readVolumeState(client: Client, namespace: string, { clusterUid, volumes }: BackedUpStorage) {
  const [existingVolumes, existingClaims, nodes, kubeSystem] = await Promise.all([
    client.listAll(persistentVolumeKind).catch(ignoreForbidden),
    client.listAll(persistentVolumeClaimKind, { namespace }),
    client.listAll(nodeKind).catch(ignoreForbidden),
    client.get(namespaceKind, { name: "kube-system" }).catch(ignoreForbidden),
  ]);
  const state = {
    backedUpVolumes: volumes,
    existingVolumes: existingVolumes?.items,
    nodes: nodes?.items.map(({ metadata }) => metadata.name) ?? [],
    isSameCluster: clusterUid !== undefined && kubeSystem?.metadata.uid === clusterUid,
  };
  return { state, existingClaims: existingClaims.items };
}

/**
 * Changes the plan so that the PVC waits instead of getting an empty volume, which could be mistaken for restored data.
 */
function waitInsteadOfProvisioning(claim: Claim, plan: ClaimPlan): ClaimPlan {
  const { volumeName } = claim.spec;
  if (plan.action !== "provision" || !volumeName) return plan;
  return {
    action: "leaveUnbound",
    volumeName,
    why: `${plan.why}, and NO DATA for it was restored from the backup. If it was deleted recently, "wherry undelete pvc ${claim.metadata.name} --replace" brings its data back`,
  };
}

export class NamespaceVolumeRestorer {
  readonly #context: RestoreContext;
  readonly #namespace: string;
  /** The plan for each PVC, by name. PVCs that are left unchanged have no entry. */
  readonly #plans = new Map<string, ClaimPlan>();
  #existingVolumes: readonly Volume[] = [];

  constructor(context: RestoreContext, namespace: string) {
    this.#context = context;
    this.#namespace = namespace;
  }

  /**
   * Reserves each volume that still exists for its claim, so that an unrelated claim cannot bind to it. Runs before any
   * claim is created. The reservation is a `claimRef` with the claim's name but no UID, so it stays valid if the
   * restore is interrupted and run again.
   */
  async reserve(storage: BackedUpStorage, allowEmpty: boolean): Promise<void> {
    const { claims } = storage;
    if (claims.length === 0) return;
    const { client, formatError } = this.#context;
    const { state, existingClaims } = await readVolumeState(client, this.#namespace, storage);
    this.#existingVolumes = state.existingVolumes ?? [];
    for (const claim of claims) {
      const { name } = claim.metadata;
      const defaultPlan = planRestoredClaim(claim, state);
      const plan = allowEmpty ? defaultPlan : waitInsteadOfProvisioning(claim, defaultPlan);
      const existingClaim = existingClaims.find(({ metadata }) => metadata.name === name);
      if (existingClaim !== undefined && !isWaitingForPlannedVolume(existingClaim, plan)) continue;
      this.#plans.set(name, plan);
      if (plan.action !== "rebind" && plan.action !== "recreate") continue;
      const volumeName = plan.volume.metadata.name;
      try {
        await (plan.action === "rebind" ? this.#reserveVolume(plan.volume, name) : this.#recreate(plan.volume, name));
      } catch (error) {
        const why = `its volume ${volumeName} could not be reserved (${formatError(error)})`;
        this.#plans.set(name, { action: "leaveUnbound", volumeName, why });
      }
    }
  }

  #claimRef(name: string) {
    return { apiVersion: "v1", kind: "PersistentVolumeClaim", namespace: this.#namespace, name };
  }

  /**
   * Reserves the volume for the claim. It also sets the policy Retain, because the provisioner would otherwise delete
   * the volume while it is still Released.
   */
  async #reserveVolume({ metadata: { name, uid }, spec }: Volume, claim: string): Promise<void> {
    const { claimRef } = spec;
    await this.#context.client.patch(persistentVolumeKind, { name }, "application/json-patch+json", [
      { op: "test", path: "/metadata/uid", value: uid },
      { op: "test", path: "/spec/claimRef", value: claimRef ?? null },
      { op: "add", path: "/spec/claimRef", value: this.#claimRef(claim) },
      { op: "add", path: "/spec/persistentVolumeReclaimPolicy", value: "Retain" },
    ]);
  }

  async #recreate(volume: Volume, claim: string): Promise<void> {
    const { metadata: old, spec } = mutableCopy(volume);
    const { name, labels, annotations, finalizers } = old;
    const metadata = { name, labels, annotations, finalizers };
    const claimRef = this.#claimRef(claim);
    await this.#context.client.create(persistentVolumeKind, { metadata, spec: { ...spec, claimRef } });
  }

  /**
   * Returns the PVC manifest to create, or undefined if a controller will create the PVC. `original` is the PVC in the
   * backup, and `restorable` is its cleaned-up manifest.
   */
  claimToCreate(restorable: AnyRecord, original: Claim): AnyRecord | undefined {
    const plan = this.#plans.get(original.metadata.name) ?? { action: "keep" };
    const isCreatedByController =
      original.metadata.ownerReferences?.some(({ controller }) => controller === true) ||
      imageVolumeOf(original) !== undefined;
    if (isCreatedByController && (plan.action === "provision" || plan.action === "keep")) return undefined;
    if (plan.action === "provision") return restorable;
    const volumeName =
      plan.action === "keep"
        ? original.spec.volumeName
        : plan.action === "leaveUnbound"
          ? plan.volumeName
          : plan.volume.metadata.name;
    const { boundByController, bindCompleted } = volumeAnnotations;
    const metadata = isRecord(restorable.metadata) ? restorable.metadata : {};
    const annotations = {
      ...(isRecord(metadata.annotations) ? metadata.annotations : {}),
      // The `boundByController` annotation records that the PV controller chose the volume. Without it, a later restore
      // would assume that the user chose the volume, and would not provision a replacement if the volume is gone.
      ...(volumeName && (!original.spec.volumeName || original.metadata.annotations?.[boundByController])
        ? { [boundByController]: "yes" }
        : {}),
      // The claim must not get a new, empty volume. With `bindCompleted` but no volumeName, it enters the Lost phase
      // and waits until the user sets a volumeName.
      ...(plan.action === "leaveUnbound" && volumeName === undefined ? { [bindCompleted]: "yes" } : {}),
    };
    const spec = { ...(isRecord(restorable.spec) ? restorable.spec : {}), volumeName };
    return { ...restorable, metadata: { ...metadata, annotations }, spec };
  }

  /** Reports what became of each claim. Returns false if a claim was left without a volume. */
  async reportOutcomes(): Promise<boolean> {
    const { warn } = this.#context;
    const reserved = new Set<string>();
    let isComplete = true;
    for (const [name, plan] of this.#plans) {
      const claim = `persistentvolumeclaims/${name}`;
      if (plan.action === "provision")
        await warn(
          `${claim} gets a new volume, which is empty: ${plan.why}. No data for it was restored from the backup`,
        );
      if (plan.action === "leaveUnbound") {
        isComplete = false;
        const target = `pvc ${name} -n ${this.#namespace}`;
        const advice =
          plan.volumeName === undefined
            ? `Choose one with: wherry patch ${target} -p '{"spec":{"volumeName":"NAME"}}'`
            : `It waits for ${plan.volumeName}: provide or free that volume and restore again`;
        await warn(
          `error: ${claim} has no volume: ${plan.why}. ${advice}. To start empty instead, delete the claim, and apply its manifest or restore again with --allow-empty`,
        );
      }
      if (plan.action !== "rebind" && plan.action !== "recreate") continue;
      const { volume } = plan;
      reserved.add(volume.metadata.name);
      if (!(await this.#completeBinding(volume, claim))) isComplete = false;
      else if (plan.action === "rebind")
        await warn(`${claim} is bound to its volume ${volume.metadata.name} again, with the data that it has now`);
      else
        await warn(
          `${claim} is bound to its volume ${volume.metadata.name}, which was re-created from the backup: check that the data is still in ${describeLocation(volume)}`,
        );
    }
    for (const volume of this.#existingVolumes) {
      const { metadata, spec, status } = volume;
      const isUnclaimed = status.phase === "Released" || status.phase === "Failed";
      if (
        isUnclaimed &&
        spec.claimRef?.namespace === this.#namespace &&
        !reserved.has(metadata.name) &&
        !metadata.deletionTimestamp
      )
        await warn(
          `warning: the released volume ${metadata.name} (${describeLocation(volume)}) holds data of an earlier claim ${spec.claimRef.name}, and was not rebound. If the backup has this claim, delete the current one and restore again`,
        );
    }
    return isComplete;
  }

  /** Waits until the volume is bound, and then restores its original reclaim policy. Returns false on a timeout. */
  async #completeBinding({ metadata: { name }, spec }: Volume, claim: string): Promise<boolean> {
    const { client, warn } = this.#context;
    const isBound = await this.#waitUntilBound(name);
    const { persistentVolumeReclaimPolicy } = spec;
    if (!isBound)
      await warn(
        `error: ${claim} is not bound to ${name} yet. The volume is reserved for it, with the reclaim policy Retain: wherry describe pv ${name}`,
      );
    else if (persistentVolumeReclaimPolicy !== "Retain")
      await client.patch(persistentVolumeKind, { name }, "application/merge-patch+json", {
        spec: { persistentVolumeReclaimPolicy },
      });
    return isBound;
  }

  /** Waits until the volume is bound. Server errors are retried, because the server may restart meanwhile. */
  async #waitUntilBound(name: string): Promise<boolean> {
    const { client, clock } = this.#context;
    for (const endMs = clock.monotonicMs() + bindTimeoutMs; clock.monotonicMs() < endMs; await sleep(clock, pollMs))
      try {
        const volume = await getIfExists(client, persistentVolumeKind, { name });
        if (volume === undefined) return false;
        if (volume.status.phase === "Bound" && !volume.metadata.deletionTimestamp) return true;
      } catch (error) {
        if (error instanceof StatusError && error.code < 500) throw error;
      }
    return false;
  }
}

/**
 * Whether an existing claim refers to the plan's volume but is not bound to it. An incomplete restore can leave such a
 * claim.
 */
function isWaitingForPlannedVolume({ metadata, spec, status }: Claim, plan: ClaimPlan): boolean {
  if (status.phase === "Bound" || metadata.deletionTimestamp !== undefined) return false;
  if (plan.action === "leaveUnbound") return spec.volumeName === plan.volumeName;
  return "volume" in plan && spec.volumeName === plan.volume.metadata.name;
}

function ignoreForbidden(error: unknown): undefined {
  if (error instanceof StatusError && error.code === 403) return undefined;
  throw error;
}
