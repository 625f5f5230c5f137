import type { AnyKind, Converted } from "../../kinds/kind.ts";
import { type ApiObject, deepFreeze, type Fields, type StoredObject } from "./object.ts";
import type { Entry } from "./storage/object_storage.ts";
import type { HubEvent } from "./watch/hub.ts";

/** What is there at once where nobody else has to be asked. */
export type MaybePromise<T> = T | Promise<T>;

/** By kind: a definition that changes makes new kinds, and so begins anew. */
const known = new WeakMap<AnyKind, WeakMap<StoredObject, MaybePromise<StoredObject>>>();

/**
 * Objects as they are stored, in the version of `kind`. Each is converted once and then shared, as the stored one is. Of a kind
 * that has but one version they come back as they are.
 */
export function converted(kind: AnyKind, objects: readonly StoredObject[]): MaybePromise<readonly StoredObject[]> {
  if (kind.versions === undefined) return objects;
  const made = known.get(kind) ?? new WeakMap<StoredObject, MaybePromise<StoredObject>>();
  known.set(kind, made);
  const missing = objects.filter((object) => !made.has(object));
  if (missing.length > 0) {
    const results = kind.versions.convert(missing, kind.apiVersion);
    for (const [index, object] of missing.entries()) {
      if (!(results instanceof Promise)) {
        made.set(object, adopted(results, index));
        continue;
      }
      const result = results.then((all) => adopted(all, index));
      made.set(object, result);
      result.then(
        (value) => made.set(object, value),
        // Who waits for it hears of the error; the next one asks again.
        () => made.delete(object),
      );
    }
  }
  const found: StoredObject[] = [];
  const all = objects.map((object) => made.get(object) ?? object);
  for (const object of all) {
    if (object instanceof Promise) return Promise.all(all);
    found.push(object);
  }
  return found;
}

function adopted(results: Converted, index: number): StoredObject {
  const result = results[index];
  if (result === undefined)
    throw new Error(`a conversion returned ${results.length} objects, expected at least ${index + 1}`);
  // Made of a stored object, whose identity a conversion keeps.
  return deepFreeze(result as StoredObject);
}

/** What is to be written of `object`, which is the caller's own and goes into the result. */
export async function storedForm(kind: AnyKind, object: ApiObject): Promise<ApiObject> {
  if (kind.versions === undefined) return object;
  const [result] = await kind.versions.convert([object], kind.versions.storedVersion);
  if (result === undefined) throw new Error("a conversion returned no object");
  // The top and metadata are made our own, because they get the resourceVersion; nobody changes the rest any more.
  return { ...result, metadata: { ...result.metadata } } as ApiObject;
}

/** Any object of the resource, in another version than that of `kind`: what an entry of managedFields speaks of. */
export async function inVersionOf(
  kind: AnyKind,
  object: Readonly<Fields>,
  apiVersion: string,
): Promise<Readonly<Fields>> {
  const [result] = (await kind.versions?.convert([object], apiVersion)) ?? [object];
  if (result === undefined) throw new Error("a conversion returned no object");
  return Object(result);
}

/** Entries of the store, their objects in the version of `kind`. */
export async function convertedEntries(kind: AnyKind, entries: readonly Entry[]): Promise<readonly Entry[]> {
  const { versions } = kind;
  if (versions === undefined) return entries;
  const stored = entries.map(({ object }) => object);
  const objects = await converted(kind, stored);
  return entries.map((entry, index) => ({
    ...entry,
    object: objects[index] ?? entry.object,
    outdated: entry.object.apiVersion !== versions.storedVersion,
  }));
}

export async function convertedEntry(kind: AnyKind, entry: Entry): Promise<Entry> {
  return (await convertedEntries(kind, [entry]))[0] ?? entry;
}

interface EventListener {
  event(event: HubEvent): void;
  failed(error: unknown): void;
}

/** Passes events on in the version of `kind`, in their order also where a conversion takes time. */
export class ConvertedEvents {
  readonly #kind: AnyKind;
  readonly #listener: EventListener;
  /** Events that wait to be converted, or for one before them. */
  readonly #waiting: { readonly revision: number; readonly event: Promise<HubEvent> }[] = [];

  constructor(kind: AnyKind, listener: EventListener) {
    this.#kind = kind;
    this.#listener = listener;
  }

  event(event: HubEvent): void {
    const { object, previous, revision } = event;
    let both: MaybePromise<readonly StoredObject[]>;
    try {
      both = converted(this.#kind, previous === undefined ? [object] : [object, previous]);
    } catch (error) {
      // Others are fed by the same call.
      this.#listener.failed(error);
      return;
    }
    if (!(both instanceof Promise) && this.#waiting.length === 0) {
      this.#listener.event(inVersion(event, both));
      return;
    }
    const later = Promise.resolve(both).then((all) => inVersion(event, all));
    // Its error is met when its turn comes.
    later.catch(() => undefined);
    this.#waiting.push({ revision, event: later });
    if (this.#waiting.length === 1) this.#passOn().catch((error: unknown) => this.#listener.failed(error));
  }

  /** So many events wait to be converted. */
  get waiting(): number {
    return this.#waiting.length;
  }

  /** How far everything was passed on, when `delivered` is how far it came here. */
  revision(delivered: number): number {
    const first = this.#waiting[0];
    return first === undefined ? delivered : Math.min(delivered, first.revision - 1);
  }

  async #passOn(): Promise<void> {
    for (let first = this.#waiting[0]; first !== undefined; first = this.#waiting[0]) {
      this.#listener.event(await first.event);
      this.#waiting.shift();
    }
  }
}

function inVersion(event: HubEvent, [object = event.object, previous]: readonly StoredObject[]): HubEvent {
  return { ...event, object, previous };
}
