import { isNotFound } from "../kinds/meta/status_error.ts";

/** Collects the errors of one pass over many objects, so that one object's error does not hold up the others. */
export class ErrorCollector {
  readonly #errors: unknown[] = [];

  get isEmpty(): boolean {
    return this.#errors.length === 0;
  }

  /** Runs `work` and records its error instead of throwing. NotFound errors are ignored. */
  async attempt(work: () => Promise<unknown>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (!isNotFound(error)) this.#errors.push(error);
    }
  }

  /** Throws the first recorded error, if any. Call this at the end of the pass, so that the pass is retried. */
  throwFirst(): void {
    if (!this.isEmpty) throw this.#errors[0];
  }
}
