/** The list of objects that a source has applied. Unlike the record, it is in the source's Secret, and is trusted. */
import { keyOf } from "../deploy/manifest.ts";
import type { Change } from "../deploy/preview.ts";
import type { RecordedObject } from "../deploy/record/record.ts";
import type { SourceObject, SourceStatus } from "./source.ts";

export type Inventory = SourceStatus["objects"];

export const plainObject = ({ apiVersion, kind, namespace, name }: SourceObject): SourceObject => ({
  apiVersion,
  kind,
  namespace,
  name,
});

/** `recorded` is what exists after the apply. It supplies the UIDs of the objects that this apply created. */
export function nextInventory(
  before: Inventory,
  changes: readonly Change[],
  recorded: readonly RecordedObject[],
): Inventory {
  const uidsOf = (objects: readonly RecordedObject[]) => new Map(objects.map((object) => [keyOf(object), object.uid]));
  const [old, now] = [uidsOf(before), uidsOf(recorded)];
  return changes
    .filter(({ object, action }) => action !== "delete" || now.has(keyOf(object)))
    .map(({ object, action }) => {
      const key = keyOf(object);
      const isCreated = action === "create" || (action === "replace" && old.get(key) !== undefined);
      return { ...plainObject(object), uid: (isCreated ? now.get(key) : undefined) ?? old.get(key) };
    });
}

/** The objects of the source's applied commit. */
export function appliedObjects({ objects, removed }: SourceStatus): Inventory {
  const left = new Set(removed.map(keyOf));
  return objects.filter((object) => !left.has(keyOf(object)));
}

/** The list as the planner takes it. An object that another source also applies is never pruned. */
export function previousObjects(objects: Inventory, others: readonly SourceStatus[]): RecordedObject[] {
  const shared = new Set(others.flatMap(appliedObjects).map(keyOf));
  return objects.map((object) =>
    object.uid === undefined || shared.has(keyOf(object)) ? { ...plainObject(object), isAdopted: true } : object,
  );
}
