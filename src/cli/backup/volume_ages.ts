/**
 * Builds the `wherry backup list` table that shows when each volume, host path and database dump was last backed up
 * successfully.
 */

import type { Client } from "../../client/client.ts";
import { backupStatusOfItem } from "../../cluster/inventory/backup_status.ts";
import { inForkReason, takeInventory } from "../../cluster/inventory/inventory.ts";
import type { Item } from "../../cluster/inventory/item.ts";
import { readItemStatuses } from "../../data/volumes/backup/record_status.ts";
import { readInventoryInput } from "../../data/volumes/groups/read_inventory.ts";
import { formatBytes } from "../../lib/byte_size.ts";
import { ageOf } from "../../lib/duration.ts";
import { alignTabs, kubectlDescribeTabStops } from "../output/tab_writer.ts";
import { printable } from "../output/table.ts";

function nameOf({ volume, title }: Item): string {
  if (volume === undefined) return title;
  const { claimRef } = volume.spec;
  return claimRef?.name ? `${claimRef.namespace}/${claimRef.name}` : `pv/${volume.metadata.name}`;
}

/** Builds the table. Returns undefined if the cluster has no volumes. */
export async function backupAgeTable(client: Client, nowMs: number): Promise<string | undefined> {
  const statuses = await readItemStatuses(client);
  // Leave out system directories, sockets, devices and forks, because they are never backed up.
  const items = takeInventory(await readInventoryInput(client)).filter(
    ({ coverage }) =>
      coverage.action !== "system" && !(coverage.action === "excluded" && coverage.reason === inForkReason),
  );
  const rows = items.map((item) => {
    const { lastGood, lastAttempt } = backupStatusOfItem(item, statuses) ?? {};
    const attempt = lastAttempt && `${lastAttempt.result}${lastAttempt.problem ? `: ${lastAttempt.problem}` : ""}`;
    const { action } = item.coverage;
    return [
      nameOf(item),
      lastGood === undefined ? "never" : `${ageOf(lastGood.time, nowMs)} ago`,
      lastGood === undefined ? "-" : formatBytes(lastGood.bytes),
      lastGood?.to ?? "-",
      action === "unsupported" ? "not a local volume" : action === "on-request" ? "not requested" : (attempt ?? "-"),
    ]
      .map(printable)
      .join("\t");
  });
  if (rows.length === 0) return undefined;
  return alignTabs(
    ["VOLUME\tLAST GOOD BACKUP\tSIZE\tDESTINATION\tLAST ATTEMPT", ...rows.sort()].join("\n"),
    kubectlDescribeTabStops,
  );
}
