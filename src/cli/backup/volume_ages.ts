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
import type { VolumeItem } from "../event_schema.ts";
import { alignTabs, kubectlDescribeTabStops } from "../output/tab_writer.ts";
import { printable } from "../output/table.ts";

function nameOf({ volume, title }: Item): string {
  if (volume === undefined) return title;
  const { claimRef } = volume.spec;
  return claimRef?.name ? `${claimRef.namespace}/${claimRef.name}` : `pv/${volume.metadata.name}`;
}

export async function readVolumeAges(client: Client): Promise<VolumeItem[]> {
  const statuses = await readItemStatuses(client);
  // Leave out system directories, sockets, devices and forks, because they are never backed up.
  const items = takeInventory(await readInventoryInput(client)).filter(
    ({ coverage }) =>
      coverage.action !== "system" && !(coverage.action === "excluded" && coverage.reason === inForkReason),
  );
  return items.map((item) => {
    const { lastGood, lastAttempt } = backupStatusOfItem(item, statuses) ?? {};
    const attempt = lastAttempt && `${lastAttempt.result}${lastAttempt.problem ? `: ${lastAttempt.problem}` : ""}`;
    const { action } = item.coverage;
    return {
      name: nameOf(item),
      lastGood: lastGood && { created: lastGood.time, bytes: lastGood.bytes, destination: lastGood.to },
      lastAttempt:
        action === "unsupported" ? "not a local volume" : action === "on-request" ? "not requested" : attempt,
    };
  });
}

/** Returns undefined if the cluster has no volumes. */
export function backupAgeTable(volumes: readonly VolumeItem[], nowMs: number): string | undefined {
  const rows = volumes.map(({ name, lastGood, lastAttempt = "-" }) =>
    [
      name,
      lastGood === undefined ? "never" : `${ageOf(lastGood.created, nowMs)} ago`,
      lastGood === undefined ? "-" : formatBytes(lastGood.bytes),
      lastGood?.destination ?? "-",
      lastAttempt,
    ]
      .map(printable)
      .join("\t"),
  );
  if (rows.length === 0) return undefined;
  return alignTabs(
    ["VOLUME\tLAST GOOD BACKUP\tSIZE\tDESTINATION\tLAST ATTEMPT", ...rows.sort()].join("\n"),
    kubectlDescribeTabStops,
  );
}
