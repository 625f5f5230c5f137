import type { Clock } from "../../env/clock.ts";
import type { Disk } from "../../env/disk.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { Raft } from "../../raft/raft.ts";
import type { StateMachine } from "../mvcc/state_machine.ts";
import type { Wal } from "../wal/wal.ts";
import { type LoadedSnapshot, previousSnapshotBytes, writeSnapshot } from "./snapshot.ts";

/**
 * Limits how far the log may outgrow the last snapshot. A new snapshot is due when the log is three times as large as
 * the last snapshot, or is larger by this many bytes, whichever comes first.
 */
const maxExtraLogBytes = 64 * 1024 * 1024;
/** A new snapshot is worth writing once the state has shrunk by this factor. */
const shrinkFactor = 4;
/** After a snapshot has failed, a shrunken state does not trigger another snapshot for this long. */
const shrinkRetryMs = 60_000;

export interface SnapshotterOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly log: Log;
  readonly directory: string;
  /** The minimum growth of the log between two snapshots. */
  readonly snapshotBytes: number;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly state: StateMachine;
  readonly wal: Wal;
  readonly raft: Raft;
  /** Called after a snapshot has been written. */
  readonly onWritten: () => void;
}

/**
 * Decides when to write a snapshot, so that older log segments can be deleted. Snapshots are triggered only by writes.
 */
export class Snapshotter {
  readonly #options: SnapshotterOptions;
  /** The log's growth since the last snapshot. */
  #logBytes: number;
  #lastSnapshotBytes: number;
  /** The size of the snapshot before the last one, which is kept as a fallback. */
  #previousSnapshotBytes = 0;
  /** The size of the keys and values when the last snapshot was written. */
  #stateBytesAtLastSnapshot: number;
  #nextShrinkAttemptMs = 0;
  #lastIndex: number;
  #inProgress: Promise<void> | undefined;
  /** True while a peer's snapshot is being installed. */
  #isInstalling = false;

  /** `logBytes` is how much the log has grown since the snapshot `last` was written. */
  constructor(options: SnapshotterOptions, last: LoadedSnapshot, logBytes: number) {
    this.#options = options;
    this.#logBytes = logBytes;
    this.#lastSnapshotBytes = last.bytes;
    this.#stateBytesAtLastSnapshot = last.bytes;
    this.#lastIndex = last.state.index;
  }

  async loadPreviousSnapshotSize(): Promise<void> {
    this.#previousSnapshotBytes = await previousSnapshotBytes(this.#options.disk, this.#options.directory);
  }

  get bytesOnDisk(): number {
    return this.#lastSnapshotBytes + this.#previousSnapshotBytes;
  }

  /** The size of the last snapshot. */
  get lastSnapshotBytes(): number {
    return this.#lastSnapshotBytes;
  }

  recordLogGrowth(bytes: number): void {
    this.#logBytes += bytes;
  }

  /** Starts a snapshot if one is due. */
  startIfDue(): void {
    // Raft requests a snapshot if a follower needs entries that are in neither the in-memory log nor the last snapshot.
    if (this.#logBytes >= this.#threshold || this.#options.raft.snapshotWanted || this.#hasShrunk) this.startSnapshot();
  }

  /**
   * Starts writing a snapshot. Does nothing while a peer's snapshot is being installed, because the local state is
   * older and its snapshot would overwrite the peer's. The log would still continue from the peer's snapshot, so the
   * entries between the two snapshots would be lost.
   */
  startSnapshot(): void {
    if (!this.#isInstalling) this.#inProgress ??= this.#write();
  }

  /**
   * Replaces the last snapshot with a peer's. `install` resolves to that snapshot, or to undefined if the store has
   * stopped.
   */
  async replace(install: () => Promise<LoadedSnapshot | undefined>): Promise<void> {
    this.#isInstalling = true;
    try {
      await this.#inProgress;
      const installed = await install();
      if (installed === undefined) return;
      const { bytes, state } = installed;
      this.#lastSnapshotBytes = bytes;
      this.#stateBytesAtLastSnapshot = bytes;
      this.#lastIndex = state.index;
      this.#logBytes = 0;
    } finally {
      this.#isInstalling = false;
    }
  }

  /** Resolves when no snapshot is being written. */
  async waitUntilIdle(): Promise<void> {
    await this.#inProgress;
  }

  /** The log growth that triggers a snapshot: three times the last snapshot's size, or less for large snapshots. */
  get #threshold(): number {
    const last = this.#lastSnapshotBytes;
    return Math.max(this.#options.snapshotBytes, last + Math.min(2 * last, maxExtraLogBytes));
  }

  /**
   * Whether a snapshot on disk is much larger than needed, because most of its data has since been deleted and
   * compacted. Two snapshots are kept on disk, so it takes two new ones to free all of the space.
   */
  get #hasShrunk(): boolean {
    const { clock, snapshotBytes, state } = this.#options;
    if (clock.monotonicMs() < this.#nextShrinkAttemptMs) return false;
    const isMuchSmaller = (currentBytes: number, previousBytes: number) =>
      previousBytes > shrinkFactor * Math.max(currentBytes, snapshotBytes);
    return (
      isMuchSmaller(state.mvcc.bytesInUse, this.#stateBytesAtLastSnapshot) ||
      isMuchSmaller(this.#lastSnapshotBytes, this.#previousSnapshotBytes)
    );
  }

  async #write(): Promise<void> {
    const { disk, clock, log, directory, clusterId, memberId, raft, wal, onWritten } = this.#options;
    const logBytes = this.#logBytes;
    const previousStateBytes = this.#stateBytesAtLastSnapshot;
    const { conf } = raft;
    const frozen = this.#options.state.freeze({ clusterId, memberId, conf });
    const { state } = frozen;
    this.#logBytes = 0;
    this.#stateBytesAtLastSnapshot = this.#options.state.mvcc.bytesInUse;
    try {
      const bytes = await writeSnapshot(disk, directory, state, frozen.heads());
      raft.recordSnapshot({ index: state.index, term: state.term, conf });
      onWritten();
      const previousIndex = this.#lastIndex;
      this.#previousSnapshotBytes = this.#lastSnapshotBytes;
      this.#lastSnapshotBytes = bytes;
      this.#lastIndex = state.index;
      // Keep the log since the previous snapshot, so that nothing is lost if the new one becomes corrupt.
      await wal.deleteSegmentsThrough(previousIndex);
    } catch (error) {
      // The old snapshot and the log are intact. Restore only half of the recorded growth, so that the log must grow
      // further before the next attempt.
      this.#logBytes += Math.floor(logBytes / 2);
      this.#stateBytesAtLastSnapshot = previousStateBytes;
      this.#nextShrinkAttemptMs = clock.monotonicMs() + shrinkRetryMs;
      log.error("cannot write a snapshot", { error: describeError(error) });
    } finally {
      frozen.release();
      this.#inProgress = undefined;
    }
  }
}
