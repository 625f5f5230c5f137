/**
 * Reports deleted volume data that Wherry's trash keeps indefinitely. The data is reported only if it is large or the
 * disk is low on space.
 */
import { formatBytes } from "../../../lib/byte_size.ts";
import type { Finding } from "../finding.ts";

/** The data that one trash entry occupies on one node. */
export interface KeptData {
  readonly id: string;
  /** The name of the deleted item, such as the PVC "shop/data". */
  readonly subject: string;
  readonly node: string;
  /** Why the data does not expire. The text completes the sentence "It is kept because ...". */
  readonly reason: string;
  readonly bytes: number | undefined;
  readonly disk: { readonly sizeBytes: number; readonly availableBytes: number } | undefined;
}

const largeDataBytes = 2 ** 30;
const largeDataDiskFraction = 0.05;
/**
 * The fraction of free space below which a disk counts as low on space. It is higher than the default eviction
 * thresholds, so that there is time to act.
 */
const lowSpaceFraction = 0.2;
const maxListed = 3;

export function keptDataFindings(kept: readonly KeptData[]): Finding[] {
  return [...Map.groupBy(kept, ({ node }) => node)].flatMap(([node, entries]): Finding[] => {
    const total = entries.reduce((sum, { bytes = 0 }) => sum + bytes, 0);
    const isLowOnSpace = entries.some(({ disk }) => disk && disk.availableBytes < lowSpaceFraction * disk.sizeBytes);
    const isLarge =
      total >= largeDataBytes || entries.some(({ disk }) => disk && total >= largeDataDiskFraction * disk.sizeBytes);
    if (!isLowOnSpace && !isLarge) return [];
    const largestFirst = entries.toSorted((a, b) => (b.bytes ?? 0) - (a.bytes ?? 0));
    const descriptions = largestFirst.slice(0, maxListed).map(({ subject, reason }) => `${subject} (${reason})`);
    const more = entries.length > maxListed ? ` and ${entries.length - maxListed} more` : "";
    return [
      {
        id: "TrashKeepsData",
        about: node,
        severity: isLowOnSpace && isLarge ? "medium" : "low",
        finding: `the trash of the server ${node} keeps ${formatBytes(total)} that does not expire: ${descriptions.join(", ")}${more}`,
        risk: isLowOnSpace
          ? "its disk is short of space, and this data is not deleted to free any"
          : "it takes space until you purge it",
        command: `wherry undelete --list   # then, if it is not needed: wherry volume purge --id ${largestFirst[0]?.id}`,
        autoFixable: false,
      },
    ];
  });
}
