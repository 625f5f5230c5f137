import { StoreError } from "../store.ts";
import type { Wal } from "./wal.ts";

export interface WalSpaceOptions {
  readonly wal: Wal;
  /** Throws if the store has stopped. */
  readonly checkAlive: () => void;
  /** Triggers a write of the entries that have reserved space. */
  readonly scheduleWrite: () => void;
  /** The WAL append in flight, if any. */
  readonly appendInFlight: () => Promise<void> | undefined;
  /** Describes the full disk, for error messages. */
  readonly describeFullDisk: () => string;
}

/** Reserves WAL space before a command is proposed, so that a full disk rejects a write before anything has changed. */
export class WalSpaceReservations {
  readonly #options: WalSpaceOptions;
  /** The total size of the proposals and entries that have reserved space but are not yet in the log. */
  #reservedBytes = 0;
  /** The callbacks that wake the callers waiting for space. */
  readonly #waiters: (() => void)[] = [];

  constructor(options: WalSpaceOptions) {
    this.#options = options;
  }

  hasSpace(bytes: number): boolean {
    return this.#options.wal.checkSpace(this.#reservedBytes + bytes) === "available";
  }

  /** Whether the disk has no space for `bytes`, and no new segment is being prepared. */
  isFullFor(bytes: number): boolean {
    return this.#options.wal.checkSpace(this.#reservedBytes + bytes) === "full";
  }

  /** Reserves space for an entry that has been proposed. */
  reserve(bytes: number): void {
    this.#reservedBytes += bytes;
  }

  /** Releases reserved space, for example after its entries have been written. */
  release(bytes: number): void {
    this.#reservedBytes = Math.max(0, this.#reservedBytes - bytes);
  }

  /**
   * Clears all reservations. Call this when no entries are waiting to be written. Any reservation that is left at that
   * point has leaked, because a new leader discarded its entry before it was written.
   */
  releaseAll(): void {
    this.#reservedBytes = 0;
  }

  /**
   * Resolves when there is space for `bytes`, but does not leave that space reserved. The caller must call `reserve`
   * before its next await, or another caller could take the space.
   */
  async waitForSpace(bytes: number): Promise<void> {
    await this.#waitAndReserve(bytes);
    // The reservation from `#waitAndReserve` is only temporary: it stops other callers from taking the space until this
    // function resumes. Release it now, because the caller makes its own reservation.
    this.release(bytes);
    // The store may have stopped during the wait.
    this.#options.checkAlive();
  }

  /** Waits for space and reserves it. */
  async #waitAndReserve(bytes: number): Promise<void> {
    const { wal, checkAlive, scheduleWrite, appendInFlight, describeFullDisk } = this.#options;
    while (true) {
      checkAlive();
      const spaceStatus = wal.checkSpace(this.#reservedBytes + bytes);
      if (spaceStatus === "available") {
        this.#reservedBytes += bytes;
        return;
      }
      if (spaceStatus === "full")
        throw new StoreError(
          "NoSpace",
          `${describeFullDisk()}: nothing was changed. Writes resume automatically when disk space is freed`,
        );
      // Entries that were proposed earlier in this event-loop tick hold reservations until they are written. Trigger
      // that write, so that the reservations are released.
      scheduleWrite();
      await new Promise<void>((resolve) => {
        this.#waiters.push(resolve);
        // Space becomes available when the next segment is ready, or when the append in flight completes.
        void wal.waitForNextSegment().then(() => this.wakeWaiters());
      });
      // `waitForNextSegment` may resolve while an append is still in flight, so wait for that append too.
      const append = appendInFlight();
      if (append !== undefined) await append;
    }
  }

  wakeWaiters(): void {
    for (const wake of this.#waiters.splice(0)) wake();
  }
}
