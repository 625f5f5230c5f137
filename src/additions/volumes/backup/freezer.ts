/** Pauses containers for a backup, or for the snapshots of a group. `real/freezer.ts` implements it with Docker. */
import type { PausedContainers } from "../../../node/probes/handlers.ts";

export interface Freezer extends PausedContainers {
  /**
   * Runs `work` while the containers are paused, and thaws them afterwards. They are also thawed if this process is
   * killed, or some seconds after `limitMs` if it hangs. Rejects without running `work` if a container cannot be
   * paused. Rejects after `work` if a container was thawed too early. If another call has paused one of the containers,
   * this call waits for it first.
   */
  whileFrozen<T>(containerIds: readonly string[], limitMs: number, work: () => Promise<T>): Promise<T>;
  /** Thaws the containers that an earlier run of Wherry left paused. */
  recover(): Promise<void>;
}
