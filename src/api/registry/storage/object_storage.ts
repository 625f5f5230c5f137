import type { Clock } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import {
  type Compare,
  type KeyValue,
  type Operation,
  type RangeResponse,
  type Store,
  StoreError,
} from "../../../store/store.ts";
import { WorkThrottle } from "../../work_throttle.ts";
import { type ApiObject, deepFreeze, type StoredObject } from "../object.ts";
import { encryptedValueVersion, type ValueCipher } from "./encryption.ts";
import { keyBytes, keyOfName, keyText, prefixEnd, storeName, storeNameOf } from "./keys.ts";
import { decodeStored, encodeStored, StoredValueError } from "./stored_value.ts";

/** An object with what the store knows of it. */
export interface Entry {
  readonly key: string;
  readonly object: StoredObject;
  readonly modRevision: number;
  /** Bytes of the stored value. */
  readonly size: number;
  /** It was stored in a version that is no longer written: the next update writes it, even one that changes nothing. */
  readonly outdated?: boolean;
}

export interface Page {
  readonly entries: readonly Entry[];
  /** The revision that the page is of. */
  readonly revision: number;
  readonly more: boolean;
  /** Keys in the range from where the page begins. */
  readonly count: number;
}

/** All keys of a range at one revision, whatever is written, deleted or compacted while its pages are taken. */
export interface Scan {
  readonly revision: number;
  readonly count: number;
  /** To be taken once. Only then their objects are decoded, and others have their turn in between. */
  readonly pages: AsyncIterable<readonly Entry[]>;
}

interface ScanOptions {
  readonly from?: string | undefined;
  readonly revision?: number;
  readonly serializable?: boolean;
}

export interface ObjectChange {
  readonly key: string;
  /** The modRevision that the decision was based on; 0: the object must be absent. */
  readonly basis: number;
  /** Absent: the object is deleted. */
  readonly put?: ApiObject;
  readonly lease?: bigint;
  /** What else must hold, and what else is written, in the same transaction. */
  readonly compare?: readonly Compare[];
  readonly also?: readonly Operation[];
}

export type Outcome =
  | { readonly done: true; readonly revision: number; readonly entry: Entry | undefined }
  /** A compare failed, nothing changed. `present` is the object as it is now. */
  | { readonly done: false; readonly present: Entry | undefined };

/** Objects kept decoded: enough for every object of a small cluster, and a bound for a large one. */
const cachedObjects = 20_000;
/** To find its first key, a Map steps over all the keys that were deleted before it. So evictions share that walk. */
const evictedAtOnce = 200;
/** One that was never read takes 20 to 30 µs to decode. */
const pageObjects = 250;
/** Who decodes for longer than this lets others go first, and waits for its turn among those that do the same. */
const turnMs = 5;

/**
 * Objects over the store's bytes. Each revision of an object is decoded once and shared by everyone who reads it, as long
 * as it is among those that changed last.
 */
export class ObjectStorage {
  readonly store: Store;
  readonly #clock: Clock;
  readonly #cipher: ValueCipher | undefined;
  /** The newest decoded revision of each key, by the store's name of it, in the order in which they were decoded or written. */
  readonly #cache: Map<string, Entry>;
  readonly #term: number | undefined;
  readonly #throttle: WorkThrottle;

  /** `cipher`: what encrypts some of the values; without it none are, and none can be read that were. */
  constructor(
    store: Store,
    clock: Clock,
    cipher?: ValueCipher,
    cache = new Map<string, Entry>(),
    term?: number,
    throttle = new WorkThrottle(clock, 0),
  ) {
    this.store = store;
    this.#clock = clock;
    this.#cipher = cipher;
    this.#cache = cache;
    this.#term = term;
    this.#throttle = throttle;
  }

