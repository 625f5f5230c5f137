/** Lists all persistent state of workloads. Backups, restores, replication and the reports all start from this list. */

import type { Namespace } from "../../kinds/core/namespace.ts";
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isFork } from "../../wherry_api/storage/fork_label.ts";
import type { ImageDetails } from "../../wherry_api/storage/saved_image.ts";
import { hostPathItems, isNestedIn, withoutIdleDuplicates } from "./host_path_items.ts";
import { type BackupCoverage, dumpAnnotation, type Item, type UngroupedItem } from "./item.ts";
import { volumeItems } from "./volume_items.ts";
import { exitedServicesOf, type Workload, type WorkloadObjects, workloadsOf } from "./workloads.ts";

/** An image that a node can save. */
export interface LocalImageOnNode {
  readonly node: string;
  readonly image: string;
  readonly imageId: string;
  readonly details?: ImageDetails | undefined;
}

/** The objects to take the inventory from, either live or from a backup. An absent list is treated as empty. */
export interface InventoryInput extends WorkloadObjects {
  readonly volumes?: readonly Observed<PersistentVolume>[] | undefined;
  /**
   * The namespaces, used to check whether Pod Security allows a pod template's host paths. If a template's namespace is
   * missing here, its host paths are omitted.
   */
  readonly namespaces?: readonly Observed<Namespace>[] | undefined;
  readonly localImages?: readonly LocalImageOnNode[] | undefined;
}

/**
 * A set of items that must be backed up, copied, moved and restored together, such as a database's data and its log.
 */
export interface Group {
  readonly id: string;
  readonly items: readonly Item[];
  readonly workloads: readonly Workload[];
}

export const inForkReason = "it is in a fork";

export const forksOf = ({ namespaces = [] }: Pick<InventoryInput, "namespaces">): Set<string> =>
  new Set(namespaces.filter(isFork).map(({ metadata }) => metadata.name));

/** Returns all items, sorted by ID. */
export function takeInventory(input: InventoryInput): Item[] {
  const workloads = workloadsOf(input);
  const { namespaces = [] } = input;
  const paths = hostPathItems([...workloads, ...exitedServicesOf(input, workloads)], namespaces);
  const storage = [
    ...volumeItems(input.volumes ?? [], input.claims ?? [], workloads),
    ...withoutIdleDuplicates(paths, namespaces),
  ];
  const dumpsAndImages = [...dumpItems(input), ...imageItems(input.localImages ?? [])];
  const forks = forksOf(input);
  const isInFork = ({ namespace = "", volume }: Item) => forks.has(namespace) || isFork(volume);
  return [...assignGroups(storage), ...dumpsAndImages.map((item) => ({ ...item, group: item.id }))]
    .map((item): Item => (isInFork(item) ? { ...item, coverage: { action: "excluded", reason: inForkReason } } : item))
    .sort((a, b) => (a.id < b.id ? -1 : 1));
}

export function groupsOf(items: readonly Item[]): Group[] {
  return [...Map.groupBy(items, ({ group }) => group)].map(([id, members]) => ({
    id,
    items: members,
    workloads: [...new Set(members.flatMap(({ workloads }) => workloads))],
  }));
}

/** The group of the PersistentVolume with this name, or undefined if the volume is not in the inventory. */
export function groupOfVolume(items: readonly Item[], volumeName: string): Group | undefined {
  const id = items.find(({ volume }) => volume?.metadata.name === volumeName)?.group;
  return groupsOf(items.filter(({ group }) => group === id))[0];
}

/**
 * Assigns each item to a group. Two items are in the same group if one workload uses both, such as a database's data
 * and its write-ahead log.
 */
