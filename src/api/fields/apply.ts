import { equalJson, type Fields } from "../registry/object.ts";
import { changesOf } from "./changes.ts";
import { fieldsOf, merged, withNamedFields, withoutFields } from "./configuration.ts";
import { difference, emptySet, type FieldSet, intersection, isEmptySet, union } from "./field_set.ts";
import {
  changesByVersion,
  inVersion,
  isSameManager,
  type Manager,
  type Owned,
  type Versions,
  withoutIdentity,
} from "./managers.ts";

/** The configuration changes fields that other managers own. */
export class ApplyConflict extends Error {
  override readonly name = "ApplyConflict";
  readonly conflicts: readonly Owned[];

  constructor(conflicts: readonly Owned[]) {
    super("the configuration conflicts with fields owned by other managers");
    this.conflicts = conflicts;
  }
}

export interface ApplyRequest {
  readonly versions: Versions;
  readonly by: Manager;
  readonly config: Readonly<Fields>;
  readonly force: boolean;
  /** The fields that this request cannot change: status, or everything except status. */
  readonly ignored: FieldSet;
  readonly time: string;
}

/**
 * Server-side apply, as in KEP-555 and structured-merge-diff. Merges the configuration into the object. Fields that the
 * applier set before and now omits are removed, unless another manager owns them. Throws ApplyConflict or
 * ConfigurationError.
 */
export async function serverSideApply(
  { versions, by, config, force, ignored, time }: ApplyRequest,
  /** The current object, in the version of the request. */
  live: Readonly<Fields>,
  owned: readonly Owned[],
): Promise<{ readonly object: Readonly<Fields>; readonly owned: readonly Owned[] }> {
  const schema = versions.schema(by.apiVersion);
  if (schema === undefined) throw new Error(`no kind is registered for version ${by.apiVersion}`);
  const last = owned.find((entry) => isSameManager(entry, by));
  const others = owned.filter((entry) => entry !== last);
  const mine: Owned = { ...by, set: difference(fieldsOf(schema, config), ignored, true), time: last?.time };
  const all = merged(schema, live, config);
  const object = last && !isEmptySet(last.set) ? await pruned(versions, all, [...others, mine], last, by) : all;

  const own = changesOf(schema, live, object);
  const changes = await changesByVersion(versions, live, object, [by.apiVersion, own], others);
  const conflicts: Owned[] = [];
  const result: Owned[] = [];
  for (const entry of others) {
    const seen = changes.get(entry.apiVersion);
    if (seen === undefined) continue;
    const wanted = intersection(entry.set, difference(seen.changed, ignored, true));
    if (!isEmptySet(wanted)) conflicts.push({ ...entry, set: wanted });
    const set = difference(difference(entry.set, wanted), seen.removed);
    if (!isEmptySet(set)) result.push(set === entry.set ? entry : { ...entry, set });
  }
  if (!force && conflicts.length > 0) throw new ApplyConflict(conflicts);

  const set = withoutIdentity(mine.set);
  const isNoChange = equalJson(object, live);
  if (!isEmptySet(set)) {
    const same = last !== undefined && isNoChange && equalJson(last.set, set) && last.apiVersion === by.apiVersion;
    result.push(same ? last : { ...mine, set, time: isNoChange ? (last?.time ?? time) : time });
  }
  return { object, owned: result };
}

/** Removes the fields that only this applier owned and that its new configuration omits. */
async function pruned(
  versions: Versions,
  all: Readonly<Fields>,
  owned: readonly Owned[],
  last: Owned,
  by: Manager,
): Promise<Readonly<Fields>> {
  const schema = versions.schema(last.apiVersion);
  if (schema === undefined) return all;
  const before = await inVersion(versions, all, last.apiVersion);
  const lastSet = withNamedFields(schema, last.set);
  let rest: Readonly<Fields> = withoutFields(schema, before, lastSet);

  // Add back the fields that any manager owns, including those in this applier's new configuration.
  const ownedAt = new Map<string, FieldSet>();
  for (const { apiVersion, set } of owned) ownedAt.set(apiVersion, union(ownedAt.get(apiVersion) ?? emptySet, set));
  const versionsInOrder = [...ownedAt.keys()].sort((a) => (a === last.apiVersion ? -1 : 0));
  for (const apiVersion of versionsInOrder) {
    const at = versions.schema(apiVersion);
    if (at === undefined) continue;
    const whole = await inVersion(versions, all, apiVersion);
    const kept = withNamedFields(at, fieldsOf(at, await inVersion(versions, rest, apiVersion)));
    const claimed = withNamedFields(at, ownedAt.get(apiVersion) ?? emptySet);
    const gone = difference(withNamedFields(at, fieldsOf(at, whole)), union(kept, claimed));
    rest = withoutFields(at, whole, gone);
  }

  // Add back the fields that this applier never owned.
  const left = withNamedFields(schema, fieldsOf(schema, await inVersion(versions, rest, last.apiVersion)));
  const gone = difference(withNamedFields(schema, fieldsOf(schema, before)), left);
  return inVersion(versions, withoutFields(schema, before, intersection(gone, lastSet)), by.apiVersion);
}
