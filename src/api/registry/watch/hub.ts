import type { Clock } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { type Store, StoreError, type Watch, type WatchEvent } from "../../../store/store.ts";
import { deepFreeze, type StoredObject } from "../object.ts";
import { keyBytes, keyText, prefixEnd, storeNameOf } from "../storage/keys.ts";
import type { ObjectStorage } from "../storage/object_storage.ts";

/** A change to one object. For a deletion, `object` is its last state with the deletion's revision. */
export interface HubEvent {
  readonly type: "put" | "delete";
  readonly revision: number;
  readonly key: string;
  readonly object: StoredObject;
  readonly previous: StoredObject | undefined;
  /** The approximate memory that the event uses while it is queued, in bytes. */
  readonly size: number;
}

export interface HubListener {
  event(event: HubEvent): void;
  ended(reason: StoreError): void;
}

/** A listener's registration with the hub. */
export interface Subscription {
  /** Returns the revision up to which every change has been delivered. */
  revision(): number;
  cancel(): void;
}

const registryPrefix = "/registry/";
const maxRetainedEvents = 1_000;
const maxRetainedBytes = 8 << 20;
/**
 * Events are retained for at least this long, and at most twice as long. kube-apiserver's watch cache uses the same
 * duration.
 */
const retentionMs = 75_000;

/** The recent events and the listeners of one resource. */
interface Feed {
  /** All events after this revision are in `events`. */
  retainedAfterRevision: number;
  readonly events: HubEvent[];
  bytes: number;
  /**
   * The listeners. Each receives only the events after its `fromRevision`, which may be ahead of the hub's revision.
   */
  readonly listeners: Set<{ readonly listener: HubListener; readonly fromRevision: number }>;
}

/**
 * Serves all client watches from a single store watch, which starts with the first client. Each changed object is
 * decoded once, and only if its resource has been watched. Recent events of those resources are retained in memory for
 * clients that start at a recent revision. Clients that start at an older revision are served from the store's history.
 */
export class WatchHub {
  readonly #storage: ObjectStorage;
  readonly #store: Store;
  readonly #log: Log;
  readonly #feeds = new Map<string, Feed>();
  #watch: Watch | undefined;
  #revision = 0;
  readonly #revisionWaiters = new Set<{ readonly revision: number; resolve(): void }>();

  readonly #clock: Clock;
  #expiryTimer: ReturnType<Clock["schedule"]> | undefined;

  constructor(storage: ObjectStorage, log: Log, clock: Clock) {
    this.#clock = clock;
    this.#storage = storage;
    this.#store = storage.store;
    this.#log = log;
  }

  /** Starts retaining a resource's events. Call this before a list, so that no later event is missed. */
  startRetainingEvents(resourcePrefix: string): void {
    this.#getOrCreateFeed(resourcePrefix);
  }

