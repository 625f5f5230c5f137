import type { Clock } from "../../env/clock.ts";
import { type Disk, DiskError } from "../../env/disk.ts";
import type { Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import type { HardState } from "../../raft/types.ts";
import { formatHexId } from "../membership/members_file.ts";
import type { Version } from "../mvcc/mvcc.ts";
import { StateMachine } from "../mvcc/state_machine.ts";
import {
  type LoadedSnapshot,
  previousSnapshotPath,
  readSnapshotFile,
  type SnapshotState,
  snapshotPath,
  writeSnapshot,
} from "../snapshot/snapshot.ts";
import { StoreError } from "../store.ts";
import { readSegments, replayBatches } from "../wal/recovery.ts";
import { type SalvagedLog, salvageLog } from "../wal/salvage.ts";
import { Wal } from "../wal/wal.ts";

/** A range of lost log entries. */
export interface LostEntryRange {
  readonly from: number;
  /** The last lost index. Undefined if the tail of the log is damaged, so that the last index is unknown. */
  readonly through: number | undefined;
}

export interface RecoveryOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /** The store's directory. Damaged files are moved to DIRECTORY.damaged-N. */
  readonly directory: string;
  readonly segmentBytes?: number;
}

export interface RecoveryResult {
  /** Where the damaged files are now. */
  readonly damagedDirectory: string;
  /** The index of the last recovered entry. */
  readonly lastIndex: number;
  readonly revision: number;
  /** Undefined if nothing was lost. */
  readonly lost: LostEntryRange | undefined;
}

/**
 * How far the revision jumps after data loss. All history is also marked as compacted, so a client that has seen a lost
 * revision gets a Compacted error and relists.
 */
export const revisionBumpAfterLoss = 100_000_000;

/**
 * A new store's first snapshot has at most this index, and may exist without a log. If a snapshot has a higher index
 * and there is no log, the log has been lost.
 */
const bootstrapIndex = 1;

const walDirectory = (directory: string) => `${directory}/wal`;
export const recoveryDirectory = (directory: string) => `${directory}.recovering`;
const parentOf = (directory: string) => directory.slice(0, Math.max(1, directory.lastIndexOf("/")));

/**
 * Verifies a store's files without changing them. Returns one message per problem, with the file, the offset and advice
 * for the user.
 */
export async function findDamage(disk: Disk, directory: string): Promise<string[]> {
  const problems: string[] = [];
  const readOrRecordDamage = async <T>(read: () => Promise<T>): Promise<T | undefined> => {
    try {
      return await read();
    } catch (error) {
      if (!(error instanceof StoreError && error.code === "Corrupt")) throw error;
      problems.push(error.message);
      return undefined;
    }
  };
  const newestSnapshot = await readOrRecordDamage(() =>
    readSnapshotFile(disk, snapshotPath(directory), { versions: "verifyOnly" }),
  );
  const readPrevious = () => readSnapshotFile(disk, previousSnapshotPath(directory), { versions: "verifyOnly" });
  const snapshot = newestSnapshot ?? (await readOrRecordDamage(readPrevious));
  const path = walDirectory(directory);
  const logExists = await hasLog(disk, directory);
  if (logExists && snapshot === undefined && problems.length === 0)
    problems.push(`${directory} has a log but no snapshot: files are missing`);
  if (!logExists && snapshot !== undefined && snapshot.state.index > bootstrapIndex)
    problems.push(`${directory} has a snapshot but no log: files are missing`);
  const walContents = logExists ? await readOrRecordDamage(() => readSegments(disk, path)) : undefined;
  if (walContents !== undefined && snapshot !== undefined)
    await readOrRecordDamage(async () => replayBatches(walContents.segments, snapshot.state, path));
  return problems;
}

/** Durably renames a store's directory to DIRECTORY.damaged-N, and returns that path. */
async function renameAsDamaged(disk: Disk, directory: string): Promise<string> {
  let number = 1;
  while (await disk.exists(`${directory}.damaged-${number}`)) number++;
  const damagedPath = `${directory}.damaged-${number}`;
  await disk.rename(directory, damagedPath);
  await disk.syncDirectory(parentOf(directory));
  return damagedPath;
}

