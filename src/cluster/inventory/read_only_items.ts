/**
 * Lists the host paths that workloads only read, such as configuration files. They are not state, so the inventory
 * lacks them, and they belong to no workload's group. But an app does not start without them after a restore.
 */
import { isFork } from "../../wherry_api/storage/fork_label.ts";
import { exactExcludePattern, isBelow, isWithin } from "../../wherry_api/storage/host_paths.ts";
import { hostPathItems, hostPathMounts } from "./host_path_items.ts";
import type { InventoryInput } from "./inventory.ts";
import type { Item } from "./item.ts";
import { exitedServicesOf, workloadsOf } from "./workloads.ts";

/** A larger path is backed up only on request, because it is more likely a media library than configuration. */
export const maxReadOnlyBytes = 10 * 2 ** 20;

/** `inventory` is that of `input`. A path that is saved with one of its items is left out. */
export function readOnlyItems(input: InventoryInput, inventory: readonly Item[]): Item[] {
  const { namespaces = [] } = input;
  const forks = new Set(namespaces.filter(isFork).map(({ metadata }) => metadata.name));
  const workloads = workloadsOf(input).filter(({ namespace }) => !forks.has(namespace));
  const mounted = hostPathItems([...workloads, ...exitedServicesOf(input, workloads)], namespaces, hostPathMounts);
  return mounted.flatMap((item): Item[] => {
    const { id, node, namespace, path = "", coverage, excludes } = item;
    const written = inventory.filter((other) => other.volume === undefined && other.path && other.node === node);
    const covers = (other: Item) =>
      other.path === path ||
      (other.namespace === namespace && other.coverage.action === "save" && isWithin(path, other.path ?? ""));
    const isListed = coverage.action === "save" || coverage.action === "excluded";
    if (!isListed || written.some(covers) || inventory.some((other) => other.id === id)) return [];
    // The directories themselves stay, because Docker cannot create a mount point in a read-only mount.
    const nestedData = written.flatMap(({ path: inner = "" }) =>
      isBelow(inner, path) ? `${exactExcludePattern(inner.slice(path.length + 1))}/*` : [],
    );
    return [{ ...item, group: id, isReadOnly: true, excludes: [...excludes, ...nestedData] }];
  });
}

/** Drops each path that is restored with a directory around it, because that directory would then count as present. */
export const outermost = (items: readonly Item[], restored: readonly Pick<Item, "node" | "path">[]): Item[] =>
  items.filter(
    ({ node, path = "" }) => !restored.some((outer) => outer.node === node && outer.path && isBelow(path, outer.path)),
  );
