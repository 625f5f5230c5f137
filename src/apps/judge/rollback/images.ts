/** Pins the workloads of a stored release to the exact images that they ran, because the tags may have moved since. */

import { equalJson } from "../../../lib/json/fields.ts";
import { type ExactImage, exactNameOf } from "../../../wherry_api/deploy/exact_images.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { findLastRunImage, type InspectImage } from "../../apply/workloads/pinned_images.ts";
import { builtImagePrefix } from "../../builds/image_name.ts";
import { DeployError } from "../../model/api/context.ts";
import { templateOf } from "../../model/objects/fields.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { type Manifest, refOf } from "../../model/objects/manifest.ts";
import { podTemplateOf } from "../../model/objects/usage.ts";
import { containersOf, isKind, isTopLevelWorkload, projectOf } from "../../model/objects/workloads.ts";
import { lastApplied } from "../../model/patch/last_applied.ts";
import { currentPodsOf, findWorkload, imageIdOf } from "../../model/releases/pods.ts";
import type { Release, ReleaseImage } from "../../model/releases/release.ts";
import { kindAndName } from "../../model/releases/scope.ts";

export interface PinnedManifest {
  readonly manifest: Manifest;
  readonly notes: readonly Note[];
}

/**
 * Returns the manifest with its images pinned to those of the release. Throws DeployError if a node no longer has an
 * image.
 *
 * `liveObjects` (the cluster's workloads and pods) is used to avoid needless restarts: if the running pods already
 * match the release, their image references are kept. Pass an empty list if the pods will restart anyway.
 */
export async function withReleaseImages(
  manifest: Manifest,
  release: Release,
  liveObjects: readonly LiveObject[],
  inspect: InspectImage,
): Promise<PinnedManifest> {
  const workloadKey = kindAndName(refOf(manifest));
  const entries = release.images.filter(({ workload }) => workload === workloadKey);
  if (projectOf(manifest) !== undefined) {
    const exactImages = await exactImagesIn(release, entries, inspect);
    if (exactImages !== undefined) return { manifest: { ...manifest, exactImages }, notes: [] };
  }
  if (!isTopLevelWorkload(manifest)) return { manifest, notes: [] };
  const unchangedManifest = withLiveImagesIfUnchanged(manifest, entries, liveObjects);
  if (unchangedManifest !== undefined) return { manifest: unchangedManifest, notes: [] };
  const references = new Map<string, string>();
  const notes: Note[] = [];
  let preferredNode: string | undefined;
  for (const { name = "", image = "", imagePullPolicy } of containersOf(manifest.object)) {
    // Images with a digest and images built in the cluster need no pinning, because their names always refer to the
    // same content. Unlike an image ID, such a name also works on other nodes and after a restore.
    if (image.includes("@") || image.startsWith(builtImagePrefix)) continue;
    const { id, node } = entries.find(({ container }) => container === name) ?? {};
    if (id === undefined || node === undefined) {
      notes.push(
        noteOf`ImageNotRecorded: ${name} gets the current ${image}, because release ${release.number} did not record its image`,
      );
      continue;
    }
    const lastImage = await findLastRunImage(inspect, { image, imagePullPolicy }, { node, id });
    if (lastImage === "missing") throw missingImageError(name, node, image);
    // If the node could not provide a reference ("unknown"), fall back to the image ID that the release recorded.
    const reference = lastImage === "tagUnchanged" ? image : lastImage === "unknown" ? id : lastImage.reference;
    if (reference.startsWith("sha256:")) preferredNode = node;
    if (reference === image) continue;
    references.set(name, reference);
    notes.push(
      noteOf`ImagePinned: ${name} gets the image that it ran, because ${image} may now be another one: ${reference}`,
    );
  }
  const pinned = withImages(manifest, references);
  return { manifest: preferredNode === undefined ? pinned : withPreferredNode(pinned, preferredNode), notes };
}

const missingImageError = (container: string, node: string, image: string) =>
  new DeployError({
    because: `${container} ran an image that ${node} no longer has. To use the current ${image} instead, add --by-tag`,
  });

/** Returns undefined if one of them is unknown. A release from before 0.4.0 has only IDs, which its nodes look up. */
async function exactImagesIn(release: Release, entries: readonly ReleaseImage[], inspect: InspectImage) {
  const images = new Map<string, ExactImage>();
  for (const entry of entries.filter(({ image }) => !image.startsWith(builtImagePrefix))) {
    const { image, container } = entry;
    // A scheduled command has the image of its service.
    const { exact, id, node } =
      [entry, ...release.images].find((one) => one.image === image && (one.exact ?? one.id)) ?? entry;
    const found = node && id && !exact?.digest ? await inspect(node, id) : "unknown";
    if (exact && node && found === undefined && (await inspect(node, exactNameOf(exact))) === undefined)
      throw missingImageError(container, node, image);
    const known =
      exact ?? (typeof found === "object" && found.exact && { ...found.exact, image, digest: found.pulledAs });
    // Without its exact name, the node cannot find an image that has lost its tag.
    if (!known || (!exact && typeof found === "object" && !(await isFoundByName(inspect, node ?? "", known))))
      return undefined;
    images.set(image, known);
  }
  return [...images.values()];
}

async function isFoundByName(inspect: InspectImage, node: string, exact: ExactImage): Promise<boolean> {
  const found = (await inspect(node, exactNameOf(exact))) ?? (await inspect(node, exact.image));
  return typeof found === "object" && found.exact?.content === exact.content;
}

/**
 * If the live pods already run the release's images and pod template, returns the manifest with the live image
 * references, so that the pods are not restarted.
 */
function withLiveImagesIfUnchanged(
  manifest: Manifest,
  entries: readonly ReleaseImage[],
  liveObjects: readonly LiveObject[],
) {
  const live = findWorkload(liveObjects, kindAndName(refOf(manifest)));
  const applied = live && lastApplied(live.object);
  if (live === undefined || applied === undefined) return undefined;
  const pods = currentPodsOf(liveObjects, live);
  const runsImage = ({ container, id }: ReleaseImage) =>
    id !== undefined && pods.length > 0 && pods.every((pod) => imageIdOf(pod, container) === id);
  if (entries.length === 0 || !entries.every(runsImage)) return undefined;
  const candidate = withImages(manifest, new Map(containersOf(live.object).map((one) => [one.name, one.image])));
  const templates = [candidate.object, applied].map(templateOf);
  return templates[0] !== undefined && equalJson(templates[0], templates[1]) ? candidate : undefined;
}

function withImages(manifest: Manifest, images: ReadonlyMap<string | undefined, string | undefined>): Manifest {
  const object = structuredClone(manifest.object);
  for (const container of containersOf(object))
    Object.assign(container, { image: images.get(container.name) ?? container.image });
  return { ...manifest, object };
}

/**
 * Makes the pods prefer `node`. This is needed for an image that is referenced by ID, because other nodes can neither
 * pull it nor request it from a peer.
 */
function withPreferredNode(manifest: Manifest, node: string): Manifest {
  const object = structuredClone(manifest.object);
  const spec = podTemplateOf(object)?.spec;
  if (spec === undefined || spec.affinity?.nodeAffinity || isKind(manifest, "DaemonSet", "Pod")) return manifest;
  const preference = { matchFields: [{ key: "metadata.name", operator: "In", values: [node] }] };
  const nodeAffinity = { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, preference }] };
  Object.assign(spec, { affinity: { ...spec.affinity, nodeAffinity } });
  return { ...manifest, object };
}
