/**
 * Plans the data for a full cluster restore: chooses a saved snapshot for each volume and host path, and describes that
 * choice to the user. These functions do no I/O.
 */

import { forksOf, groupsOf, type InventoryInput, takeInventory } from "../../../../cluster/inventory/inventory.ts";
import type { Item } from "../../../../cluster/inventory/item.ts";
import { outermost, readOnlyItems } from "../../../../cluster/inventory/read_only_items.ts";
import { workloadsOf } from "../../../../cluster/inventory/workloads.ts";
import { isReplicated } from "../../../../kinds/storage/replicated.ts";
import { formatBytes } from "../../../../lib/byte_size.ts";
import { isSystemPath, isWithin } from "../../../../wherry_api/storage/host_paths.ts";
import { type Recovery, withLog } from "../../wal/replay/choose.ts";
import type { BackupContents } from "../contents.ts";
import { displayName } from "../placement.ts";
import type { ClusterPlan, PendingPath, PendingVolume } from "./cluster_plan.ts";

/** A host path that workloads mount, but that backups intentionally leave out. */
export interface UnsavedPath {
  readonly path: string;
  readonly node: string | undefined;
  /** Such as "/srv/shop/nginx.conf of shop (it is mounted read-only)". */
  readonly description: string;
}

const isHostPath = ({ kind }: Item) => kind === "bind-mount" || kind === "host-path";
const isNodeLocalVolume = ({ volume }: Item) =>
  volume !== undefined &&
  (isReplicated(volume) || volume.spec.local !== undefined) &&
  volume.spec.volumeMode !== "Block";
/**
 * Whether the item is a host path that backups are meant to save. This includes a path whose `coverage.action` is
 * "invalid", which means that it should be saved but is misconfigured.
 */
const isPathMeantForBackup = (item: Item) =>
  isHostPath(item) && (item.coverage.action === "save" || item.coverage.action === "invalid");

export function chooseClusterData(input: InventoryInput, contents: BackupContents, recovery?: Recovery) {
  const items = takeInventory(input);
  const data = items.filter((item) => isNodeLocalVolume(item) || isPathMeantForBackup(item));
  const isSaved = (item: Item) => isHostPath(item) && contents.chooseForGroup([item]).chosen.size > 0;
  const savedReadOnly = readOnlyItems(input, items).filter(isSaved);
  const readOnly = outermost(savedReadOnly, [...savedReadOnly, ...data.filter(isSaved)]);
  const forks = forksOf(input);
  const volumes: PendingVolume[] = [];
  const paths: PendingPath[] = [];
  for (const { id: group, items: members } of groupsOf([...data, ...readOnly])) {
    const { chosen, missing } = contents.chooseForGroup(members);
    for (const item of members) {
      const { id, title, namespace = "", node, volume, path } = item;
      const plain = chosen.get(id);
      const data = plain && recovery ? withLog(contents, item, plain, recovery) : plain;
      const { snapshot, backup, time, replay, warnings = [], excludes = item.excludes } = data ?? {};
      const oldNode = node ?? snapshot?.label.node;
      if (oldNode === undefined) continue;
      const common = { oldNode, group, snapshot, backup, time, replay, warnings, missing: missing.get(id)?.reason };
      if (volume !== undefined) volumes.push({ ...common, volume, ...(forks.has(namespace) && { isInFork: true }) });
      else if (path !== undefined) {
        const pathsOnNode = items
          .filter((other) => isHostPath(other) && other.node === node)
          .flatMap((other) => other.path ?? []);
        // `keep` lists the other host paths that are nested in this path. Restoring this path must not change them.
        const keep = pathsOnNode.filter((other) => other !== path && isWithin(other, path));
        paths.push({ ...common, id, title, namespace, path, excludes, keep });
      }
    }
  }
  const earlierPaths = (input.namespaces ?? [])
    .flatMap(({ metadata }) => contents.onlyInEarlierBackups(metadata.name, items))
    .filter(({ name }) => name.startsWith("/"));
  return {
    volumes,
    paths: onePerPath(paths, volumes),
    unsaved: unsavedPaths(input, items, paths),
    earlierPaths,
    readOnly,
  };
}

