/** The writes that turn a local PersistentVolume and its claim into replicated ones. Each can be repeated. */
import type { Client } from "../../../client/client.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { convertingCondition, persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { mutableCopy } from "../../../kinds/kind.ts";
import { ignoreAlreadyExists, ignoreNotFound } from "../../../kinds/meta/status_error.ts";
import {
  firstReplicaRecord,
  replicaAnnotation,
  replicatedDriver,
  replicatedFinalizer,
} from "../../../kinds/storage/replicated.ts";
import { storageClassKind } from "../../../kinds/storage/storage_class.ts";
import { volumeAnnotations } from "../../../kinds/storage/volume_annotations.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import { imageVolumeKey, lastPodAnnotation, lastUsedAnnotation } from "../../../wherry_api/storage/image_volumes.ts";
import { localPathFinalizer } from "../../../wherry_api/storage/local_path.ts";
import { builtInReplicatedClass } from "../../../wherry_api/storage/replicated_classes.ts";
import type { VolumeCluster } from "../cluster.ts";
import { bytesOf } from "../pool/claim_checks.ts";
import { convertOperation, type Member } from "./conversion.ts";

const maxUpdateAttempts = 20;
const mergePatch = "application/merge-patch+json";

export async function createClassIfBuiltIn(client: Client, name: string): Promise<void> {
  const builtIn = builtInReplicatedClass(name);
  if (builtIn === undefined) return;
  await client.create(storageClassKind, builtIn).catch(ignoreAlreadyExists);
}

/** The commit. It is a compare-and-swap that needs the hold, so it cannot follow a release of the hold. */
export async function switchVolume({ client, clock }: VolumeCluster, member: Member): Promise<void> {
  const { className, node, size, epoch, source } = member;
  const { name } = source.metadata;
  const { parameters } = await client.get(storageClassKind, { name: className });
  await retryOnConflict(async () => {
    const volume = await client.get(persistentVolumeKind, { name });
    if (holdOf(volume)?.operation !== convertOperation)
      throw new Error(`another command has released the hold on volume "${name}"`);
    const copy = mutableCopy(volume);
    const { metadata, spec } = copy;
    for (const key of [imageVolumeKey, lastPodAnnotation, lastUsedAnnotation]) delete metadata.annotations?.[key];
    delete metadata.labels?.[imageVolumeKey];
    metadata.annotations = {
      ...metadata.annotations,
      [volumeAnnotations.provisionedBy]: replicatedDriver,
      [replicaAnnotation]: JSON.stringify({ ...firstReplicaRecord(node, clock.now()), epoch }),
    };
    metadata.finalizers = [
      ...(metadata.finalizers ?? []).filter((one) => one !== localPathFinalizer),
      replicatedFinalizer,
    ];
    delete spec.local;
    delete spec.nodeAffinity;
    delete spec.mountOptions;
    spec.csi = { driver: replicatedDriver, volumeHandle: name, volumeAttributes: { ...parameters } };
    spec.storageClassName = className;
    spec.capacity = { storage: size };
    await client.update(persistentVolumeKind, copy);
  }, maxUpdateAttempts);
}

/** Gives the claim of a switched volume its class and size. The API allows that only under the condition. */
export async function switchClaim(client: Client, { className, size, source }: Member): Promise<void> {
  const { namespace, name = "", uid } = source.spec.claimRef ?? {};
  const setCondition = (isSet: boolean) =>
    retryOnConflict(async () => {
      const copy = mutableCopy(await client.get(persistentVolumeClaimKind, { namespace, name }));
      const others = (copy.status.conditions ?? []).filter(({ type }) => type !== convertingCondition);
      copy.status.conditions = isSet ? [...others, { type: convertingCondition, status: "True" }] : others;
      await client.updateStatus(persistentVolumeClaimKind, copy);
    }, maxUpdateAttempts);
  const patch = (metadata: object, spec: object) =>
    client.patch(persistentVolumeClaimKind, { namespace, name }, mergePatch, { metadata: { uid, ...metadata }, spec });
  const claim = await client.get(persistentVolumeClaimKind, { namespace, name }).catch(ignoreNotFound);
  if (claim === undefined || claim.metadata.uid !== uid) return;
  await setCondition(true);
  const annotations = {
    [volumeAnnotations.provisioner]: replicatedDriver,
    [volumeAnnotations.betaProvisioner]: replicatedDriver,
    [imageVolumeKey]: null,
  };
  await patch({ annotations, labels: { [imageVolumeKey]: null } }, { storageClassName: className });
  await setCondition(false);
  if (bytesOf(size) > bytesOf(claim.spec.resources?.requests?.storage))
    await patch({}, { resources: { requests: { storage: size } } });
}