function assignGroups(items: readonly UngroupedItem[]): Item[] {
  // A union-find structure over item IDs. A group's ID is the smallest ID of its items.
  const parents = new Map<string, string>();
  const rootOf = (id: string): string => {
    let root = id;
    for (let parent = parents.get(root); parent !== undefined; parent = parents.get(root)) root = parent;
    return root;
  };
  const mergeGroups = (first: string, second: string): void => {
    const [low = first, high = first] = [rootOf(first), rootOf(second)].sort();
    if (low !== high) parents.set(high, low);
  };
  // Leave items such as Docker's socket, log directories and NFS volumes out of the grouping. They are often shared,
  // and would merge unrelated workloads into one group.
  const groupableItems = items.filter(
    ({ coverage }) => !["system", "on-request", "unsupported"].includes(coverage.action),
  );
  const previousItemIdByWorkload = new Map<Workload, string>();
  for (const { id, workloads } of groupableItems)
    for (const workload of workloads) {
      mergeGroups(id, previousItemIdByWorkload.get(workload) ?? id);
      previousItemIdByWorkload.set(workload, id);
    }
  // If one host path is inside another, the backup of the outer directory includes the inner one. Put both in one
  // group, so that they are captured at the same instant.
  const hostPaths = groupableItems.filter(
    ({ volume, coverage }) => volume === undefined && coverage.action !== "excluded",
  );
  for (const outer of hostPaths)
    for (const inner of hostPaths) if (isNestedIn(inner, outer)) mergeGroups(inner.id, outer.id);
  return items.map((item) => ({ ...item, group: rootOf(item.id) }));
}

/**
 * Returns an item for each workload that has a dump command, such as pg_dumpall. If a controller has several pods, each
 * pod gets an item. The pods are sorted by name, and each item after the first gets an ID suffix: #1, #2 and so on.
 */
function dumpItems(input: InventoryInput): UngroupedItem[] {
  // Ignore terminating pods. If that leaves a controller without pods, `workloadsOf` uses its pod template.
  const pods = input.pods?.filter(({ metadata }) => metadata.deletionTimestamp === undefined);
  const workloadsWithDump = workloadsOf({ ...input, pods }).filter(
    ({ annotations }) => annotations[dumpAnnotation] !== undefined,
  );
  return [...Map.groupBy(workloadsWithDump, ({ namespace, name }) => `dump/${namespace}/${name}`)].flatMap(
    ([id, replicas]) =>
      withoutPendingReplacements(replicas)
        .toSorted((a, b) => ((a.pod?.metadata.name ?? "") < (b.pod?.metadata.name ?? "") ? -1 : 1))
        .map((workload, rank): UngroupedItem => {
          const { namespace, name, node, pod } = workload;
          const title = `dump of ${pod === undefined ? `${name} in ${namespace}` : `pod ${namespace}/${pod.metadata.name}`}`;
          const item = { kind: "dump", title, namespace, node, excludes: [], workloads: [workload] } as const;
          return { ...item, id: rank === 0 ? id : `${id}#${rank}`, coverage: dumpCoverage(workload) };
        }),
  );
}

/** Omits a Deployment's pending pods if one of its pods is running. During a rollout, the running pod has the data. */
function withoutPendingReplacements(replicas: readonly Workload[]): readonly Workload[] {
  const hasRunningPod = replicas.some(
    ({ name, pod }) => name.startsWith("deployment/") && pod?.status.phase === "Running",
  );
  return hasRunningPod ? replicas.filter(({ pod }) => pod?.status.phase !== "Pending") : replicas;
}

function dumpCoverage({ pod, isIdle }: Workload): BackupCoverage {
  if (pod?.status.phase === "Running") return { action: "save" };
  if (isIdle) return { action: "excluded", reason: "its workload is stopped" };
  return { action: "invalid", reason: "its pod is not running" };
}

/**
 * Returns one item per distinct image. If several nodes have the image, the first of them is used. If different
 * images have the same name, all but the first get an ID suffix: #1, #2 and so on.
 */
function imageItems(images: readonly LocalImageOnNode[]): UngroupedItem[] {
  return [...Map.groupBy(images, ({ image }) => image)].flatMap(([name, copies]) =>
    [...Map.groupBy(copies, ({ imageId, details }) => details?.content ?? imageId)].map(
      ([id, [first]], rank): UngroupedItem => ({
        id: `image/${name}${rank === 0 ? "" : `#${rank}`}`,
        kind: "image",
        title: `image ${name}${rank === 0 ? "" : ` (${id.replace("sha256:", "").slice(0, 12)})`}`,
        node: first?.node,
        coverage: { action: "save" },
        excludes: [],
        workloads: [],
        image: { name, id: first?.imageId ?? id, details: first?.details },
      }),
    ),
  );
}
