/** Records each built image, and removes the old images that nothing refers to. */

import type { Client } from "../../../client/client.ts";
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
import { isAlreadyExists, isConflict, isNotFound } from "../../../kinds/meta/status_error.ts";
import { keptImagesConfigMap, keptImagesKey } from "../../wherry_api/deploy/kept_images.ts";
import { builtImageName, builtImagesIn } from "../image_name.ts";

/** How many of the newest images are kept for each name, even if nothing refers to them. */
const keptImageCount = 6;
const maxWriteAttempts = 5;

export interface RetentionOptions {
  readonly client: Client;
  /** Removes the images from the nodes, except those with one of `keptIds`. Returns the images that no node has. */
  remove(images: readonly string[], keptIds: readonly string[]): Promise<readonly string[]>;
}

export interface RecordedBuild {
  readonly namespace: string;
  readonly name: string;
  readonly image: string;
}

export async function recordAndPrune({ client, remove }: RetentionOptions, build: RecordedBuild): Promise<void> {
  const recorded = await updateRecord(client, build, (images) => [
    ...images.filter((image) => image !== build.image),
    build.image,
  ]);
  const old = recorded.slice(0, -keptImageCount);
  if (old.length === 0) return;
  const { names, ids } = await referencedImages(client, build.namespace);
  const unused = old.filter((image) => !names.has(image));
  const removed = unused.length === 0 ? [] : await remove(unused, [...ids]);
  if (removed.length > 0)
    await updateRecord(client, build, (images) => images.filter((image) => !removed.includes(image)));
}

/**
 * Records the image of a failed build as the oldest, so that a later build removes it. It is not removed now, because a
 * build that superseded this one may have produced the same image.
 */
export async function recordLeftover(client: Client, build: RecordedBuild): Promise<void> {
  await updateRecord(client, build, (images) =>
    images.includes(build.image) ? [...images] : [build.image, ...images],
  );
}

/** Whether an image that was built earlier has since been removed from the nodes. */
export async function isRemovedImage(client: Client, { namespace, name, image }: RecordedBuild): Promise<boolean> {
  const tags = (await findConfigMap(client, recordOf(namespace)))?.data?.[name]?.match(/\S+/g) ?? [];
  return !tags.some((tag) => builtImageName(namespace, name, tag) === image);
}

const recordOf = (namespace: string) => ({ namespace: "kube-system", name: `wherry-built-images-${namespace}` });

const findConfigMap = (client: Client, metadata: { readonly namespace: string; readonly name: string }) =>
  client.get(configMapKind, metadata).catch((error: unknown) => {
    if (!isNotFound(error)) throw error;
  });

/**
 * Updates the recorded images for one image name, which are ordered from oldest to newest. The record is a ConfigMap in
 * kube-system, so that the namespace's users cannot influence which images are removed. It stores only the tags.
 */
async function updateRecord(
  client: Client,
  { namespace, name }: RecordedBuild,
  change: (images: readonly string[]) => string[],
): Promise<string[]> {
  const metadata = recordOf(namespace);
  for (let attempt = 1; ; attempt++) {
    const record = await findConfigMap(client, metadata);
    const tags = record?.data?.[name]?.match(/\S+/g) ?? [];
    const images = change(tags.map((tag) => builtImageName(namespace, name, tag)));
    const data = { ...record?.data, [name]: images.map((image) => image.split(":")[1]).join("\n") };
    try {
      if (record) await client.update(configMapKind, { ...editable(record), data });
      else await client.create(configMapKind, { metadata, data });
      return images;
    } catch (error) {
      if (attempt === maxWriteAttempts || !(isConflict(error) || isAlreadyExists(error))) throw error;
    }
  }
}

interface References {
  readonly names: Set<string>;
  /** Image IDs and digests. A rollback may use one in place of a name, and only a node can resolve it. */
  readonly ids: Set<string>;
}

/** Returns the images that any workload, release or ConfigMap refers to, or a Secret in `namespace`. */
async function referencedImages(client: Client, namespace: string): Promise<References> {
  const references: References = { names: new Set(), ids: new Set() };
  const scan = (text: string) => {
    for (const name of builtImagesIn(text)) references.names.add(name);
    for (const [, id = ""] of text.matchAll(/"image":"(?:[^"@]*@)?(sha256:[0-9a-f]{64})"/g)) references.ids.add(id);
  };
  const lists = [
    () => client.listAll(deploymentKind),
    () => client.listAll(replicaSetKind),
    () => client.listAll(replicationControllerKind),
    () => client.listAll(statefulSetKind),
    () => client.listAll(daemonSetKind),
    () => client.listAll(controllerRevisionKind),
    () => client.listAll(cronJobKind),
    () => client.listAll(jobKind),
    () => client.listAll(podKind),
    // These include the lists of releases. An app is often in another namespace than its builds.
    () => client.listAll(configMapKind),
  ];
  for (const list of lists) for (const object of (await list()).items) scan(JSON.stringify(object));
  const kept = await findConfigMap(client, keptImagesConfigMap);
  for (const id of kept?.data?.[keptImagesKey]?.match(/sha256:[0-9a-f]{64}/g) ?? []) references.ids.add(id);
  for (const { data = {} } of (await client.listAll(secretKind, { namespace })).items)
    for (const value of Object.values(data)) scan(Buffer.from(value, "base64").toString());
  return references;
}
