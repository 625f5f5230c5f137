/**
 * The interface to the fencing guard, a separate process that keeps running if Wherry exits. The guard freezes a pod
 * when this node's lease on the pod's replicated volume expires. For each such pod, Wherry sends the guard an "order",
 * which specifies when to freeze the pod. See DESIGN.md.
 */

/** If the guard stops feeding the watchdog, the watchdog resets the host after this time. */
export const watchdogSeconds = 10;

export interface GuardInstruction {
  readonly podUid: string;
  /**
   * The pod's volumes and their epochs (counters that increase when a volume changes nodes), such as "pv-a=1,pv-b=2".
   * It must not contain white space. The guard stores this for the next Wherry process, but does not use it.
   */
  readonly epochs: string;
  /** The time (on the `Guard.nowMs` clock) at which to freeze the pod, or "kill" to kill it. */
  readonly until: number | "kill";
}

/** Controls the guard process. Calls of `enforce` and `release` must not overlap. */
export interface Guard {
  /** Milliseconds since the host booted, including the time that it was suspended. */
  nowMs(): number;
  /** Identifies the boot from which `nowMs` counts. */
  bootId(): string;
  /**
   * Returns the orders from the previous Wherry process. Returns undefined if that process called `release`, or if the
   * host has rebooted since.
   */
  readInheritedInstructions(): Promise<readonly GuardInstruction[] | undefined>;
  /**
   * Whether the pod has a parent cgroup that the guard can freeze. Call this only after the pod's sandbox has started.
   */
  canFreeze(podUid: string): Promise<boolean>;
  /**
   * Replaces the orders, and thaws the pods that no longer have an order. Starts the guard if it is not running.
   * Resolves when the guard has the orders and has opened the watchdog. If this throws, either the old or the new
   * orders may be in effect.
   */
  enforce(orders: readonly GuardInstruction[]): Promise<void>;
  /** Thaws all pods, closes the watchdog so that it does not reset the host, and stops the guard. */
  release(): Promise<void>;
}
