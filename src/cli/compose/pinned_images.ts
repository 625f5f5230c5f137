/** Keeps a project on the release that ran: a new pod would get whatever image `pull` has put under the same tag. */
import { z } from "zod";
import { isStopped, lastImagesAnnotation } from "../../deploy/execute/stopped.ts";
import type { LiveObject } from "../../deploy/plan/plan.ts";
import type { Cli } from "../cli.ts";
import { type Container, listContainers, specOf } from "./containers.ts";
import { workloadOf } from "./lifecycle.ts";
import { inspectImage, reachableHosts } from "./node_images.ts";
import type { Target } from "./target.ts";
import { containersIn } from "./workload_fields.ts";

const LastImages = z.object({
  generation: z.number(),
  containers: z.array(z.object({ name: z.string(), node: z.string(), id: z.string() })),
});

/** A stopped workload has no pods, so `stop` has noted their images. Any later change makes that note void. */
function imagesThatRan(workload: LiveObject, containers: readonly Container[]) {
  const { name, object } = workload;
  const own = containers.filter(
    (one) =>
      workloadOf(one) === name &&
      one.imageId !== "" &&
      containersIn(object).some((spec) => spec.name === one.name && spec.image === specOf(one)?.image),
  );
  if (own.length > 0) return own.map(({ name, pod, imageId }) => ({ name, node: pod.spec.nodeName, id: imageId }));
  const text = object.metadata?.annotations?.[lastImagesAnnotation];
  const noted = text !== undefined && isStopped(object) ? LastImages.safeParse(JSON.parse(text)).data : undefined;
  return noted !== undefined && Number(object.metadata?.generation ?? 0) <= noted.generation + 1
    ? noted.containers
    : [];
}

/** The image for each container, by its name, whose tag has moved or is pulled at every start. */
export async function pinnedImages(cli: Cli, target: Target, workloads: readonly LiveObject[]) {
  const images = new Map<string, string>();
  if (workloads.length === 0) return images;
  const [containers, hosts] = [await listContainers(cli, target), await reachableHosts(cli)];
  for (const workload of workloads)
    for (const { name, node, id } of imagesThatRan(workload, containers)) {
      const { image, imagePullPolicy } = containersIn(workload.object).find((one) => one.name === name) ?? {};
      const host = hosts.find((one) => one.name === node);
      if (host === undefined || image === undefined || images.has(name)) continue;
      const isPulled = imagePullPolicy === "Always" && !image.includes("@");
      if (!isPulled && (await inspectImage(host, image))?.Id === id) continue;
      const ran = await inspectImage(host, id);
      // Other nodes can pull a digest, but not an ID.
      const pinned = ran?.RepoDigests?.[0] ?? (isPulled ? undefined : ran?.Id);
      if (pinned === undefined && isPulled) continue;
      if (pinned === undefined)
        throw new Error(
          `nothing was changed, because ${name} ran an image that ${node} no longer has, and would get the current ${image}. To update the project, run: wherry compose up -d`,
        );
      images.set(name, pinned);
      await cli.warn(
        `note: ${name} keeps its image, although ${image} ${isPulled ? "may be" : "is"} now another one. To update it, run: wherry compose up -d`,
      );
    }
  return images;
}
