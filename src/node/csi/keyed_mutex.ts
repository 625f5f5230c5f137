/** Serialises asynchronous operations by key. */
export class KeyedMutex {
  readonly #lastByKey = new Map<string, Promise<unknown>>();

  /** Runs `work` after all earlier operations with this key have settled, and returns its result. */
  run<T>(key: string, work: () => Promise<T>): Promise<T> {
    const previous = this.#lastByKey.get(key) ?? Promise.resolve();
    const result = previous.then(work, work);
    this.#lastByKey.set(key, result);
    const release = () => {
      if (this.#lastByKey.get(key) === result) this.#lastByKey.delete(key);
    };
    result.then(release, release);
    return result;
  }
}
