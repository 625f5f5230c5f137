import type { ManagedFieldsEntry } from "../../kinds/meta/meta.ts";
import type { Message } from "../../kinds/schema.ts";
import { tryParseJson } from "../../lib/json/try_parse.ts";
import { isRecord } from "../../lib/record.ts";
import type { Fields } from "../registry/object.ts";
import { type Changes, changesOf } from "./changes.ts";
import { difference, emptySet, type FieldSet, isEmptySet, sortedSet, union } from "./field_set.ts";

/**
 * The maximum number of managedFields entries with the operation Update. If there are more, the oldest entries are
 * merged.
 */
const maxUpdateManagers = 10;
const mergedManagerName = "ancient-changes";

/** The identity of an entry in metadata.managedFields. */
export interface Manager {
  readonly manager: string;
  readonly operation: "Apply" | "Update";
  readonly apiVersion: string;
  readonly subresource: string | undefined;
}

/** A parsed managedFields entry: a field manager and the fields that it owns. */
export interface ManagerEntry extends Manager {
  readonly set: FieldSet;
  readonly time: string | undefined;
}

/** The served versions of a kind. Each managedFields entry refers to the fields of its own apiVersion. */
export interface Versions {
  /** Returns undefined if the version is not served. */
  schema(apiVersion: string): Message | undefined;
  /** Converts an object from its own apiVersion to the given one. */
  convert(object: Readonly<Fields>, apiVersion: string): Promise<Readonly<Fields>>;
}

export async function inVersion(
  versions: Versions,
  object: Readonly<Fields>,
  apiVersion: string,
): Promise<Readonly<Fields>> {
  return object.apiVersion === apiVersion ? object : versions.convert(object, apiVersion);
}

/** Identity fields and server-maintained fields, which have no owner. */
const identityFields: FieldSet = {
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

export function withoutIdentityFields(set: FieldSet): FieldSet {
  return difference(set, identityFields);
}

/**
 * Caches the field sets that have been validated. Revisions of an object share their sets, so each set is checked only
 * once.
 */
const validatedSets = new WeakSet<object>();

/** Parses metadata.managedFields. Returns undefined if any entry is invalid. */
export function parseManagedFields(entries: readonly ManagedFieldsEntry[] | undefined): ManagerEntry[] | undefined {
  const parsedEntries: ManagerEntry[] = [];
  for (const { manager = "", operation, apiVersion = "", subresource, fieldsType, fieldsV1, time } of entries ?? []) {
    if ((operation !== "Apply" && operation !== "Update") || apiVersion === "" || fieldsType !== "FieldsV1")
      return undefined;
    // Safe cast: `isFieldSet` checks the type on the next line.
    const set = (fieldsV1 ?? emptySet) as FieldSet;
    if (!validatedSets.has(set) && !isFieldSet(set)) return undefined;
    validatedSets.add(set);
    parsedEntries.push({ manager, operation, apiVersion, subresource: subresource || undefined, set, time });
  }
  return parsedEntries;
}

/** Whether the value is valid FieldsV1: a tree of objects with keys such as ".", `f:NAME` and `k:{...}`. */
function isFieldSet(value: unknown, depth = 0): value is FieldSet {
  if (!isRecord(value) || depth > 100) return false;
  for (const step of Object.keys(value)) {
    if (step !== "." && !/^[fkvi]:/.test(step)) return false;
    if (step.startsWith("k:") && !isJsonObject(step.slice(2))) return false;
    if (!isFieldSet(value[step], depth + 1)) return false;
  }
  return true;
}

function isJsonObject(text: string): boolean {
  return isRecord(tryParseJson(text));
}

/** Builds metadata.managedFields, sorted as in Kubernetes: Apply before Update, then oldest first. */
export function toManagedFields(entries: readonly ManagerEntry[]): ManagedFieldsEntry[] | undefined {
  if (entries.length === 0) return undefined;
  const sorted = [...entries].sort(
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
    // The set is shared between revisions of the object. Do not modify it, even though the cast makes it writable.
    fieldsV1: sortedSet(set) as NonNullable<ManagedFieldsEntry["fieldsV1"]>,
    ...(subresource === undefined ? {} : { subresource }),
  }));
}

