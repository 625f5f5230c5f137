/** Lists the images that the cluster needs to start its workloads and to roll its apps back. */

import { recordLabel } from "../../../apps/model/record/keys.ts";
import { imagesOfReleases } from "../../../apps/model/releases/built_images.ts";
import type { Client } from "../../../client/client.ts";
import type { InventoryInput } from "../../../cluster/inventory/inventory.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { imagePullLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { type ExactImage, exactImageOf, exactNameOf, imageNamesOf } from "../../../wherry_api/deploy/exact_images.ts";
import { isFork } from "../../../wherry_api/storage/fork.ts";

export interface UsedImage {
  /** The name under which a node has it. */
  readonly name: string;
  readonly exact?: ExactImage | undefined;
}

/** Returns the images of the pods, workloads and apps' records among `objects`. */
export function imagesUsedBy(objects: readonly unknown[]): UsedImage[] {
  const references = objects.flatMap((object) => [
    ...imageNamesOf(object).map((image) => ({ image, exact: exactImageOf(object, image) })),
    ...imagesOfReleases(object),
  ]);
  const images = references.map(({ image, exact }) => ({ name: exact ? exactNameOf(exact) : image, exact }));
  return [...new Map(images.map((one) => [one.name, one])).values()];
}

/** Leaves out forks, and the pods that only pull an image. */
export async function readImagesInUse(client: Pick<Client, "listAll">, input: InventoryInput): Promise<UsedImage[]> {
  const { pods = [], deployments = [], statefulSets = [], daemonSets = [], cronJobs = [], jobs = [] } = input;
  const { items: records } = await client.listAll(configMapKind, { labelSelector: recordLabel });
  const forks = new Set(input.namespaces?.filter(isFork).map(({ metadata }) => metadata.name));
  const objects = [...pods, ...deployments, ...statefulSets, ...daemonSets, ...cronJobs, ...jobs, ...records];
  return imagesUsedBy(
    objects.filter(({ metadata }) => !forks.has(metadata.namespace ?? "") && !metadata.labels?.[imagePullLabel]),
  );
}
