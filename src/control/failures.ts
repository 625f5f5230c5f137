import { isNotFound } from "../kinds/meta/status_error.ts";

/** Collects the errors of one pass over many objects, so that one object's error does not hold up the others. */
export class Failures {
  readonly #errors: unknown[] = [];

  get isEmpty(): boolean {
    return this.#errors.length === 0;
  }

  /** Never rejects. An object that no longer exists is not a failure. */
  async attempt(work: () => Promise<unknown>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (!isNotFound(error)) this.#errors.push(error);
    }
  }

  /** Call it at the end of the pass, so that the pass is retried. */
  throwFirst(): void {
    if (!this.isEmpty) throw this.#errors[0];
  }
}