function compareText(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

/**
 * Whether two entries belong to the same field manager. Update entries must also have the same apiVersion, but Apply
 * entries need not.
 */
export function isSameManager(a: Manager, b: Manager): boolean {
  return (
    a.manager === b.manager &&
    a.operation === b.operation &&
    a.subresource === b.subresource &&
    (a.operation === "Apply" || a.apiVersion === b.apiVersion)
  );
}

/**
 * A write's changes, computed separately for each apiVersion. A version that is no longer served has no key here, and
 * its managedFields entries are dropped.
 */
export type ChangesByVersion = ReadonlyMap<string, Changes>;

/**
 * Computes a write's changes for each apiVersion in managedFields. The caller has already computed them for the
 * request's own version, and passes that result as `requestChanges`: [apiVersion, changes].
 */
export async function changesByVersion(
  versions: Versions,
  before: Readonly<Fields>,
  after: Readonly<Fields>,
  requestChanges: readonly [string, Changes],
  entries: readonly ManagerEntry[],
): Promise<ChangesByVersion> {
  const changes = new Map<string, Changes>([requestChanges]);
  for (const { apiVersion } of entries) {
    const schema = changes.has(apiVersion) ? undefined : versions.schema(apiVersion);
    if (schema === undefined) continue;
    const convertedBefore = await inVersion(versions, before, apiVersion);
    changes.set(apiVersion, changesOf(schema, convertedBefore, await inVersion(versions, after, apiVersion)));
  }
  return changes;
}

/** Removes from the changes all fields that no field manager can own, such as the name and UID. */
export function ownableChanges({ changed, removed }: Changes): Changes {
  return { changed: withoutIdentityFields(changed), removed: withoutIdentityFields(removed) };
}

/**
 * Returns the managedFields entries after an update. The updater takes ownership of the fields that it changed, and
 * removed fields are dropped from all entries.
 */
export function entriesAfterUpdate(
  entries: readonly ManagerEntry[],
  changes: ChangesByVersion,
  updater: Manager,
  time: string,
): ManagerEntry[] {
  const { changed, removed } = changes.get(updater.apiVersion) ?? { changed: emptySet, removed: emptySet };
  const result: ManagerEntry[] = [];
  let updaterEntry: ManagerEntry | undefined;
  for (const entry of entries) {
    const versionChanges = changes.get(entry.apiVersion);
    if (versionChanges === undefined) continue;
    if (isSameManager(entry, updater)) {
      updaterEntry = entry;
      continue;
    }
    const set = difference(difference(entry.set, versionChanges.changed), versionChanges.removed);
    if (set === entry.set) result.push(entry);
    else if (!isEmptySet(set)) result.push({ ...entry, set });
  }
  // The updater's own entry is handled here instead of in the loop, to avoid a copy. The loop would subtract `changed`
  // from the set, only for this line to add it back. Without that subtraction, `union` returns the same set if the
  // updater already owns all changed fields.
  const set = union(updaterEntry ? difference(updaterEntry.set, removed) : emptySet, changed);
  if (!isEmptySet(set)) result.push({ ...updater, set, time: isEmptySet(changed) ? updaterEntry?.time : time });
  return limitUpdateEntries(result);
}

/** Merges the oldest Update entries into one per apiVersion, until the limit is met. */
function limitUpdateEntries(entries: ManagerEntry[]): ManagerEntry[] {
  const updates = entries.filter(({ operation }) => operation === "Update");
  if (updates.length <= maxUpdateManagers) return entries;
  updates.sort((a, b) => compareText(a.time ?? "", b.time ?? "") || compareText(a.manager, b.manager));
  const merged = new Map<string, ManagerEntry>();
  const replacedEntries = new Set<ManagerEntry>();
  for (const entry of updates) {
    if (updates.length - replacedEntries.size + merged.size <= maxUpdateManagers) break;
    const { apiVersion, time } = entry;
    const bucket = merged.get(apiVersion);
    const set = bucket ? union(bucket.set, entry.set) : entry.set;
    merged.set(apiVersion, {
      manager: mergedManagerName,
      operation: "Update",
      apiVersion,
      subresource: undefined,
      set,
      time,
    });
    replacedEntries.add(entry);
  }
  return [...entries.filter((entry) => !replacedEntries.has(entry)), ...merged.values()];
}
