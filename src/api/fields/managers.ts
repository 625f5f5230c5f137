import type { ManagedFieldsEntry } from "../../kinds/meta/meta.ts";
import type { Message } from "../../kinds/schema.ts";
import { isRecord } from "../../lib/record.ts";
import type { Fields } from "../registry/object.ts";
import { type Changes, changesOf } from "./changes.ts";
import { difference, emptySet, type FieldSet, isEmptySet, sortedSet, union } from "./field_set.ts";

/** Entries by updates that are kept apart; the oldest beyond them become one. */
const updateManagers = 10;
const ancient = "ancient-changes";

/** Who writes, as metadata.managedFields has it. */
export interface Manager {
  readonly manager: string;
  readonly operation: "Apply" | "Update";
  readonly apiVersion: string;
  readonly subresource: string | undefined;
}

export interface Owned extends Manager {
  readonly set: FieldSet;
  readonly time: string | undefined;
}

/** An object's kind at each version that is served: an entry of managedFields speaks of the fields of its own. */
export interface Versions {
  /** undefined: not served (any more). */
  schema(apiVersion: string): Message | undefined;
  /** An object, whose apiVersion says what it is, as another version has it. */
  convert(object: Readonly<Fields>, apiVersion: string): Promise<Readonly<Fields>>;
}

export async function inVersion(
  versions: Versions,
  object: Readonly<Fields>,
  apiVersion: string,
): Promise<Readonly<Fields>> {
  return object.apiVersion === apiVersion ? object : versions.convert(object, apiVersion);
}

/** Never an owner's: identity, and what the server keeps. */
const identity: FieldSet = {
  "f:apiVersion": {},
  "f:kind": {},
  "f:metadata": {
    ".": {},
    "f:name": {},
    "f:namespace": {},
    "f:creationTimestamp": {},
    "f:selfLink": {},
    "f:uid": {},
    "f:generation": {},
    "f:managedFields": {},
    "f:resourceVersion": {},
  },
};

export function withoutIdentity(set: FieldSet): FieldSet {
  return difference(set, identity);
}

/** Sets that were looked through, or that we made: revisions share them, and so are read once. */
const sound = new WeakSet<object>();

/** undefined: entries that cannot be read. */
export function readEntries(entries: readonly ManagedFieldsEntry[] | undefined): Owned[] | undefined {
  const read: Owned[] = [];
  for (const { manager = "", operation, apiVersion = "", subresource, fieldsType, fieldsV1, time } of entries ?? []) {
    if ((operation !== "Apply" && operation !== "Update") || apiVersion === "" || fieldsType !== "FieldsV1")
      return undefined;
    // A tree of objects, once isFieldSet has seen it.
    const set = (fieldsV1 ?? emptySet) as FieldSet;
    if (!sound.has(set) && !isFieldSet(set)) return undefined;
    sound.add(set);
    read.push({ manager, operation, apiVersion, subresource: subresource || undefined, set, time });
  }
  return read;
}

/** A tree of objects with steps that we know, and nothing else. */
function isFieldSet(value: unknown, depth = 0): value is FieldSet {
  if (!isRecord(value) || depth > 100) return false;
  for (const step of Object.keys(value)) {
    if (step !== "." && !/^[fkvi]:/.test(step)) return false;
    if (step.startsWith("k:") && !isJson(step.slice(2))) return false;
    if (!isFieldSet(value[step], depth + 1)) return false;
  }
  return true;
}

function isJson(text: string): boolean {
  try {
    return isRecord(JSON.parse(text));
  } catch {
    return false;
  }
}

