/** Updates the resources of running containers, and tracks the resources that each one has. */
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { ContainerResize } from "../pod/actions.ts";
import { createdWith, type Resources } from "../pod/resize.ts";
import type { PodContext } from "../pod/worker_context.ts";
import { resourcesOf } from "./config.ts";
import { type ObservedContainer, RuntimeError } from "./runtime.ts";

/** A container that uses more memory than it shall have may use less by then. */
const pauseMs = 10_000;

export class ContainerResizes {
  readonly #podContext: PodContext;
  /** By container, where it is not what the container was made with. An earlier life's are in the pod's status. */
  readonly #given = new Map<string, Resources>();
  #refusal: string | undefined;

  constructor(podContext: PodContext) {
    this.#podContext = podContext;
    const { containerStatuses = [], initContainerStatuses = [] } = podContext.pod?.status ?? {};
    for (const { containerID, resources } of [...containerStatuses, ...initContainerStatuses])
      if (containerID && resources) this.#given.set(containerID.replace("docker://", ""), resources);
  }

  given(container: ObservedContainer): Resources {
    return this.#given.get(container.id) ?? createdWith(container);
  }

  /** What the engine said when it last refused one. */
  get refusal(): string | undefined {
    return this.#refusal;
  }

  forget(containerId: string): void {
    this.#given.delete(containerId);
  }

  /** Milliseconds after which to try again what the engine refused. */
  async apply(pod: Observed<Pod>, resizes: readonly ContainerResize[]): Promise<number | undefined> {
    const { runtime, hostInfo } = this.#podContext.context;
    let refusal: string | undefined;
    for (const { id, container } of resizes)
      try {
        await runtime.updateContainer(id, resourcesOf(container, pod, hostInfo.memoryBytes));
        this.#given.set(id, container.resources ?? {});
      } catch (error) {
        if (!(error instanceof RuntimeError) || error.code === "Unavailable") throw error;
        refusal = error.message;
      }
    // Only now: the status must not go to and fro with each try.
    this.#refusal = refusal;
    return refusal === undefined ? undefined : pauseMs;
  }
}
