/** Decides which image each use of a tag gets. This module does no I/O. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { canRunImage, goArchitecture } from "../../../lib/images/platform.ts";
import { fieldOf } from "../../../lib/record.ts";
import { builtImagePrefix } from "../../../wherry_api/deploy/built_images.ts";
import {
  type ExactImage,
  exactImageOf,
  imageNamesOf,
  isSameExactImage,
} from "../../../wherry_api/deploy/exact_images.ts";
import type { PulledImage } from "../../../wherry_api/deploy/pulled_image.ts";
import { nodeNameOf } from "../../model/objects/fields.ts";
import type { LiveObject, Manifest } from "../../model/objects/manifest.ts";
import { type Container, containersOf, findByKindAndName, projectOf } from "../../model/objects/workloads.ts";
import { imageIdOf, podsOf } from "../../model/releases/pods.ts";
import type { ReleaseImage } from "../../model/releases/release.ts";

/** A container of the files, with what the cluster has for its tag. */
export interface TagUse {
  readonly manifest: Manifest;
  readonly container: Container;
  readonly image: string;
  /** Whether the live workload names this tag. */
  readonly isDeployed: boolean;
  readonly current: ExactImage | undefined;
  /** The images that its pods run. */
  readonly running: readonly NodeImage[];
  /** The nodes on which it runs, or else last ran. */
  readonly nodes: readonly string[];
  /** The image that the container has under any tag, or had in the current release. */
  readonly previous: ExactImage | undefined;
}

export type NodeImage = PulledImage & { readonly node: string };

/** `released` are the images of the current release, which outlive `down`. */
export function tagUsesOf(
  manifest: Manifest,
  objects: readonly LiveObject[],
  released: readonly ReleaseImage[],
): TagUse[] {
  const live = findByKindAndName(objects, manifest.kind.kind, manifest.namespace, manifest.name);
  const siblings = objects.filter(
    (one) => projectOf(one) === projectOf(manifest) && !fieldOf(one.object, "metadata", "ownerReferences"),
  );
  const nodeOf = (pod: AnyObject) => nodeNameOf(pod) ?? "";
  return containersOf(manifest.object).flatMap((container) => {
    const { name, image } = container;
    if (typeof image !== "string" || image.startsWith(builtImagePrefix)) return [];
    const namesTag = (object: unknown) => imageNamesOf(object).includes(image);
    const pods =
      live === undefined
        ? []
        : podsOf(objects, live).filter((pod) => namesTag(pod) && !pod.metadata?.deletionTimestamp);
    const entries = released
      .filter((one) => one.image === image)
      .sort((a, b) => Number(b.container === name) - Number(a.container === name));
    const inherited = [
      ...entries.map(({ exact }) => exact),
      ...siblings.map(({ object }) => (namesTag(object) ? exactImageOf(object, image) : undefined)),
    ];
    const isDeployed = namesTag(live?.object);
    const liveImage = containersOf(live?.object ?? {}).find((one) => one.name === name)?.image;
    const nodes = pods.flatMap((pod) => nodeOf(pod) || []);
    return {
      manifest,
      container,
      image,
      isDeployed,
      current: isDeployed ? exactImageOf(live?.object, image) : inherited.find(Boolean),
      running: pods.map((pod) => ({ node: nodeOf(pod), id: imageIdOf(pod, name) ?? "" })).filter(({ id }) => id),
      nodes: nodes.length > 0 ? nodes : entries.flatMap(({ node }) => node ?? []),
      previous: exactImageOf(live?.object, liveImage) ?? released.find((one) => one.container === name)?.exact,
    };
  });
}

/** Whether the node's image is another one than the container has. */
export function isNewFor({ current, running, isDeployed }: TagUse, { exact, id, node }: NodeImage): boolean {
  if (exact === undefined || current === undefined)
    return isDeployed ? running.some((one) => one.node === node && one.id !== id) : true;
  // Versions before 0.2.1 recorded only the ID of an image whose inspection was empty.
  if (id === `sha256:${current.content}`) return false;
  if (exact.architecture === current.architecture) return !isSameExactImage(exact, current);
  return exact.digest !== current.digest || !running.some((one) => one.id === id);
}

/**
 * Explains why the container must not get the node's image, if that is for another CPU. The host may emulate that CPU,
 * so the image is accepted if the service has had one like it, or if its `platform` asks for one.
 */
export function architectureProblem(
  { container, image, previous }: Pick<TagUse, "container" | "image" | "previous">,
  { exact, node, nodeArchitecture }: NodeImage,
  platform: string | undefined,
): string | undefined {
  const architecture = exact?.architecture;
  if (!architecture || !nodeArchitecture || canRunImage(nodeArchitecture, { os: "linux", architecture })) return;
  if ([previous?.architecture, ...(platform?.split("/").map(goArchitecture) ?? [])].includes(architecture)) return;
  return `${image} is built for linux/${architecture}, but ${container.name} runs on ${node}, which is linux/${nodeArchitecture}. Use a tag that has an image for linux/${nodeArchitecture}, or build it with --platform linux/${nodeArchitecture}. If ${node} emulates ${architecture}, set "platform: linux/${architecture}" for the service`;
}
