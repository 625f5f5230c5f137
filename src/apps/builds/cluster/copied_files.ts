/** Asks a node that has an image which files of the context are in it. */
import { podKind } from "../../../kinds/core/pod.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { builtImagePrefix } from "../image_name.ts";
import { listImageFiles } from "../operations.ts";
import { copiedFilesTimeoutMs } from "../protocol.ts";
import type { CoordinatorOptions } from "./coordinator.ts";

/** Reads only an image that the namespace has built or has run, so that the caller learns nothing about others. */
export async function findCopiedFiles(
  { client, nodeRpc, serverNames }: CoordinatorOptions,
  namespace: string,
  image: string,
  signal: AbortSignal,
): Promise<string[]> {
  const { items: pods } = await client.listAll(podKind, { namespace });
  const ofPods = pods.flatMap(({ spec, status }) => {
    const name = spec.containers.find((container) => container.image === image)?.name;
    const id = status?.containerStatuses?.find((one) => one.name === name)?.imageID;
    return id && spec.nodeName ? { node: spec.nodeName, image: id.replace(/^[\w-]+:\/\//, "") } : [];
  });
  const isOwnBuild = image.startsWith(`${builtImagePrefix}${namespace}/`);
  const ofServers = isOwnBuild ? serverNames().map((node) => ({ node, image })) : [];
  let failure: unknown = new StatusError(404, "NotFound", "the cluster has not built it, and no container runs it");
  for (const { node, image } of [...ofServers, ...ofPods.slice(0, 2)])
    try {
      return (await nodeRpc.call(node, listImageFiles, { image }, { timeoutMs: copiedFilesTimeoutMs, signal })).paths;
    } catch (error) {
      failure = error;
    }
  throw failure;
}
