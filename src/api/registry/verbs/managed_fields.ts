import { rfc3339 } from "../../../env/clock.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import type { ManagedFieldsEntry } from "../../../kinds/meta/meta.ts";
import { changesOf } from "../../fields/changes.ts";
import { difference, emptySet, type FieldSet, isEmptySet, setOf } from "../../fields/field_set.ts";
import {
  changesByVersion,
  entriesAfterUpdate,
  type Manager,
  type ManagerEntry,
  ownableChanges,
  parseManagedFields,
  toManagedFields,
  type Versions,
} from "../../fields/managers.ts";
import { zeroObject } from "../../fields/zero_object.ts";
import { type ApiObject, equalJson, type Fields, type StoredObject } from "../object.ts";
import type { Registry } from "../registry.ts";
import { statusMetadataRule } from "../subresources/status_metadata.ts";
import { convertToVersion } from "../versions.ts";

/** The client that makes a write, as metadata.managedFields identifies it. */
export interface FieldManager {
  readonly name: string;
  readonly subresource: string | undefined;
}

type ManagedFields = ApiObject["metadata"]["managedFields"];

export const statusField: FieldSet = setOf("f:status");

/** Returns functions that look up the kind's schema for any API version, and convert an object to that version. */
export function versionsOf({ kinds }: Pick<Registry, "kinds">, kind: AnyKind): Versions {
  return {
    schema: (apiVersion) => (apiVersion === kind.apiVersion ? kind : kinds.byKind(apiVersion, kind.kind))?.schema,
    convert: (object, apiVersion) => convertToVersion(kind, object, apiVersion),
  };
}

function updaterOf(kind: AnyKind, { name, subresource }: FieldManager): Manager {
  return { manager: name, operation: "Update", apiVersion: kind.apiVersion, subresource };
}

/** The managedFields of a new object. The creator owns all fields, including defaults. */
export function initialManagedFields(
  kind: AnyKind,
  object: ApiObject,
  writer: FieldManager,
  nowMs: number,
): ManagedFields {
  const ignored = kind.status ? statusField : emptySet;
  return toManagedFields(creatorEntries(kind, object, updaterOf(kind, writer), ignored, rfc3339(nowMs)));
}

/**
 * Returns entries in which `writer` owns all fields of the object, except for the `ignored` fields and their
 * descendants.
 */
export function creatorEntries(
  kind: AnyKind,
  object: Readonly<Fields>,
  writer: Manager,
  ignored: FieldSet,
  time: string,
): ManagerEntry[] {
  const { changed } = ownableChanges(changesOf(kind.schema, zeroObject(kind.schema), object));
  const set = difference(changed, ignored, { deep: true });
  return isEmptySet(set) ? [] : [{ ...writer, set, time }];
}

/**
 * Returns the managedFields of an updated object. `requested` has the entries that the client sent. Valid entries
 * replace the stored ones, and `[]` or `[{}]` clears them. If an object has no managedFields, its fields are not
 * tracked until the next server-side apply.
 *
 * Unchanged entries and field sets are reused, so a repeated update such as a heartbeat costs only a comparison and a
 * new timestamp.
 */
export async function managedFieldsAfterUpdate(
  registry: Registry,
  kind: AnyKind,
  {
    old,
    desired,
    requested,
  }: { readonly old: StoredObject; readonly desired: ApiObject; readonly requested: ManagedFields },
  writer: FieldManager,
): Promise<ManagedFields> {
  const storedEntries = managedFieldsOf(old);
  const clientEditedEntries =
    requested !== undefined && writer.subresource === undefined && !equalJson(requested, storedEntries);
  if (clientEditedEntries && isReset(requested)) return undefined;
  const sentEntries = clientEditedEntries ? (parseManagedFields(requested) ?? []) : [];
  const entries = sentEntries.length > 0 ? sentEntries : (parseManagedFields(storedEntries) ?? []);
  if (entries.length === 0) return undefined;

  const manager = updaterOf(kind, writer);
  // For a status update, compare only status and metadata, because nothing else can change. This shortcut matters,
  // because most updates are status updates.
  const isStatus = writer.subresource === "status";
  const unownedFields = Object.fromEntries(statusMetadataRule(kind).unownedFields.map((field) => [field, undefined]));
  const comparedPart = (object: ApiObject | StoredObject): Readonly<Fields> =>
    isStatus ? { metadata: { ...object.metadata, ...unownedFields }, status: object.status } : object;
  const changes = ownableChanges(changesOf(kind.schema, comparedPart(old), comparedPart(desired)));
  if (isEmptySet(changes.changed) && isEmptySet(changes.removed))
    return clientEditedEntries ? toManagedFields(entries) : storedEntries;
  const changesInRequestVersion = [kind.apiVersion, changes] as const;
  const allChanges = await changesByVersion(versionsOf(registry, kind), old, desired, changesInRequestVersion, entries);
  return toManagedFields(entriesAfterUpdate(entries, allChanges, manager, rfc3339(registry.clock.now())));
}

function isReset(entries: readonly ManagedFieldsEntry[]): boolean {
  const [first] = entries;
  return first === undefined || (entries.length === 1 && Object.keys(first).length === 0);
}

export function managedFieldsOf(object: StoredObject): ManagedFields {
  // The cast drops `readonly`. The entries are still shared with the stored object and must not be modified.
  return object.metadata.managedFields as ManagedFields;
}

/** Whether the update is a no-op. New timestamps in managedFields do not count as a change. */
export function isUnchanged(desired: ApiObject, old: StoredObject): boolean {
  const newEntries = desired.metadata.managedFields;
  const oldEntries = managedFieldsOf(old);
  if (newEntries !== oldEntries && !equalJson(newEntries?.map(withoutTime), oldEntries?.map(withoutTime))) return false;
  return equalJson({ ...desired, metadata: { ...desired.metadata, managedFields: oldEntries } }, old);
}

function withoutTime(entry: ManagedFieldsEntry): ManagedFieldsEntry {
  return { ...entry, time: undefined };
}
