import type { AnyKind, ConvertedObjects } from "../../kinds/kind.ts";
import { type ApiObject, deepFreeze, type Fields, type StoredObject } from "./object.ts";
import type { Entry } from "./storage/object_storage.ts";
import type { HubEvent } from "./watch/hub.ts";

/** A result that is synchronous unless it requires a webhook call. */
export type MaybePromise<T> = T | Promise<T>;

/**
 * Cached conversions, by kind. When a CRD changes, its kind objects are replaced, which invalidates their cache
 * entries.
 */
const conversions = new WeakMap<AnyKind, WeakMap<StoredObject, MaybePromise<StoredObject>>>();

/**
 * Converts stored objects to the version of `kind`. Each object is converted once, and the result is shared. If the
 * kind has only one version, the objects are returned unchanged.
 */
export function convertObjects(kind: AnyKind, objects: readonly StoredObject[]): MaybePromise<readonly StoredObject[]> {
  if (kind.versions === undefined) return objects;
  const cache = conversions.get(kind) ?? new WeakMap<StoredObject, MaybePromise<StoredObject>>();
  conversions.set(kind, cache);
  const uncachedObjects = objects.filter((object) => !cache.has(object));
  if (uncachedObjects.length > 0) {
    const results = kind.versions.convert(uncachedObjects, kind.apiVersion);
    for (const [index, object] of uncachedObjects.entries()) {
      if (!(results instanceof Promise)) {
        cache.set(object, frozenResultAt(results, index));
        continue;
      }
      const result = results.then((all) => frozenResultAt(all, index));
      cache.set(object, result);
      result.then(
        (value) => cache.set(object, value),
        // Current callers receive the error, and the next call retries.
        () => cache.delete(object),
      );
    }
  }
  const resolvedObjects: StoredObject[] = [];
  const all = objects.map((object) => cache.get(object) ?? object);
  for (const object of all) {
    if (object instanceof Promise) return Promise.all(all);
    resolvedObjects.push(object);
  }
  return resolvedObjects;
}

function frozenResultAt(results: ConvertedObjects, index: number): StoredObject {
  const result = results[index];
  if (result === undefined)
    throw new Error(`a conversion returned ${results.length} objects, expected at least ${index + 1}`);
  // Safe cast: a conversion preserves the metadata that a StoredObject requires.
  return deepFreeze(result as StoredObject);
}

/** Converts `object` to the storage version. The result may share values with `object`. */
export async function convertToStorageVersion(kind: AnyKind, object: ApiObject): Promise<ApiObject> {
  if (kind.versions === undefined) return object;
  const [result] = await kind.versions.convert([object], kind.versions.storedVersion);
  if (result === undefined) throw new Error("a conversion returned no object");
  // Copy the top level and metadata, because the write sets the resourceVersion. Nothing else is modified.
  return { ...result, metadata: { ...result.metadata } } as ApiObject;
}

/** Converts an object to any version of its resource, such as the version of a managedFields entry. */
export async function convertToVersion(
  kind: AnyKind,
  object: Readonly<Fields>,
  apiVersion: string,
): Promise<Readonly<Fields>> {
  const [result] = (await kind.versions?.convert([object], apiVersion)) ?? [object];
  if (result === undefined) throw new Error("a conversion returned no object");
  return Object(result);
}

/** Converts the objects of store entries to the version of `kind`. */
export async function convertEntries(kind: AnyKind, entries: readonly Entry[]): Promise<readonly Entry[]> {
  const { versions } = kind;
  if (versions === undefined) return entries;
  const stored = entries.map(({ object }) => object);
  const objects = await convertObjects(kind, stored);
  return entries.map((entry, index) => ({
    ...entry,
    object: objects[index] ?? entry.object,
    hasOldStorageVersion: entry.object.apiVersion !== versions.storedVersion,
  }));
}

export async function convertEntry(kind: AnyKind, entry: Entry): Promise<Entry> {
  return (await convertEntries(kind, [entry]))[0] ?? entry;
}

interface EventListener {
  event(event: HubEvent): void;
  onError(error: unknown): void;
}

/** Converts events to the version of `kind`, and preserves their order if conversion is asynchronous. */
export class EventConverter {
  readonly #kind: AnyKind;
  readonly #listener: EventListener;
  /** Events that are waiting for their own conversion or for an earlier event. */
  readonly #queue: { readonly revision: number; readonly event: Promise<HubEvent> }[] = [];

  constructor(kind: AnyKind, listener: EventListener) {
    this.#kind = kind;
    this.#listener = listener;
  }

  push(event: HubEvent): void {
    const { object, previous, revision } = event;
    let objectAndPrevious: MaybePromise<readonly StoredObject[]>;
    try {
      objectAndPrevious = convertObjects(this.#kind, previous === undefined ? [object] : [object, previous]);
    } catch (error) {
      // Do not throw, because the caller also delivers to other watches.
      this.#listener.onError(error);
      return;
    }
    if (!(objectAndPrevious instanceof Promise) && this.#queue.length === 0) {
      this.#listener.event(withConvertedObjects(event, objectAndPrevious));
      return;
    }
    const pendingEvent = Promise.resolve(objectAndPrevious).then((all) => withConvertedObjects(event, all));
    // The error is handled when this event reaches the head of the queue.
    pendingEvent.catch(() => undefined);
    this.#queue.push({ revision, event: pendingEvent });
    if (this.#queue.length === 1) this.#forward().catch((error: unknown) => this.#listener.onError(error));
  }

  /** The number of queued events. */
  get queuedCount(): number {
    return this.#queue.length;
  }

  /**
   * Returns the revision up to which all events have been converted and forwarded. The result is at most
   * `receivedRevision`, the latest revision that the caller has received.
   */
  forwardedRevision(receivedRevision: number): number {
    const first = this.#queue[0];
    return first === undefined ? receivedRevision : Math.min(receivedRevision, first.revision - 1);
  }

  async #forward(): Promise<void> {
    for (let first = this.#queue[0]; first !== undefined; first = this.#queue[0]) {
      this.#listener.event(await first.event);
      this.#queue.shift();
    }
  }
}

function withConvertedObjects(event: HubEvent, [object = event.object, previous]: readonly StoredObject[]): HubEvent {
  return { ...event, object, previous };
}
