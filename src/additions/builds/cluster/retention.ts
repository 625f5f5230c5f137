/**
 * Tracks each namespace's built images in a ConfigMap (the "record"), and removes old images that nothing refers to.
 */

import type { Client } from "../../../client/client.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { controllerRevisionKind } from "../../../kinds/apps/controller_revision.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { replicaSetKind } from "../../../kinds/apps/replica_set.ts";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { cronJobKind } from "../../../kinds/batch/cron_job.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { replicationControllerKind } from "../../../kinds/core/replication_controller.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { mutableCopy } from "../../../kinds/kind.ts";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import { keptImagesConfigMap, keptImagesKey } from "../../wherry_api/deploy/kept_images.ts";
import { builtImageName, builtImagesIn } from "../image_name.ts";

/** How many of the newest images are kept for each repository, even if nothing refers to them. */
const keptImageCount = 6;

export interface RetentionOptions {
  readonly client: Client;
  /**
   * Removes the images from the nodes, except those with one of `keptIds`. Returns the images that are now gone from
   * every node.
   */
  remove(images: readonly string[], keptIds: readonly string[]): Promise<readonly string[]>;
}

export interface ImageRepository {
  readonly namespace: string;
  readonly name: string;
}

export interface RecordedBuild extends ImageRepository {
  readonly image: string;
}

/** Records the image of a successful build as the newest image in its repository. */
export async function recordImage(client: Client, build: RecordedBuild): Promise<void> {
  await updateRecord(client, build, (images) => [...images.filter((image) => image !== build.image), build.image]);
}

const oldImagesOf = (recorded: readonly string[]) => recorded.slice(0, -keptImageCount);

/** Removes the repository's old, unused images. */
export async function pruneImages({ client, remove }: RetentionOptions, repository: ImageRepository): Promise<void> {
  const old = oldImagesOf((await readRecord(client, repository)).images);
  const { unused, referencedIds } = await findUnused(client, repository.namespace, old);
  if (unused.length === 0) return;
  // Read the record again, because a concurrent build may have reproduced an old image and made it the newest.
  const stillOld = oldImagesOf((await readRecord(client, repository)).images).filter((image) => unused.includes(image));
  const removed = await remove(stillOld, referencedIds);
  if (removed.length > 0)
    await updateRecord(client, repository, (images) => [
      ...oldImagesOf(images).filter((image) => !removed.includes(image)),
      ...images.slice(-keptImageCount),
    ]);
}

/**
 * Records the image of a failed build as the oldest image, so that it never pushes a successful build out of the newest
 * `keptImageCount`.
 */
export async function recordFailedBuildImage(client: Client, build: RecordedBuild): Promise<void> {
  await updateRecord(client, build, (images) =>
    images.includes(build.image) ? [...images] : [build.image, ...images],
  );
}

/**
 * Whether a previously built image may already be gone. True if the record no longer lists the image. Also true if the
 * image is listed but is old and unused, because some nodes may already have removed it.
 */
export async function mayImageBePruned(client: Client, build: RecordedBuild): Promise<boolean> {
  const { images } = await readRecord(client, build);
  if (!oldImagesOf(images).includes(build.image)) return !images.includes(build.image);
  return (await findUnused(client, build.namespace, [build.image])).unused.length > 0;
}

const findConfigMap = (client: Client, metadata: { readonly namespace: string; readonly name: string }) =>
  client.get(configMapKind, metadata).catch((error: unknown) => {
    if (!isNotFound(error)) throw error;
  });

/**
 * Reads the repository's recorded images, oldest first. The record is a ConfigMap in
 * kube-system, so that the namespace's users cannot influence which images are removed. It stores only the tags.
 */
async function readRecord(client: Client, { namespace, name }: ImageRepository) {
  const metadata = { namespace: "kube-system", name: `wherry-built-images-${namespace}` };
  const record = await findConfigMap(client, metadata);
  const tags = new Map(Object.entries(record?.data ?? {})).get(name)?.match(/\S+/g) ?? [];
  return { metadata, record, images: tags.map((tag) => builtImageName(namespace, name, tag)) };
}

async function updateRecord(
  client: Client,
  repository: ImageRepository,
  change: (images: readonly string[]) => string[],
): Promise<void> {
  return retryOnConflict(async () => {
    const { metadata, record, images } = await readRecord(client, repository);
    const tags = change(images).map((image) => image.split(":")[1]);
    const data = { ...record?.data, [repository.name]: tags.join("\n") };
    if (record) await client.update(configMapKind, { ...mutableCopy(record), data });
    else await client.create(configMapKind, { metadata, data });
  });
}

interface ImageUsage {
  readonly unused: readonly string[];
  /**
   * The image IDs and digests that objects refer to. A rollback may refer to an image by ID instead of by name, and
   * only a node can tell which image an ID belongs to.
   */
  readonly referencedIds: readonly string[];
}

/**
 * Finds out which of `images` are unused. An image is in use if it appears in any workload or ConfigMap, or in a Secret
 * in `namespace`.
 */
async function findUnused(client: Client, namespace: string, images: readonly string[]): Promise<ImageUsage> {
  const [unused, ids] = [new Set(images), new Set<string>()];
  const scan = (text: string) => {
    for (const name of builtImagesIn(text)) unused.delete(name);
    for (const [, id = ""] of text.matchAll(/"image":"(?:[^"@]*@)?(sha256:[0-9a-f]{64})"/g)) ids.add(id);
  };
  const lists = [
    // Scan all ConfigMaps, because they hold the apps' release histories. `keptImagesConfigMap` also lists the images
    // of those releases, but it may be incomplete: it is updated with a delay and has a size limit.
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
  ];
  for (const list of lists) {
    if (unused.size === 0) return { unused: [], referencedIds: [] };
    for (const object of (await list()).items) scan(JSON.stringify(object));
  }
  const kept = await findConfigMap(client, keptImagesConfigMap);
  for (const id of kept?.data?.[keptImagesKey]?.match(/sha256:[0-9a-f]{64}/g) ?? []) ids.add(id);
  for (const { data = {} } of (await client.listAll(secretKind, { namespace })).items)
    for (const value of Object.values(data)) scan(Buffer.from(value, "base64").toString());
  return { unused: [...unused], referencedIds: [...ids] };
}
