import type { Client } from "../client/client.ts";
import { Informer } from "../client/informer.ts";
import type { Clock } from "../env/clock.ts";
import type { Log } from "../env/log.ts";
import type { Random } from "../env/random.ts";
import { type Secret, secretKind } from "../kinds/core/secret.ts";
import type { Kind, KubeObject, Observed } from "../kinds/kind.ts";
import { dnsLabelProblems, dnsSubdomainProblems } from "../kinds/machinery/names.ts";
import { childAbortController } from "../lib/abort.ts";

export interface WatchOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
}

interface ObjectWatch<T extends KubeObject> {
  readonly informer: Informer<T>;
  readonly abort: AbortController;
  /** True if `get` has requested the object since the last call of `unwatchUnused`. */
  wasRequested: boolean;
}

/**
 * Watches individual Secrets or ConfigMaps, starting when `get` first requests them. Watching all of them would be
 * wasteful, because routes use only a few.
 */
export class OnDemandWatcher<T extends KubeObject> {
  readonly #kind: Kind<T>;
  readonly #options: WatchOptions;
  readonly #onChange: () => void;
  readonly #signal: AbortSignal;
  readonly #watched = new Map<string, ObjectWatch<T>>();

  constructor(kind: Kind<T>, options: WatchOptions, onChange: () => void, signal: AbortSignal) {
    this.#kind = kind;
    this.#options = options;
    this.#onChange = onChange;
    this.#signal = signal;
  }

  /**
   * Returns the object, or undefined if the object does not exist or is not loaded yet. The first call for an object
   * starts a watch, which calls `onChange` when the object is loaded, changed or deleted.
   */
  get(namespace: string, name: string): Observed<T> | undefined {
    // Do not watch an invalid name. It could produce an invalid field selector, and the informer would then never sync.
    if (dnsLabelProblems(namespace).length > 0 || dnsSubdomainProblems(name).length > 0) return undefined;
    const key = `${namespace}/${name}`;
    const watched = this.#watched.get(key) ?? this.#watch(key, namespace, name);
    watched.wasRequested = true;
    return watched.informer.get(namespace, name);
  }

  isWatched(namespace: string, name: string): boolean {
    return this.#watched.has(`${namespace}/${name}`);
  }

  /** Stops watching the objects that were not requested since the last call. */
  unwatchUnused(): void {
    for (const [key, watched] of this.#watched) {
      if (!watched.wasRequested) {
        watched.abort.abort();
        this.#watched.delete(key);
      }
      watched.wasRequested = false;
    }
  }

  /** Resolves when every requested object is loaded. */
  async synced(): Promise<void> {
    await Promise.all([...this.#watched.values()].map(({ informer }) => informer.synced));
  }

  #watch(key: string, namespace: string, name: string): ObjectWatch<T> {
    const select = { namespace, fieldSelector: `metadata.name=${name}` };
    const informer = new Informer(this.#kind, { ...this.#options, select });
    const onChange = () => this.#onChange();
    informer.on({ add: onChange, update: onChange, delete: onChange });
    const watched = { informer, abort: childAbortController(this.#signal), wasRequested: true };
    this.#watched.set(key, watched);
    informer.run(watched.abort.signal).catch(() => undefined);
    return watched;
  }
}

export class OnDemandSecretWatcher extends OnDemandWatcher<Secret> {
  constructor(options: WatchOptions, onChange: () => void, signal: AbortSignal) {
    super(secretKind, options, onChange, signal);
  }
}
