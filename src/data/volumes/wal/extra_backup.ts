/** Chooses what an extra backup saves. */
import { recordLabel, releasesKey } from "../../../apps/model/record/keys.ts";
import { appliedReleases, parseReleases } from "../../../apps/model/releases/release.ts";
import type { Client } from "../../../client/client.ts";
import { backupStatusOfItem, type ItemStatuses } from "../../../cluster/inventory/backup_status.ts";
import type { Item } from "../../../cluster/inventory/item.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { isSameDestination } from "../../backup/schedule.ts";

/**
 * Returns the groups of the `namespaces` that asked for the backup. Other apps are not frozen, unless their last copy
 * would not match the new archive, because they were deployed since, or have none at the destination `to`.
 */
export async function groupsOfExtraBackup(
  client: Client,
  { namespaces, to, statuses }: { namespaces: readonly string[]; to: string; statuses: ItemStatuses },
  data: readonly Item[],
): Promise<Set<string>> {
  const { items: records } = await client.listAll(configMapKind, { labelSelector: recordLabel });
  const isOutdated = (item: Item) => {
    const { lastGood, lastAttempt } = backupStatusOfItem(item, statuses) ?? {};
    if (lastAttempt === undefined || (lastGood !== undefined && !isSameDestination(lastGood.to, to))) return true;
    return records
      .filter(({ metadata }) => metadata.namespace === item.namespace)
      .flatMap((record) => appliedReleases(parseReleases(record.data?.[releasesKey])))
      .some(({ at }) => Date.parse(at) > Date.parse(lastAttempt.time));
  };
  const saved = new Set([...namespaces, ...data.filter(isOutdated).map(({ namespace }) => namespace)]);
  return new Set(data.filter(({ namespace }) => saved.has(namespace)).map(({ group }) => group));
}
