/**
 * Defines the report of a volume backup, and formats it for the CLI, the web console and the backup schedule's status.
 */

import { formatBytes } from "../../../lib/byte_size.ts";
import { humanDuration } from "../../../lib/duration.ts";
import { isSystemPath } from "../../../wherry_api/storage/host_paths.ts";
import type { ManifestItem } from "./manifest.ts";
import type { TransferReport } from "./operations.ts";
import { hasFailed, type ItemOutcome, manifestItemOf } from "./outcome.ts";

export interface VolumeBackupReport {
  /** The outcome of each volume, host path, dump and image. */
  readonly items: readonly ItemOutcome[];
  /** Failures that do not belong to a specific item, such as a failed post-backup command. */
  readonly problems: readonly string[];
  /** Possible problems that do not fail the backup. */
  readonly warnings: readonly string[];
}

export type OverallResult = "saved" | "failed";

/** An image that is not saved is only a warning here. Its own status raises a finding. */
const hasLostData = (outcome: ItemOutcome) => hasFailed(outcome) && outcome.item.kind !== "image";

export function overallResultOf({ items, problems }: VolumeBackupReport): OverallResult {
  return problems.length > 0 || items.some(hasLostData) ? "failed" : "saved";
}

/** Formats progress, such as "volume shop/data: 120 MB of 1.2 GB, 40 MB/s, 27s left". */
export function describeProgress(progress: TransferReport): string {
  const { subject, doneBytes, totalBytes, elapsedSeconds } = progress;
  const parts = [`${formatBytes(doneBytes)}${totalBytes ? ` of ${formatBytes(totalBytes)}` : ""}`];
  const rate = elapsedSeconds > 0 ? doneBytes / elapsedSeconds : 0;
  if (rate > 0) parts.push(`${formatBytes(rate)}/s`);
  if (rate > 0 && totalBytes) parts.push(`${humanDuration((Math.max(0, totalBytes - doneBytes) / rate) * 1000)} left`);
  return `${subject}: ${parts.join(", ")}`;
}

/**
 * Formats one line about an item that the backup saved or failed to save. `gap` is set if the item was not saved or was
 * saved inconsistently, and gives the reason.
 */
export function describeOutcome({ item, saved, gap, excludes, frozenMs = 0 }: ItemOutcome): string {
  if (saved === undefined) return `${item.title}: NOT SAVED: ${gap?.reason}`;
  // A restored cluster does not know the size of an image that the destination already has.
  if (item.kind === "image" && saved.bytes === 0 && gap === undefined) return `${item.title}: unchanged`;
  const size = `${item.title}: ${formatBytes(saved.bytes)} (${formatBytes(saved.addedBytes)} new)`;
  if (gap !== undefined) return `${size}, INCONSISTENT: ${gap.reason}`;
  const consistencySuffixes = {
    snapshot: ", from a snapshot",
    frozen: `, pods frozen for ${(frozenMs / 1000).toFixed(1)}s`,
    unused: item.isReadOnly ? ", read-only" : ", not in use",
    inconsistent: "",
  };
  return `${size}${saved.consistency === undefined ? "" : consistencySuffixes[saved.consistency]}${describeExcludes(excludes)}`;
}

export const describeExcludes = (excludes: readonly string[]): string =>
  excludes.length === 0 ? "" : `, without ${excludes.join(", ")}`;

export interface ReportLine {
  readonly severity: "note" | "warning" | "error";
  readonly text: string;
}

/**
 * Formats lines about the items that were skipped without a failure. A line is a warning unless the user excluded or
 * deleted the item.
 */
export function describeSkippedItems(items: readonly ManifestItem[]): ReportLine[] {
  // Many pods mount the same system paths, so those share one line.
  const isSystemPathOrSocket = ({ gap, path = "" }: ManifestItem) =>
    gap?.cause === "system" && (isSystemPath(path) || path.endsWith(".sock"));
  const lines = items.flatMap((item): ReportLine[] => {
    const { title, gap } = item;
    if (gap === undefined || gap.cause === "failed" || isSystemPathOrSocket(item)) return [];
    const severity = gap.cause === "excluded" || gap.cause === "deleted" ? "note" : "warning";
    return [{ severity, text: `${title} is left out, because ${gap.reason}` }];
  });
  const paths = [...new Set(items.filter(isSystemPathOrSocket).map(({ path }) => path))].join(", ");
  return paths === ""
    ? lines
    : [...lines, { severity: "note", text: `system paths and sockets are left out: ${paths}` }];
}

/** Formats lines about everything that is missing from the backup, with failures last. */
export function describeMissingData(report: VolumeBackupReport): ReportLine[] {
  const images = report.items.filter((one) => hasFailed(one) && !hasLostData(one)).map(describeOutcome);
  return [
    ...describeSkippedItems(report.items.map(manifestItemOf)),
    ...[...report.warnings, ...images].map((text) => ({ severity: "warning", text }) as const),
    ...failuresOf(report).map((text) => ({ severity: "error", text }) as const),
  ];
}

/** Returns the first failure and a count of the remaining failures, or undefined if nothing failed. */
export function summariseProblems(report: VolumeBackupReport): string | undefined {
  const [first, ...others] = failuresOf(report);
  return first && `${first}${others.length === 0 ? "" : ` (and ${others.length} more)`}`;
}

/**
 * Lists the failures, starting with the items that have no snapshot at all. Those are usually the root cause: if one of
 * a pod's volumes is not saved, its other volumes are marked as failed too.
 */
function failuresOf({ items, problems }: VolumeBackupReport): string[] {
  const failed = items
    .filter(hasLostData)
    .sort((a, b) => Number(a.saved !== undefined) - Number(b.saved !== undefined));
  return [...failed.map(describeOutcome), ...problems];
}
