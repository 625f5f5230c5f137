import { type Clock, sleep } from "../env/clock.ts";
import { describeError, type Log } from "../env/log.ts";
import type { Random } from "../env/random.ts";
import type { Kind, KubeObject, Observed } from "../kinds/kind.ts";
import { StatusError } from "../kinds/meta/status_error.ts";
import { backoffDelayMs } from "../lib/backoff.ts";
import type { Client, SelectOptions } from "./client.ts";
import { type AnyObserved, asAnyObserved, keyOf } from "./object.ts";

/**
 * A cache of one kind, kept up to date by list and watch. It guarantees:
 * - The cache holds a state that the server once had. It lags and may skip states, but never goes back in time.
 * - Handlers are called one at a time, after the cache has been updated. Each object's events arrive in order. If the
 *   server has compacted the history, the informer lists again and reports each difference from its cache as an add,
 *   update or delete. Such a `delete` carries the last known state.
 * - `synced` resolves when the first complete list is in the cache and its `add` events have been delivered.
 *
 * Objects are shared, so never modify them. A consumer may not see its own writes yet, and informers of different kinds
 * are not ordered relative to each other.
 */
export class Informer<T extends KubeObject> {
  readonly kind: Kind<T>;
  readonly #options: InformerOptions;
  readonly #log: Log;
  readonly #objects = new Map<string, Observed<T>>();
  readonly #indexes = new Map<string, Index<T>>();
  readonly #handlers: Handlers<T>[] = [];
  readonly synced: Promise<void>;
  #resolveSynced: () => void = () => {};
  #isSynced = false;
  #isOptional = false;
  #resourceVersion = "";

  constructor(kind: Kind<T>, options: InformerOptions) {
    this.kind = kind;
    this.#options = options;
    this.#log = options.log.with({ area: "informer", kind: kind.kind });
    this.synced = new Promise((resolve) => {
      this.#resolveSynced = resolve;
    });
    this.addIndex(namespaceIndexName, (object) => [asAnyObserved<T>(object).metadata.namespace ?? ""]);
  }

  get hasSynced(): boolean {
    return this.#isSynced;
  }

  /** The resourceVersion that the cache has reached, or "" before the first list. */
  get resourceVersion(): string {
    return this.#resourceVersion;
  }

  /**
   * Allows the kind to be missing, for example if a CRD is not installed. If the server responds with 403 or 404, the
   * informer counts as synced, keeps its cache, and retries the list later.
   */
  makeOptional(): this {
    this.#isOptional = true;
    return this;
  }

