/** The table of `wherry backup list` with the age of each volume's last good backup. */
import type { Client } from "../../client/client.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { backupStatusOf } from "../../kinds/storage/volume_backup.ts";
import { formatBytes } from "../../lib/byte_size.ts";
import { ageOf } from "../../lib/duration.ts";
import { planVolumes } from "../../volumes/backup/plan.ts";
import { alignTabs, describeStops } from "../output/tab_writer.ts";
import { printable } from "../output/table.ts";

/** Undefined if the cluster has no volumes. */
export async function volumeAges(client: Client, nowMs: number): Promise<string | undefined> {
  const { items } = await client.listAll(persistentVolumeKind);
  const rows = planVolumes(items, [], []).map(({ volume, job, action }) => {
    const { lastGood, lastAttempt } = backupStatusOf(volume) ?? {};
    const attempt = lastAttempt && `${lastAttempt.result}${lastAttempt.problem ? `: ${lastAttempt.problem}` : ""}`;
    return [
      job.claim ?? `pv/${job.volume}`,
      lastGood === undefined ? "never" : `${ageOf(lastGood.time, nowMs)} ago`,
      lastGood === undefined ? "-" : formatBytes(lastGood.bytes),
      lastGood?.to ?? "-",
      action === "unsupported" ? "not a local volume" : (attempt ?? "-"),
    ]
      .map(printable)
      .join("\t");
  });
  if (rows.length === 0) return undefined;
  return alignTabs(
    ["VOLUME\tLAST GOOD BACKUP\tSIZE\tDESTINATION\tLAST ATTEMPT", ...rows.sort()].join("\n"),
    describeStops,
  );
}
