/**
 * Applies Docker's restart policies to pods that were converted from Docker Compose services. An exit is "final" if the
 * container must not be restarted after it.
 */

import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { composeSettingsOf } from "../../wherry_api/deploy/compose_settings.ts";
import type { PodObservation } from "./actions.ts";

/**
 * Marks exited containers that must not be restarted.
 *
 * Only a container that exited by itself may stay stopped. One that was stopped by a shutdown of Docker or the host
 * must be restarted. The exit code can be 0 in both cases, so this class checks the pod's sandbox instead: if the
 * sandbox is still running, there was no shutdown.
 */
export class FinalExits {
  /**
   * The IDs of the containers whose exit is final. They must be remembered, because the sandbox is stopped after the
   * last container exits, and the exits would then no longer look final.
   */
  readonly #ids = new Set<string>();

  mark(pod: Observed<Pod>, observed: PodObservation): PodObservation {
    if (observed.containers.every(({ state }) => state !== "exited")) return observed;
    const settings = composeSettingsOf(pod)?.containers;
    if (settings === undefined) return observed;
    const isSandboxRunning = (id: string) => observed.sandboxes.some((one) => one.id === id && one.state === "running");
    const containers = observed.containers.map((container) => {
      const { id, name, state, exitCode, sandboxId, lost } = container;
      const staysExited = settings[name]?.staysExited;
      // A `lost` container was removed while it was running, so its exit was never observed.
      if (staysExited === undefined || state !== "exited" || lost) return container;
      if (staysExited === "on-success" && exitCode !== 0) return container;
      const reported = pod.status.containerStatuses?.find((status) => status.name === name)?.state?.terminated;
      // The pod's status may already record this exit as final, for example from before a kubelet restart.
      const isReported = pod.status.phase === "Succeeded" && reported?.containerID === `docker://${id}`;
      if (isSandboxRunning(sandboxId) || isReported) this.#ids.add(id);
      return this.#ids.has(id) ? { ...container, isFinalExit: true } : container;
    });
    return { ...observed, containers };
  }
}
