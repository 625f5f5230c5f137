/**
 * Updates a volume's replica record (its replication state, stored in an annotation of the PersistentVolume) by
 * compare-and-swap.
 */

import type { Client } from "../../../client/client.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { type ReplicaRecord, replicaRecordOf, replicaRecordPatch } from "../../../kinds/storage/replicated.ts";

const maxAttempts = 8;

/** Writes the record. Throws 409 Conflict if the volume has changed since it was read. */
export function compareAndSwapRecord(
  client: Client,
  volume: Observed<PersistentVolume>,
  next: ReplicaRecord,
  nowMs: number,
): Promise<Observed<PersistentVolume>> {
  const patch = replicaRecordPatch(volume, next, nowMs);
  return client.patch(persistentVolumeKind, { name: volume.metadata.name }, "application/merge-patch+json", patch);
}

/**
 * Reads the record linearizably, applies `change` and writes the result, retrying on a conflict. Nothing is written if
 * `change` returns an equal record. Returns the stored record, or undefined if `change` returns undefined or the volume
 * has no readable record.
 */
export async function changeRecord(
  client: Client,
  volumeName: string,
  nowMs: number,
  change: (record: ReplicaRecord, volume: Observed<PersistentVolume>) => ReplicaRecord | undefined,
): Promise<ReplicaRecord | undefined> {
  return retryOnConflict(async () => {
    const volume = await client.get(persistentVolumeKind, { name: volumeName });
    const record = replicaRecordOf(volume);
    const next = record && change(record, volume);
    if (record === undefined || next === undefined) return undefined;
    if (JSON.stringify(next) === JSON.stringify(record)) return record;
    return replicaRecordOf(await compareAndSwapRecord(client, volume, next, nowMs));
  }, maxAttempts);
}
