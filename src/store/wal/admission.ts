import { StoreError } from "../store.ts";
import type { Wal } from "./wal.ts";

export interface AdmissionOptions {
  readonly wal: Wal;
  /** Throws when the store has ended. */
  readonly checkAlive: () => void;
  /** What takes the room may have to be written first. */
  readonly write: () => void;
  /** What is being written now. */
  readonly underWay: () => Promise<void> | undefined;
  /** Whose disk is full, in words. */
  readonly fullDisk: () => string;
}

/** Room in the log, for what is to be written: asked for before anything is proposed, so that a full disk refuses writes while nothing has been changed. */
export class Admission {
  readonly #options: AdmissionOptions;
  /** Bytes of proposals and entries that were admitted and are not yet in the log. */
  #outstandingBytes = 0;
  /** Called when there may be room for what waits for admission. */
  readonly #waiting: (() => void)[] = [];

  constructor(options: AdmissionOptions) {
    this.#options = options;
  }

  hasSpace(cost: number): boolean {
    return this.#options.wal.admits(this.#outstandingBytes + cost) === "yes";
  }

  /** The disk has no room for it, and none is being made. */
  isFullFor(cost: number): boolean {
    return this.#options.wal.admits(this.#outstandingBytes + cost) === "full";
  }

  /** It is on its way to the log. */
  took(cost: number): void {
    this.#outstandingBytes += cost;
  }

  /** It is in the log. */
  wrote(bytes: number): void {
    this.#outstandingBytes = Math.max(0, this.#outstandingBytes - bytes);
  }

  /** Nothing is on its way any more: what a new leader has taken out of the log is never written, and must not count for ever. */
  wroteAll(): void {
    this.#outstandingBytes = 0;
  }

  /** Resolves when there is room for the caller, who uses it at once or not at all. */
  async makeSpace(cost: number): Promise<void> {
    await this.#admit(cost);
    // It was counted as taken for the time between there and here; and the store may have ended since.
    this.wrote(cost);
    this.#options.checkAlive();
  }

  /** Resolves when there is room, which is counted as taken from then on. */
  async #admit(cost: number): Promise<void> {
    const { wal, checkAlive, write, underWay, fullDisk } = this.#options;
    while (true) {
      checkAlive();
      const admission = wal.admits(this.#outstandingBytes + cost);
      if (admission === "yes") {
        this.#outstandingBytes += cost;
        return;
      }
      if (admission === "full")
        throw new StoreError(
          "NoSpace",
          `${fullDisk()}: nothing was changed. Writes resume automatically when disk space is freed`,
        );
      // What takes the room may be this caller's own, from before in the same turn.
      write();
      await new Promise<void>((resolve) => {
        this.#waiting.push(resolve);
        // Room comes with the next segment, or when what is under way is in the log.
        void wal.prepared().then(() => this.wake());
      });
      // `prepared` may be over while the rest is still under way: let that go on first.
      const writing = underWay();
      if (writing !== undefined) await writing;
    }
  }

  wake(): void {
    for (const wake of this.#waiting.splice(0)) wake();
  }
}
