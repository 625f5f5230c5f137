/** Finds the images of PostgreSQL that a pod has run. See "Descriptions" in apps/DESIGN.md. */
import type { PostgresImage } from "../../wherry_api/deploy/postgres_image.ts";
import type { PodContext } from "./worker_context.ts";

export class PostgresImages {
  readonly #podContext: PodContext;
  readonly #inspectedIds = new Set<string>();
  readonly #byReference = new Map<string, PostgresImage>();

  constructor(podContext: PodContext) {
    this.#podContext = podContext;
  }

  /** The message of the pod's condition. */
  get message(): string | undefined {
    return this.#byReference.size === 0 ? undefined : JSON.stringify(Object.fromEntries(this.#byReference));
  }

  /** It asks the runtime, because a container may have been created by a version before 0.6.0. */
  async read(): Promise<void> {
    for (const { image, imageId } of this.#podContext.observation().containers) {
      const key = `${image} ${imageId}`;
      if (this.#inspectedIds.has(key)) continue;
      try {
        const { postgres } = (await this.#podContext.context.runtime.imageStatus(imageId)) ?? {};
        if (postgres !== undefined) this.#byReference.set(image, postgres);
        this.#inspectedIds.add(key);
      } catch {
        // The pod's status must not wait for Docker. The next sync asks again.
      }
    }
  }
}