  /** Registers handlers. `add` is called immediately for every cached object. */
  on(handlers: Handlers<T>): void {
    this.#handlers.push(handlers);
    for (const object of this.#objects.values()) handlers.add?.(object);
  }

  /**
   * Adds an index. `indexFunction` returns the values under which an object is indexed. A second call with the same
   * name is ignored.
   */
  addIndex(name: string, indexFunction: (object: Observed<T>) => readonly string[]): void {
    if (this.#indexes.has(name)) return;
    const index = new Index(indexFunction);
    this.#indexes.set(name, index);
    for (const [key, object] of this.#objects) index.put(key, object);
  }

  get(namespace: string | undefined, name: string): Observed<T> | undefined {
    return this.#objects.get(namespace ? `${namespace}/${name}` : name);
  }

  byKey(key: string): Observed<T> | undefined {
    return this.#objects.get(key);
  }

  /** Whether the cache has caught up with `object`, which is the result of a write. */
  hasSeen(object: AnyObserved): boolean {
    const isCaughtUp = BigInt(this.#resourceVersion || "0") >= BigInt(object.metadata.resourceVersion || "0");
    if (isCaughtUp) return true;
    const key = keyOf(object);
    const cached = this.#objects.get(key);
    return (
      cached !== undefined && asAnyObserved<T>(cached).metadata.resourceVersion === object.metadata.resourceVersion
    );
  }

  /** Lists the cached objects, sorted by key. */
  list(namespace?: string): Observed<T>[] {
    if (namespace !== undefined) return this.byIndex(namespaceIndexName, namespace);
    return this.#objectsFor([...this.#objects.keys()].sort());
  }

  byIndex(name: string, value: string): Observed<T>[] {
    const index = this.#indexes.get(name);
    if (index === undefined) throw new Error(`Informer of ${this.kind.kind} has no index "${name}": add it first`);
    return this.#objectsFor(index.keys(value));
  }

  #objectsFor(keys: readonly string[]): Observed<T>[] {
    const objects: Observed<T>[] = [];
    for (const key of keys) {
      const object = this.#objects.get(key);
      if (object !== undefined) objects.push(object);
    }
    return objects;
  }

  /** Lists and watches until `signal` is aborted. Never rejects: failures are logged and retried. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, random } = this.#options;
    let failures = 0;
    while (!signal.aborted) {
      const startedMs = clock.monotonicMs();
      try {
        await this.#listAndWatch(signal);
      } catch (error) {
        if (signal.aborted) return;
        const isAbsent = this.#isOptional && error instanceof StatusError && [403, 404].includes(error.code);
        if (isAbsent) this.#markSynced();
        this.#log[isAbsent ? "debug" : "warn"]("list or watch failed; listing again", { error: describeError(error) });
      }
      failures = clock.monotonicMs() - startedMs > backoffResetAfterMs ? 0 : failures + 1;
      const delayMs = backoffDelayMs(Math.min(failures, 20), initialBackoffMs, maxBackoffMs);
      await sleep(clock, delayMs * (1 + random.fraction()), signal);
    }
  }

  /** Lists once, then watches repeatedly, resuming from the last resourceVersion. Returns only on abort. */
  async #listAndWatch(signal: AbortSignal): Promise<void> {
    const { client, clock, random, select } = this.#options;
    const list = await client.listAll(this.kind, select);
    if (signal.aborted) return;
    this.#replace(list.items, list.resourceVersion);
    let emptyWatches = 0;
    while (!signal.aborted) {
      let eventCount = 0;
      const startedMs = clock.monotonicMs();
      try {
        const options = { ...select, resourceVersion: this.#resourceVersion, allowWatchBookmarks: true };
        for await (const event of client.watch(this.kind, options, signal)) {
          if (signal.aborted) return;
          eventCount++;
          if (event.type === "BOOKMARK") this.#resourceVersion = event.resourceVersion;
          else this.#apply(event.type, event.object);
        }
      } catch (error) {
        if (signal.aborted) return;
        if (error instanceof StatusError && (error.code === 410 || error.code < 500)) throw error;
        this.#log.debug("watch interrupted; resuming", { error: describeError(error) });
      }
      // Back off if the server keeps closing watches immediately.
      const closedImmediately = eventCount === 0 && clock.monotonicMs() - startedMs < 1000;
      emptyWatches = closedImmediately ? emptyWatches + 1 : 0;
      if (emptyWatches > 0) {
        const delayMs = backoffDelayMs(Math.min(emptyWatches, 20), initialBackoffMs, maxBackoffMs);
        await sleep(clock, delayMs * (1 + random.fraction()), signal);
      }
    }
  }

  #replace(items: readonly Observed<T>[], version: string): void {
    const unlistedObjects = new Map(this.#objects);
    this.#resourceVersion = version;
    for (const item of items) {
      const { metadata } = asAnyObserved<T>(item);
      const key = keyOf({ metadata });
      const old = unlistedObjects.get(key);
      unlistedObjects.delete(key);
      const oldMetadata = old && asAnyObserved<T>(old).metadata;
      if (old === undefined) this.#put(key, item, undefined);
      else if (oldMetadata?.uid !== metadata.uid) {
        this.#remove(key, old);
        this.#put(key, item, undefined);
      } else if (oldMetadata.resourceVersion !== metadata.resourceVersion) this.#put(key, item, old);
    }
    for (const [key, deletedObject] of unlistedObjects) this.#remove(key, deletedObject);
    this.#markSynced();
  }

  #markSynced(): void {
    this.#isSynced = true;
    this.#resolveSynced();
  }

  #apply(type: "ADDED" | "MODIFIED" | "DELETED", object: Observed<T>): void {
    const { metadata } = asAnyObserved<T>(object);
    this.#resourceVersion = metadata.resourceVersion;
    const key = keyOf({ metadata });
    const old = this.#objects.get(key);
    if (type === "DELETED") {
      if (old !== undefined) this.#remove(key, object);
      return;
    }
    this.#put(key, object, old);
  }

  #put(key: string, object: Observed<T>, old: Observed<T> | undefined): void {
    this.#objects.set(key, object);
    for (const index of this.#indexes.values()) index.put(key, object);
    for (const handlers of this.#handlers) {
      if (old === undefined) handlers.add?.(object);
      else handlers.update?.(object, old);
    }
  }

  #remove(key: string, last: Observed<T>): void {
    this.#objects.delete(key);
    for (const index of this.#indexes.values()) index.remove(key);
    for (const handlers of this.#handlers) handlers.delete?.(last);
  }
}

export interface InformerOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /** Restricts the objects to cache. If absent, all objects of the kind are cached. */
  readonly select?: SelectOptions;
}

export interface Handlers<T extends KubeObject> {
  add?(object: Observed<T>): void;
  update?(object: Observed<T>, old: Observed<T>): void;
  /** Receives the object's last known state. */
  delete?(object: Observed<T>): void;
}

/** The name of the namespace index, which every informer has. */
export const namespaceIndexName = "namespace";

const initialBackoffMs = 400;
const maxBackoffMs = 30_000;
const backoffResetAfterMs = 120_000;

class Index<T extends KubeObject> {
  readonly #indexFunction: (object: Observed<T>) => readonly string[];
  readonly #keysByValue = new Map<string, Set<string>>();
  readonly #valuesByKey = new Map<string, readonly string[]>();
  readonly #sortedKeysByValue = new Map<string, readonly string[]>();

  constructor(indexFunction: (object: Observed<T>) => readonly string[]) {
    this.#indexFunction = indexFunction;
  }

  put(key: string, object: Observed<T>): void {
    const values = this.#indexFunction(object);
    const before = this.#valuesByKey.get(key);
    if (before !== undefined && before.length === values.length && before.every((value, n) => value === values[n]))
      return;
    this.remove(key);
    this.#valuesByKey.set(key, values);
    for (const value of values) {
      this.#sortedKeysByValue.delete(value);
      const keys = this.#keysByValue.get(value);
      if (keys === undefined) this.#keysByValue.set(value, new Set([key]));
      else keys.add(key);
    }
  }

  remove(key: string): void {
    for (const value of this.#valuesByKey.get(key) ?? []) {
      const keys = this.#keysByValue.get(value);
      this.#sortedKeysByValue.delete(value);
      keys?.delete(key);
      if (keys?.size === 0) this.#keysByValue.delete(value);
    }
    this.#valuesByKey.delete(key);
  }

  /**
   * Returns the sorted keys for an index value. The same values are looked up often, so the sorted list is cached until
   * a key is added or removed.
   */
  keys(value: string): readonly string[] {
    const sorted = this.#sortedKeysByValue.get(value);
    if (sorted !== undefined) return sorted;
    const unsorted = this.#keysByValue.get(value);
    if (unsorted === undefined) return [];
    const keys = [...unsorted].sort();
    this.#sortedKeysByValue.set(value, keys);
    return keys;
  }
}