/**
 * Rebuilds a single-member store from its newest intact snapshot and the intact log entries after it, and reports what
 * was lost. The damaged store is kept next to the new one. A power failure at any point leaves either the damaged or
 * the new store. After a power failure, call `finishInterruptedRecovery`, then call this function again if the store is
 * still damaged.
 *
 * Throws InvalidArgument if the cluster has other voters, because the member should then fetch the data from them
 * instead. Throws Corrupt if no snapshot is intact.
 */
export async function recoverFromSnapshot(options: RecoveryOptions): Promise<RecoveryResult> {
  const { disk, log, directory } = options;
  const { salvage, state, clusterId, memberId } = await readIntactData(options);
  const conf = state.members.raftConfState();
  if (conf.voters.length !== 1 || conf.voters[0] !== memberId)
    throw new StoreError(
      "InvalidArgument",
      `The store in ${directory} is not a single-member store (its voters are ${conf.voters.map(formatHexId).join(", ")}), so the other members have the lost data. Start it without --recover snapshot to rebuild it from them`,
    );

  const lost = lossOf(salvage, state.appliedIndex);
  const frozen = state.freeze({ clusterId, memberId, conf });
  const revision = frozen.state.revision + (lost === undefined ? 0 : revisionBumpAfterLoss);
  const compactRevision = lost === undefined ? frozen.state.compactRevision : revision;
  const { index, term } = frozen.state;
  const termAndVote = salvage.hardState.term >= term ? salvage.hardState : { term, vote: 0n };
  const damagedDirectory = await replaceStore(disk, directory, (target) =>
    writeStoreFiles(options, target, { ...frozen.state, revision, compactRevision }, frozen.heads(), termAndVote),
  );
  frozen.release();
  const recovery = { damagedDirectory, lastIndex: index, revision, lost };
  log.warn("rebuilt the store from its intact data", {
    damaged: damagedDirectory,
    lastIndex: index,
    lost: lost === undefined ? "nothing" : `entries ${lost.from} to ${lost.through ?? "an unknown end"}`,
  });
  return recovery;
}

export interface IntactData {
  /** The state with every readable entry applied, including those not known to be committed. */
  readonly state: StateMachine;
  readonly salvage: SalvagedLog;
  readonly clusterId: bigint;
  readonly memberId: bigint;
}

/** Reads the newest intact snapshot and the intact log entries after it. Throws Corrupt if no snapshot is intact. */
export async function readIntactData({ disk, clock, directory }: RecoveryOptions): Promise<IntactData> {
  const snapshot = await newestIntactSnapshot(disk, directory);
  const salvage =
    (await readIntactLog(disk, walDirectory(directory), snapshot)) ??
    (await salvageLog(disk, walDirectory(directory), snapshot.state));
  const state = new StateMachine(clock, { revoke: async () => undefined, checkpoint: async () => undefined });
  state.restore(snapshot.state, snapshot.versions);
  for (const entry of salvage.entries) state.apply(entry);
  const clusterId = salvage.clusterId ?? snapshot.state.clusterId;
  return { state, salvage, clusterId, memberId: salvage.memberId ?? snapshot.state.memberId };
}

/**
 * Writes a complete store into an empty directory: a snapshot with each key's newest version, and a log that starts
 * after the snapshot.
 */
export async function writeStoreFiles(
  options: RecoveryOptions,
  target: string,
  state: SnapshotState,
  newestVersions: Iterable<Version>,
  { term, vote }: Pick<HardState, "term" | "vote">,
): Promise<void> {
  const { disk, clock, random, log } = options;
  const { clusterId, memberId, index } = state;
  await disk.makeDirectory(walDirectory(target));
  await writeSnapshot(disk, target, state, newestVersions);
  const { wal } = await Wal.open({
    disk,
    clock,
    random,
    log,
    directory: walDirectory(target),
    segmentBytes: options.segmentBytes ?? 4 * 1024 * 1024,
    identity: () => ({ clusterId, memberId }),
    snapshot: { index, term: state.term },
  });
  await wal.append({ hardState: { term, vote, commit: index }, entries: [] });
  await wal.waitForNextSegment();
  await wal.close();
}

