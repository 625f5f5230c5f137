/** The checks that run before a move or an adoption changes anything. */
import type { Client } from "../../client/client.ts";
import { nodeOfVolume } from "../../inventory/volume_items.ts";
import type { Node } from "../../kinds/core/node.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { matchesNodeSelection, tolerates } from "../../kinds/core/pod/node_fit.ts";
import type { Observed } from "../../kinds/kind.ts";
import { formatBytes } from "../../lib/byte_size.ts";
import { podsOfVolume } from "../hold/volume_pods.ts";
import { volumeSizes } from "../listing/volume_sizes.ts";
import type { VolumeCluster } from "../operations/cluster.ts";
import { inspectDirectory } from "./operations.ts";
import { findNode } from "./relocate.ts";

type Volume = Observed<PersistentVolume>;

/** The target keeps this much free, so that the copy does not fill the disk under the store and other pods. */
const reserveBytes = 200e6;

export const refusal = (message: string): Error => new Error(message);

/** The volume as the arguments of a command: "data -n shop", or "pv/NAME" if it has no claim. */
export function volumeArguments({ metadata, spec: { claimRef }, status }: Volume): string {
  return status.phase === "Bound" && claimRef ? `${claimRef.name} -n ${claimRef.namespace}` : `pv/${metadata.name}`;
}

export async function existingNode(client: Client, name: string): Promise<Observed<Node>> {
  const node = await findNode(client, name);
  if (node === undefined) throw refusal(`there is no node "${name}"; "wherry get nodes" lists the nodes`);
  return node;
}

/** Rejects if the volume's pods could not run on the node. Returns warnings about their other volumes. */
export async function checkPodsFit(client: Client, volume: Volume, nodeName: string): Promise<string[]> {
  const node = await existingNode(client, nodeName);
  const pods = await podsOfVolume(client, volume);
  if (pods.length === 0) return [];
  if (node.spec.unschedulable)
    throw refusal(`node "${nodeName}" is cordoned, so no pod could start there: run "wherry uncordon ${nodeName}"`);
  const { items: volumes } = await client.listAll(persistentVolumeKind);
  return pods.flatMap(({ metadata: { namespace, name }, spec }) => {
    const taint = node.spec.taints?.find(
      (each) => each.effect !== "PreferNoSchedule" && !tolerates(spec.tolerations ?? [], each),
    );
    const cannotRun = `pod "${namespace}/${name}" cannot run on node "${nodeName}"`;
    if (taint !== undefined) throw refusal(`${cannotRun}, because it does not tolerate the taint ${taint.key}`);
    if (!matchesNodeSelection(spec, node))
      throw refusal(`${cannotRun}, because of its nodeSelector or node affinity. Change that first`);
    const claims = (spec.volumes ?? []).map(({ persistentVolumeClaim }) => persistentVolumeClaim?.claimName);
    return volumes
      .filter(({ metadata, status }) => metadata.name !== volume.metadata.name && status.phase === "Bound")
      .filter(({ spec: { claimRef } }) => claimRef?.namespace === namespace && claims.includes(claimRef?.name))
      .filter((other) => (nodeOfVolume(other) ?? nodeName) !== nodeName)
      .map(
        (other) =>
          `pod ${namespace}/${name} has another volume on ${nodeOfVolume(other)}, and stays Pending until you also ` +
          `run "wherry volume move ${volumeArguments(other)} --to ${nodeName}"`,
      );
  });
}

/** Rejects unless the source has the data, and the target has space and no such directory. */
export async function checkDirectories(
  { caller }: VolumeCluster,
  volumeName: string,
  source: { readonly nodeName: string; readonly path: string },
  to: string,
): Promise<{ readonly toPath: string; readonly usedBytes: number }> {
  const [sizes, target] = await Promise.all([
    caller.call(source.nodeName, volumeSizes, { volumes: [{ name: volumeName, path: source.path }] }),
    caller.call(to, inspectDirectory, { volumeName }),
  ]);
  const usedBytes = sizes[volumeName];
  if (usedBytes === undefined)
    throw refusal(
      `the directory ${source.path} is missing or unreadable on node "${source.nodeName}". If the data is elsewhere, use "wherry volume adopt"`,
    );
  if (target.state !== "missing")
    throw refusal(
      `${target.path} already exists on node "${to}". Rename it there, or use it as the volume's data with "wherry volume adopt"`,
    );
  if (target.freeBytes < usedBytes + reserveBytes)
    throw refusal(
      `node "${to}" has ${formatBytes(target.freeBytes)} free for ${target.path}, but the volume needs ` +
        `${formatBytes(usedBytes)} and a reserve of ${formatBytes(reserveBytes)}. Free some space there, or choose another node`,
    );
  return { toPath: target.path, usedBytes };
}
