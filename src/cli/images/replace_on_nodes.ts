import { inspectThroughApi } from "../../apps/apply/workloads/pinned_images.ts";
import { ignoreForbiddenOrNotFound } from "../../apps/model/record/store.ts";
import { readList } from "../../client/rest/object.ts";
import { replaceImageOperation } from "../../data/volumes/groups/images.ts";
import { describeError } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { controlPlaneLabel } from "../../kinds/core/node_labels.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Cli } from "../cli.ts";
import { deployContext } from "../client/deploy_context.ts";
import { connectVolumeCluster } from "../volumes/volume_cluster.ts";
import { isSameImage } from "./references.ts";

const timeoutMs = 30 * 60_000;

export const runsImage = (pods: readonly Observed<Pod>[], node: string, image: string): boolean =>
  pods
    .filter(({ spec, status }) => spec.nodeName === node && status.phase !== "Succeeded" && status.phase !== "Failed")
    .flatMap(({ spec }) => [...(spec.initContainers ?? []), ...spec.containers])
    .some((container) => isSameImage(container.image ?? "", image));

/**
 * Gives the image that the node `from` has built to every other node that has an earlier one of that name, because its
 * pods would go on using that. A node without the name fetches the image when it needs it. Throws if a node keeps the
 * earlier image and runs a pod with it.
 */
export async function replaceOnOtherNodes(cli: Cli, image: string, from: string): Promise<void> {
  const context = await deployContext(cli);
  const nodes = (await readList(context.api, nodeKind, undefined).catch(ignoreForbiddenOrNotFound)) ?? [];
  const isAgent = ({ metadata }: (typeof nodes)[number]) => metadata.labels?.[controlPlaneLabel] === undefined;
  // Servers come first, because an agent accepts an image only if all servers agree on it.
  const others = nodes
    .filter(({ metadata }) => metadata.name !== from)
    .sort((a, b) => Number(isAgent(a)) - Number(isAgent(b)));
  if (others.length === 0) return;
  const inspect = inspectThroughApi(context);
  const built = await inspect(from, image);
  const { nodeRpc } = await connectVolumeCluster(cli);
  for (const {
    metadata: { name },
  } of others) {
    const earlier = await inspect(name, image);
    if (earlier === undefined || (typeof built === "object" && typeof earlier === "object" && earlier.id === built.id))
      continue;
    if (earlier === "unknown") {
      await cli.warn(
        `warning: node ${name} cannot be asked, and may keep an earlier ${image}. Build again when it is ready`,
      );
      continue;
    }
    const { problem } = await nodeRpc
      .call(name, replaceImageOperation, { image, from }, { timeoutMs })
      .catch((error: unknown) => ({ problem: `cannot get the image ${image}: ${describeError(error)}` }));
    if (problem !== undefined) {
      const remedy = `Add --builder cluster, or run: wherry images push ${image} --to USER@HOST`;
      const pods = await readList(context.api, podKind, undefined).catch(ignoreForbiddenOrNotFound);
      if (pods === undefined || runsImage(pods, name, image))
        throw new Error(`node ${name} ${problem}. It would run the earlier image. ${remedy}`);
      await cli.warn(
        `warning: node ${name} ${problem}. It keeps an earlier one, which none of its pods uses. ${remedy}`,
      );
      continue;
    }
    await cli.print(`${image} is on ${name}`);
  }
}
