/** Pauses containers for a backup, or for the snapshots of a group. `real/freezer.ts` implements it with Docker. */
import type { PausedContainers } from "../../../node/probes/handlers.ts";

export interface Freezer extends PausedContainers {
  /**
   * Runs `work` while the containers are paused. They are thawed afterwards, also if this process is killed or hangs;
   * in the last case, some seconds after `limitMs`. Rejects without running `work` if one cannot be paused, and after
   * it if one was thawed too early. If another call has one of the containers paused, it waits for that call first.
   */
  whileFrozen<T>(containerIds: readonly string[], limitMs: number, work: () => Promise<T>): Promise<T>;
  /** Thaws the containers that an earlier run of Wherry left paused. */
  recover(): Promise<void>;
}
