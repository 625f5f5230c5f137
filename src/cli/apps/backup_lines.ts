/** What `wherry status APP` says about the app's backups. */

import { backupStatusOfItem } from "../../cluster/inventory/backup_status.ts";
import { takeInventory } from "../../cluster/inventory/inventory.ts";
import { backupProblem } from "../../data/backup/backup_problem.ts";
import { belongsTo } from "../../data/volumes/app_items.ts";
import { isAppData } from "../../data/volumes/backup/built_in/new_data.ts";
import { readItemStatuses } from "../../data/volumes/backup/record_status.ts";
import { findBackupState, findBuiltInState } from "../../data/volumes/backup/schedule_objects.ts";
import { readInventoryInput } from "../../data/volumes/groups/read_inventory.ts";
import { clientOf } from "../backup/schedule.ts";
import type { Cli } from "../cli.ts";
import { appReaches, reachLines } from "../status/backup_reach.ts";
import type { AppState } from "./state.ts";

/** Empty if the app has no data. Throws for a user who may not read the backups' state. */
export async function readBackupLines(cli: Cli, { id, record }: AppState): Promise<string[]> {
  const client = clientOf((await cli.session()).api);
  const [own, builtIn, statuses, input] = await Promise.all([
    findBackupState(client),
    findBuiltInState(client),
    readItemStatuses(client),
    readInventoryInput(client, id.namespace),
  ]);
  const app = { project: id.type === "compose" ? id.name : undefined, objects: record?.objects ?? [] };
  const items = takeInventory(input).filter((item) => isAppData(item) && belongsTo(app, item));
  if (items.length === 0) return [];
  const reaches = appReaches([own, builtIn], [id.namespace]);
  const lines = items.flatMap((item) => {
    const { lastGood, lastAttempt } = backupStatusOfItem(item, statuses) ?? {};
    // A backup before a deploy is not recorded for its items.
    if (lastGood !== undefined || (lastAttempt === undefined && (reaches.length > 0 || own?.destinationProblem)))
      return [];
    if (lastAttempt === undefined) return `${item.title} has no backup yet`;
    return `${item.title} has no backup: ${lastAttempt.problem ?? "backups leave it out"}`;
  });
  const nowMs = cli.env.clock.now();
  const problem = own && backupProblem(own, nowMs);
  const reachText = reachLines(reaches, (own ?? builtIn)?.to, nowMs);
  return [...(problem === undefined ? [] : [problem]), ...reachText, ...lines];
}
