import type { Kind, KubeObject } from "../kinds/kind.ts";
import { childAbortController } from "../lib/abort.ts";
import { Informer, type InformerOptions } from "./informer.ts";

/**
 * Holds one shared informer per kind, which `of(kind)` creates on first use. Once `start()` has been called, new
 * informers run immediately. All informers stop when the signal passed to `start()` is aborted.
 */
export class Informers {
  readonly #options: InformerOptions;
  readonly #informers = new Map<string, Informer<KubeObject>>();
  readonly #abortControllers = new Map<string, AbortController>();
  readonly #running: Promise<void>[] = [];
  #signal: AbortSignal | undefined;

  /** If `options.select` is set, it applies to every informer. */
  constructor(options: InformerOptions) {
    this.#options = options;
  }

  of<T extends KubeObject>(kind: Kind<T>): Informer<T> {
    const name = `${kind.apiVersion}/${kind.plural}`;
    // Safe cast: the entry for a kind's name is always an informer of that kind.
    const existing = this.#informers.get(name) as Informer<T> | undefined;
    if (existing !== undefined) return existing;
    const informer = new Informer(kind, this.#options);
    // Safe cast: the entry is only ever read back for the same kind.
    this.#informers.set(name, informer as unknown as Informer<KubeObject>);
    if (this.#signal !== undefined) this.#run(name, this.#signal);
    return informer;
  }

  /** Stops the informer of a kind that is no longer served. A later `of` call creates a new informer. */
  drop(kind: Pick<Kind, "apiVersion" | "plural">): void {
    const name = `${kind.apiVersion}/${kind.plural}`;
    this.#informers.delete(name);
    this.#abortControllers.get(name)?.abort();
    this.#abortControllers.delete(name);
  }

  #run(name: string, signal: AbortSignal): void {
    const abortController = childAbortController(signal);
    this.#abortControllers.set(name, abortController);
    const running = this.#informers.get(name)?.run(abortController.signal);
    if (running !== undefined) this.#running.push(running);
  }

  /** Starts all informers. Those that are requested later start immediately. */
  start(signal: AbortSignal): void {
    if (this.#signal !== undefined)
      throw new Error("Informers can be started only once: create a new instance for another signal");
    this.#signal = signal;
    for (const name of this.#informers.keys()) this.#run(name, signal);
  }

  /** Resolves when all informers requested so far have synced. */
  async synced(): Promise<void> {
    await Promise.all([...this.#informers.values()].map((informer) => informer.synced));
  }

  /** Resolves when all informers have stopped after the signal was aborted. */
  async stopped(): Promise<void> {
    await Promise.all(this.#running);
  }
}
