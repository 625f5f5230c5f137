/** Records each built image, and removes the old images that nothing refers to. */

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
import { editable } from "../../../kinds/kind.ts";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import { keptImagesConfigMap, keptImagesKey } from "../../wherry_api/deploy/kept_images.ts";
import { builtImageName, builtImagesIn } from "../image_name.ts";

/** How many of the newest images are kept for each name, even if nothing refers to them. */
const keptImageCount = 6;

export interface RetentionOptions {
  readonly client: Client;
  /** Removes the images from the nodes, except those with one of `keptIds`. Returns the images that no node has. */
  remove(images: readonly string[], keptIds: readonly string[]): Promise<readonly string[]>;
}

export interface BuildName {
  readonly namespace: string;
  readonly name: string;
}

export interface RecordedBuild extends BuildName {
  readonly image: string;
}

/** Records the image of a successful build as the newest of its name. */
export async function recordImage(client: Client, build: RecordedBuild): Promise<void> {
  await updateRecord(client, build, (images) => [...images.filter((image) => image !== build.image), build.image]);
}

const oldImagesOf = (recorded: readonly string[]) => recorded.slice(0, -keptImageCount);

/** Removes the old images of one name that nothing refers to. */
export async function pruneImages({ client, remove }: RetentionOptions, build: BuildName): Promise<void> {
  const old = oldImagesOf((await readRecord(client, build)).images);
  const { unused, referencedIds } = await findUnused(client, build.namespace, old);
  if (unused.length === 0) return;
  // Another build may have produced one of these images again during the search.
  const stillOld = oldImagesOf((await readRecord(client, build)).images).filter((image) => unused.includes(image));
  const removed = await remove(stillOld, referencedIds);
  if (removed.length > 0)
    await updateRecord(client, build, (images) => [
      ...oldImagesOf(images).filter((image) => !removed.includes(image)),
      ...images.slice(-keptImageCount),
    ]);
}

/** Records the image of a failed build as the oldest, so that it displaces no image of a successful build. */
export async function recordLeftover(client: Client, build: RecordedBuild): Promise<void> {
  await updateRecord(client, build, (images) =>
    images.includes(build.image) ? [...images] : [build.image, ...images],
  );
}

/**
 * Whether an image that was built earlier may have been removed. This is true for an old, unused image even if it is
 * recorded, because it stays in the record until the last node has removed it.
 */
export async function isRemovedImage(client: Client, build: RecordedBuild): Promise<boolean> {
  const { images } = await readRecord(client, build);
  if (!oldImagesOf(images).includes(build.image)) return !images.includes(build.image);
  return (await findUnused(client, build.namespace, [build.image])).unused.length > 0;
}

const findConfigMap = (client: Client, metadata: { readonly namespace: string; readonly name: string }) =>
  client.get(configMapKind, metadata).catch((error: unknown) => {
    if (!isNotFound(error)) throw error;
  });

/**
 * Reads the recorded images for one image name, which are ordered from oldest to newest. The record is a ConfigMap in
 * kube-system, so that the namespace's users cannot influence which images are removed. It stores only the tags.
 */
async function readRecord(client: Client, { namespace, name }: BuildName) {
  const metadata = { namespace: "kube-system", name: `wherry-built-images-${namespace}` };
  const record = await findConfigMap(client, metadata);
  const tags = new Map(Object.entries(record?.data ?? {})).get(name)?.match(/\S+/g) ?? [];
  return { metadata, record, images: tags.map((tag) => builtImageName(namespace, name, tag)) };
}

async function updateRecord(
  client: Client,
  build: BuildName,
  change: (images: readonly string[]) => string[],
): Promise<void> {
  return retryOnConflict(async () => {
    const { metadata, record, images } = await readRecord(client, build);
    const tags = change(images).map((image) => image.split(":")[1]);
    const data = { ...record?.data, [build.name]: tags.join("\n") };
    if (record) await client.update(configMapKind, { ...editable(record), data });
    else await client.create(configMapKind, { metadata, data });
  });
}

interface Usage {
  readonly unused: readonly string[];
  /** Image IDs and digests. A rollback may use one in place of a name, and only a node can resolve it. */
  readonly referencedIds: readonly string[];
}

/** Returns those of `images` that no workload, release or ConfigMap mentions, and no Secret in `namespace`. */
async function findUnused(client: Client, namespace: string, images: readonly string[]): Promise<Usage> {
  const [unused, ids] = [new Set(images), new Set<string>()];
  const scan = (text: string) => {
    for (const name of builtImagesIn(text)) unused.delete(name);
    for (const [, id = ""] of text.matchAll(/"image":"(?:[^"@]*@)?(sha256:[0-9a-f]{64})"/g)) ids.add(id);
  };
  const lists = [
    // ConfigMaps hold the lists of releases. The list of images that the leader publishes from them is not enough,
    // because it lags behind the releases and has a size limit.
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