/**
 * Builds a new store by calling `fill`, and swaps it in. Returns the path to which the old store was moved. After a
 * power failure, either the old or the new store is left. The directory must never be left empty, because the member
 * would then bootstrap a new cluster.
 */
export async function replaceStore(
  disk: Disk,
  directory: string,
  fill: (target: string) => Promise<void>,
): Promise<string> {
  const target = recoveryDirectory(directory);
  await removeFiles(disk, target);
  await disk.makeDirectory(target);
  await fill(target);
  await disk.syncDirectory(target);
  await disk.syncDirectory(parentOf(directory));
  const oldStorePath = await renameAsDamaged(disk, directory);
  await finishInterruptedRecovery(disk, directory);
  return oldStorePath;
}

/** Finishes a `replaceStore` that was interrupted before its final rename. Call this before opening a store. */
export async function finishInterruptedRecovery(disk: Disk, directory: string): Promise<void> {
  if ((await disk.exists(directory)) || !(await disk.exists(recoveryDirectory(directory)))) return;
  await disk.rename(recoveryDirectory(directory), directory);
  await disk.syncDirectory(parentOf(directory));
}

/**
 * Whether this member has already joined or bootstrapped a cluster. Any one of these files counts:
 * - The newest snapshot.
 * - The previous snapshot, which may be the only snapshot left after a power failure.
 * - A log file. This is enough because a member that has lost its snapshots rejoins its cluster automatically.
 */
export async function containsStore(disk: Disk, directory: string): Promise<boolean> {
  // Finish an interrupted rebuild first. The rebuilt store already has a member ID, so the member must not request a
  // new one.
  await finishInterruptedRecovery(disk, directory);
  for (const path of [snapshotPath(directory), previousSnapshotPath(directory)])
    if (await disk.exists(path)) return true;
  return hasLog(disk, directory);
}

async function hasLog(disk: Disk, directory: string): Promise<boolean> {
  const path = walDirectory(directory);
  return (await disk.exists(path)) && (await disk.list(path)).some((name) => name.endsWith(".wal"));
}

/** Reads the log as a normal start does. Returns undefined if the log is missing or damaged. */
async function readIntactLog(disk: Disk, path: string, snapshot: LoadedSnapshot): Promise<SalvagedLog | undefined> {
  try {
    const { segments } = await readSegments(disk, path);
    const header = segments[0]?.header;
    if (header === undefined) return undefined;
    const { hardState, entries } = replayBatches(segments, snapshot.state, path);
    const { clusterId, memberId } = header;
    return { clusterId, memberId, hardState, entries, highestSeenIndex: 0, isTailDamaged: false };
  } catch (error) {
    // The caller then salvages the intact part.
    if (error instanceof StoreError || error instanceof DiskError) return undefined;
    throw error;
  }
}

async function newestIntactSnapshot(disk: Disk, directory: string): Promise<LoadedSnapshot> {
  let firstError: unknown;
  for (const read of [
    () => readSnapshotFile(disk, snapshotPath(directory)),
    () => readSnapshotFile(disk, previousSnapshotPath(directory)),
  ]) {
    try {
      const snapshot = await read();
      if (snapshot !== undefined) return snapshot;
    } catch (error) {
      if (!(error instanceof StoreError && error.code === "Corrupt")) throw error;
      firstError ??= error;
    }
  }
  throw new StoreError("Corrupt", `No snapshot in ${directory} is intact: restore the data directory from a backup`, {
    cause: firstError,
  });
}

function lossOf(salvage: SalvagedLog, lastIndex: number): LostEntryRange | undefined {
  if (salvage.highestSeenIndex > lastIndex)
    return { from: lastIndex + 1, through: salvage.isTailDamaged ? undefined : salvage.highestSeenIndex };
  return salvage.isTailDamaged ? { from: lastIndex + 1, through: undefined } : undefined;
}

async function removeFiles(disk: Disk, directory: string): Promise<void> {
  for (const path of [walDirectory(directory), directory]) {
    if (!(await disk.exists(path))) continue;
    for (const name of await disk.list(path)) if (name !== "wal") await disk.remove(`${path}/${name}`);
    await disk.syncDirectory(path);
  }
}