  /**
   * Delivers every change under `resourcePrefix` ("/registry/core/pods/") after `fromRevision`, in order and without
   * gaps or duplicates. Retained events are delivered before this returns.
   */
  subscribe(resourcePrefix: string, fromRevision: number, listener: HubListener): Subscription {
    const feed = this.#getOrCreateFeed(resourcePrefix);
    if (fromRevision < feed.retainedAfterRevision)
      return this.#subscribeFromHistory(resourcePrefix, fromRevision, listener);
    for (const event of feed.events) if (event.revision > fromRevision) listener.event(event);
    const entry = { listener, fromRevision };
    feed.listeners.add(entry);
    return { revision: () => Math.max(this.#revision, fromRevision), cancel: () => feed.listeners.delete(entry) };
  }

  /** Resolves once every change up to `revision` was delivered, or every watch has ended. */
  waitForRevision(revision: number): Promise<void> {
    if (this.#watch === undefined || this.#revision >= revision) return Promise.resolve();
    return new Promise((resolve) => {
      this.#revisionWaiters.add({ revision, resolve });
      // Request a progress notification, because a write outside the watched key range produces no event.
      this.#watch?.requestProgress();
    });
  }

  #advance(revision: number): void {
    this.#revision = Math.max(this.#revision, revision);
    for (const waiter of this.#revisionWaiters)
      if (waiter.revision <= revision) {
        this.#revisionWaiters.delete(waiter);
        waiter.resolve();
      }
  }

  /** Ends every watch, so that clients reconnect. */
  close(): void {
    this.#endAllWatches(new StoreError("Unavailable", "the server is shutting down"));
  }

  #getOrCreateFeed(resourcePrefix: string): Feed {
    this.#start();
    let feed = this.#feeds.get(resourcePrefix);
    if (feed === undefined) {
      feed = { retainedAfterRevision: this.#revision, events: [], bytes: 0, listeners: new Set() };
      this.#feeds.set(resourcePrefix, feed);
    }
    return feed;
  }

  #start(): void {
    if (this.#watch) return;
    this.#revision = this.#store.status().revision;
    const request = {
      key: keyBytes(registryPrefix),
      end: prefixEnd(registryPrefix),
      startRevision: this.#revision + 1,
      previous: true,
    };
    this.#watch = this.#store.watch(request, {
      events: (revision, events) => {
        this.#deliver(revision, events);
        this.#advance(revision);
      },
      progress: (revision) => this.#advance(revision),
      ended: (reason) => {
        this.#log.warn("the store closed the shared watch that serves all client watches", { reason: reason.message });
        this.#endAllWatches(reason);
      },
    });
  }

  #endAllWatches(reason: StoreError): void {
    this.#watch?.cancel();
    this.#watch = undefined;
    this.#expiryTimer?.cancel();
    this.#expiryTimer = undefined;
    const feeds = [...this.#feeds.values()];
    this.#feeds.clear();
    for (const feed of feeds) for (const { listener } of feed.listeners) listener.ended(reason);
    this.#advance(Number.POSITIVE_INFINITY);
    this.#revision = 0;
  }

  #deliver(revision: number, events: readonly WatchEvent[]): void {
    this.#revision = revision;
    for (const storeEvent of events) {
      const feed = this.#feeds.get(resourcePrefixOf(storeNameOf(storeEvent.kv)));
      if (feed === undefined) {
        // No client watches this resource, but a deleted object must still be evicted from the cache of decoded
        // objects. Some deletions are seen only here: for example, the store deletes expired Events without an API
        // request.
        if (storeEvent.type === "delete") this.#storage.evictFromCache(storeEvent.kv);
        continue;
      }
      const event = this.#decode(storeEvent);
      if (event === undefined) continue;
      feed.events.push(event);
      feed.bytes += event.size;
      while (feed.events.length > maxRetainedEvents || (feed.bytes > maxRetainedBytes && feed.events.length > 1)) {
        const oldest = feed.events.shift();
        if (oldest === undefined) break;
        feed.bytes -= oldest.size;
        feed.retainedAfterRevision = oldest.revision;
      }
      this.#scheduleExpiry();
      for (const { listener, fromRevision } of feed.listeners) if (event.revision > fromRevision) listener.event(event);
    }
  }

  /**
   * Schedules the removal of the currently retained events. Otherwise, a burst of changes would stay in memory until
   * the next burst replaced it.
   */
  #scheduleExpiry(): void {
    if (this.#expiryTimer !== undefined) return;
    const revision = this.#revision;
    this.#expiryTimer = this.#clock.schedule(retentionMs, () => {
      this.#expiryTimer = undefined;
      for (const feed of this.#feeds.values()) {
        const count = feed.events.findLastIndex((event) => event.revision <= revision) + 1;
        for (const expired of feed.events.splice(0, count)) {
          feed.bytes -= expired.size;
          feed.retainedAfterRevision = expired.revision;
        }
        if (feed.events.length > 0) this.#scheduleExpiry();
      }
    });
  }

  #decode({ type, kv, previous }: WatchEvent): HubEvent | undefined {
    const key = keyText(kv.key);
    try {
      const before = previous && this.#storage.entryOf(previous).object;
      if (type === "put") {
        const { object, size } = this.#storage.entryOf(kv);
        return { type, revision: kv.modRevision, key, object, previous: before, size };
      }
      this.#storage.evictFromCache(kv);
      // The object was created and deleted in one revision, so no client has seen it.
      if (before === undefined) return undefined;
      const object = atRevision(before, kv.modRevision);
      return { type, revision: kv.modRevision, key, object, previous: before, size: previous?.value.length ?? 0 };
    } catch (error) {
      this.#log.error("cannot deliver a change to watchers", { key, error: describeError(error) });
      return undefined;
    }
  }

  #subscribeFromHistory(prefix: string, fromRevision: number, listener: HubListener): Subscription {
    let deliveredRevision = fromRevision;
    const request = { key: keyBytes(prefix), end: prefixEnd(prefix), startRevision: fromRevision + 1, previous: true };
    const watch = this.#store.watch(request, {
      events: (revision, events) => {
        for (const storeEvent of events) {
          const event = this.#decode(storeEvent);
          if (event) listener.event(event);
        }
        deliveredRevision = revision;
      },
      ended: (reason) => listener.ended(reason),
    });
    return { revision: () => deliveredRevision, cancel: () => watch.cancel() };
  }
}

/** Maps "/registry/core/pods/default/web" to "/registry/core/pods/". */
function resourcePrefixOf(key: string): string {
  let slashes = 0;
  for (let at = 0; at < key.length; at++) if (key[at] === "/" && ++slashes === 4) return key.slice(0, at + 1);
  return key;
}

/** Returns a copy of the object with `revision` as its resourceVersion. */
export function atRevision(object: StoredObject, revision: number): StoredObject {
  return deepFreeze({ ...object, metadata: { ...object.metadata, resourceVersion: String(revision) } });
}
