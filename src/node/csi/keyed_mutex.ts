/** Serialises asynchronous operations by key. */
export class KeyedMutex {
  readonly #last = new Map<string, Promise<unknown>>();

  /** Runs `work` after all earlier operations with this key have settled, and returns its result. */
  take<T>(name: string, work: () => Promise<T>): Promise<T> {
    const before = this.#last.get(name) ?? Promise.resolve();
    const taken = before.then(work, work);
    this.#last.set(name, taken);
    const leave = () => {
      if (this.#last.get(name) === taken) this.#last.delete(name);
    };
    taken.then(leave, leave);
    return taken;
  }
}