/**
 * Each group that mounts a path has its own snapshot of it. The largest group supplies the path, so that it matches the
 * rest of that group's data.
 */
function onePerPath(paths: readonly PendingPath[], volumes: readonly PendingVolume[]): PendingPath[] {
  const saved = [...paths, ...volumes].filter(({ snapshot }) => snapshot !== undefined);
  const membersOf = ({ group, snapshot }: PendingPath) =>
    snapshot ? saved.filter((each) => each.group === group) : [];
  return [...Map.groupBy(paths, ({ oldNode, path }) => `${oldNode}:${path}`).values()].flatMap((samePath) => {
    const [chosen, ...others] = samePath.toSorted((a, b) => membersOf(b).length - membersOf(a).length);
    if (chosen === undefined) return [];
    const isInChosenGroup = (member: PendingPath | PendingVolume) =>
      "path" in member && membersOf(chosen).some((each) => "path" in each && each.path === member.path);
    const warnings = others
      .filter((other) => !membersOf(other).every(isInChosenGroup))
      .map(({ namespace }) => `a workload in ${namespace} uses it too, and its other data is from another instant`);
    return [{ ...chosen, warnings: [...chosen.warnings, ...warnings] }];
  });
}

function unsavedPaths(
  input: InventoryInput,
  items: readonly Item[],
  plannedPaths: readonly PendingPath[],
): UnsavedPath[] {
  const found = new Map<string, UnsavedPath>();
  for (const { namespace, node, spec } of workloadsOf(input))
    for (const { hostPath } of spec.volumes ?? []) {
      const path = hostPath?.path.replace(/(?<=.)\/+$/, "");
      if (path === undefined || isSystemPath(path)) continue;
      const item = items.find((each) => isHostPath(each) && each.path === path && each.namespace === namespace);
      const isCovered = plannedPaths.some((each) =>
        item === undefined
          ? each.snapshot !== undefined && isWithin(path, each.path)
          : each.id === item.id || (each.path === path && each.oldNode === node),
      );
      if (isCovered || item?.coverage.action === "system") continue;
      const reason = item !== undefined && "reason" in item.coverage ? item.coverage.reason : "it is mounted read-only";
      found.set(`${namespace}${path}@${node}`, { path, node, description: `${path} of ${namespace} (${reason})` });
    }
  return [...found.values()];
}

export const titleOf = (pending: PendingVolume | PendingPath): string =>
  "volume" in pending ? `volume ${displayName(pending.volume)}` : pending.title;

/** Returns a line for each volume and path that has saved data, with its size, time and backup. */
export function describeSourceBackups({ volumes, paths }: Pick<ClusterPlan, "volumes" | "paths">): string[] {
  return [...volumes, ...paths]
    .filter(({ snapshot }) => snapshot !== undefined)
    .map(
      (each) =>
        `  ${titleOf(each)}: ${formatBytes(each.bytes ?? 0)} from ${each.replay?.time ?? each.time} (${each.backup}${each.replay ? " and its log" : ""})`,
    );
}

/**
 * Returns the host paths that cannot be restored because they conflict. `targetNodeOf` maps each node in the backup to
 * the node that receives its data. A conflict arises if several nodes had the same path and are mapped to one target
 * node. Only one node's data is restored there: the target node's own data if it had the path, and otherwise the first
 * entry in `paths`.
 */
export function findConflictingPaths(
  paths: readonly PendingPath[],
  targetNodeOf: (node: string) => string,
): PendingPath[] {
  return [...Map.groupBy(paths, ({ oldNode, path }) => `${targetNodeOf(oldNode)}:${path}`).values()].flatMap(
    (colliding) => {
      const winner = colliding.find(({ oldNode }) => targetNodeOf(oldNode) === oldNode) ?? colliding[0];
      return colliding.filter(({ oldNode }) => oldNode !== winner?.oldNode);
    },
  );
}
