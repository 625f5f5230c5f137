/** What `wherry member remove` reports about replicated volumes. */
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../kinds/kind.ts";
import { copyAgeMs, replicaRecordOf } from "../../kinds/storage/replicated.ts";
import { humanDuration } from "../../lib/duration.ts";
import { printable } from "../output/table.ts";

/** One line for each volume that the node holds or has the standby copy of. */
export function removalWarnings(volumes: readonly Observed<PersistentVolume>[], node: string, nowMs: number): string[] {
  const lines = volumes.flatMap((volume) => {
    const record = replicaRecordOf(volume);
    const { namespace, name } = volume.spec.claimRef ?? {};
    const subject = name === undefined ? volume.metadata.name : `${namespace}/${name}`;
    if (record?.standby === node)
      return `${subject} loses its standby. It stays on ${record.holder}, and is unprotected until another server has a copy.`;
    if (record?.holder !== node) return [];
    const ageMs = copyAgeMs(record, nowMs);
    if (ageMs === undefined || record.standby === undefined)
      return `${subject} has no complete copy, so the cluster loses it. Copy the data before you run wherry uninstall there.`;
    const age = ageMs === 0 ? "may lack the last seconds of writes" : `is ${humanDuration(ageMs)} old`;
    const command = `wherry volume promote ${volume.metadata.name}`;
    const next = record.armed && record.state === "Protected" ? "If it does not fail over" : "To use it";
    return `${subject} was on ${node}. Its copy on ${record.standby} ${age}. ${next}, stop its pods on ${node} and run: ${command}`;
  });
  if (lines.length === 0) return [];
  return ["Warning: these replicated volumes are affected:", ...lines.map((line) => printable(`  ${line}`))];
}
