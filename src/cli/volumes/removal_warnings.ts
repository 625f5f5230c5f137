/** Builds the warnings that `wherry member remove` prints about data on the node that is being removed. */
import type { Item } from "../../cluster/inventory/item.ts";
import { replicaRecordOf } from "../../kinds/storage/replicated.ts";
import { humanDuration } from "../../lib/duration.ts";
import { printable } from "../output/table.ts";

/** A complete copy of a volume on a node that remains in the cluster. */
export interface RemainingCopy {
  readonly node: string;
  readonly volume: string;
  readonly ageMs: number;
  /** True if the workload has several volumes, and this node copied them at different times. */
  readonly mayBeInconsistent?: boolean;
}

/**
 * The warning for volumes with automatic failover. These volumes accept writes only while their node renews a lease. A
 * removed node cannot renew it, so the pods that use them are frozen.
 */
export const freezeNote = "Its pods there freeze";

const section = (heading: string, lines: readonly string[], ...advice: string[]): string[] =>
  lines.length === 0 ? [] : [heading, ...lines.map((line) => printable(`  ${line}`)), ...advice];

/** A user's snapshot or kept data on the node that is removed. */
export interface LocalSnapshot {
  readonly volume: string;
  readonly name: string;
  readonly path: string;
}

export function removalWarnings(
  items: readonly Item[],
  node: string,
  copies: readonly RemainingCopy[],
  snapshots: readonly LocalSnapshot[] = [],
): string[] {
  const localItems = items.filter(
    (item) => item.node === node && item.path !== undefined && item.coverage.action !== "system",
  );
  return [
    ...section(
      `Warning: the cluster loses these local volumes, because their data is only on ${node} (claim, size, path):`,
      localItems.map(localVolumeWarning),
      "Pods that use them cannot run on other nodes. Copy the data that you need before you run wherry uninstall there.",
    ),
    ...section(
      "Warning: these replicated volumes are affected:",
      items.flatMap((item) => replicatedVolumeWarning(item, node, copies) ?? []),
    ),
    ...section(
      `Warning: the cluster loses these snapshots and kept data, because they are only on ${node} (claim, name, path):`,
      snapshots.map(({ volume, name, path }) => {
        const claim = items.find((item) => item.volume?.metadata.name === volume)?.claim?.metadata;
        return `${claim === undefined ? volume : `${claim.namespace}/${claim.name}`}  ${name}  ${path}`;
      }),
      "Copy the files that you need before you run wherry uninstall there.",
    ),
  ];
}

function localVolumeWarning({ kind, namespace, claim, volume, path }: Item): string {
  if (volume === undefined) return `${namespace} (${kind.replace("-", " ")})  unknown size  ${path}`;
  const claimName = claim === undefined ? `${volume.metadata.name} (no claim)` : `${namespace}/${claim.metadata.name}`;
  return `${claimName}  ${volume.spec.capacity?.storage ?? "unknown size"}  ${path}`;
}

/**
 * Returns the warning for a replicated volume. Its `holder` is the node with the live data, and its `standby` has a
 * copy. `armed` means that automatic failover is active.
 */
function replicatedVolumeWarning(
  { volume, claim, namespace }: Item,
  node: string,
  copies: readonly RemainingCopy[],
): string | undefined {
  const record = volume && replicaRecordOf(volume);
  if (volume === undefined || record === undefined) return undefined;
  const { name } = volume.metadata;
  const subject = claim === undefined ? name : `${namespace}/${claim.metadata.name}`;
  if (record.standby === node)
    return `${subject} loses its standby. It stays on ${record.holder}, and is unprotected until another server has a copy.`;
  if (record.holder !== node) return undefined;
  const [best] = copies
    .filter((copy) => copy.volume === name)
    .sort((a, b) => Number(a.mayBeInconsistent ?? false) - Number(b.mayBeInconsistent ?? false) || a.ageMs - b.ageMs);
  if (best === undefined)
    return `${subject} has no complete copy on a reachable node, so the cluster loses it. Copy the data before you run wherry uninstall there.`;
  const command = `wherry volume promote ${name}${best.node === record.standby ? "" : ` --to ${best.node}`}`;
  const mixedNote = best.mayBeInconsistent ? ", and not from one instant with the workload's other volumes" : "";
  const nextStep = record.armed
    ? `${freezeNote}, and it fails over only if three votes remain. Otherwise, run`
    : `To use it, stop its pods on ${node} and run`;
  return `${subject} was on ${node}. Its copy on ${best.node} is ${humanDuration(best.ageMs)} old${mixedNote}. ${nextStep}: ${command}${best.mayBeInconsistent ? " --allow-mixed" : ""}`;
}
