/**
 * Computes promotions, without any I/O. The "holder" of a group of replicated volumes is the node that serves them. A
 * promotion makes another node the holder, and increases a counter called the "epoch". These functions choose the
 * snapshot that each volume continues from, and build the volumes' new replica records.
 */
import { formatTime } from "../../../kinds/meta/timestamp.ts";
import type { ReplicaRecord } from "../../../kinds/storage/replicated.ts";
import type { CopyStatus } from "./operations.ts";
import { newestRound } from "./rounds.ts";

/** A volume's name and its replica record (the replication state stored in its annotation). */
export interface VolumeRecord {
  readonly name: string;
  readonly record: ReplicaRecord;
}

export interface PromotionDetails {
  readonly kind: NonNullable<ReplicaRecord["promotion"]>["kind"];
  readonly nowMs: number;
  /** For each volume, the snapshot from which the new holder creates its writable data. */
  readonly snapshots: readonly (string | undefined)[];
  readonly dataAgeMs?: number;
  readonly lostAt?: string;
}

/**
 * Returns the replica records to write for a promotion, in order. Writing the first record commits the promotion. If
 * the other writes are interrupted, `remainingPromotionRecords` can rebuild those records from the first.
 */
export function promotionRecords(
  members: readonly VolumeRecord[],
  holder: string,
  { kind, nowMs, snapshots, dataAgeMs, lostAt }: PromotionDetails,
): VolumeRecord[] {
  const [first, ...otherMembers] = members;
  if (first === undefined) return [];
  const { record } = first;
  const isLossless = kind === "switchover";
  const isFailover = kind === "automatic" || kind === "manual";
  const wasInSync = (isFailover && members.every(({ record }) => record.inSync)) || undefined;
  // Data that a person has chosen may lack writes that the former holders have confirmed.
  const earlier = kind === "chosen" ? [] : (record.lostInSync ?? []);
  const lostInSync = [...earlier, ...(wasInSync ? [{ node: record.holder, epoch: record.epoch }] : [])].slice(-5);
  // The first record lists the group's other volumes as its `followers`. The term is unrelated to Raft.
  const followers = otherMembers.map(({ name }, index) => ({ volume: name, snapshot: snapshots[index + 1] }));
  const next: ReplicaRecord = {
    version: 1,
    sequence: record.sequence,
    epoch: Math.max(...members.flatMap(({ record }) => [record.epoch, record.requested?.afterEpoch ?? 0])) + 1,
    holder,
    standby: isLossless ? record.holder : undefined,
    state: "Promoting",
    since: record.since,
    copiedAt: isLossless ? formatTime(nowMs) : undefined,
    armed: false,
    group: record.group,
    ...(lostInSync.length > 0 && { lostInSync }),
    promotion: {
      from: record.holder,
      at: formatTime(nowMs),
      lostAt,
      kind,
      snapshot: snapshots[0],
      followers: followers.length === 0 ? undefined : followers,
      wasInSync,
      dataAgeMs,
    },
  };
  return [{ name: first.name, record: next }, ...remainingPromotionRecords(next, otherMembers)];
}

/** Returns the new records for the volumes that belong to a committed promotion but have not been updated yet. */
export function remainingPromotionRecords(committed: ReplicaRecord, members: readonly VolumeRecord[]): VolumeRecord[] {
  const { state, epoch, promotion } = committed;
  if (state !== "Promoting" || promotion === undefined) return [];
  return members.flatMap(({ name, record }) => {
    const follower = promotion.followers?.find(({ volume }) => volume === name);
    if (follower === undefined || record.epoch >= epoch) return [];
    const memberPromotion = { ...promotion, snapshot: follower.snapshot, followers: undefined };
    return { name, record: { ...committed, reason: undefined, group: record.group, promotion: memberPromotion } };
  });
}

/**
 * The data that a promoted volume starts from:
 * - "copy": a snapshot that was replicated to the node.
 * - "data": the writable volume that the node already has.
 * - "kept": a snapshot that the node preserved when its data was replaced.
 */
export type PromotionSource =
  | { readonly kind: "copy"; readonly snapshot: string; readonly ageMs: number }
  | { readonly kind: "data"; readonly epoch: number | undefined }
  | { readonly kind: "kept"; readonly snapshot: string; readonly createdAtMs: number };

export interface PromotionSources {
  /**
   * The data that each volume would use, in the order of the `statuses` passed to `choosePromotionSources`. An entry is
   * undefined if the node has no data or snapshot of that volume.
   */
  readonly sources: readonly (PromotionSource | undefined)[];
  /** Whether all sources are from the same instant, and therefore consistent with each other. */
  readonly areFromSameInstant: boolean;
}

/**
 * Returns the data that each volume would start from if a given node became the holder. `statuses` has that node's
 * status for each volume. `chosenSnapshot` is the name of a "kept" snapshot, if the user selected one.
 */
export function choosePromotionSources(
  statuses: readonly CopyStatus[],
  chosenSnapshot: string | undefined,
): PromotionSources {
  // A round is a set of copies that were taken at the same instant.
  const commonRound = newestRound(statuses);
  const sources = statuses.map((status, index): PromotionSource | undefined => {
    const kept = status.kept.find(({ name }) => name === chosenSnapshot);
    if (kept !== undefined) return { kind: "kept", snapshot: kept.name, createdAtMs: kept.createdAtMs };
    if (status.hasData) return { kind: "data", epoch: status.epoch };
    const volumeRound = commonRound ?? newestRound([status]);
    const snapshot = volumeRound?.snapshots[commonRound === undefined ? 0 : index];
    return volumeRound === undefined || snapshot === undefined
      ? undefined
      : { kind: "copy", snapshot, ageMs: volumeRound.ageMs };
  });
  const areAll = (kind: PromotionSource["kind"]) => sources.every((source) => source?.kind === kind);
  const areFromSameInstant =
    chosenSnapshot === undefined ? areAll("data") || (areAll("copy") && commonRound !== undefined) : areAll("kept");
  return { sources, areFromSameInstant };
}
