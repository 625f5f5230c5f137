/** Serialises asynchronous operations by key. */
export class KeyedMutex {
  readonly #last = new Map<string, Promise<unknown>>();

  /** Settles as `work` does, which begins when all that came before under this name has ended, however it did. */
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
