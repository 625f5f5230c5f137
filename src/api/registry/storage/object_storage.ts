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
import { keyBytes, keyFromStoreName, keyText, prefixEnd, storeName, storeNameOf } from "./keys.ts";
import { decodeStored, encodeStored, StoredValueError } from "./stored_value.ts";

/** An object with its store metadata. */
export interface Entry {
  readonly key: string;
  readonly object: StoredObject;
  readonly modRevision: number;
  /** Bytes of the stored value. */
  readonly size: number;
  /**
   * True if the object is not stored in the current storage version. The next update then rewrites the object, even if
   * the update changes nothing.
   */
  readonly hasOldStorageVersion?: boolean;
}

export interface Page {
  readonly entries: readonly Entry[];
  /** The revision at which the page was read. */
  readonly revision: number;
  readonly more: boolean;
  /** The number of keys from the start of the page to the end of the range. */
  readonly count: number;
}

/** A snapshot of a range at one revision. Later writes and compactions do not affect it. */
export interface Scan {
  readonly revision: number;
  readonly count: number;
  /**
   * The objects, one page at a time. Can be iterated only once. Objects are decoded lazily, and decoding yields to the
   * event loop between pages.
   */
  readonly pages: AsyncIterable<readonly Entry[]>;
}

interface ScanOptions {
  readonly from?: string | undefined;
  readonly revision?: number;
  readonly serializable?: boolean;
}

export interface ObjectChange {
  readonly key: string;
  /** The expected modRevision, or 0 if the object must not exist. */
  readonly expectedModRevision: number;
  /** If absent, the object is deleted. */
  readonly put?: ApiObject;
  readonly lease?: bigint;
  /** Additional comparisons and operations for the same transaction. */
  readonly compare?: readonly Compare[];
  readonly extraOperations?: readonly Operation[];
}

export type CommitResult =
  | { readonly isCommitted: true; readonly revision: number; readonly entry: Entry | undefined }
  /** A comparison failed and nothing was written. `currentEntry` is the current object. */
  | { readonly isCommitted: false; readonly currentEntry: Entry | undefined };

/** The size of the decoded-object cache. It holds all objects of a small cluster and bounds memory in a large one. */
const maxCachedObjects = 20_000;
/**
 * How many objects are evicted at once. Finding a Map's oldest key means skipping over all previously deleted slots,
 * and evicting in batches amortizes that cost.
 */
const evictionBatchSize = 200;
/** Objects per page. Decoding an uncached object takes 20 to 30 µs. */
const objectsPerPage = 250;
/**
 * How long a list request may spend decoding before it yields to the event loop. It then queues behind other large list
 * requests.
 */
const timeSliceMs = 5;

/**
 * Reads and writes API objects in the store. Each revision of an object is decoded once and shared by all readers, for
 * as long as it stays in the cache of recently changed objects.
 */
export class ObjectStorage {
  readonly store: Store;
  readonly #clock: Clock;
  readonly #cipher: ValueCipher | undefined;
  /**
   * The newest decoded revision of each object, in insertion order. The map key is `storeName(key)`, the store's
   * internal string form of the object's key.
   */
  readonly #cache: Map<string, Entry>;
  readonly #fencingTerm: number | undefined;
  readonly #throttle: WorkThrottle;

