/** Resizes running containers in place, and tracks each container's current resources. */
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { ContainerResize } from "../pod/actions.ts";
import { type Resources, resourcesAtCreation } from "../pod/resize.ts";
import type { PodContext } from "../pod/worker_context.ts";
import { resourcesOf } from "./config.ts";
import { type ObservedContainer, RuntimeError } from "./runtime.ts";

/**
 * The delay before a rejected resize is retried. Docker may reject a memory limit that is below the current usage, so a
 * retry can succeed once the usage has fallen.
 */
const retryMs = 10_000;

export class ContainerResizer {
  readonly #podContext: PodContext;
  /**
   * The current resources of resized containers, by container ID. After a kubelet restart, the constructor refills this
   * map from the pod's status.
   */
  readonly #resourcesByContainerId = new Map<string, Resources>();
  #errorMessage: string | undefined;

  constructor(podContext: PodContext) {
    this.#podContext = podContext;
    const { containerStatuses = [], initContainerStatuses = [] } = podContext.pod?.status ?? {};
    for (const { containerID, resources } of [...containerStatuses, ...initContainerStatuses])
      if (containerID && resources) this.#resourcesByContainerId.set(containerID.replace("docker://", ""), resources);
  }

  appliedResources(container: ObservedContainer): Resources {
    return this.#resourcesByContainerId.get(container.id) ?? resourcesAtCreation(container);
  }

  /** Docker's error message, if it rejected the last resize. */
  get errorMessage(): string | undefined {
    return this.#errorMessage;
  }

  forget(containerId: string): void {
    this.#resourcesByContainerId.delete(containerId);
  }

  /** Applies the resizes. If Docker rejects any of them, returns the retry delay in milliseconds. */
  async apply(pod: Observed<Pod>, resizes: readonly ContainerResize[]): Promise<number | undefined> {
    const { runtime, hostInfo } = this.#podContext.context;
    let errorMessage: string | undefined;
    for (const { id, container } of resizes)
      try {
        await runtime.updateContainer(id, resourcesOf(container, pod, hostInfo.memoryBytes));
        this.#resourcesByContainerId.set(id, container.resources ?? {});
      } catch (error) {
        if (!(error instanceof RuntimeError) || error.code === "Unavailable") throw error;
        errorMessage = error.message;
      }
    // Keep the previous error until all resizes have been attempted. If it were cleared at the start, it would briefly
    // disappear from the pod's status during every retry.
    this.#errorMessage = errorMessage;
    return errorMessage === undefined ? undefined : retryMs;
  }
}
