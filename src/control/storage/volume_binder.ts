import { type ControllerOptions, runController } from "../../client/controller.ts";
import { keyOf } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { replicatedDriver } from "../../kinds/storage/replicated.ts";
import { storageClassKind } from "../../kinds/storage/storage_class.ts";
import { volumeAnnotations } from "../../kinds/storage/volume_annotations.ts";
import { localPathProvisioner } from "../../wherry_api/storage/local_path.ts";
import { type ControlContext, eventRecorder } from "../context.ts";
import { jsonEqual } from "../json_equal.ts";
import { isPodTerminal, type ObservedPod } from "../pod_state.ts";
import { type ClaimEvent, planClaim } from "./claim_plan.ts";
import { claimIndexName, claimKeysOf, claimNamesOf } from "./pod_claims.ts";
import { type Claim, hasAnnotation, isBoundOrPreBoundTo, type StoredVolume } from "./volume_match.ts";
import { planVolume } from "./volume_plan.ts";

/** A pending claim's event is repeated at this interval, because events expire after an hour. */
const eventRepeatMs = 600_000;
const byClaimRef = "claimRef";

/**
 * Binds claims to PersistentVolumes, and maintains the phases of both. The decisions are in claim_plan.ts and
 * volume_plan.ts.
 *
 * Binding takes four writes: the volume's claimRef, the volume's phase, the claim's volumeName and the claim's phase.
 * The first write commits the binding. It fails with a conflict if another claim has taken the volume in the meantime.
 * If the later writes are interrupted, the next reconcile completes them.
 */
