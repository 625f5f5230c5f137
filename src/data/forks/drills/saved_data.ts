/** Finds the volumes that had data, and that a backup brings back empty. Many databases then start as new. */

import type { Item } from "../../../cluster/inventory/item.ts";
import type { CreatedFork } from "../../../wherry_api/storage/fork_api.ts";
import type { ManifestItem } from "../../volumes/backup/manifest.ts";
import { isHostPath } from "../../volumes/restore/members.ts";
import { inspectTarget, listFiles } from "../../volumes/restore/operations.ts";
import { inspectHostPath } from "../../volumes/restore/paths/operations.ts";
import type { ForkContext } from "../context.ts";
import { type ForkSource, openForkSource, requireDestination } from "../source.ts";
import { entryIn } from "../volumes.ts";

/** A pod annotation. With "true", the pod's volumes may be emptied in normal use, as an inbox is. */
export const mayBeEmptyAnnotation = "wherry.io/drill-may-be-empty";

export interface SavedVolume {
  /** What the drilled backup's manifest says. Undefined if the backup has no volume data. */
  readonly entry: Pick<ManifestItem, "snapshot" | "gap"> | undefined;
  readonly restoredBytes: number;
  readonly earlierBytes: number;
  /** Whether the original has files that its snapshot lacks. Asked only if the manifests do not decide. */
  hasMoreNow(): Promise<boolean>;
}

/** Returns why the backup does not bring back the data of the original's `item`, or undefined if it does. */
export async function whyDataIsLost(
  { title, coverage, workloads }: Pick<Item, "title" | "coverage" | "workloads">,
  { entry: { snapshot, gap } = {}, restoredBytes, earlierBytes, hasMoreNow }: SavedVolume,
): Promise<string | undefined> {
  if (coverage.action === "excluded" || gap?.cause === "system") return undefined;
  if (snapshot?.bytes)
    return restoredBytes > 0 ? undefined : `the ${title} came back empty, but has data in the backup`;
  if (snapshot && workloads.some(({ annotations }) => annotations[mayBeEmptyAnnotation] === "true")) return undefined;
  if (earlierBytes === 0 && coverage.action !== "unsupported" && !(await hasMoreNow())) return undefined;
  if (snapshot === undefined)
    return `the ${title} is not in the backup, because ${gap?.reason ?? "the backup has no volume data"}`;
  return `the ${title} came back empty, but ${earlierBytes > 0 ? "had data in an earlier backup" : "has data now"}`;
}

/** `items` are the original's, as it is now. One that is newer than the backup is not judged. */
export async function findLostData(context: ForkContext, fork: CreatedFork, items: readonly Item[]) {
  const source = await openForkSource(context, await requireDestination(context), fork.backup ?? "", { isAlone: true });
  const problems: string[] = [];
  for (const item of items) {
    const restored = fork.volumes.find(({ id }) => id === item.id);
    const entry = entryIn(source, source.name, item);
    if (item.isReadOnly || restored === undefined || (entry === undefined && source.manifests.size > 0)) continue;
    const hasMoreNow = async () => (await hasFiles(context, item)) && !(await hasEntries(context, source, item));
    const problem = await whyDataIsLost(item, { ...restored, entry, hasMoreNow });
    if (problem !== undefined) problems.push(problem);
  }
  return problems;
}

const timeoutMs = 60_000;

/** A node that is down shows nothing, and a drill is most wanted then. */
async function hasFiles({ nodeRpc, signal }: ForkContext, item: Item): Promise<boolean> {
  const { node = "", path, volume, excludes } = item;
  const state = isHostPath(item)
    ? nodeRpc.call(node, inspectHostPath, { path: path ?? "", excludes }, { signal, timeoutMs })
    : nodeRpc.call(
        node,
        inspectTarget,
        { target: { volume: volume?.metadata.name ?? "", directory: path } },
        { signal, timeoutMs },
      );
  return (await state.catch(() => undefined))?.contains === "data";
}

/** A snapshot without bytes may still have everything: empty files and directories, or all that was not excluded. */
async function hasEntries({ nodeRpc, signal }: ForkContext, source: ForkSource, item: Item): Promise<boolean> {
  const { repository, snapshots, name } = source;
  const id = entryIn(source, name, item)?.snapshot?.id;
  const snapshot = id && snapshots.find((one) => one.id.startsWith(id));
  if (!snapshot || repository === undefined) return false;
  if (item.excludes.length > 0) return true;
  const { entries } = await nodeRpc.call(item.node ?? "", listFiles, { repository, snapshot }, { signal, timeoutMs });
  return entries.some(({ path }) => path !== "" && path !== "lost+found");
}
