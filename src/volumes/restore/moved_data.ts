/** Finds the data of volumes that were moved or re-created after the backup, whose restored records are out of date. */
import { type Node, nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../kinds/kind.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { localPathLocation } from "../../kinds/storage/local_path.ts";
import { locationOf } from "../move/move_record.ts";
import { inspectDirectory } from "../move/operations.ts";
import { lastSegment } from "../move/relocate.ts";
import type { VolumeCluster } from "../operations/cluster.ts";
import { parentOf } from "../paths.ts";
import type { PendingVolume } from "./cluster_plan.ts";
import { findClaimDirectories } from "./operations.ts";
import type { Volume } from "./placement.ts";

const isReady = ({ status }: Observed<Node>) =>
  status.conditions?.some(({ type, status }) => type === "Ready" && status === "True") === true;

/** The directories on ready nodes, as "PATH on NODE", that are named after the volume's claim and that no volume owns. */
export async function findLaterDirectories(
  { client, caller, signal }: VolumeCluster & { readonly signal: AbortSignal },
  volume: Volume,
): Promise<string[]> {
  const { namespace, name: claim } = volume.spec.claimRef ?? {};
  const path = localPathLocation(volume)?.path;
  if (path === undefined || !namespace || !claim) return [];
  const found: { readonly path: string; readonly node: string }[] = [];
  for (const { metadata } of (await client.list(nodeKind)).items.filter(isReady)) {
    const request = { directory: parentOf(path), namespace, claim };
    const paths = await caller
      .call(metadata.name, findClaimDirectories, request, { signal })
      .catch((error: unknown) => {
        if (!(error instanceof StatusError && error.code === 501)) throw error;
        return [];
      });
    const others = paths.filter((each) => lastSegment(each) !== lastSegment(path));
    found.push(...others.map((each) => ({ path: each, node: metadata.name })));
  }
  if (found.length === 0) return [];
  const owned = (await client.listAll(persistentVolumeKind)).items.map(({ spec }) => spec.local?.path);
  return found.filter((each) => !owned.includes(each.path)).map((each) => `${each.path} on ${each.node}`);
}

/**
 * The node that has the data of a group whose directories are all missing on `home`. If the group's own node has
 * survived without them, they have probably moved, so this rejects while another node is not ready.
 */
export async function findMovedData(
  context: VolumeCluster & { readonly signal: AbortSignal; readyNode(wanted: string): Promise<string> },
  group: readonly PendingVolume[],
  home: string,
): Promise<string | undefined> {
  const { client, caller, signal } = context;
  const movable = group.filter(({ volume }) => locationOf(volume) !== undefined);
  const statesOn = (node: string) =>
    Promise.all(
      movable.map(async ({ volume, oldNode }) => {
        const path = node === oldNode ? volume.spec.local?.path : undefined;
        const request = { volumeName: volume.metadata.name, path };
        return (await caller.call(node, inspectDirectory, request, { signal })).state;
      }),
    );
  if (movable.length === 0 || (await statesOn(home)).some((state) => state !== "missing")) return undefined;
  const hasSurvived = movable.some(({ oldNode }) => oldNode === home);
  const absent: string[] = [];
  for (const node of (await client.list(nodeKind)).items) {
    const { name } = node.metadata;
    if (name === home) continue;
    if (!isReady(node)) absent.push(name);
    else if ((await statesOn(name)).includes("data")) return name;
  }
  for (const node of hasSurvived ? absent : [])
    if ((await statesOn(await context.readyNode(node))).includes("data")) return node;
  return undefined;
}