  /** Without `cipher`, values are written in plain text and encrypted values cannot be read. */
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
    this.#fencingTerm = term;
    this.#throttle = throttle;
  }

  /** Returns a view of this storage whose writes are rejected unless `term` is the current leader's term. */
  withFencingTerm(term: number): ObjectStorage {
    return new ObjectStorage(this.store, this.#clock, this.#cipher, this.#cache, term, this.#throttle);
  }

  async get(key: string, serializable = false): Promise<Entry | undefined> {
    const { kvs } = await this.store.range({ key: keyBytes(key), serializable });
    const kv = kvs[0];
    return kv && this.entryOf(kv);
  }

  /** Reads the object at `revision` (0 for the newest). Also returns the revision that was read. */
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
   * Lists the objects under `prefix`, starting at the key `from`, at `revision` (0 for the newest). Throws
   * StoredValueError if a value cannot be decoded. If `onUnreadable` is given, the error is passed to that callback
   * instead, and the value is skipped.
   */
  async list(
    prefix: string,
    options: ScanOptions & {
      readonly limit?: number;
      readonly onUnreadable?: (key: string, error: StoredValueError) => void;
    } = {},
  ): Promise<Page> {
    const { limit = 0, onUnreadable } = options;
    const found = await this.#range(prefix, options, limit);
    const entries: Entry[] = [];
    for await (const page of this.#decodePages(found.kvs, onUnreadable)) entries.push(...page);
    return { entries, revision: found.revision, more: found.more, count: found.count };
  }

  /** Like `list`, but decodes one page at a time. */
  async scan(prefix: string, options: ScanOptions = {}): Promise<Scan> {
    const { kvs, revision, count } = await this.#range(prefix, options, 0);
    return { revision, count, pages: this.#decodePages(kvs) };
  }

  async #range(prefix: string, options: ScanOptions, limit: number): Promise<RangeResponse> {
    const { from = prefix, revision = 0, serializable = false } = options;
    const range = { key: keyBytes(from), end: prefixEnd(prefix), revision, limit, serializable };
    const found = await this.store.range(range);
    return revision === 0 ? found : { ...found, revision };
  }

  /**
   * Decodes `kvs` one page at a time. Keeping the undecoded pairs in memory is cheap, because they only reference the
   * store's immutable values.
   */
  async *#decodePages(
    kvs: readonly KeyValue[],
    onUnreadable?: (key: string, error: StoredValueError) => void,
  ): AsyncGenerator<readonly Entry[]> {
    // Caching a list that is larger than the cache would only evict objects that other requests need.
    const shouldCache = kvs.length <= maxCachedObjects - evictionBatchSize;
    const decodeOrSkip = (kv: KeyValue): Entry[] => {
      try {
        return [this.entryOf(kv, shouldCache)];
      } catch (error) {
        if (!onUnreadable || !(error instanceof StoredValueError)) throw error;
        onUnreadable(keyText(kv.key), error);
        return [];
      }
    };
    // Count only decoding time towards the time slice, so that listing cached objects rarely yields.
    let spentMs = 0;
    for (let at = 0; at < kvs.length; at += objectsPerPage) {
      if (spentMs >= timeSliceMs) {
        await this.#throttle.acquire(/* user */ "");
        spentMs = 0;
      }
      const startMs = this.#clock.monotonicMs();
      const page = kvs.slice(at, at + objectsPerPage);
      const entries = onUnreadable ? page.flatMap(decodeOrSkip) : page.map((kv) => this.entryOf(kv, shouldCache));
      spentMs += this.#clock.monotonicMs() - startMs;
      yield entries;
    }
  }

  /** Commits the change if the object still has the expected modRevision and all comparisons succeed. */
  async commit(change: ObjectChange): Promise<CommitResult> {
    const key = keyBytes(change.key);
    const objectOperation: Operation =
      change.put === undefined
        ? { type: "deleteRange", key }
        : {
            type: "put",
            key,
            value: this.#encode(change.key, change.put),
            ...(change.lease === undefined ? {} : { lease: change.lease }),
          };
    const response = await this.store.txn({
      compare: [{ key, target: "mod", result: "=", operand: change.expectedModRevision }, ...(change.compare ?? [])],
      success: [objectOperation, ...(change.extraOperations ?? [])],
      failure: [{ type: "range", request: { key } }],
      ...(this.#fencingTerm === undefined ? {} : { term: this.#fencingTerm }),
    });
    if (!response.succeeded) {
      const result = response.results[0];
      const kv = result?.type === "range" ? result.kvs[0] : undefined;
      return { isCommitted: false, currentEntry: kv && this.entryOf(kv) };
    }
    const cacheKey = storeName(change.key);
    if (change.put === undefined) {
      this.#cache.delete(cacheKey);
      return { isCommitted: true, revision: response.revision, entry: undefined };
    }
    const cached = this.#cache.get(cacheKey);
    // The store watch (watch/hub.ts) may have decoded this revision already. If so, share that object.
    if (cached && cached.modRevision >= response.revision) {
      if (cached.modRevision === response.revision)
        return { isCommitted: true, revision: response.revision, entry: cached };
    }
    const size = objectOperation.type === "put" ? objectOperation.value.length : 0;
    return {
      isCommitted: true,
      revision: response.revision,
      entry: this.#cacheWritten(change.key, change.put, response.revision, size),
    };
  }

  /** Decodes a stored value, and caches the object unless `shouldCache` is false. Throws StoredValueError. */
  entryOf(kv: KeyValue, shouldCache = true): Entry {
    const cacheKey = storeNameOf(kv);
    const cached = this.#cache.get(cacheKey);
    if (cached?.modRevision === kv.modRevision) return cached;
    const key = keyFromStoreName(cacheKey);
    const object = decodeStored(key, this.#decrypted(key, kv.value), kv.modRevision);
    const entry: Entry = { key, object, modRevision: kv.modRevision, size: kv.value.length };
    if (shouldCache) this.#addToCache(entry);
    return entry;
  }

  /** Whether the value needs re-encryption, because it is stored in plain text or encrypted with an older key. */
  async needsReencryption(key: string): Promise<boolean> {
    if (!this.#cipher?.shouldEncrypt(key)) return false;
    const [kv] = (await this.store.range({ key: keyBytes(key), serializable: true })).kvs;
    return kv !== undefined && !this.#cipher.usesNewestKey(kv.value);
  }

  /**
   * Re-encrypts values that are in plain text or encrypted with an older key. Returns the number of rewritten values.
   */
  async reencrypt(): Promise<number> {
    let rewrittenCount = 0;
    for (const prefix of this.#cipher?.prefixes ?? []) {
      let from = keyBytes(prefix);
      for (let more = true; more;) {
        const page = await this.store.range({ key: from, end: prefixEnd(prefix), limit: 100 });
        for (const kv of page.kvs) if (await this.#reencryptValue(kv)) rewrittenCount++;
        const last = page.kvs.at(-1);
        more = page.more && last !== undefined;
        if (last) from = Uint8Array.of(...last.key, 0);
      }
    }
    return rewrittenCount;
  }

  /**
   * Re-encrypts one value, and resolves to whether it was rewritten. A conflict with a concurrent write needs no retry,
   * because that write has already used the newest encryption key.
   */
  async #reencryptValue({ key, value, modRevision, lease }: KeyValue): Promise<boolean> {
    const storeKey = keyText(key);
    if (!this.#cipher || this.#cipher.usesNewestKey(value)) return false;
    const encrypted = this.#cipher.encrypt(storeKey, this.#decrypted(storeKey, value));
    const { succeeded } = await this.store.txn({
      compare: [{ key, target: "mod", result: "=", operand: modRevision }],
      success: [{ type: "put", key, value: encrypted, lease }],
      failure: [],
    });
    return succeeded;
  }

  #encode(key: string, object: ApiObject): Uint8Array {
    const value = encodeStored(object);
    return this.#cipher?.shouldEncrypt(key) ? this.#cipher.encrypt(key, value) : value;
  }

  #decrypted(key: string, value: Uint8Array): Uint8Array {
    if (value[0] !== encryptedValueVersion || !this.#cipher) return value;
    try {
      return this.#cipher.decrypt(key, value);
    } catch (cause) {
      throw new StoredValueError(`Cannot read ${key}: ${describeError(cause)}`, { cause });
    }
  }

  /** Caches an object that was just written, so that it does not have to be decoded. */
  #cacheWritten(key: string, written: ApiObject, modRevision: number, size: number): Entry {
    written.metadata.resourceVersion = String(modRevision);
    // Safe cast: the metadata that a StoredObject requires, such as name and uid, was set before the write.
    const entry: Entry = { key, object: deepFreeze(written as StoredObject), modRevision, size };
    this.#addToCache(entry);
    return entry;
  }

  #addToCache(entry: Entry): void {
    const cacheKey = storeName(entry.key);
    const cached = this.#cache.get(cacheKey);
    // Do not replace a cached revision with an older one. Older revisions come from watch history, or from listing at a
    // past revision.
    if (cached && cached.modRevision > entry.modRevision) return;
    this.#cache.delete(cacheKey);
    this.#cache.set(cacheKey, entry);
    if (this.#cache.size <= maxCachedObjects) return;
    for (const oldest of this.#cache.keys()) {
      this.#cache.delete(oldest);
      if (this.#cache.size <= maxCachedObjects - evictionBatchSize) break;
    }
  }

  /** Removes a deleted object from the cache. Called when a watch sees the deletion. */
  evictFromCache(deleted: KeyValue): void {
    const cacheKey = storeNameOf(deleted);
    const cached = this.#cache.get(cacheKey);
    if (cached && cached.modRevision < deleted.modRevision) this.#cache.delete(cacheKey);
  }
}

export function isStoreError(error: unknown, code: StoreError["code"]): boolean {
  return error instanceof StoreError && error.code === code;
}

/**
 * Builds the 503 for an unavailable store. It omits Retry-After, because that header makes kubectl and other clients
 * silently retry up to ten times, even for a write that may already have been applied.
 */
export function storeUnavailable(error: StoreError): StatusError {
  return new StatusError(503, "ServiceUnavailable", error.message, undefined, error);
}
