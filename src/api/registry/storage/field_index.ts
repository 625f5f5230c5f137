import { type AnyKind, isPrimaryVersion } from "../../../kinds/kind.ts";
import type { StoredObject } from "../object.ts";
import type { Subscription, WatchHub } from "../watch/hub.ts";
import { collectionPrefix, keyBytes } from "./keys.ts";
import type { Entry, ObjectStorage, Page } from "./object_storage.ts";

/**
 * The fields that can be indexed, keyed by "PLURAL.GROUP". Kubelets and `kubectl describe` often use these fields in
 * selectors. If a selector uses several of these fields, the first one listed here is used.
 */
const indexedFields: Readonly<Record<string, readonly string[]>> = {
  "pods.": ["spec.nodeName"],
  "events.": ["involvedObject.uid", "involvedObject.name"],
};
/** Below this number of objects, a scan is as fast as maintaining an index. */
const minIndexedObjects = 1000;

/** An indexable field and the value that the selector requires. */
export type IndexedTerm = { readonly field: string; readonly value: string };

export function indexedTermOf(
  kind: AnyKind,
  requiredValue: (field: string) => string | undefined,
): IndexedTerm | undefined {
  for (const field of indexedFields[`${kind.plural}.${kind.group}`] ?? []) {
    const value = requiredValue(field);
    if (value !== undefined) return { field, value };
  }
  return undefined;
}

/**
 * Indexes large collections by a field, so that a node's pods or an object's events can be listed without a scan. An
 * index is created after a list request has scanned many objects. A watch keeps the index up to date, and the index is
 * dropped if that watch ends. Indexed objects are shared with the storage cache. Lookups are as fresh as a read from
 * the store.
 */
export class FieldIndexes {
  readonly #storage: ObjectStorage;
  readonly #hub: WatchHub;
  readonly #indexes = new Map<string, FieldIndex>();

  constructor(storage: ObjectStorage, hub: WatchHub) {
    this.#storage = storage;
    this.#hub = hub;
  }

  /** Returns all objects that have the field value, sorted by store key. Returns undefined if there is no index. */
  async find(kind: AnyKind, { field, value }: IndexedTerm): Promise<Pick<Page, "entries" | "revision"> | undefined> {
    const prefix = collectionPrefix(kind);
    if (!this.#indexes.has(prefix + field)) return undefined;
    // Read the store's current revision and wait for the index to reach it, so that the result includes every write
    // that was acknowledged before this call.
    const { revision } = await this.#storage.store.range({ key: keyBytes(prefix), countOnly: true });
    await this.#hub.waitForRevision(revision);
    return this.#indexes.get(prefix + field)?.find(value);
  }

  /**
   * Called after a list request had to scan objects because there was no index. Creates the index if `scannedCount` is
   * large enough.
   */
  async recordScan(kind: AnyKind, { field }: IndexedTerm, scannedCount: number): Promise<void> {
    const prefix = collectionPrefix(kind);
    const getter = kind.selectableFields?.[field];
    if (
      scannedCount < minIndexedObjects ||
      getter === undefined ||
      !isPrimaryVersion(kind) ||
      this.#indexes.has(prefix + field)
    )
      return;
    this.#hub.startRetainingEvents(prefix);
    const { entries, revision } = await this.#storage.list(prefix);
    if (this.#indexes.has(prefix + field)) return;
    const index = new FieldIndex((object) => getter(object), entries);
    this.#indexes.set(prefix + field, index);
    index.subscription = this.#hub.subscribe(prefix, revision, {
      event: ({ type, key, object, previous, revision: modRevision, size }) => {
        if (previous) index.remove(key, previous);
        if (type === "put") index.add({ key, object, modRevision, size });
      },
      ended: () => this.#indexes.delete(prefix + field),
    });
  }
}

class FieldIndex {
  subscription: Subscription | undefined;
  readonly #valueOf: (object: StoredObject) => string;
  readonly #entries = new Map<string, Map<string, Entry>>();

  constructor(getter: (object: StoredObject) => string, entries: readonly Entry[]) {
    this.#valueOf = getter;
    for (const entry of entries) this.add(entry);
  }

  add(entry: Entry): void {
    const value = this.#valueOf(entry.object);
    const entries = this.#entries.get(value) ?? new Map<string, Entry>();
    this.#entries.set(value, entries.set(entry.key, entry));
  }

  remove(key: string, previous: StoredObject): void {
    const value = this.#valueOf(previous);
    const entries = this.#entries.get(value);
    entries?.delete(key);
    if (entries?.size === 0) this.#entries.delete(value);
  }

  find(value: string): Pick<Page, "entries" | "revision"> | undefined {
    if (this.subscription === undefined) return undefined;
    const entries = [...(this.#entries.get(value)?.values() ?? [])];
    entries.sort((a, b) => (a.key < b.key ? -1 : 1));
    return { entries, revision: this.subscription.revision() };
  }
}
