/** Removes the built images that nothing needs any more, and the caches of deleted namespaces. */
import type { Client } from "../../../client/client.ts";
import { callAll } from "../../../cluster/rpc/call_all.ts";
import type { NodeRpcClient } from "../../../cluster/rpc/operation.ts";
import { controllerRevisionKind } from "../../../kinds/apps/controller_revision.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { replicaSetKind } from "../../../kinds/apps/replica_set.ts";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { cronJobKind } from "../../../kinds/batch/cron_job.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { replicationControllerKind } from "../../../kinds/core/replication_controller.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { fieldOf } from "../../../lib/record.ts";
import { keptImagesConfigMap } from "../../../wherry_api/deploy/kept_images.ts";
import { isNodeReady } from "../../../wherry_api/node/node_ready.ts";
import { builtImagesIn } from "../image_name.ts";
import { removeCaches, removeImages } from "../operations.ts";
import { deleteImageList, type ImageList, readImageList, updateImageList } from "./image_list.ts";

/** How many of the newest images of each name are kept without a reference, if no release has used them. */
const keptImageCount = 6;
const removeTimeoutMs = 30_000;

export interface RetentionOptions {
  readonly client: Client;
  readonly nodeRpc: NodeRpcClient;
  /**
   * If the object records an app's releases or builds, returns the images and IDs in it that are still needed. The
   * other images that it mentions belong to old releases.
   */
  neededImagesOf(object: unknown): readonly string[] | undefined;
  /** The objects in the trash of all namespaces, because any of them may use an image. */
  trashedObjects(): Promise<readonly unknown[]>;
}

/**
 * Removes what the namespace no longer needs. Returns false if that should be repeated later, because a node has kept
 * an image or did not respond, or because the trash still needs a deleted namespace's images.
 */
export async function removeUnneeded(options: RetentionOptions, namespace: string): Promise<boolean> {
  const { client, nodeRpc } = options;
  const list = await readImageList(client, namespace);
  const { items: namespaces } = await client.listAll(namespaceKind);
  const isNamespaceDeleted = !namespaces.some(({ metadata }) => metadata.name === namespace);
  const { released, unneeded, keptIds } = await findUnneeded(options, namespace, list, isNamespaceDeleted);
  // A concurrent build may have reproduced an image, and made it the newest.
  const isUnchanged = (one: ImageList[number]) =>
    list.some(({ image, builtAtMs }) => image === one.image && builtAtMs === one.builtAtMs);
  const images = (await readImageList(client, namespace))
    .filter((one) => unneeded.has(one.image) && isUnchanged(one))
    .map(({ image }) => image);
  const { items: nodes } = await client.listAll(nodeKind);
  const readyNodes = nodes.filter(isNodeReady).map(({ metadata }) => metadata.name);
  const limits = { timeoutMs: removeTimeoutMs };
  const request = { images, keptIds, isNamespaceDeleted };
  const responses = await Array.fromAsync(
    callAll(nodeRpc, images.length > 0 ? readyNodes : [], removeImages, request, limits),
  );
  // An image stays in the list until every node has removed it.
  const removed = images.filter(
    (image) => responses.filter((one) => one.ok && !one.result.inUse.includes(image)).length === nodes.length,
  );
  if (list.length > 0)
    await updateImageList(client, namespace, (current) =>
      current
        .filter((one) => !(removed.includes(one.image) && isUnchanged(one)))
        .map((one) => (released.has(one.image) && isUnchanged(one) ? { ...one, needsReference: true } : one)),
    );
  if (!isNamespaceDeleted) return removed.length === images.length;
  const keptNamespaceUids = namespaces.map(({ metadata }) => metadata.uid);
  const cleaned = await Array.fromAsync(callAll(nodeRpc, readyNodes, removeCaches, { keptNamespaceUids }, limits));
  if (removed.length < list.length || cleaned.filter(({ ok }) => ok).length < nodes.length) return false;
  if ((await readImageList(client, namespace)).length === 0) await deleteImageList(client, namespace);
  return true;
}

/**
 * An image is needed if a recent release, a workload, any ConfigMap, the trash or the namespace's Secrets mention it.
 * If no release has used it, the newest images and the revisions of workloads count too, for `kubectl rollout undo`.
 */
async function findUnneeded(
  { client, neededImagesOf, trashedObjects }: RetentionOptions,
  namespace: string,
  list: ImageList,
  isNamespaceDeleted: boolean,
) {
  const unneeded = new Set(list.map(({ image }) => image));
  const released = new Set(list.filter((one) => one.needsReference).map(({ image }) => image));
  // A rollback may refer to an image by its ID, and only a node can tell which image an ID belongs to.
  const ids = new Set<string>();
  const scanText = (text: string, isOldRevision = false) => {
    for (const image of builtImagesIn(text)) if (!(isOldRevision && released.has(image))) unneeded.delete(image);
    for (const [, id = ""] of text.matchAll(/"image":"(?:[^"@]*@)?(sha256:[0-9a-f]{64})"/g)) ids.add(id);
  };
  const scan = (object: unknown) => {
    const text = JSON.stringify(object);
    const needed = neededImagesOf(object);
    if (fieldOf(object, "metadata", "name") === keptImagesConfigMap.name)
      for (const id of text.match(/sha256:[0-9a-f]{64}/g) ?? []) ids.add(id);
    if (needed === undefined) return scanText(text, isRevision(object));
    // An app of another namespace can keep an image, but never shorten its life.
    if (fieldOf(object, "metadata", "namespace") === namespace)
      for (const image of builtImagesIn(text)) released.add(image);
    scanText(JSON.stringify(needed.map((image) => ({ image }))));
  };
  const scanAll = async (objects: () => Promise<readonly unknown[]>) => {
    if (unneeded.size > 0) for (const object of await objects()) scan(object);
  };
  await scanAll(async () => (await client.listAll(configMapKind, { namespace })).items);
  for (const images of isNamespaceDeleted ? [] : Map.groupBy(list, ({ name }) => name).values())
    for (const { image } of images.slice(-keptImageCount)) if (!released.has(image)) unneeded.delete(image);
  // The trash is read before and after the live objects, so that an object is seen even if it moves either way.
  const lists = [
    trashedObjects,
    ...[
      () => client.listAll(configMapKind),
      () => client.listAll(deploymentKind),
      () => client.listAll(replicaSetKind),
      () => client.listAll(replicationControllerKind),
      () => client.listAll(statefulSetKind),
      () => client.listAll(daemonSetKind),
      () => client.listAll(controllerRevisionKind),
      () => client.listAll(cronJobKind),
      () => client.listAll(jobKind),
      () => client.listAll(podKind),
    ].map((listAll) => async () => (await listAll()).items),
    async () =>
      (await client.listAll(secretKind, { namespace })).items.flatMap(({ data = {} }) =>
        Object.values(data).map((value) => builtImagesIn(Buffer.from(value, "base64").toString())),
      ),
    trashedObjects,
  ];
  for (const objects of lists) await scanAll(objects);
  return { released, unneeded, keptIds: [...ids] };
}

/** Whether the object is a ControllerRevision, or a ReplicaSet that a Deployment has scaled down. */
const isRevision = (object: unknown) =>
  fieldOf(object, "revision") !== undefined ||
  (fieldOf(object, "spec", "replicas") === 0 &&
    fieldOf(object, "metadata", "ownerReferences") !== undefined &&
    fieldOf(object, "metadata", "labels", "pod-template-hash") !== undefined);
