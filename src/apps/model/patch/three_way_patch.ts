import type { AnyKind } from "../../../kinds/kind.ts";
import { type Field, type FieldMap, fieldType, type Type } from "../../../kinds/schema.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { isRecord } from "../../../lib/record.ts";

type JsonObject = Readonly<Record<string, unknown>>;

/**
 * Computes a strategic merge patch for the live object (`current`), as `kubectl apply` does. `modified` is the new
 * configuration, and `original` is the last applied configuration.
 *
 * The patch sets every field of `modified`, and removes the fields that `original` has but `modified` lacks. All other
 * fields belong to other managers and are left alone. Returns undefined if there is nothing to change.
 */
export function threeWayPatch(
  original: JsonObject | undefined,
  modified: JsonObject,
  current: JsonObject,
  schema: Type,
): Record<string, unknown> | undefined {
  const patch: Record<string, unknown> = {};
  for (const [key, wanted] of Object.entries(modified)) {
    const currentValue = current[key];
    if (wanted === null || wanted === undefined) {
      if (currentValue !== null && currentValue !== undefined && key !== "creationTimestamp") patch[key] = null;
      continue;
    }
    const field = fieldOf(schema, key);
    if (currentValue === undefined || currentValue === null) patch[key] = wanted;
    else if (isRecord(wanted) && isRecord(currentValue))
      addMapPatch(patch, key, original?.[key], wanted, currentValue, field);
    else if (Array.isArray(wanted) && Array.isArray(currentValue))
      addListPatch(patch, key, original?.[key], wanted, currentValue, field);
    else if (wanted !== currentValue) patch[key] = wanted;
  }
  for (const key of Object.keys(original ?? {}))
    if (modified[key] === undefined && current[key] !== undefined && current[key] !== null) patch[key] = null;
  return Object.keys(patch).length > 0 ? patch : undefined;
}

function addMapPatch(
  patch: Record<string, unknown>,
  key: string,
  original: unknown,
  wanted: JsonObject,
  currentValue: JsonObject,
  field: Field | undefined,
): void {
  const strategy = field?.options.patchStrategy ?? "";
  if (strategy === "replace") {
    if (!equalJson(wanted, currentValue)) patch[key] = wanted;
    return;
  }
  const inner = threeWayPatch(isRecord(original) ? original : undefined, wanted, currentValue, typeOf(field));
  if (inner === undefined) return;
  patch[key] = strategy.includes("retainKeys") ? { ...inner, $retainKeys: Object.keys(wanted).sort() } : inner;
}

function addListPatch(
  patch: Record<string, unknown>,
  key: string,
  original: unknown,
  wanted: readonly unknown[],
  currentValue: readonly unknown[],
  field: Field | undefined,
): void {
  const { patchStrategy = "", patchMergeKey = "" } = field?.options ?? {};
  const before: readonly unknown[] = Array.isArray(original) ? original : [];
  if (!patchStrategy.includes("merge")) {
    if (!equalJson(wanted, currentValue)) patch[key] = wanted;
    return;
  }
  if (patchMergeKey === "") {
    const added = wanted.filter((value) => !currentValue.includes(value));
    const removed = before.filter((value) => !wanted.includes(value) && currentValue.includes(value));
    if (added.length > 0) patch[key] = added;
    if (removed.length > 0) patch[`$deleteFromPrimitiveList/${key}`] = removed;
    if (added.length + removed.length > 0) patch[`$setElementOrder/${key}`] = wanted;
    return;
  }
  const objectItems = (list: readonly unknown[]) => list.filter(isRecord);
  const findByMergeKey = (list: readonly unknown[], mergeKeyValue: unknown) =>
    objectItems(list).find((item) => item[patchMergeKey] === mergeKeyValue);
  const type = typeOf(field);
  const itemType: Type = type.type === "list" ? type.item : type;
  const isManaged = (item: JsonObject) => findByMergeKey([...wanted, ...before], item[patchMergeKey]) !== undefined;
  const managedItems = objectItems(currentValue).filter(isManaged);
  const hasDuplicates = (list: readonly JsonObject[]) =>
    new Set(list.map((item) => item[patchMergeKey])).size < list.length;
  // If several items have the same merge key, replace the entire list, because a merge would collapse them into one
  // item. An example is two ports that differ only in protocol.
  if ([objectItems(wanted), objectItems(before), managedItems].some(hasDuplicates)) {
    const isUpToDate = (item: JsonObject, at: number) =>
      threeWayPatch(objectItems(before)[at], item, managedItems[at] ?? {}, itemType) === undefined;
    if (managedItems.length !== wanted.length || !objectItems(wanted).every(isUpToDate))
      patch[key] = [...wanted, ...objectItems(currentValue).filter((item) => !isManaged(item)), { $patch: "replace" }];
    return;
  }
  const changes: unknown[] = [];
  for (const item of objectItems(wanted)) {
    const mergeKeyValue = item[patchMergeKey];
    const currentItem = findByMergeKey(currentValue, mergeKeyValue);
    if (currentItem === undefined) {
      changes.push(item);
      continue;
    }
    const inner = threeWayPatch(findByMergeKey(before, mergeKeyValue), item, currentItem, itemType);
    if (inner === undefined) continue;
    const retainKeysDirective = patchStrategy.includes("retainKeys") ? { $retainKeys: Object.keys(item).sort() } : {};
    changes.push({ ...inner, ...retainKeysDirective, [patchMergeKey]: mergeKeyValue });
  }
  for (const item of objectItems(before)) {
    const mergeKeyValue = item[patchMergeKey];
    if (
      findByMergeKey(wanted, mergeKeyValue) === undefined &&
      findByMergeKey(currentValue, mergeKeyValue) !== undefined
    )
      changes.push({ $patch: "delete", [patchMergeKey]: mergeKeyValue });
  }
  if (changes.length === 0) return;
  patch[key] = changes;
  patch[`$setElementOrder/${key}`] = objectItems(wanted).map((item) => ({ [patchMergeKey]: item[patchMergeKey] }));
}

function fieldOf(schema: Type, key: string): Field | undefined {
  if (schema.type !== "message") return undefined;
  const fields: FieldMap = schema.fields;
  return Object.hasOwn(fields, key) ? fields[key] : undefined;
}

function typeOf(field: Field | undefined): Type {
  return field === undefined ? { type: "any" } : fieldType(field);
}

/**
 * Returns the content type for a three-way patch of this kind. Custom resources use a JSON merge patch, because their
 * lists have no known merge keys.
 */
export function patchType({ custom }: AnyKind) {
  return custom ? "application/merge-patch+json" : "application/strategic-merge-patch+json";
}
