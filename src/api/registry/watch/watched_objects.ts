import type { ResourceName } from "../../../kinds/meta/status_error.ts";
import type { StoredObject } from "../object.ts";
import { collectionPrefix } from "../storage/keys.ts";
import type { ObjectStorage } from "../storage/object_storage.ts";
import type { Subscription, WatchHub } from "./hub.ts";

type Objects = Map<string, StoredObject>;
const none: ReadonlyMap<string, StoredObject> = new Map();

/**
 * Every object of a resource, kept at hand for what each write must look at (webhooks, quotas, limits). Read from the store at the
 * first use and followed from then on. It may lag behind another server's writes by a moment: a decision that may not rest on an
 * old state adds a condition to the write.
 */
export class WatchedObjects {
  readonly #storage: ObjectStorage;
  readonly #hub: WatchHub;
  readonly #prefix: string;
  /** By namespace ("" for what has none), then by name. */
  #objects: Map<string, Objects> | undefined;
  #loading: Promise<void> | undefined;
  #subscription: Subscription | undefined;
  /** Another number after each change: what is derived from the objects is good as long as it stays. */
  version = 0;

  constructor(storage: ObjectStorage, hub: WatchHub, resource: ResourceName) {
    this.#storage = storage;
    this.#hub = hub;
    this.#prefix = collectionPrefix(resource);
  }

  /** Nothing to wait for, mostly: then undefined, which costs a write nothing. */
  ready(): Promise<void> | undefined {
    if (this.#objects) return undefined;
    this.#loading ??= this.#load().finally(() => {
      this.#loading = undefined;
    });
    return this.#loading;
  }

  /** Those of one namespace, or of none for a resource of the cluster. Call `ready` before. */
  in(namespace = ""): ReadonlyMap<string, StoredObject> {
    return this.#objects?.get(namespace) ?? none;
  }

  async #load(): Promise<void> {
    this.#hub.open(this.#prefix);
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
  const present = objects.get(namespace);
  if (present) present.set(name, object);
  else objects.set(namespace, new Map([[name, object]]));
}
