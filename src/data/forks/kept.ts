/** Finds the data that a failover has left on a former holder, for `wherry fork --kept`. */
import { groupsOf } from "../../cluster/inventory/inventory.ts";
import type { Item } from "../../cluster/inventory/item.ts";
import { isReplicated } from "../../kinds/storage/replicated.ts";
import { BackupError } from "../backup/backup_error.ts";
import { keptByLastFailover, listCopies } from "../volumes/replication/copy_list.ts";
import type { ForkContext } from "./context.ts";

/**
 * Returns the items that have such data, with the node and the path of the newest. Throws if there are none, or if a
 * workload's volumes would be from different instants.
 */
export async function findKeptItems(context: ForkContext, items: readonly Item[]): Promise<Item[]> {
  const unreachable = new Set<string>();
  const keptOf = async ({ volume }: Item) => {
    if (volume === undefined || !isReplicated(volume)) return [];
    const listing = await listCopies(context, volume.metadata.name);
    for (const node of listing.unreachable.keys()) unreachable.add(node);
    return listing.copies;
  };
  const found: Item[] = [];
  for (const group of groupsOf(items.filter(({ isReadOnly }) => !isReadOnly))) {
    const copies = await Promise.all(group.items.map(keptOf));
    const [newest] = keptByLastFailover(copies.flat());
    if (newest === undefined) continue;
    const { node, snapshot } = newest;
    for (const [index, item] of group.items.entries()) {
      const path = copies[index]?.find((one) => one.node === node && one.snapshot === snapshot)?.path;
      if (path === undefined)
        throw new BackupError(
          `the kept data ${snapshot} on ${node} lacks the ${item.title}, which the same service uses. To read its files there, see: wherry volume copies`,
        );
      found.push({ ...item, node, path });
    }
  }
  if (found.length > 0) return found;
  const silent = unreachable.size === 0 ? "" : `, and ${[...unreachable].join(" and ")} cannot be asked`;
  throw new BackupError(
    `no running server has kept data of its volumes${silent}. A lost server keeps its data when it returns after a failover`,
  );
}
