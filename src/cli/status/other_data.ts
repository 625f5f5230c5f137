/**
 * Formats the "Other data" section of `wherry status`. It shows the backup status of data that is not in a bound
 * volume: bind mounts, host paths, dumps and images.
 */

import type { Item } from "../../cluster/inventory/item.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import { outsideForks } from "../../health/diagnosis/outside_forks.ts";
import { isNotBackedUpFinding, volumeBackupFindings } from "../../health/diagnosis/storage/volume_backup_findings.ts";
import { listItemProtections, type ProtectionInput } from "../../health/diagnosis/storage/volume_protection.ts";
import { printable } from "../output/table.ts";
import { type BackupStatus, backupStatus, backupSummary, backupText } from "./backup_status.ts";

/** The report, as printed by `-o json`. */
export interface OtherDataReport {
  readonly otherData: readonly (Pick<Item, "id" | "kind" | "title" | "namespace" | "node"> & {
    readonly backup: BackupStatus;
  })[];
  /** Low-severity findings about data that is not backed up. More severe findings are reported as volume problems. */
  readonly backupNotes: readonly Finding[];
}

export function otherDataReport(input: ProtectionInput & { readonly nowMs: number }): OtherDataReport {
  const otherData = outsideForks(listItemProtections(input), input.backupObjects?.namespaces)
    .filter(({ claim }) => claim === undefined)
    .map((row) => {
      const { id, kind, title, namespace, node } = row;
      return { id, kind, title, namespace, node, backup: backupStatus(row, input.nowMs) };
    });
  const backupNotes = volumeBackupFindings(input).filter(
    ({ id, severity }) => isNotBackedUpFinding(id) && severity === "low",
  );
  return { otherData, backupNotes };
}

/**
 * Formats the "Other data" lines. Images and dumps are omitted unless something is wrong, because a backup takes them
 * with the app's volumes. A separate note counts the host paths that are not selected for backup. Other items with a
 * good backup share one line.
 */
export function otherDataLines({ otherData }: OtherDataReport): string[] {
  const shown = otherData.filter(({ kind, backup: { result } }) =>
    kind === "image" || kind === "dump"
      ? result !== "good" && result !== "none"
      : kind !== "host-path" || (result !== "not-requested" && result !== "excluded"),
  );
  const good = shown.filter(({ backup }) => backup.result === "good");
  const listed = good.length > 1 ? shown.filter((item) => !good.includes(item)) : shown;
  const lines = listed.map(({ kind, title, node, backup }) => {
    const cannotBeBackedUp = backup.result === "unsupported" && (kind === "bind-mount" || kind === "host-path");
    const isStopped = backup.result === "excluded" && kind === "dump";
    const stoppedText = isStopped ? "not taken while its service is stopped" : undefined;
    const text = cannotBeBackedUp ? "cannot be backed up" : (stoppedText ?? backupText(backup));
    return `${title}: ${node === undefined ? "" : `on ${node}, `}${text}`;
  });
  if (good.length > 1) lines.unshift(backupSummary(good.map(({ backup }) => backup)));
  return lines.map((line, index) => `${index === 0 ? "Other data:" : ""}\t${printable(line)}`);
}

/** Formats the notes about data that is not backed up. */
export const backupNoteLines = ({ backupNotes }: OtherDataReport): string[] =>
  backupNotes.flatMap(({ finding, command }) => [`Note:\t${printable(finding)}`, `\t  ${printable(command)}`]);
