/** A short-lived cache of API objects, because many pods on a node read the same objects at different times. */
import type { Client } from "../../client/client.ts";
import type { Clock } from "../../env/clock.ts";
import type { Kind, KubeObject, Observed } from "../../kinds/kind.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";

interface Entry {
  readonly atMs: number;
  readonly object: Promise<unknown>;
}

const keyOf = ({ kind }: { readonly kind: string }, namespace: string, name: string) => `${kind} ${namespace}/${name}`;

export class ObjectCache {
  readonly #client: Client;
  readonly #clock: Clock;
  readonly #maxAgeMs: number;
  /** The cached objects, oldest first. */
  readonly #entries = new Map<string, Entry>();

  constructor(client: Client, clock: Clock, maxAgeMs = 10_000) {
    this.#client = client;
    this.#clock = clock;
    this.#maxAgeMs = maxAgeMs;
  }

  /**
   * Returns an object from the cache or the API, or undefined if it does not exist. Throws StatusError if the API is
   * unavailable; failures are not cached.
   */
  getCached<T extends KubeObject>(kind: Kind<T>, namespace: string, name: string): Promise<Observed<T> | undefined> {
    this.#expire();
    const cached = this.#entries.get(keyOf(kind, namespace, name));
    if (cached !== undefined) return cached.object as Promise<Observed<T> | undefined>;
    return this.getFresh(kind, namespace, name);
  }

  /**
   * Reads an object from the API and replaces its cache entry, so that `getCached` never returns an older copy
   * afterwards.
   */
  getFresh<T extends KubeObject>(kind: Kind<T>, namespace: string, name: string): Promise<Observed<T> | undefined> {
    this.#expire();
    const key = keyOf(kind, namespace, name);
    const object = findObject(this.#client, kind, namespace, name);
    this.#entries.delete(key);
    this.#entries.set(key, { atMs: this.#clock.monotonicMs(), object });
    object.catch(() => this.#entries.delete(key));
    return object;
  }

  #expire(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [key, { atMs }] of this.#entries) {
      if (nowMs - atMs < this.#maxAgeMs) break;
      this.#entries.delete(key);
    }
  }
}

/**
 * Reads an object from the API. Returns undefined if it does not exist. Throws StatusError if the API is unavailable.
 */
export async function findObject<T extends KubeObject>(
  client: Client,
  kind: Kind<T>,
  namespace: string,
  name: string,
): Promise<Observed<T> | undefined> {
  try {
    return await client.get(kind, { namespace, name });
  } catch (error) {
    if (isNotFound(error)) return undefined;
    throw error;
  }
}
