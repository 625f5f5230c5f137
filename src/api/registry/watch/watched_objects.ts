import type { ResourceName } from "../../../kinds/meta/status_error.ts";
import type { StoredObject } from "../object.ts";
import { collectionPrefix } from "../storage/keys.ts";
import type { ObjectStorage } from "../storage/object_storage.ts";
import type { Subscription, WatchHub } from "./hub.ts";

type Objects = Map<string, StoredObject>;
const noObjects: ReadonlyMap<string, StoredObject> = new Map();

/**
 * An in-memory cache of all objects of one resource. Admission uses it for objects that are read on every write, such
 * as webhook configurations, quotas and LimitRanges. The cache is loaded on first use and then updated by a watch. The
 * cache can briefly lag behind another server's writes. A caller that requires fresh state must make its store
 * transaction conditional on the revision of the cached object.
 */
export class WatchedObjects {
  readonly #storage: ObjectStorage;
  readonly #hub: WatchHub;
  readonly #prefix: string;
  /** Keyed by namespace ("" if cluster-scoped), then by name. */
  #objects: Map<string, Objects> | undefined;
  #loading: Promise<void> | undefined;
  #subscription: Subscription | undefined;
  /** Incremented on each change, so that callers can cache values derived from the objects. */
  version = 0;

  constructor(storage: ObjectStorage, hub: WatchHub, resource: ResourceName) {
    this.#storage = storage;
    this.#hub = hub;
    this.#prefix = collectionPrefix(resource);
  }

  /**
   * Loads the cache. If it is already loaded, returns undefined instead of a promise, so that the caller can skip the
   * `await`.
   */
  ensureLoaded(): Promise<void> | undefined {
    if (this.#objects) return undefined;
    this.#loading ??= this.#load().finally(() => {
      this.#loading = undefined;
    });
    return this.#loading;
  }

  /**
   * Returns a namespace's objects by name. Without a namespace, returns the cluster-scoped objects. Call `ensureLoaded`
   * first.
   */
  byName(namespace = ""): ReadonlyMap<string, StoredObject> {
    return this.#objects?.get(namespace) ?? noObjects;
  }

  async #load(): Promise<void> {
    this.#hub.startRetainingEvents(this.#prefix);
    const { entries, revision } = await this.#storage.list(this.#prefix);
    const objects = new Map<string, Objects>();
    for (const { object } of entries) put(objects, object);
    this.#objects = objects;
    this.version++;
    this.#subscription = this.#hub.subscribe(this.#prefix, revision, {
      event: ({ type, object }) => {
        this.version++;
        if (type === "put") put(objects, object);
        else objects.get(object.metadata.namespace ?? "")?.delete(object.metadata.name);
      },
      ended: () => {
        this.#subscription?.cancel();
        this.#objects = undefined;
      },
    });
  }
}

function put(objects: Map<string, Objects>, object: StoredObject): void {
  const { namespace = "", name } = object.metadata;
  const namespaceObjects = objects.get(namespace);
  if (namespaceObjects) namespaceObjects.set(name, object);
  else objects.set(namespace, new Map([[name, object]]));
}
