/** Makes the host as small as a server by locking the rest of its memory. */
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { Child } from "../child.ts";
import { bytesIn } from "../stats.ts";
import { mebibyte, meminfo } from "./counters.ts";

const stepBytes = 128 * mebibyte;

export class MemoryLock {
  readonly #limitBytes: number;
  #locker: Child | undefined;
  #isReleased = false;

  /** The lock never exceeds `limitBytes`. */
  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
  }

  /** Includes the locker's page tables. */
  get bytes(): number {
    const pid = this.#locker?.isRunning ? this.#locker.pid : undefined;
    return pid === undefined ? 0 : bytesIn(`/proc/${pid}/status`, "VmLck") + bytesIn(`/proc/${pid}/status`, "VmPTE");
  }

  /** Whether the kernel has killed the locker. */
  get isBroken(): boolean {
    return this.#locker?.isRunning === false;
  }

  /** Leaves `leftBytes` of the host's memory unlocked. The lock grows slowly when the kernel has to swap. */
  async leave(leftBytes: number): Promise<void> {
    if (this.isBroken) this.#locker = undefined;
    const targetBytes = Math.min(this.#limitBytes, meminfo("MemTotal") - leftBytes);
    while (this.#locker !== undefined && this.bytes > Math.max(targetBytes, 0) + stepBytes / 8)
      await this.#locker.request({ bytes: 0 }, () => undefined);
    while (targetBytes - this.bytes >= mebibyte) {
      if (this.#isReleased) throw new Error("the lock has been released");
      this.#locker ??= new Child("the locker", join(import.meta.dirname, "locker.ts"), {});
      const bytes = Math.floor(Math.min(stepBytes, targetBytes - this.bytes) / mebibyte) * mebibyte;
      await this.#locker.request({ bytes }, () => undefined);
      if (meminfo("MemAvailable") < 4 * stepBytes) await delay(1000);
    }
  }

  async release(): Promise<void> {
    this.#isReleased = true;
    const locker = this.#locker;
    this.#locker = undefined;
    await locker?.end();
  }
}
