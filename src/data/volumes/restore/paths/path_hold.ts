/**
 * Takes and releases the hold on a host path, and stops the pods that use the path. A hold is a ConfigMap entry that
 * keeps pods from mounting the path while its data is being replaced. Every function is safe to repeat after a crash.
 */

import { createHash } from "node:crypto";
import type { Client } from "../../../../client/client.ts";
import { retryOnConflict } from "../../../../client/retry_on_conflict.ts";
import { configMapKind } from "../../../../kinds/core/config_map.ts";
import { podKind } from "../../../../kinds/core/pod.ts";
import { mutableCopy } from "../../../../kinds/kind.ts";
import { ignoreNotFound, StatusError } from "../../../../kinds/meta/status_error.ts";
import { type PathHold, parsePathHolds, pathHoldsConfigMapRef } from "../../../../wherry_api/storage/path_hold.ts";
import type { VolumeCluster } from "../../cluster.ts";
import type { GroupStopOptions } from "../../hold/hold.ts";
import { deletePodsOf, recreateSavedPods, savePodManifests, withSavedPods } from "../../hold/stop_pods.ts";
import { whyNotStoppable } from "../../hold/volume_pods.ts";
import { findHostPathUsers } from "./operations.ts";

export interface NodePath {
  readonly nodeName: string;
  /** The path as it appears in the pods' specs. */
  readonly path: string;
}

const maxAttempts = 20;

/** A short digest of the path, which is valid as a ConfigMap key and as a file name. */
export const pathDigest = (path: string): string => createHash("sha256").update(path).digest("hex").slice(0, 12);

const describePath = ({ nodeName, path }: NodePath) => `${path} on node "${nodeName}"`;

function getHoldsConfigMap(client: Pick<Client, "get">, nodeName: string) {
  return client.get(configMapKind, pathHoldsConfigMapRef(nodeName)).catch(ignoreNotFound);
}

export async function pathHoldOf(
  client: Pick<Client, "get">,
  { nodeName, path }: NodePath,
): Promise<PathHold | undefined> {
  return parsePathHolds((await getHoldsConfigMap(client, nodeName))?.data).get(pathDigest(path));
}

/** The command with which an administrator removes the hold. */
export function releaseCommand({ nodeName, path }: NodePath): string {
  const { namespace, name } = pathHoldsConfigMapRef(nodeName);
  return `wherry patch configmap ${name} -n ${namespace} -p '{"data":{"${pathDigest(path)}":null}}'`;
}

/** Changes the hold by compare-and-swap. Nothing is written if `change` returns its argument. */
export async function updatePathHold(
  client: Client,
  { nodeName, path }: NodePath,
  change: (hold: PathHold | undefined) => PathHold | undefined,
): Promise<void> {
  const key = pathDigest(path);
  await retryOnConflict(async () => {
    const configMap = await getHoldsConfigMap(client, nodeName);
    const before = parsePathHolds(configMap?.data).get(key);
    const after = change(before);
    if (after === before) return;
    const { [key]: _, ...otherHolds } = configMap?.data ?? {};
    const data = after === undefined ? otherHolds : { ...otherHolds, [key]: JSON.stringify(after) };
    await (configMap === undefined
      ? client.create(configMapKind, { metadata: pathHoldsConfigMapRef(nodeName), data })
      : client.update(configMapKind, { ...mutableCopy(configMap), data }));
  }, maxAttempts);
}

/** Returns the pods of all namespaces that mount the path. Throws 409 if one of them must not be stopped. */
export async function stoppablePodsOf({ client, nodeRpc }: VolumeCluster, target: NodePath, force = false) {
  const { nodeName, path } = target;
  const { podUids } = await nodeRpc.call(nodeName, findHostPathUsers, { path });
  const { items } = await client.listAll(podKind, { fieldSelector: `spec.nodeName=${nodeName}` });
  const pods = items.filter(({ metadata }) => podUids.includes(metadata.uid));
  const [reason] = pods.flatMap((pod) => whyNotStoppable(pod, "", force) ?? []);
  if (reason === undefined) return pods;
  throw new StatusError(409, "VolumeInUse", `cannot stop the pods that use ${describePath(target)}: ${reason}`);
}

/**
 * Stops the pods that use a held path. Afterwards, no container uses the path until `releasePathHold` is called.
 *
 * If `podUids` is set, only those pods are stopped. Pass the pods that used the path when the hold was taken. Newer
 * pods need not be stopped, because the hold keeps them from starting.
 */
export async function stopPathPods(
  cluster: VolumeCluster,
  target: NodePath,
  options: GroupStopOptions & { readonly podUids?: readonly string[] | undefined },
): Promise<void> {
  const subject = describePath(target);
  // It is harmless if this list misses a pod that is scheduled later. That pod's volume setup sees the hold, so the pod
  // cannot start.
  const podsUsingPath = await stoppablePodsOf(cluster, target, options.force);
  const pods = podsUsingPath.filter(({ metadata }) => options.podUids?.includes(metadata.uid) ?? true);
  await savePodManifests(cluster.client, pods);
  await updatePathHold(cluster.client, target, (hold) => {
    if (hold !== undefined) return withSavedPods(hold, pods);
    throw new StatusError(409, "VolumeNotHeld", `the hold on ${subject} was released by another command`);
  });
  const whyInUse = async () => {
    const { running } = await cluster.nodeRpc.call(target.nodeName, findHostPathUsers, { path: target.path });
    return running && `a container of pod "${running}" is still running`;
  };
  await deletePodsOf(cluster, [{ subject, pods, whyInUse }], options);
}

/**
 * Re-creates the bare pods (those without a controller) that `stopPathPods` deleted, from the copies saved in the hold.
 * Then removes the hold. Does nothing if the path has no hold.
 */
export async function releasePathHold(api: Pick<VolumeCluster, "client" | "clock">, target: NodePath): Promise<void> {
  await recreateSavedPods(api, describePath(target), await pathHoldOf(api.client, target));
  await updatePathHold(api.client, target, () => undefined);
}
