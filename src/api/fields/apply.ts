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

/** What others own and this applier wants otherwise. */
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
  /** What this resource takes no notice of: status, or all but status. */
  readonly ignored: FieldSet;
  readonly time: string;
}

/**
 * Server-side apply, as KEP-555 and structured-merge-diff have it: what the configuration says becomes so; what its applier said
 * last time and says no more goes, unless somebody else owns it too. Throws ApplyConflict and ConfigurationError.
 */
export async function serverSideApply(
  { versions, by, config, force, ignored, time }: ApplyRequest,
  /** In the version of the request. */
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

/** `all` without what only its applier owned, and does not say any more. */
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

  // Back comes what anybody owns, this applier's new configuration included.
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

  // And back comes what its applier never owned.
  const left = withNamedFields(schema, fieldsOf(schema, await inVersion(versions, rest, last.apiVersion)));
  const gone = difference(withNamedFields(schema, fieldsOf(schema, before)), left);
  return inVersion(versions, withoutFields(schema, before, intersection(gone, lastSet)), by.apiVersion);
}
