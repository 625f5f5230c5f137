/**
 * Finds the images that a Compose project's workloads currently run, so that restarting them does not switch to a newer
 * image with the same tag (see apps/apply/workloads/pinned_images.ts).
 */
import { type InspectImage, inspectThroughApi, pinnedImages } from "../../apps/apply/workloads/pinned_images.ts";
import type { LiveObject } from "../../apps/model/objects/manifest.ts";
import { sourceRepositoriesOf } from "../../lib/images/inspection.ts";
import type { Cli } from "../cli.ts";
import { deployContext } from "../client/deploy_context.ts";
import { inspectImage } from "../images/docker_hosts.ts";
import { listContainers, specOf } from "./containers.ts";
import { workloadNameOf } from "./lifecycle.ts";
import { dockerHostsIfAllReachable } from "./node_images.ts";
import type { TargetProject } from "./target.ts";
import { containersIn } from "./workload_fields.ts";

export async function findImagesToPin(cli: Cli, target: TargetProject, workloads: readonly LiveObject[]) {
  if (workloads.length === 0) return new Map<string, string>();
  const containers = await listContainers(cli, target);
  const hosts = await dockerHostsIfAllReachable(cli);
  const context = await deployContext(cli);
  const inspect: InspectImage = async (node, reference) => {
    // Query the Wherry API first, and Docker only as a fallback. If the image was copied from another node, only Wherry
    // knows its registry digest.
    const imageFromApi = await inspectThroughApi(context)(node, reference);
    if (imageFromApi !== "unknown") return imageFromApi;
    const host = hosts.find(({ name }) => name === node);
    if (host === undefined) return "unknown";
    const image = await inspectImage(host, reference);
    // Omit the digests if the image was built or loaded locally, because no registry can serve them.
    return (
      image && { id: image.Id, digests: sourceRepositoriesOf(image, false)?.length === 0 ? [] : image.RepoDigests }
    );
  };
  const imagesOfPods = ({ name, object }: LiveObject) =>
    containers
      .filter((container) => workloadNameOf(container) === name && container.imageId !== "")
      .filter((container) =>
        containersIn(object).some((spec) => spec.name === container.name && spec.image === specOf(container)?.image),
      )
      .map(({ name, pod, imageId }) => ({ name, node: pod.spec.nodeName ?? "", id: imageId }));
  return pinnedImages(context, workloads, inspect, imagesOfPods);
}
