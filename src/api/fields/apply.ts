import { equalJson, type Fields } from "../registry/object.ts";
import { changesOf } from "./changes.ts";
import { fieldsOf, mergeConfiguration, withAncestorFields, withoutFields } from "./configuration.ts";
import { difference, emptySet, type FieldSet, intersection, isEmptySet, union } from "./field_set.ts";
import {
  changesByVersion,
  inVersion,
  isSameManager,
  type Manager,
  type ManagerEntry,
  type Versions,
  withoutIdentityFields,
} from "./managers.ts";

/** Thrown if an apply configuration changes fields that other field managers own. */
export class ApplyConflict extends Error {
  override readonly name = "ApplyConflict";
  readonly conflicts: readonly ManagerEntry[];

  constructor(conflicts: readonly ManagerEntry[]) {
    super("the configuration conflicts with fields owned by other managers");
    this.conflicts = conflicts;
  }
}

export interface ApplyRequest {
  readonly versions: Versions;
  /** The field manager that applies the configuration. */
  readonly applier: Manager;
  readonly config: Readonly<Fields>;
  readonly force: boolean;
  /**
   * The fields that this request cannot change. For the main resource, that is the status. For /status, it is
   * everything else.
   */
  readonly ignoredFields: FieldSet;
  readonly time: string;
}

/**
 * Server-side apply, as in KEP-555 and structured-merge-diff. Merges the configuration into the object. Fields that the
 * applier set before and now omits are removed, unless another manager owns them. Throws ApplyConflict or
 * ConfigurationError.
 */
export async function serverSideApply(
  { versions, applier, config, force, ignoredFields, time }: ApplyRequest,
  /** The current object, in the version of the request. */
  live: Readonly<Fields>,
  managerEntries: readonly ManagerEntry[],
): Promise<{ readonly object: Readonly<Fields>; readonly managerEntries: readonly ManagerEntry[] }> {
  const schema = versions.schema(applier.apiVersion);
  if (schema === undefined) throw new Error(`no kind is registered for version ${applier.apiVersion}`);
  const previousEntry = managerEntries.find((entry) => isSameManager(entry, applier));
  const otherEntries = managerEntries.filter((entry) => entry !== previousEntry);
  const applierEntry: ManagerEntry = {
    ...applier,
    set: difference(fieldsOf(schema, config), ignoredFields, { deep: true }),
    time: previousEntry?.time,
  };
  const mergedObject = mergeConfiguration(schema, live, config);
  const object =
    previousEntry && !isEmptySet(previousEntry.set)
      ? await pruneOmittedFields(versions, mergedObject, [...otherEntries, applierEntry], previousEntry, applier)
      : mergedObject;

  const requestChanges = changesOf(schema, live, object);
  const changes = await changesByVersion(versions, live, object, [applier.apiVersion, requestChanges], otherEntries);
  const conflicts: ManagerEntry[] = [];
  const result: ManagerEntry[] = [];
  for (const entry of otherEntries) {
    const versionChanges = changes.get(entry.apiVersion);
    if (versionChanges === undefined) continue;
    const conflictingFields = intersection(
      entry.set,
      difference(versionChanges.changed, ignoredFields, { deep: true }),
    );
    if (!isEmptySet(conflictingFields)) conflicts.push({ ...entry, set: conflictingFields });
    const set = difference(difference(entry.set, conflictingFields), versionChanges.removed);
    if (!isEmptySet(set)) result.push(set === entry.set ? entry : { ...entry, set });
  }
  if (!force && conflicts.length > 0) throw new ApplyConflict(conflicts);

  const set = withoutIdentityFields(applierEntry.set);
  const isObjectUnchanged = equalJson(object, live);
  if (!isEmptySet(set)) {
    const isEntryUnchanged =
      previousEntry !== undefined &&
      isObjectUnchanged &&
      equalJson(previousEntry.set, set) &&
      previousEntry.apiVersion === applier.apiVersion;
    result.push(
      isEntryUnchanged
        ? previousEntry
        : { ...applierEntry, set, time: isObjectUnchanged ? (previousEntry?.time ?? time) : time },
    );
  }
  return { object, managerEntries: result };
}

/** Removes the fields that the applier owned before but now omits, unless another manager owns them too. */
async function pruneOmittedFields(
  versions: Versions,
  unpruned: Readonly<Fields>,
  managerEntries: readonly ManagerEntry[],
  previousEntry: ManagerEntry,
  applier: Manager,
): Promise<Readonly<Fields>> {
  const schema = versions.schema(previousEntry.apiVersion);
  if (schema === undefined) return unpruned;
  const unprunedInPreviousVersion = await inVersion(versions, unpruned, previousEntry.apiVersion);
  const previouslyOwnedFields = withAncestorFields(schema, previousEntry.set);
  let prunedObject: Readonly<Fields> = withoutFields(schema, unprunedInPreviousVersion, previouslyOwnedFields);

  // The step above removed every field that the applier owned before. Add back the fields that still have an owner:
  // either another manager, or the applier through its new configuration.
  const ownedByVersion = new Map<string, FieldSet>();
  for (const { apiVersion, set } of managerEntries)
    ownedByVersion.set(apiVersion, union(ownedByVersion.get(apiVersion) ?? emptySet, set));
  const versionsInOrder = [...ownedByVersion.keys()].sort((a) => (a === previousEntry.apiVersion ? -1 : 0));
  for (const apiVersion of versionsInOrder) {
    const versionSchema = versions.schema(apiVersion);
    if (versionSchema === undefined) continue;
    const unprunedInVersion = await inVersion(versions, unpruned, apiVersion);
    const retainedFields = withAncestorFields(
      versionSchema,
      fieldsOf(versionSchema, await inVersion(versions, prunedObject, apiVersion)),
    );
    const ownedFields = withAncestorFields(versionSchema, ownedByVersion.get(apiVersion) ?? emptySet);
    const unownedFields = difference(
      withAncestorFields(versionSchema, fieldsOf(versionSchema, unprunedInVersion)),
      union(retainedFields, ownedFields),
    );
    prunedObject = withoutFields(versionSchema, unprunedInVersion, unownedFields);
  }

  // The steps above may also have dropped fields that had no owner at all, and those must stay. So start again from the
  // unpruned object, and remove only the dropped fields that the applier owned before.
  const remainingFields = withAncestorFields(
    schema,
    fieldsOf(schema, await inVersion(versions, prunedObject, previousEntry.apiVersion)),
  );
  const removedFields = difference(
    withAncestorFields(schema, fieldsOf(schema, unprunedInPreviousVersion)),
    remainingFields,
  );
  return inVersion(
    versions,
    withoutFields(schema, unprunedInPreviousVersion, intersection(removedFields, previouslyOwnedFields)),
    applier.apiVersion,
  );
}
