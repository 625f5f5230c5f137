/**
 * The inventory of a Git source: the list of objects that the source has applied. An entry has a `uid` only if the
 * source created the object.
 *
 * The inventory is stored in the source's Secret, so it can be trusted. Every deploy also records its objects in the
 * app's namespace, but users of that namespace can edit that list.
 */

import type { Change } from "../../check/preview.ts";
import { keyOf, pickObjectRefFields } from "../../model/objects/manifest.ts";
import type { RecordedObject } from "../../model/record/record.ts";
import type { SourceStatus } from "./source.ts";

export type Inventory = SourceStatus["objects"];

/**
 * Returns the inventory after an apply. `recorded` lists the objects that now exist, and supplies the UIDs of newly
 * created objects.
 */
export function nextInventory(
  before: Inventory,
  changes: readonly Change[],
  recorded: readonly RecordedObject[],
): Inventory {
  const uidsOf = (objects: readonly RecordedObject[]) => new Map(objects.map((object) => [keyOf(object), object.uid]));
  const oldUids = uidsOf(before);
  const newUids = uidsOf(recorded);
  return changes
    .filter(({ object, action }) => action !== "delete" || newUids.has(keyOf(object)))
    .map(({ object, action }) => {
      const key = keyOf(object);
      const isCreated = action === "create" || (action === "replace" && oldUids.get(key) !== undefined);
      return { ...pickObjectRefFields(object), uid: (isCreated ? newUids.get(key) : undefined) ?? oldUids.get(key) };
    });
}

/** The objects of the source's applied commit. */
export function appliedObjects({ objects, removed }: SourceStatus): Inventory {
  const removedKeys = new Set(removed.map(keyOf));
  return objects.filter((object) => !removedKeys.has(keyOf(object)));
}

/**
 * Converts the inventory to the deploy planner's format. `isAdopted` stops the planner from pruning an object. It is
 * set if this source did not create the object, or if another source also applies it.
 */
export function toRecordedObjects(objects: Inventory, otherSources: readonly SourceStatus[]): RecordedObject[] {
  const shared = new Set(otherSources.flatMap(appliedObjects).map(keyOf));
  return objects.map((object) =>
    object.uid === undefined || shared.has(keyOf(object))
      ? { ...pickObjectRefFields(object), isAdopted: true }
      : object,
  );
}

/**
 * Returns the inventory after a rollback. A rollback's `changes` omit the objects that it does not touch, so those are
 * copied from `before`.
 */
export function inventoryAfterRollback(
  before: Inventory,
  changes: readonly Change[],
  recorded: readonly RecordedObject[],
): Inventory {
  const planned = new Set(changes.map(({ object }) => keyOf(object)));
  return [...before.filter((object) => !planned.has(keyOf(object))), ...nextInventory(before, changes, recorded)];
}
