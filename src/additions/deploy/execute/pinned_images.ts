/**
 * Pins a restarted Compose project to the exact images that it last ran. Otherwise, a new pod would use whichever image
 * the tag points to now.
 */
import { z } from "zod";
import { query } from "../../../client/rest/api_connection.ts";
import type { AnyObject } from "../../../client/rest/object.ts";
import { abortAfter } from "../../../env/clock.ts";
import { type DeployContext, DeployError } from "../context.ts";
import type { LiveObject } from "../plan/plan.ts";
import { containersOf } from "../record/workloads.ts";
import { isStopped, lastImagesAnnotation } from "./stopped.ts";

const LastImages = z.object({
  generation: z.number(),
  containers: z.array(z.object({ name: z.string(), node: z.string(), id: z.string() })),
});
type LastImages = z.infer<typeof LastImages>;

const NodeImages = z.array(z.object({ id: z.string(), digests: z.array(z.string()), pulledAs: z.string().optional() }));
type NodeImage = z.infer<typeof NodeImages>[number];

/** Resolves to undefined if the node does not have the image, and to "unknown" if the node cannot be queried. */
export type InspectImage = (node: string, reference: string) => Promise<NodeImage | undefined | "unknown">;

const inspectTimeoutMs = 10_000;

/**
 * Inspects images through the API server, which requires `get` on nodes/proxy. Nodes that run an older Wherry release
 * do not report image IDs, so their result is "unknown".
 */
export const inspectThroughApi =
  ({ api, clock }: DeployContext): InspectImage =>
  async (node, name) => {
    const limit = abortAfter(clock, inspectTimeoutMs);
    try {
      const path = `/api/v1/nodes/${encodeURIComponent(node)}/proxy/wherry/v1/images`;
      return NodeImages.parse(await api.json({ method: "GET", path, query: query({ name }) }, limit.signal))[0];
    } catch {
      return "unknown";
    } finally {
      limit.cancel();
    }
  };

/**
 * Returns the images that the `stop` command recorded in the workload's annotation, if the workload is still stopped.
 */
export function notedImages(workload: AnyObject): LastImages | undefined {
  const text = workload.metadata?.annotations?.[lastImagesAnnotation];
  try {
    return text !== undefined && isStopped(workload) ? LastImages.safeParse(JSON.parse(text)).data : undefined;
  } catch {
    return undefined; // Any user can edit the annotation.
  }
}

/** The images that `stop` recorded. Empty if the workload has changed since the stop. */
function imagesBeforeStop({ object }: LiveObject): LastImages["containers"] {
  const noted = notedImages(object);
  return noted !== undefined && Number(object.metadata?.generation ?? 0) <= noted.generation + 1
    ? noted.containers
    : [];
}

/**
 * Returns a map from container name to the exact image that the container last ran. Includes only containers whose tag
 * now points to another image, or whose pull policy is Always. `imagesOfPods` returns the images of a workload that
 * still has pods.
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
    const running = imagesOfPods(workload);
    for (const { name, node, id } of running.length > 0 ? running : imagesBeforeStop(workload)) {
      const { image, imagePullPolicy } = containersOf(workload.object).find((one) => one.name === name) ?? {};
      if (image === undefined || images.has(name)) continue;
      const isPulled = imagePullPolicy === "Always" && !image.includes("@");
      const tagged = isPulled ? undefined : await inspect(node, image);
      if (tagged === "unknown" || tagged?.id === id) continue;
      const ran = await inspect(node, id);
      if (ran === "unknown" || (ran !== undefined && ran.id === tagged?.id)) continue;
      // `id` is Docker's image ID for a Compose service, but can be a registry digest for an injected sidecar.
      const digest = id.includes("@") ? id : ran?.pulledAs;
      // Prefer a digest, because other nodes can pull a digest, but not an ID.
      const pinned = ran?.digests[0] ?? (isPulled ? digest : (ran?.id ?? digest));
      if (pinned === undefined && isPulled) continue;
      if (pinned === undefined)
        throw new DeployError(
          `nothing was changed, because ${name} ran an image that ${node} no longer has, and would get the current ${image}. To accept that, ${howToUpdate}`,
        );
      images.set(name, pinned);
      const text = `${name} keeps its image, although ${image} ${isPulled ? "may be" : "is"} now another one. To update it, ${howToUpdate}`;
      await report({ type: "note", text });
    }
  }
  return images;
}