  /** The same storage, whose writes are refused unless `term` is that of the store's leader. */
  fenced(term: number): ObjectStorage {
    return new ObjectStorage(this.store, this.#clock, this.#cipher, this.#cache, term, this.#throttle);
  }

  async get(key: string, serializable = false): Promise<Entry | undefined> {
    const { kvs } = await this.store.range({ key: keyBytes(key), serializable });
    const kv = kvs[0];
    return kv && this.entryOf(kv);
  }

  /** The object and the store's revision when it was read. */
  async getAt(
    key: string,
    revision = 0,
    serializable = false,
  ): Promise<{ readonly entry: Entry | undefined; readonly revision: number }> {
    const found = await this.store.range({ key: keyBytes(key), revision, serializable });
    const kv = found.kvs[0];
    return { entry: kv && this.entryOf(kv), revision: revision === 0 ? found.revision : revision };
  }

  /**
   * Keys under `prefix`, from `from` on (default: all), at `revision` (0: the newest). Rejects with StoredValueError for a value that cannot be
   * read, unless `unreadable` is there to be told of it: then the others are listed.
   */
  async list(
    prefix: string,
    options: ScanOptions & {
      readonly limit?: number;
      readonly unreadable?: (key: string, error: StoredValueError) => void;
    } = {},
  ): Promise<Page> {
    const { limit = 0, unreadable } = options;
    const found = await this.#range(prefix, options, limit);
    const entries: Entry[] = [];
    for await (const page of this.#decoded(found.kvs, unreadable)) entries.push(...page);
    return { entries, revision: found.revision, more: found.more, count: found.count };
  }

  /** As `list`, a page at a time. */
  async scan(prefix: string, options: ScanOptions = {}): Promise<Scan> {
    const { kvs, revision, count } = await this.#range(prefix, options, 0);
    return { revision, count, pages: this.#decoded(kvs) };
  }

  async #range(prefix: string, options: ScanOptions, limit: number): Promise<RangeResponse> {
    const { from = prefix, revision = 0, serializable = false } = options;
    const range = { key: keyBytes(from), end: prefixEnd(prefix), revision, limit, serializable };
    const found = await this.store.range(range);
    return revision === 0 ? found : { ...found, revision };
  }

  /** `kvs` are the store's own, which never change: to hold them costs little. */
  async *#decoded(
    kvs: readonly KeyValue[],
    unreadable?: (key: string, error: StoredValueError) => void,
  ): AsyncGenerator<readonly Entry[]> {
    // More than the cache holds would only push out what others need.
    const shouldCache = kvs.length <= cachedObjects - evictedAtOnce;
    const readable = (kv: KeyValue): Entry[] => {
      try {
        return [this.entryOf(kv, shouldCache)];
      } catch (error) {
        if (!unreadable || !(error instanceof StoredValueError)) throw error;
        unreadable(keyText(kv.key), error);
        return [];
      }
    };
    // Its own time alone: whoever finds all decoded already has nothing to wait for.
    let spentMs = 0;
    for (let at = 0; at < kvs.length; at += pageObjects) {
      if (spentMs >= turnMs) {
        await this.#throttle.next("");
        spentMs = 0;
      }
      const beganMs = this.#clock.monotonicMs();
      const page = kvs.slice(at, at + pageObjects);
      const entries = unreadable ? page.flatMap(readable) : page.map((kv) => this.entryOf(kv, shouldCache));
      spentMs += this.#clock.monotonicMs() - beganMs;
      yield entries;
    }
  }

  /** Carries the change out if the object is still at `basis` and all of `compare` hold. */
  async commit(change: ObjectChange): Promise<Outcome> {
    const key = keyBytes(change.key);
    const own: Operation =
      change.put === undefined
        ? { type: "deleteRange", key }
        : {
            type: "put",
            key,
            value: this.#encode(change.key, change.put),
            ...(change.lease === undefined ? {} : { lease: change.lease }),
          };
    const response = await this.store.txn({
      compare: [{ key, target: "mod", result: "=", operand: change.basis }, ...(change.compare ?? [])],
      success: [own, ...(change.also ?? [])],
      failure: [{ type: "range", request: { key } }],
      ...(this.#term === undefined ? {} : { term: this.#term }),
    });
    if (!response.succeeded) {
      const result = response.results[0];
      const kv = result?.type === "range" ? result.kvs[0] : undefined;
      return { done: false, present: kv && this.entryOf(kv) };
    }
    const name = storeName(change.key);
    if (change.put === undefined) {
      this.#cache.delete(name);
      return { done: true, revision: response.revision, entry: undefined };
    }
    const cached = this.#cache.get(name);
    // The watch may have been faster and decoded it already; then all share that one.
    if (cached && cached.modRevision >= response.revision) {
      if (cached.modRevision === response.revision) return { done: true, revision: response.revision, entry: cached };
    }
    const size = own.type === "put" ? own.value.length : 0;
    return {
      done: true,
      revision: response.revision,
      entry: this.#adopt(change.key, change.put, response.revision, size),
    };
  }

  /** The decoded object of a stored value, which is kept for others too unless `shouldCache` is false. Throws StoredValueError. */
  entryOf(kv: KeyValue, shouldCache = true): Entry {
    const name = storeNameOf(kv);
    const cached = this.#cache.get(name);
    if (cached?.modRevision === kv.modRevision) return cached;
    const key = keyOfName(name);
    const object = decodeStored(key, this.#opened(key, kv.value), kv.modRevision);
    const entry: Entry = { key, object, modRevision: kv.modRevision, size: kv.value.length };
    if (shouldCache) this.#addToCache(entry);
    return entry;
  }

  /** Whether the value should be encrypted, but is stored in plain text or under an earlier key. */
  async needsNewKey(key: string): Promise<boolean> {
    if (!this.#cipher?.covers(key)) return false;
    const [kv] = (await this.store.range({ key: keyBytes(key), serializable: true })).kvs;
    return kv !== undefined && !this.#cipher.isCurrent(kv.value);
  }

  /** Seals anew what is not sealed by the newest key, and what lay there in the clear. Resolves with how many values that were. */
  async reseal(): Promise<number> {
    let changed = 0;
    for (const prefix of this.#cipher?.prefixes ?? []) {
      let from = keyBytes(prefix);
      for (let more = true; more; ) {
        const page = await this.store.range({ key: from, end: prefixEnd(prefix), limit: 100 });
        for (const kv of page.kvs) if (await this.#resealOne(kv)) changed++;
        const last = page.kvs.at(-1);
        more = page.more && last !== undefined;
        if (last) from = Uint8Array.of(...last.key, 0);
      }
    }
    return changed;
  }

  /** One that was changed meanwhile was sealed anew by that. */
  async #resealOne({ key, value, modRevision, lease }: KeyValue): Promise<boolean> {
    const name = keyText(key);
    if (!this.#cipher || this.#cipher.isCurrent(value)) return false;
    const encrypted = this.#cipher.encrypt(name, this.#opened(name, value));
    const { succeeded } = await this.store.txn({
      compare: [{ key, target: "mod", result: "=", operand: modRevision }],
      success: [{ type: "put", key, value: encrypted, lease }],
      failure: [],
    });
    return succeeded;
  }

  #encode(key: string, object: ApiObject): Uint8Array {
    const value = encodeStored(object);
    return this.#cipher?.covers(key) ? this.#cipher.encrypt(key, value) : value;
  }

  #opened(key: string, value: Uint8Array): Uint8Array {
    if (value[0] !== encryptedValueVersion || !this.#cipher) return value;
    try {
      return this.#cipher.decrypt(key, value);
    } catch (cause) {
      throw new StoredValueError(`Cannot read ${key}: ${describeError(cause)}`, { cause });
    }
  }

  /** What was just written need not be decoded: it becomes the shared object, as the store has it. */
  #adopt(key: string, written: ApiObject, modRevision: number, size: number): Entry {
    written.metadata.resourceVersion = String(modRevision);
    // Identity was filled in before it was written, which is all that a StoredObject promises beyond an ApiObject.
    const entry: Entry = { key, object: deepFreeze(written as StoredObject), modRevision, size };
    this.#addToCache(entry);
    return entry;
  }

  #addToCache(entry: Entry): void {
    const name = storeName(entry.key);
    const cached = this.#cache.get(name);
    // Old revisions (a list at a revision, history of a watch) do not push the newest out.
    if (cached && cached.modRevision > entry.modRevision) return;
    this.#cache.delete(name);
    this.#cache.set(name, entry);
    if (this.#cache.size <= cachedObjects) return;
    for (const oldest of this.#cache.keys()) {
      this.#cache.delete(oldest);
      if (this.#cache.size <= cachedObjects - evictedAtOnce) break;
    }
  }

  /** Called when a watch sees the deletion. */
  forget(deleted: KeyValue): void {
    const name = storeNameOf(deleted);
    const cached = this.#cache.get(name);
    if (cached && cached.modRevision < deleted.modRevision) this.#cache.delete(name);
  }
}

export function isStoreError(error: unknown, code: StoreError["code"]): boolean {
  return error instanceof StoreError && error.code === code;
}

/**
 * What a client is told of a store that cannot answer now. Without a time to try again (Retry-After): for that kubectl and its like repeat any
 * request ten times before they say a word, also a write that may have been carried out.
 */
export function storeUnavailable(error: StoreError): StatusError {
  return new StatusError(503, "ServiceUnavailable", error.message, undefined, error);
}
