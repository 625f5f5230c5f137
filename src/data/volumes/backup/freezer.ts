/**
 * Pauses ("freezes") containers, so that a backup or a set of snapshots captures their volumes at one instant.
 * `real/freezer.ts` implements it with Docker.
 */
import type { RuntimeStream } from "../../../node/container/runtime.ts";
import type { PausedContainers } from "../../../node/probes/handlers.ts";

export interface Freezer extends PausedContainers {
  /**
   * Runs `work` while the containers are paused, and unpauses them afterwards. The containers are also unpaused if this
   * process is killed. If this process, `work` or Docker hangs, they run again a few seconds after `limitMs`.
   *
   * Throws without running `work` if a container cannot be paused. If a container was unpaused while `work` was still
   * running, throws once `work` has finished. Concurrent calls that share a container run one after another.
   */
  whileFrozen<T>(containerIds: readonly string[], limitMs: number, work: () => Promise<T>): Promise<T>;
  /** Starts an exec once the container is not paused. A later freeze waits until the process has started. */
  startExec(containerId: string, start: () => Promise<RuntimeStream>): Promise<RuntimeStream>;
  /** Unpauses the containers that a previous Wherry process left paused. */
  recover(): Promise<void>;
}
