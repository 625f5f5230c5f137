/** Tells `wherry status` about a backup that the scheduler has not taken. The next scheduled one replaces all this. */

import type { Client } from "../../../client/client.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { builtInObjectRef } from "../../../wherry_api/storage/built_in_backups.ts";
import { parseBackupName } from "../../backup/names.ts";
import { isSameDestination, reachOf, scheduleObjectRef } from "../../backup/schedule.ts";
import { manifestItemOf } from "./outcome.ts";
import { reachOfManifests } from "./reach.ts";
import { overallResultOf, type VolumeBackupReport } from "./report.ts";
import { findBackupState } from "./schedule_objects.ts";

/** Never throws, because the backup is good without this record. */
export async function recordReach(client: Client, to: string, backup: string, report: VolumeBackupReport) {
  const { created, fork } = parseBackupName(backup) ?? {};
  const added = reachOfManifests([{ backup, items: report.items.map(manifestItemOf) }]);
  const isWhole = fork === undefined && overallResultOf(report) !== "failed";
  for (const ref of [scheduleObjectRef, builtInObjectRef]) {
    const state = await findBackupState(client, ref).catch(() => undefined);
    if (state === undefined || !isSameDestination(state.to, to)) continue;
    const data = { reach: JSON.stringify({ ...added, ...reachOf(state) }), ...(isWhole && { lastManual: created }) };
    await client.patch(configMapKind, ref, "application/merge-patch+json", { data }).catch(() => undefined);
  }
}
