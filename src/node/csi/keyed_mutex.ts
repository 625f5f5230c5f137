/** Serialises asynchronous operations by key. */
export class KeyedMutex {
  readonly #lastOperationByKey = new Map<string, Promise<unknown>>();

  /** Runs `work` after all earlier operations with this key have settled, and returns its result. */
  run<T>(key: string, work: () => Promise<T>): Promise<T> {
    const previous = this.#lastOperationByKey.get(key) ?? Promise.resolve();
    const result = previous.then(work, work);
    this.#lastOperationByKey.set(key, result);
    const release = () => {
      if (this.#lastOperationByKey.get(key) === result) this.#lastOperationByKey.delete(key);
    };
    result.then(release, release);
    return result;
  }
}
