/** Removes the standby copies of volumes that were deleted. */
import { nodeKind } from "../../kinds/core/node.ts";
import { readCopyStatuses } from "./copy_status.ts";
import type { NodeContext } from "./node_context.ts";
import { removeCopies } from "./role_changes.ts";
import { copiesOf } from "./snapshot_names.ts";

/** Epochs start at 1, so this marker records that the volume was deleted. */
const deletedMarker = 0;

/**
 * Call this for a volume that is not in the API. That alone does not prove a deletion: the store may be a restored or a
 * new one, and this copy the last. So the copy is removed only if this node saw the deletion or found the volume in a
 * trash, and only once no node has the data any more. Resolves to true if there is nothing left to do.
 */
export async function removeIfDeleted(context: NodeContext, volume: string, sawDeletion: boolean): Promise<boolean> {
  const { pool, client, log } = context;
  if ((await pool.hasData(volume)) || (await copiesOf(pool, volume)).length === 0) return true;
  const nodes = (await client.list(nodeKind)).items.map(({ metadata }) => metadata.name);
  const statuses = [...(await readCopyStatuses(context, nodes, volume)).values()];
  if ((await pool.readEpoch(volume)) !== deletedMarker) {
    if (!sawDeletion && !statuses.some(({ inTrash }) => inTrash)) return false;
    await pool.writeEpoch(volume, deletedMarker);
  }
  if (statuses.length < nodes.length || statuses.some(({ hasData, inTrash }) => hasData || inTrash)) return false;
  await removeCopies(context, volume);
  log.info("removed the standby copy of a deleted volume", { volume });
  return true;
}
