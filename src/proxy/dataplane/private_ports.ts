/**
 * Remembers the private port of each frontend. A frontend is a Service address and port. nftables redirects its traffic
 * to the private port, where the userspace proxy listens. The private port should stay the same after a restart,
 * because conntrack keeps sending existing UDP flows there.
 */
export class PrivatePorts {
  readonly #ports: Map<string, number>;
  readonly #limit: number;
  #hasChanged = false;

  constructor(entries: Iterable<readonly [string, number]> = [], limit = 8192) {
    this.#ports = new Map(entries);
    this.#limit = limit;
  }

  get(frontend: string): number | undefined {
    return this.#ports.get(frontend);
  }

  set(frontend: string, port: number): void {
    this.#hasChanged = true;
    this.#ports.delete(frontend);
    this.#ports.set(frontend, port);
  }

  /** Evicts the oldest unused entries until the limit is met. */
  prune(inUse: () => Iterable<string>): void {
    if (this.#ports.size <= this.#limit) return;
    const used = new Set(inUse());
    for (const frontend of this.#ports.keys()) {
      if (this.#ports.size <= this.#limit) return;
      if (!used.has(frontend)) this.#ports.delete(frontend);
    }
  }

  /** Returns all entries if any has changed since the last call, and undefined otherwise. */
  takeEntriesIfChanged(): [string, number][] | undefined {
    if (!this.#hasChanged) return undefined;
    this.#hasChanged = false;
    return this.entries();
  }

  entries(): [string, number][] {
    return [...this.#ports];
  }
}
