import type { Clock } from "../../env/clock.ts";
import type { Disk } from "../../env/disk.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { Raft } from "../../raft/raft.ts";
import type { StateMachine } from "../mvcc/state_machine.ts";
import type { Wal } from "../wal/wal.ts";
import { type LoadedSnapshot, previousSnapshotBytes, writeSnapshot } from "./snapshot.ts";

/** The log grows by the size of the last snapshot, and by twice as much again up to this, before the next one is made. */
const mayGrowBeyondSnapshot = 64 * 1024 * 1024;
/** A state that is so many times smaller than it was makes a new snapshot worth its writing. */
const muchSmaller = 4;
/** A snapshot that was only to save room and could not be made is not tried again before. */
const shrinkAgainMs = 60_000;

export interface SnapshotterOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly log: Log;
  readonly directory: string;
  /** The least that the log grows by between two. */
  readonly snapshotBytes: number;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly state: StateMachine;
  readonly wal: Wal;
  readonly raft: Raft;
  /** There is a new one. */
  readonly made: () => void;
}

/** When a member writes its state to a snapshot, so that the log behind it may go: only ever in the wake of a write. */
export class Snapshotter {
  readonly #options: SnapshotterOptions;
  /** Of the log since the last one. */
  #logBytes: number;
  #lastBytes: number;
  #previousBytes = 0;
  /** What the state took when the last one was made. */
  #stateBytes: number;
  #mayShrinkFromMs = 0;
  #lastIndex: number;
  #inProgress: Promise<void> | undefined;
  /** A peer's snapshot takes the place of this member's. */
  #isInstalling = false;

  /** `logBytes`: of the log after `last`. */
  constructor(options: SnapshotterOptions, last: LoadedSnapshot, logBytes: number) {
    this.#options = options;
    this.#logBytes = logBytes;
    this.#lastBytes = last.bytes;
    this.#stateBytes = last.bytes;
    this.#lastIndex = last.state.index;
  }

  async measurePrevious(): Promise<void> {
    this.#previousBytes = await previousSnapshotBytes(this.#options.disk, this.#options.directory);
  }

  get bytesOnDisk(): number {
    return this.#lastBytes + this.#previousBytes;
  }

  /** Of the last one. */
  get lastBytes(): number {
    return this.#lastBytes;
  }

  logGrew(bytes: number): void {
    this.#logBytes += bytes;
  }

  /** Makes one if it is time for that. */
  maintain(): void {
    // The log may begin later than the last snapshot ends, and somebody lacks what is between.
    if (this.#logBytes >= this.#threshold || this.#options.raft.snapshotWanted || this.#hasShrunk) this.begin();
  }

  /** Not while a peer's is being put in its place: the older state would come after it, and the log not follow on that. */
  begin(): void {
    if (!this.#isInstalling) this.#inProgress ??= this.#make();
  }

  /** Puts a peer's in the place of the last one; `install` resolves with it, or with nothing when the store has ended meanwhile. */
  async replace(install: () => Promise<LoadedSnapshot | undefined>): Promise<void> {
    this.#isInstalling = true;
    try {
      await this.#inProgress;
      const installed = await install();
      if (installed === undefined) return;
      const { bytes, state } = installed;
      this.#lastBytes = bytes;
      this.#stateBytes = bytes;
      this.#lastIndex = state.index;
      this.#logBytes = 0;
    } finally {
      this.#isInstalling = false;
    }
  }

  /** What is being written has ended. */
  async settled(): Promise<void> {
    await this.#inProgress;
  }

  /** Three times the last snapshot's size while that is small: each snapshot is written for three times its size of log. */
  get #threshold(): number {
    const last = this.#lastBytes;
    return Math.max(this.#options.snapshotBytes, last + Math.min(2 * last, mayGrowBeyondSnapshot));
  }

  /**
   * Most of what the last snapshot holds was deleted since, and compacted: a small one gives the disk its room back, and one more that of the
   * snapshot before, which is always kept.
   */
  get #hasShrunk(): boolean {
    const { clock, snapshotBytes, state } = this.#options;
    if (clock.monotonicMs() < this.#mayShrinkFromMs) return false;
    const isMuchLess = (now: number, before: number) => before > muchSmaller * Math.max(now, snapshotBytes);
    return isMuchLess(state.mvcc.bytesInUse, this.#stateBytes) || isMuchLess(this.#lastBytes, this.#previousBytes);
  }

  async #make(): Promise<void> {
    const { disk, clock, log, directory, clusterId, memberId, raft, wal, made } = this.#options;
    const logBytes = this.#logBytes;
    const bytesBefore = this.#stateBytes;
    const { conf } = raft;
    const frozen = this.#options.state.freeze({ clusterId, memberId, conf });
    const { state } = frozen;
    this.#logBytes = 0;
    this.#stateBytes = this.#options.state.mvcc.bytesInUse;
    try {
      const bytes = await writeSnapshot(disk, directory, state, frozen.heads());
      raft.snapshotMade({ index: state.index, term: state.term, conf });
      made();
      const before = this.#lastIndex;
      this.#previousBytes = this.#lastBytes;
      this.#lastBytes = bytes;
      this.#lastIndex = state.index;
      // The snapshot before is kept too, and what came after it: should the new one rot, nothing is lost.
      await wal.release(before);
    } catch (error) {
      // The old one is still there, and the log is complete: it is tried again when the log has grown a bit more.
      this.#logBytes += Math.floor(logBytes / 2);
      this.#stateBytes = bytesBefore;
      this.#mayShrinkFromMs = clock.monotonicMs() + shrinkAgainMs;
      log.error("cannot write a snapshot", { error: describeError(error) });
    } finally {
      frozen.release();
      this.#inProgress = undefined;
    }
  }
}
