/**
 * The fencing guard and the watchdog of a simulated host. The guard is a helper process. The node gives it an
 * instruction for each protected pod: freeze the pod when its volume lease expires, or kill it now. The watchdog resets
 * the host if the guard dies. The guard and the watchdog keep running if the node's process exits.
 */

import { type Guard, type GuardInstruction, watchdogSeconds } from "../../data/volumes/fencing/guard.ts";
import { type Clock, sleep, type Timer } from "../../env/clock.ts";
import type { SimDocker } from "./docker.ts";

/** How often the real guard checks its instructions. */
const tickMs = 250;

export class SimGuard implements Guard {
  /** Whether the host has a watchdog. Set it to false to inject a fault: the guard then cannot be started. */
  hasWatchdog = true;
  readonly #clock: Clock;
  readonly #docker: SimDocker;
  readonly #resetHost: () => void;
  #instructions: readonly GuardInstruction[] | undefined;
  #isRunning = false;
  #boot = { count: 0, atMs: 0 };
  /** Fires when the next lease expires or, if the guard has died, when the watchdog resets the host. */
  #timer: Timer | undefined;

  constructor(clock: Clock, docker: SimDocker, resetHost: () => void) {
    this.#clock = clock;
    this.#docker = docker;
    this.#resetHost = resetHost;
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  nowMs(): number {
    return this.#clock.monotonicMs() - this.#boot.atMs;
  }

  bootId(): string {
    return `boot-${this.#boot.count}`;
  }

  /** Returns the instructions that an earlier node process left with the guard. */
  async readInheritedInstructions(): Promise<readonly GuardInstruction[] | undefined> {
    return this.#instructions;
  }

  async canFreeze(podUid: string): Promise<boolean> {
    return this.#sandboxesOf(podUid).some(({ config }) => config.limits !== undefined);
  }

  async enforce(instructions: readonly GuardInstruction[]): Promise<void> {
    if (this.hasWatchdog || this.#instructions !== undefined) {
      this.#instructions = instructions;
      this.#isRunning = true;
      this.#apply();
      await sleep(this.#clock, tickMs);
    }
    if (!this.hasWatchdog) throw new Error("the simulated host has no watchdog");
  }

  async release(): Promise<void> {
    this.#stop();
  }

  /** Injects a fault that kills the guard. Unless the node starts a new guard, the watchdog resets the host. */
  crash(): void {
    if (!this.#isRunning) return;
    this.#isRunning = false;
    this.#timer?.cancel();
    this.#timer = this.#clock.schedule(watchdogSeconds * 1000, () => {
      this.#resetHost();
      this.reboot();
    });
  }

  /**
   * Simulates a reboot, which removes the guard and its instructions. It does not stop the containers: use
   * `SimDocker.restart` for that.
   */
  reboot(): void {
    this.#boot = { count: this.#boot.count + 1, atMs: this.#clock.monotonicMs() };
    this.#stop();
  }

  #stop(): void {
    this.#timer?.cancel();
    this.#instructions = undefined;
    this.#isRunning = false;
    this.#docker.frozenPods.clear();
  }

  #sandboxesOf(podUid: string) {
    return [...this.#docker.sandboxes.values()].filter(({ config }) => config.pod.uid === podUid);
  }

  #apply(): void {
    this.#timer?.cancel();
    this.#docker.frozenPods.clear();
    const waitsMs: number[] = [];
    // `until` is the time at which the pod's volume lease expires, or "kill" to kill the pod now.
    for (const { podUid, until } of this.#instructions ?? []) {
      if (until === "kill") for (const { id } of this.#sandboxesOf(podUid)) this.#docker.stopSandbox(id);
      else if (until <= this.nowMs()) this.#docker.frozenPods.add(podUid);
      else waitsMs.push(until - this.nowMs());
    }
    if (waitsMs.length > 0) this.#timer = this.#clock.schedule(Math.min(...waitsMs) + tickMs, () => this.#apply());
  }
}
