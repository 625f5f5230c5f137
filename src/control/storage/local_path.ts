import { type ControllerOptions, runController } from "../../client/controller.ts";
import { keyOf } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { type Node, nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import { ignoreAlreadyExists } from "../../kinds/meta/status_error.ts";
import { replicaRecordOf, replicatedDriver, replicatedFinalizer } from "../../kinds/storage/replicated.ts";
import { storageClassKind } from "../../kinds/storage/storage_class.ts";
import { volumeAnnotations } from "../../kinds/storage/volume_annotations.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import {
  localPathClass,
  localPathFinalizer,
  localPathLocation,
  localPathProvisioner,
} from "../../wherry_api/storage/local_path.ts";
import { type ControlContext, eventRecorder } from "../context.ts";
import { type Claim, type StoredVolume, storageClassNameOf } from "./volume_match.ts";

/**
 * This annotation on the kube-system namespace records that the local-path StorageClass has been created. It ensures
 * that the class is not re-created if a user deletes it.
 */
const classCreatedAnnotation = "wherry.io/local-path-class";
const kubeSystem = { name: "kube-system" };
/** The queue key for creating the StorageClass. No claim or volume can have this name. */
const classKey = "";

/**
 * The cluster-wide part of local volumes:
 * - Creates the default StorageClass.
 * - Selects a node for claims with immediate binding.
 * - Clears the selection if that node fails before it has provisioned the volume.
 * - Unblocks the deletion of a volume if its node was removed from the cluster.
 */
export function runLocalPathController(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const claims = informers.of(persistentVolumeClaimKind);
  const volumes = informers.of(persistentVolumeKind);
  const classes = informers.of(storageClassKind);
  const nodes = informers.of(nodeKind);
  const events = eventRecorder(context, localPathProvisioner);
  const queue = new WorkQueue(clock);
  queue.add(classKey);

  const enqueueClaim = (claim: Claim) => {
    const provisioner = claim.metadata.annotations?.[volumeAnnotations.provisioner];
    const isBuiltIn = provisioner === localPathProvisioner || provisioner === replicatedDriver;
    if (isBuiltIn && !claim.spec.volumeName) queue.add(keyOf(claim));
  };
  const enqueueVolume = (volume: StoredVolume) => {
    if (locationOf(volume) !== undefined) queue.add(volume.metadata.name);
  };
  const enqueueAll = () => {
    for (const claim of claims.list()) enqueueClaim(claim);
    for (const volume of volumes.list()) enqueueVolume(volume);
  };
  claims.on({ add: enqueueClaim, update: enqueueClaim });
  volumes.on({ add: enqueueVolume, update: enqueueVolume });
  nodes.on({
    add: enqueueAll,
    update: (node, old) => {
      if (isReady(node) !== isReady(old)) enqueueAll();
    },
    delete: enqueueAll,
  });

  const ensureClass = async () => {
    const { metadata } = await client.get(namespaceKind, kubeSystem);
    if (metadata.annotations?.[classCreatedAnnotation] !== undefined) return;
    await client.create(storageClassKind, localPathClass).catch(ignoreAlreadyExists);
    const patch = { metadata: { annotations: { [classCreatedAnnotation]: "made" } } };
    await client.patch(namespaceKind, kubeSystem, "application/merge-patch+json", patch);
  };

  const setNode = async (claim: Claim, nodeName: string | undefined) => {
    const copy = mutableCopy(claim);
    const { [volumeAnnotations.selectedNode]: _before, ...otherAnnotations } = copy.metadata.annotations ?? {};
    copy.metadata.annotations =
      nodeName === undefined ? otherAnnotations : { ...otherAnnotations, [volumeAnnotations.selectedNode]: nodeName };
    await client.update(persistentVolumeClaimKind, copy);
  };

  const reconcileClaim = async (claim: Claim) => {
    const selectedNode = claim.metadata.annotations?.[volumeAnnotations.selectedNode];
    if (selectedNode !== undefined) {
      const node = nodes.get(undefined, selectedNode);
      // Clearing the selection is safe even if the node is still provisioning. If a second node is then selected, both
      // nodes use the same name for the PersistentVolume, so only one create succeeds.
      if (node === undefined || !isReady(node)) await setNode(claim, undefined);
      return;
    }
    const storageClass = classes.get(undefined, storageClassNameOf(claim));
    if (storageClass === undefined || storageClass.volumeBindingMode === "WaitForFirstConsumer") return;
    const chosenNode = emptiestNode(nodes.list(), volumes.list());
    if (chosenNode !== undefined) await setNode(claim, chosenNode);
  };

  const reconcileVolume = async (volume: StoredVolume) => {
    const volumeLocation = locationOf(volume);
    if (volumeLocation === undefined || nodes.get(undefined, volumeLocation.nodeName) !== undefined) return;
    const isDueForDeletion =
      volume.status.phase === "Released" && volume.spec.persistentVolumeReclaimPolicy === "Delete";
    if (volume.metadata.deletionTimestamp === undefined) {
      const message = `node "${volumeLocation.nodeName}" is no longer in the cluster: ${volumeLocation.path} remains on that host; delete this PersistentVolume to stop tracking it`;
      if (isDueForDeletion) events.report(volume, "Warning", "VolumeFailedDelete", message);
      return;
    }
    if (volume.status.phase === "Bound") return;
    const copy = mutableCopy(volume);
    copy.metadata.finalizers = copy.metadata.finalizers?.filter(
      (each) => each !== localPathFinalizer && each !== replicatedFinalizer,
    );
    await client.update(persistentVolumeKind, copy);
  };

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    if (key === classKey) return ensureClass();
    const claim = key.includes("/") ? claims.byKey(key) : undefined;
    if (claim !== undefined && !claim.spec.volumeName) await reconcileClaim(claim);
    const volume = key.includes("/") ? undefined : volumes.byKey(key);
    if (volume !== undefined) await reconcileVolume(volume);
  };

  const synced = [claims.synced, volumes.synced, classes.synced, nodes.synced];
  return runController({ ...context, name: "local-path", queue, synced, reconcile }, signal);
}

/**
 * Returns the node that stores the data of a local or replicated volume, and that is therefore responsible for deleting
 * the data. `path` tells the user where the data is. For a replicated volume, it is a phrase rather than a file path.
 */
function locationOf(volume: StoredVolume): { readonly nodeName: string; readonly path: string } | undefined {
  // A replicated volume's holder is the node that serves it. The data is in that node's storage pool.
  const holder = replicaRecordOf(volume)?.holder;
  return holder === undefined ? localPathLocation(volume) : { nodeName: holder, path: "its data in the pool" };
}

function isReady(node: Observed<Node>): boolean {
  return node.metadata.deletionTimestamp === undefined && isNodeReady(node);
}

/** The ready, schedulable node with the fewest local volumes. Ties are broken by name. */
function emptiestNode(nodes: readonly Observed<Node>[], volumes: readonly StoredVolume[]): string | undefined {
  const nodeNames = volumes.map((volume) => locationOf(volume)?.nodeName);
  const [best] = nodes
    .filter((node) => isReady(node) && !node.spec.unschedulable)
    .map(({ metadata: { name } }) => ({
      name,
      count: nodeNames.filter((nodeName) => nodeName === name).length,
    }))
    .sort((a, b) => a.count - b.count || (a.name < b.name ? -1 : 1));
  return best?.name;
}
