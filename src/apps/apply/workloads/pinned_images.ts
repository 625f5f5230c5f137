/**
 * Finds the image that a container last ran, for workloads without exact images (../images/DESIGN.md): plain manifests,
 * and services that a version before 0.4.0 has deployed.
 */
import { z } from "zod";
import { query } from "../../../client/rest/api_connection.ts";
import { abortAfter } from "../../../env/clock.ts";
import { ExactImage, exactImageOf } from "../../../wherry_api/deploy/exact_images.ts";
import { type DeployContext, DeployError } from "../../model/api/context.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { containersOf } from "../../model/objects/workloads.ts";
import type { LastImages } from "../../model/record/last_images.ts";
import { stopRecordOf } from "../../model/record/last_images.ts";

const NodeImages = z.array(
  z.object({
    id: z.string(),
    digests: z.array(z.string()),
    pulledAs: z.string().optional(),
    exact: z.optional(ExactImage),
  }),
);
type NodeImage = z.infer<typeof NodeImages>[number];

/** Resolves to undefined if the node does not have the image, and to "unknown" if the node cannot be queried. */
export type InspectImage = (node: string, reference: string) => Promise<NodeImage | undefined | "unknown">;

const inspectTimeoutMs = 10_000;

/** Inspects images through the API server, which requires `get` on nodes/proxy. */
export const inspectThroughApi =
  ({ api, clock }: DeployContext): InspectImage =>
  async (node, name) => {
    const timeout = abortAfter(clock, inspectTimeoutMs);
    try {
      const path = `/api/v1/nodes/${encodeURIComponent(node)}/proxy/wherry/v1/images`;
      return NodeImages.parse(await api.json({ method: "GET", path, query: query({ name }) }, timeout.signal))[0];
    } catch {
      return "unknown";
    } finally {
      timeout.cancel();
    }
  };

/**
 * Returns the images that `stop` recorded, or an empty list if the workload has changed since then. The patch that
 * stops the workload can itself increment the generation, so one generation more than the recorded value still counts
 * as unchanged.
 */
export function recordedImagesIfUnchanged({ object }: LiveObject): LastImages["containers"] {
  const recorded = stopRecordOf(object);
  return recorded !== undefined && Number(object.metadata?.generation ?? 0) <= recorded.generation + 1
    ? recorded.containers
    : [];
}

interface ImageSpec {
  readonly image: string;
  readonly imagePullPolicy: string | undefined;
}

const isPulledAtStart = ({ image, imagePullPolicy }: ImageSpec) => imagePullPolicy === "Always" && !image.includes("@");

/**
 * Finds a reference to the exact image that a container last ran. Instead of a reference, it may return:
 * - "tagUnchanged": the container's tag still points to that image, so no pinning is needed.
 * - "missing": the node no longer has the image.
 * - "unknown": the node cannot be queried, or the pull policy is Always and the image's digest is not known.
 */
export async function findLastRunImage(
  inspect: InspectImage,
  container: ImageSpec,
  { node, id }: { readonly node: string; readonly id: string },
): Promise<{ readonly reference: string } | "tagUnchanged" | "missing" | "unknown"> {
  const isAlwaysPulled = isPulledAtStart(container);
  const taggedImage = isAlwaysPulled ? undefined : await inspect(node, container.image);
  if (taggedImage === "unknown") return "unknown";
  if (taggedImage?.id === id) return "tagUnchanged";
  const previousImage = await inspect(node, id);
  if (previousImage === "unknown") return "unknown";
  if (previousImage !== undefined && previousImage.id === taggedImage?.id) return "tagUnchanged";
  // `id` is Docker's image ID for a Compose service, but can be a registry digest for other containers.
  const digest = id.includes("@") ? id : previousImage?.pulledAs;
  // Prefer a digest to an image ID, because other nodes can pull an image only by its digest.
  const reference = previousImage?.digests[0] ?? (isAlwaysPulled ? digest : (previousImage?.id ?? digest));
  if (reference !== undefined) return { reference };
  return isAlwaysPulled ? "unknown" : "missing";
}

/**
 * Returns a map from container name to the exact image that the container last ran. Includes only containers whose tag
 * now points to another image, or whose pull policy is Always. If a workload still has pods, its images come from
 * `imagesOfPods`. Otherwise they come from the annotation that `stop` wrote.
 */
export async function pinnedImages(
  { report }: Pick<DeployContext, "report">,
  workloads: readonly LiveObject[],
  inspect: InspectImage,
  imagesOfPods: (workload: LiveObject) => LastImages["containers"] = () => [],
): Promise<Map<string, string>> {
  const images = new Map<string, string>();
  const howToUpdate = "deploy the project again, for example with: wherry compose up -d";
  for (const workload of workloads) {
    const podImages = imagesOfPods(workload);
    for (const { name, node, id } of podImages.length > 0 ? podImages : recordedImagesIfUnchanged(workload)) {
      const { image, imagePullPolicy } = containersOf(workload.object).find((one) => one.name === name) ?? {};
      if (image === undefined || images.has(name) || exactImageOf(workload.object, image)) continue;
      const previousImage = await findLastRunImage(inspect, { image, imagePullPolicy }, { node, id });
      if (previousImage === "tagUnchanged" || previousImage === "unknown") continue;
      if (previousImage === "missing")
        throw new DeployError({
          because: `${name} ran an image that ${node} no longer has, and would get the current ${image}. To accept that, ${howToUpdate}`,
        });
      images.set(name, previousImage.reference);
      const text = `${name} keeps its image, although ${image} ${isPulledAtStart({ image, imagePullPolicy }) ? "may be" : "is"} now another one. To update it, ${howToUpdate}`;
      await report({ type: "note", code: "KeptImage", text });
    }
  }
  return images;
}
