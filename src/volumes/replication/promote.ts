/** A promotion that a person requests: first the facts to decide on, then the request. */
import { nodeKind } from "../../kinds/core/node.ts";
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../kinds/kind.ts";
import { copyAgeMs, type ReplicaRecord, replicaRecordOf } from "../../kinds/storage/replicated.ts";
import { changeRecord } from "./change_record.ts";
import { readCopyStatuses, type StatusReader } from "./copy_status.ts";
import { type RecordReader, type WaitOptions, waitForNextEpoch } from "./switchover.ts";

export interface Promotion {
  readonly volume: string;
  readonly record: ReplicaRecord;
  readonly node: string;
  /** What the volume continues from. */
  readonly source:
    | { readonly kind: "copy"; readonly ageMs: number }
    | { readonly kind: "data"; readonly epoch: number | undefined }
    | { readonly kind: "kept"; readonly snapshot: string; readonly ageMs: number };
  readonly holderResponds: boolean;
  readonly highestEpoch: number;
}

/** Changes nothing. Rejects if the promotion is impossible, or if a move would do the same without loss. */
export async function preparePromotion(
  reader: RecordReader & StatusReader,
  volume: Observed<PersistentVolume>,
  choice: { readonly to?: string | undefined; readonly snapshot?: string | undefined },
): Promise<Promotion> {
  const { name } = volume.metadata;
  const record = replicaRecordOf(volume);
  if (record === undefined) throw new Error(`volume ${name} is not a replicated volume, so it has no copy to promote`);
  const seeCopies = `see "wherry volume copies ${name}"`;
  if (choice.to === undefined && record.state === "Conflict")
    throw new Error(`the copies of volume ${name} disagree: ${record.reason}`);
  const node = choice.to ?? record.standby;
  if (node === undefined) throw new Error(`volume ${name} has no standby; ${seeCopies}, and name a node with --to`);
  const nodes = (await reader.client.list(nodeKind)).items.map(({ metadata }) => metadata.name);
  if (!nodes.includes(node)) throw new Error(`there is no node ${JSON.stringify(node)}; ${seeCopies}`);
  const statuses = await readCopyStatuses(reader, nodes, name);
  const status = statuses.get(node);
  if (status === undefined) throw new Error(`node ${node} does not respond, so it cannot take over; start it first`);
  const holder = statuses.get(record.holder);
  const highestEpoch = Math.max(record.epoch, ...[...statuses.values()].map(({ epoch = 0 }) => epoch));
  const promotion = { volume: name, record, node, holderResponds: holder !== undefined, highestEpoch };
  const nowMs = reader.clock.now();

  if (choice.snapshot !== undefined) {
    const kept = status.kept.find((each) => each.name === choice.snapshot);
    if (kept === undefined)
      throw new Error(`node ${node} has no kept data named ${JSON.stringify(choice.snapshot)}; ${seeCopies}`);
    return { ...promotion, source: { kind: "kept", snapshot: kept.name, ageMs: nowMs - kept.createdAtMs } };
  }
  if (record.state !== "Conflict" && holder?.hasData)
    throw new Error(
      node === record.holder
        ? `node ${node} already holds volume ${name}`
        : `node ${record.holder} is running and has the latest data; to move the volume without loss, run "wherry volume move pv/${name} --to ${node}"`,
    );
  if (status.hasData) return { ...promotion, source: { kind: "data", epoch: status.epoch } };
  if (status.ageMs === undefined) throw new Error(`node ${node} has no complete copy of volume ${name}; ${seeCopies}`);
  const recordedMs = node === record.standby && record.copiedAt !== undefined ? copyAgeMs(record, nowMs) : undefined;
  return { ...promotion, source: { kind: "copy", ageMs: Math.min(status.ageMs, recordedMs ?? status.ageMs) } };
}

/** Resolves when the node holds the volume. Rejects if the holder has changed since `preparePromotion`. */
export async function promote(reader: RecordReader, promotion: Promotion, options: WaitOptions = {}): Promise<void> {
  const { volume, node, source, highestEpoch: afterEpoch } = promotion;
  const { epoch, holder } = promotion.record;
  const snapshot = source.kind === "kept" ? source.snapshot : undefined;
  const requested = await changeRecord(reader.client, volume, reader.clock.now(), (record) =>
    record.epoch === epoch && record.holder === holder
      ? { ...record, requested: { node, action: "promote", afterEpoch, snapshot } }
      : undefined,
  );
  if (requested === undefined)
    throw new Error(`the holder of volume ${volume} has changed meanwhile; check "wherry volume list"`);
  const failure = (record: ReplicaRecord) =>
    record.requested?.node === node ? undefined : (record.reason ?? "the promotion was cancelled");
  await waitForNextEpoch(reader, volume, epoch, failure, options);
}
