/**
 * Pauses ("freezes") containers, so that a backup or a set of snapshots captures their volumes at one instant.
 * `real/freezer.ts` implements it with Docker.
 */
import type { PausedContainers } from "../../../node/probes/handlers.ts";

export interface Freezer extends PausedContainers {
  /**
   * Runs `work` while the containers are paused, and unpauses them afterwards. They are also unpaused if this process
   * is killed, or a few seconds after `limitMs` if this process hangs. Throws without running `work` if a container
   * cannot be paused. Throws after `work` if a container was unpaused too early. If another call has paused one of the
   * containers, this call waits for that call to finish.
   */
  whileFrozen<T>(containerIds: readonly string[], limitMs: number, work: () => Promise<T>): Promise<T>;
  /** Unpauses the containers that a previous Wherry process left paused. */
  recover(): Promise<void>;
}
