/** Pins images (deploy/execute/pinned_images.ts) with the nodes' Docker and the project's current containers. */
import { type InspectImage, pinnedImages } from "../../deploy/execute/pinned_images.ts";
import type { LiveObject } from "../../deploy/plan/plan.ts";
import type { Cli } from "../cli.ts";
import { deployContext } from "../deploy_context.ts";
import { listContainers, specOf } from "./containers.ts";
import { workloadOf } from "./lifecycle.ts";
import { inspectImage, reachableHosts } from "./node_images.ts";
import type { Target } from "./target.ts";
import { containersIn } from "./workload_fields.ts";

export async function imagesToKeep(cli: Cli, target: Target, workloads: readonly LiveObject[]) {
  if (workloads.length === 0) return new Map<string, string>();
  const [containers, hosts] = [await listContainers(cli, target), await reachableHosts(cli)];
  const inspect: InspectImage = async (node, reference) => {
    const host = hosts.find(({ name }) => name === node);
    if (host === undefined) return "unknown";
    const image = await inspectImage(host, reference);
    return image && { id: image.Id, digests: image.RepoDigests ?? [] };
  };
  const imagesOfPods = ({ name, object }: LiveObject) =>
    containers
      .filter((one) => workloadOf(one) === name && one.imageId !== "")
      .filter((one) => containersIn(object).some((spec) => spec.name === one.name && spec.image === specOf(one)?.image))
      .map(({ name, pod, imageId }) => ({ name, node: pod.spec.nodeName ?? "", id: imageId }));
  return pinnedImages(await deployContext(cli), workloads, inspect, imagesOfPods);
}
