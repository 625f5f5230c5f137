/** Serialises asynchronous operations by key. */
export class KeyedMutex {
  readonly #last = new Map<string, Promise<unknown>>();

  /** Runs `work` after all earlier operations with this key have settled, and returns its result. */
  run<T>(name: string, work: () => Promise<T>): Promise<T> {
    const before = this.#last.get(name) ?? Promise.resolve();
    const result = before.then(work, work);
    this.#last.set(name, result);
    const release = () => {
      if (this.#last.get(name) === result) this.#last.delete(name);
    };
    result.then(release, release);
    return result;
  }
}