/** In Kubernetes' order: appliers first, then the oldest. */
export function writeEntries(owned: readonly Owned[]): ManagedFieldsEntry[] | undefined {
  if (owned.length === 0) return undefined;
  const sorted = [...owned].sort(
    (a, b) =>
      compareText(a.operation, b.operation) ||
      compareText(a.time ?? "", b.time ?? "") ||
      compareText(a.manager, b.manager) ||
      compareText(a.apiVersion, b.apiVersion) ||
      compareText(a.subresource ?? "", b.subresource ?? ""),
  );
  return sorted.map(({ manager, operation, apiVersion, subresource, set, time }) => ({
    ...(manager === "" ? {} : { manager }),
    operation,
    apiVersion,
    ...(time === undefined ? {} : { time }),
    fieldsType: "FieldsV1",
    // Sets are shared between revisions and never changed; the entry's type cannot say so.
    fieldsV1: sortedSet(set) as NonNullable<ManagedFieldsEntry["fieldsV1"]>,
    ...(subresource === undefined ? {} : { subresource }),
  }));
}

function compareText(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

/** An applier is the same at every version of the API. */
export function isSameManager(a: Manager, b: Manager): boolean {
  return (
    a.manager === b.manager &&
    a.operation === b.operation &&
    a.subresource === b.subresource &&
    (a.operation === "Apply" || a.apiVersion === b.apiVersion)
  );
}

/** What a write did, as each version sees it. Entries of a version that is not in it are void. */
export type ChangesByVersion = ReadonlyMap<string, Changes>;

/** `own`: the changes at the version of the request, which are known. */
export async function changesByVersion(
  versions: Versions,
  before: Readonly<Fields>,
  after: Readonly<Fields>,
  own: readonly [string, Changes],
  owned: readonly Owned[],
): Promise<ChangesByVersion> {
  const changes = new Map<string, Changes>([own]);
  for (const { apiVersion } of owned) {
    const schema = changes.has(apiVersion) ? undefined : versions.schema(apiVersion);
    if (schema === undefined) continue;
    const was = await inVersion(versions, before, apiVersion);
    changes.set(apiVersion, changesOf(schema, was, await inVersion(versions, after, apiVersion)));
  }
  return changes;
}

/** What nobody can own is no change. */
export function ownable({ changed, removed }: Changes): Changes {
  return { changed: withoutIdentity(changed), removed: withoutIdentity(removed) };
}

/** Who owns what after an update: its manager what it changed, nobody what it took away. */
export function afterUpdate(owned: readonly Owned[], changes: ChangesByVersion, by: Manager, time: string): Owned[] {
  const { changed, removed } = changes.get(by.apiVersion) ?? { changed: emptySet, removed: emptySet };
  const result: Owned[] = [];
  let mine: Owned | undefined;
  for (const entry of owned) {
    const seen = changes.get(entry.apiVersion);
    if (seen === undefined) continue;
    if (isSameManager(entry, by)) {
      mine = entry;
      continue;
    }
    const set = difference(difference(entry.set, seen.changed), seen.removed);
    if (set === entry.set) result.push(entry);
    else if (!isEmptySet(set)) result.push({ ...entry, set });
  }
  // In this order a manager that changes again what it owns keeps the very same set.
  const set = union(mine ? difference(mine.set, removed) : emptySet, changed);
  if (!isEmptySet(set)) result.push({ ...by, set, time: isEmptySet(changed) ? mine?.time : time });
  return capped(result);
}

/** Merges the oldest updates of one version into one, until few enough are left. */
function capped(owned: Owned[]): Owned[] {
  const updates = owned.filter(({ operation }) => operation === "Update");
  if (updates.length <= updateManagers) return owned;
  updates.sort((a, b) => compareText(a.time ?? "", b.time ?? "") || compareText(a.manager, b.manager));
  const merged = new Map<string, Owned>();
  const gone = new Set<Owned>();
  for (const entry of updates) {
    if (updates.length - gone.size + merged.size <= updateManagers) break;
    const { apiVersion, time } = entry;
    const bucket = merged.get(apiVersion);
    const set = bucket ? union(bucket.set, entry.set) : entry.set;
    merged.set(apiVersion, { manager: ancient, operation: "Update", apiVersion, subresource: undefined, set, time });
    gone.add(entry);
  }
  return [...owned.filter((entry) => !gone.has(entry)), ...merged.values()];
}
