import type { Clock } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import type { StoredObject } from "../object.ts";
import { collectionPrefix } from "../storage/keys.ts";
import type { ObjectStorage } from "../storage/object_storage.ts";
import type { Subscription, WatchHub } from "./hub.ts";

const retryMs = 500;

/** An in-memory view of objects, such as the RBAC index. Its methods are called synchronously for every change. */
export interface ObjectView {
  /**
   * Adds or updates an object. May throw if the object is unusable. The caller then treats the object as absent, so
   * that one bad object cannot stop the API server.
   */
  set(object: StoredObject): void;
  /** Removes an object. Must not throw. */
  remove(object: StoredObject): void;
}

export interface FollowOptions {
  readonly storage: ObjectStorage;
  readonly hub: WatchHub;
  readonly clock: Clock;
  readonly log: Log;
}

/**
 * Keeps an `ObjectView` in sync with the given resources in this server's store, like an informer. Authorization uses
 * such views, because it cannot wait for a store read.
 *
 * A write through this server is in the view by the time the client gets its response, because the store notifies
 * watchers first. A write through another server reaches the view when Raft has replicated it to this server.
 */
export class ObjectFollower {
  /** Resolves when the initial list is complete. */
  readonly loaded: Promise<void>;
  readonly #options: FollowOptions;
  readonly #view: ObjectView;
  readonly #subscriptions = new Set<Subscription>();
  #stopped = false;

  constructor(
    options: FollowOptions,
    resources: readonly { readonly group: string; readonly plural: string }[],
    view: ObjectView,
  ) {
    this.#options = options;
    this.#view = view;
    this.loaded = Promise.all(
      resources.map((resource) => this.#listAndWatch(collectionPrefix(resource), new Map())),
    ).then(() => undefined);
  }

  stop(): void {
    this.#stopped = true;
    for (const subscription of this.#subscriptions) subscription.cancel();
    this.#subscriptions.clear();
  }

  /**
   * Lists the objects under `prefix` and then watches them. Retries instead of throwing. `lastSeenObjects` has the last
   * state of each object that was passed to the view.
   */
  async #listAndWatch(prefix: string, lastSeenObjects: Map<string, StoredObject>): Promise<void> {
    const { storage, hub, clock, log } = this.#options;
    while (!this.#stopped)
      try {
        hub.startRetainingEvents(prefix);
        // A local read is enough, because the watch delivers later changes.
        const { entries, revision } = await storage.list(prefix, {
          serializable: true,
          onUnreadable: (key, error) => this.#logSkipped(key, error),
        });
        if (this.#stopped) return;
        const listedKeys = new Set(entries.map(({ key }) => key));
        for (const [key, object] of lastSeenObjects)
          if (!listedKeys.has(key)) {
            lastSeenObjects.delete(key);
            this.#view.remove(object);
          }
        for (const { key, object } of entries) {
          if (lastSeenObjects.get(key) === object) continue;
          this.#set(key, object, lastSeenObjects);
        }
        this.#watch(prefix, revision, lastSeenObjects);
        return;
      } catch (error) {
        log.debug("cannot read the objects used for access control; retrying", { prefix, error: describeError(error) });
        await new Promise<void>((resolve) => clock.schedule(retryMs, resolve));
      }
  }

  #set(key: string, object: StoredObject, lastSeenObjects: Map<string, StoredObject>): void {
    lastSeenObjects.set(key, object);
    try {
      this.#view.set(object);
    } catch (error) {
      this.#view.remove(object);
      this.#logSkipped(key, error);
    }
  }

  #logSkipped(key: string, error: unknown): void {
    this.#options.log.error("cannot decode an object used for access control; treating it as absent", {
      key,
      error: describeError(error),
    });
  }

  #watch(prefix: string, revision: number, lastSeenObjects: Map<string, StoredObject>): void {
    const subscription = this.#options.hub.subscribe(prefix, revision, {
      event: ({ type, key, object }) => {
        if (type === "put") this.#set(key, object, lastSeenObjects);
        else {
          lastSeenObjects.delete(key);
          this.#view.remove(object);
        }
      },
      ended: () => {
        this.#subscriptions.delete(subscription);
        // The last known state stays in effect until the relist, as in an informer.
        if (!this.#stopped)
          this.#options.clock.schedule(retryMs, () => void this.#listAndWatch(prefix, lastSeenObjects));
      },
    });
    this.#subscriptions.add(subscription);
  }
}
