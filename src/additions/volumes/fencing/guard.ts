/** The guard: a process that outlives `wherry up`, and freezes pods whose lease has expired. See DESIGN.md. */

/** The time after which the watchdog resets a host whose guard has stopped feeding it. */
export const watchdogSeconds = 10;

export interface GuardOrder {
  readonly podUid: string;
  /** The pod's volumes and their epochs, without white space. The guard only stores it. */
  readonly epochs: string;
  /** The pod is frozen from this time of `Guard.nowMs` on. With "kill", it is killed and never runs again. */
  readonly until: number | "kill";
}

/** Calls of `enforce` and `release` must not overlap. */
export interface Guard {
  /** Milliseconds since the host booted, including the time that it was suspended. */
  nowMs(): number;
  /** The orders that an earlier process left in this boot, or undefined if it released the guard. */
  inherited(): Promise<readonly GuardOrder[] | undefined>;
  /** Whether the pod has a parent cgroup that the guard can freeze. Its sandbox must have started. */
  canFreeze(podUid: string): Promise<boolean>;
  /**
   * Replaces the orders, and thaws the pods that no longer have one. Starts the guard if it is not running. Resolves
   * when the guard has the orders and holds the watchdog. If it rejects, the old or the new orders may be in force.
   */
  enforce(orders: readonly GuardOrder[]): Promise<void>;
  /** Thaws all pods, closes the watchdog so that it does not reset the host, and stops the guard. */
  release(): Promise<void>;
}