export function runVolumeBinder(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const claims = informers.of(persistentVolumeClaimKind);
  const volumes = informers.of(persistentVolumeKind);
  const classes = informers.of(storageClassKind);
  const pods = informers.of(podKind);
  const events = eventRecorder(context, "persistentvolume-controller");
  // Claims and volumes share this queue. A claim's key is "NAMESPACE/NAME", and a volume's key is its name.
  const queue = new WorkQueue(clock);
  const lastEvents = new Map<string, { readonly text: string; readonly atMs: number }>();
  pods.addIndex(claimIndexName, claimKeysOf);
  volumes.addIndex(byClaimRef, ({ spec: { claimRef } }) =>
    claimRef === undefined ? [] : [`${claimRef.namespace}/${claimRef.name}`],
  );

  const enqueuePendingClaims = () => {
    for (const claim of claims.list())
      if (!hasAnnotation(claim, volumeAnnotations.bindCompleted)) queue.add(keyOf(claim));
  };
  const enqueueVolume = (volume: StoredVolume) => {
    queue.add(volume.metadata.name);
    const { claimRef } = volume.spec;
    if (claimRef !== undefined) queue.add(`${claimRef.namespace}/${claimRef.name}`);
    else if (volume.status.phase === "Available") enqueuePendingClaims();
  };
  const enqueueClaim = (claim: Claim) => {
    queue.add(keyOf(claim));
    if (claim.spec.volumeName) queue.add(claim.spec.volumeName);
    for (const volume of volumes.byIndex(byClaimRef, keyOf(claim))) queue.add(volume.metadata.name);
  };
  const enqueueClaimsOf = (pod: ObservedPod) => {
    if (pod.spec.nodeName) return;
    for (const name of claimNamesOf(pod)) {
      const claim = claims.get(pod.metadata.namespace, name);
      if (claim !== undefined && !hasAnnotation(claim, volumeAnnotations.bindCompleted)) queue.add(keyOf(claim));
    }
  };
  volumes.on({ add: enqueueVolume, update: enqueueVolume, delete: enqueueVolume });
  claims.on({
    add: enqueueClaim,
    update: enqueueClaim,
    delete: (claim) => {
      lastEvents.delete(claim.metadata.uid);
      enqueueClaim(claim);
    },
  });
  classes.on({ add: enqueuePendingClaims, update: enqueuePendingClaims });
  pods.on({ add: enqueueClaimsOf });

  const reportClaimEvent = (claim: Claim, event: ClaimEvent | undefined) => {
    if (event === undefined) return;
    const { type, reason, message } = event;
    const lastEvent = lastEvents.get(claim.metadata.uid);
    const atMs = clock.monotonicMs();
    if (lastEvent?.text === message && atMs - lastEvent.atMs < eventRepeatMs) return;
    lastEvents.set(claim.metadata.uid, { text: message, atMs });
    events.report(claim, type, reason, message);
  };

  const setVolumePhase = async (volume: StoredVolume, phase: string, message?: string): Promise<StoredVolume> => {
    if (volume.status.phase === phase && volume.status.message === message) return volume;
    const copy = mutableCopy(volume);
    copy.status = { phase, ...(message === undefined ? {} : { message }) };
    return client.updateStatus(persistentVolumeKind, copy);
  };

  const setClaimStatus = async (claim: Claim, phase: string, volume?: StoredVolume): Promise<void> => {
    const { accessModes: _modes, capacity, currentVolumeAttributesClassName, ...otherStatus } = claim.status;
    // After binding, the CSI driver's resizer maintains the class.
    const className =
      claim.status.phase === phase ? currentVolumeAttributesClassName : volume?.spec.volumeAttributesClassName;
    const status =
      volume === undefined
        ? { ...otherStatus, phase }
        : {
            ...otherStatus,
            phase,
            accessModes: volume.spec.accessModes,
            ...(className === undefined ? {} : { currentVolumeAttributesClassName: className }),
            // Copy the volume's capacity only when binding. After that, the claim's capacity is the size of the file
            // system, which lags behind the volume during an expansion.
            capacity: claim.status.phase === phase && capacity !== undefined ? capacity : volume.spec.capacity,
          };
    if (jsonEqual(status, claim.status)) return;
    await client.updateStatus(persistentVolumeClaimKind, mutableCopy({ ...claim, status }));
  };

  /** Binds the claim and the volume to each other. Idempotent: steps that are already done are skipped. */
  const bind = async (claim: Claim, volume: StoredVolume) => {
    const { namespace = "", name, uid } = claim.metadata;
    let boundVolume = volume;
    if (volume.spec.claimRef?.uid !== uid) {
      const copy = mutableCopy(volume);
      const { resourceVersion } = claim.metadata;
      const { apiVersion, kind } = persistentVolumeClaimKind;
      if (volume.spec.claimRef === undefined)
        copy.metadata.annotations = { ...copy.metadata.annotations, [volumeAnnotations.boundByController]: "yes" };
      copy.spec.claimRef = { apiVersion, kind, namespace, name, uid, resourceVersion };
      boundVolume = await client.update(persistentVolumeKind, copy);
    }
    await setVolumePhase(boundVolume, "Bound");
    let boundClaim = claim;
    if (claim.spec.volumeName !== volume.metadata.name || !hasAnnotation(claim, volumeAnnotations.bindCompleted)) {
      const copy = mutableCopy(claim);
      const controllerAnnotation = claim.spec.volumeName ? {} : { [volumeAnnotations.boundByController]: "yes" };
      copy.metadata.annotations = {
        ...copy.metadata.annotations,
        ...controllerAnnotation,
        [volumeAnnotations.bindCompleted]: "yes",
      };
      // If a built-in provisioner created the volume, record that on the claim. Deploys read this annotation to
      // recognise built-in storage. Provisioning normally sets it, but a claim that `wherry undelete` re-creates skips
      // provisioning.
      const provisioner = volume.metadata.annotations?.[volumeAnnotations.provisionedBy];
      if (provisioner === localPathProvisioner || provisioner === replicatedDriver)
        copy.metadata.annotations[volumeAnnotations.provisioner] = provisioner;
      copy.spec.volumeName = volume.metadata.name;
      boundClaim = await client.update(persistentVolumeClaimKind, copy);
    }
    await setClaimStatus(boundClaim, "Bound", boundVolume);
  };

  const reconcileClaim = async (key: string, claim: Claim) => {
    const waitingPods = pods
      .byIndex(claimIndexName, key)
      .filter((pod) => !pod.spec.nodeName && !isPodTerminal(pod))
      .map(({ metadata }) => metadata.name)
      .sort();
    const plan = planClaim(claim, { volumes: volumes.list(), classes: classes.list(), waitingPods });
    switch (plan.action) {
      case "bind":
        await bind(claim, plan.volume);
        lastEvents.delete(claim.metadata.uid);
        return undefined;
      case "setClass": {
        const copy = mutableCopy(claim);
        copy.spec.storageClassName = plan.className;
        await client.update(persistentVolumeClaimKind, copy);
        return undefined;
      }
      case "provision": {
        const { provisioner } = plan;
        if (claim.metadata.annotations?.[volumeAnnotations.provisioner] !== provisioner) {
          const copy = mutableCopy(claim);
          const provisionerAnnotations = {
            [volumeAnnotations.provisioner]: provisioner,
            [volumeAnnotations.betaProvisioner]: provisioner,
          };
          copy.metadata.annotations = { ...copy.metadata.annotations, ...provisionerAnnotations };
          await client.update(persistentVolumeClaimKind, copy);
        }
        reportClaimEvent(claim, plan.event);
        return { requeueAfterMs: eventRepeatMs };
      }
      case "wait":
        reportClaimEvent(claim, plan.event);
        await setClaimStatus(claim, "Pending");
        return { requeueAfterMs: eventRepeatMs };
      case "markLost": {
        // The volume cache may lag behind the claim cache, so check with the API before reporting data loss.
        const { volumeName } = claim.spec;
        const liveVolume = volumeName
          ? await undefinedIfNotFound(client.get(persistentVolumeKind, { name: volumeName }))
          : undefined;
        if (
          liveVolume !== undefined &&
          (liveVolume.spec.claimRef === undefined || isBoundOrPreBoundTo(liveVolume, claim))
        ) {
          await bind(claim, liveVolume);
          return undefined;
        }
        reportClaimEvent(claim, plan.event);
        await setClaimStatus(claim, "Lost");
        return undefined;
      }
    }
  };

  const reconcileVolume = async (volume: StoredVolume) => {
    const { claimRef } = volume.spec;
    const claimIdentity = { namespace: claimRef?.namespace, name: claimRef?.name ?? "" };
    const ifUidMatches = (claim: Claim | undefined) =>
      claim !== undefined && (!claimRef?.uid || claim.metadata.uid === claimRef.uid) ? claim : undefined;
    let claim = claimRef && ifUidMatches(claims.get(claimIdentity.namespace, claimIdentity.name));
    // Confirm with the API that the claim is gone, because releasing the volume may delete its data.
    if (claimRef?.uid && claim === undefined)
      claim = ifUidMatches(await undefinedIfNotFound(client.get(persistentVolumeClaimKind, claimIdentity)));
    const plan = planVolume(volume, claim);
    switch (plan.action) {
      case "setPhase":
        // Do not overwrite Failed with Released, so that the error stays visible.
        if (plan.phase === "Released" && volume.status.phase === "Failed") return;
        await setVolumePhase(volume, plan.phase);
        return;
      case "enqueueClaim":
        queue.add(`${claimIdentity.namespace}/${claimIdentity.name}`);
        return;
      case "mismatch": {
        const claimKey = `${claimIdentity.namespace}/${claimIdentity.name}`;
        const why = "due to incompatible volumeMode.";
        const volumeMessage = `Cannot bind PersistentVolume to requested PersistentVolumeClaim "${claimKey}" ${why}`;
        const claimMessage = `Cannot bind PersistentVolume "${volume.metadata.name}" to requested PersistentVolumeClaim "${claimKey}" ${why}`;
        await setVolumePhase(volume, "Available");
        events.report(volume, "Warning", "VolumeMismatch", volumeMessage);
        if (claim) events.report(claim, "Warning", "VolumeMismatch", claimMessage);
        return;
      }
      case "unbind": {
        const copy = mutableCopy(volume);
        if (hasAnnotation(volume, volumeAnnotations.boundByController)) {
          delete copy.metadata.annotations?.[volumeAnnotations.boundByController];
          delete copy.spec.claimRef;
        } else delete copy.spec.claimRef?.uid;
        await setVolumePhase(await client.update(persistentVolumeKind, copy), "Available");
        return;
      }
      case "fail":
        if (volume.status.phase === "Failed") return;
        await setVolumePhase(volume, "Failed", plan.message);
        events.report(volume, "Warning", plan.reason, plan.message);
    }
  };

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    if (!key.includes("/")) {
      const volume = volumes.byKey(key);
      if (volume !== undefined) await reconcileVolume(volume);
      return undefined;
    }
    const claim = claims.byKey(key);
    return claim && reconcileClaim(key, claim);
  };

  const synced = [claims.synced, volumes.synced, classes.synced, pods.synced];
  return runController({ ...context, name: "persistentvolume-binder", queue, synced, reconcile }, signal);
}

async function undefinedIfNotFound<T>(request: Promise<T>): Promise<T | undefined> {
  try {
    return await request;
  } catch (error) {
    if (isNotFound(error)) return undefined;
    throw error;
  }
}
