/** Formats the table that `wherry volume list` prints. */

import { formatBytes } from "../../lib/byte_size.ts";
import { ageOf, humanDuration } from "../../lib/duration.ts";
import { shownReplicaState, type VolumeSummary } from "../../wherry_api/storage/data_api.ts";
import { alignTabs, kubectlTableTabStops } from "../output/tab_writer.ts";
import { printable } from "../output/table.ts";

const emptyCell = "-";

function table(rows: readonly (readonly string[])[], withNamespace: boolean): string {
  const lines = rows.map((cells) =>
    cells
      .slice(withNamespace ? 0 : 1)
      .map(printable)
      .join("\t"),
  );
  return alignTabs(lines.join("\n"), kubectlTableTabStops);
}

function backupText({ lastGoodBackup, lastBackupResult }: VolumeSummary, nowMs: number): string {
  if (lastBackupResult === "excluded") return "excluded";
  const age = lastGoodBackup === undefined ? "never" : `${ageOf(lastGoodBackup, nowMs)} ago`;
  return lastBackupResult === undefined || lastBackupResult === "good" ? age : `${age} (latest ${lastBackupResult})`;
}

/** Describes the standby, the node that keeps a copy of a replicated volume. */
function standbyText({ replication }: VolumeSummary): string {
  if (replication?.standby === undefined) return replication === undefined ? emptyCell : "none";
  const { standby, copyAgeSeconds } = replication;
  if (copyAgeSeconds === undefined) return `${standby} (no copy yet)`;
  return `${standby} (${humanDuration(copyAgeSeconds * 1000)} old)`;
}

function statusText({ phase, hold, replication }: VolumeSummary): string {
  // A "hold" locks a volume during an operation such as a restore.
  if (hold !== undefined) return `Held (${hold.operation})`;
  return phase === "Bound" && replication !== undefined ? shownReplicaState(replication) : phase;
}

export function volumeTable(volumes: readonly VolumeSummary[], withNamespace: boolean, nowMs: number): string {
  const rows = volumes.map((row) => [
    row.namespace ?? emptyCell,
    row.claim ?? `pv/${row.name}`,
    statusText(row),
    row.storageClass ?? emptyCell,
    row.node ?? emptyCell,
    row.usedBytes === undefined ? emptyCell : formatBytes(row.usedBytes),
    row.capacity ?? emptyCell,
    backupText(row, nowMs),
    standbyText(row),
  ]);
  const header = ["NAMESPACE", "CLAIM", "STATUS", "CLASS", "NODE", "USED", "CAPACITY", "LAST BACKUP", "STANDBY"];
  return table([header, ...rows], withNamespace);
}
