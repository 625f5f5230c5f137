/** The text that describes the progress and the result of a volume backup. */
import { formatBytes } from "../../lib/byte_size.ts";
import { humanDuration } from "../../lib/duration.ts";
import { type BackupProgress, describeItem, type ItemResult } from "./operations.ts";

/** "volume shop/data: 120 MB of 1.2 GB, 40 MB/s, 27s left". */
export function describeProgress(progress: Exclude<BackupProgress, { finished: unknown }>): string {
  const { subject, doneBytes, totalBytes, elapsedSeconds } = progress;
  const parts = [`${formatBytes(doneBytes)}${totalBytes ? ` of ${formatBytes(totalBytes)}` : ""}`];
  const rate = elapsedSeconds > 0 ? doneBytes / elapsedSeconds : 0;
  if (rate > 0) parts.push(`${formatBytes(rate)}/s`);
  if (rate > 0 && totalBytes) parts.push(`${humanDuration((Math.max(0, totalBytes - doneBytes) / rate) * 1000)} left`);
  return `${subject}: ${parts.join(", ")}`;
}

export function describeResult(item: ItemResult): string {
  const { kind, saved, problem, frozenMs = 0 } = item;
  if (saved === undefined) return kind === "command" ? `${problem}` : `${describeItem(item)}: NOT SAVED: ${problem}`;
  const method = {
    snapshot: ", from a snapshot",
    frozen: `, pods frozen for ${(frozenMs / 1000).toFixed(1)}s`,
    unused: ", not in use",
    inconsistent: `, INCONSISTENT: ${problem}`,
  };
  const size = `${formatBytes(saved.bytes)} (${formatBytes(saved.addedBytes)} new)`;
  return `${describeItem(item)}: ${size}${saved.consistency === undefined ? "" : method[saved.consistency]}`;
}

export const describeUnsupported = (claims: readonly string[]): string =>
  `only local and replicated volumes are saved, not ${claims.join(", ")}`;

/** The first problem and the number of others, or undefined if there is none. */
export function summariseProblems(items: readonly ItemResult[]): string | undefined {
  const [first, ...others] = items.filter(({ problem }) => problem !== undefined);
  return first && `${describeResult(first)}${others.length === 0 ? "" : ` (and ${others.length} more)`}`;
}
