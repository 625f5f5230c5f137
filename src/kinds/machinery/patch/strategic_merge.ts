import { canonicalJson, copyJson, type Fields, ownField, setField } from "../../../lib/json/fields.ts";
import { stringifyJson } from "../../../lib/json/text.ts";
import { isRecord } from "../../../lib/record.ts";
import { type Field, fieldType, type Message, type Type } from "../../schema.ts";
import { PatchError } from "./patch_error.ts";

/**
 * Applies Kubernetes' strategic merge patch, using the patch strategies in `schema`. Objects are merged. A list is
 * replaced, unless its field has the merge strategy: it is then merged by its merge key, or as a set if it contains
 * scalars. Directives:
 * - `$patch: replace|delete` in an object, or in an item of a merged list;
 * - `$retainKeys: [...]` clears the object's other fields;
 * - `$deleteFromPrimitiveList/FIELD: [...]` removes values from a list of scalars;
 * - `$setElementOrder/FIELD: [...]` orders a merged list. Items that it does not list keep their relative position.
 *
 * Neither argument is modified, and the result may share parts with both. Throws PatchError.
 */
export function strategicMerge(schema: Message, original: Fields, patch: Fields): Fields {
  return mergeObject(schema, original, patch);
}

const orderPrefix = "$setElementOrder/";
const deletePrefix = "$deleteFromPrimitiveList/";

interface Strategy {
  /** The type of the field's value, if the schema declares it. */
  readonly valueType: Type | undefined;
  readonly isMerge: boolean;
  readonly isReplace: boolean;
  readonly mergeKey: string;
}

const defaultStrategy: Strategy = { valueType: undefined, isMerge: false, isReplace: false, mergeKey: "" };

function strategyOf(schema: Type | undefined, name: string): Strategy {
  if (schema?.type === "map") return { ...defaultStrategy, valueType: schema.value };
  if (schema?.type !== "message" || !Object.hasOwn(schema.fields, name)) return defaultStrategy;
  const field: Field | undefined = schema.fields[name];
  if (field === undefined) return defaultStrategy;
  const strategies = field.options.patchStrategy?.split(",") ?? [];
  return {
    valueType: fieldType(field),
    isMerge: strategies.includes("merge"),
    isReplace: strategies.includes("replace"),
    mergeKey: field.options.patchMergeKey ?? "",
  };
}

function mergeObject(schema: Type | undefined, original: Fields, patch: Fields): Fields {
  const directive = ownField(patch, "$patch");
  if (directive === "replace") return withoutDirectives({ ...patch, $patch: undefined });
  if (directive === "delete") return {};
  if (directive !== undefined && directive !== "merge")
    throw new PatchError(`unknown patch type: ${String(directive)} in map: ${stringifyJson(patch)}`, true);

  const result: Fields = {};
  for (const [key, value] of Object.entries(original)) setField(result, key, value);
  retainKeys(result, patch);
  for (const [name, value] of Object.entries(patch)) {
    if (name === "$patch" || name === "$retainKeys" || name.startsWith(orderPrefix)) continue;
    if (name.startsWith(deletePrefix)) deleteFromList(result, name.slice(deletePrefix.length), value);
    else if (value === null) delete result[name];
    else mergeField(schema, result, name, value);
  }
  for (const [name, order] of Object.entries(patch))
    if (name.startsWith(orderPrefix)) setOrder(schema, original, result, patch, name.slice(orderPrefix.length), order);
  return result;
}

function mergeField(schema: Type | undefined, result: Fields, name: string, value: unknown): void {
  const strategy = strategyOf(schema, name);
  const current = ownField(result, name);
  if (isRecord(value)) {
    const base = isRecord(current) && !strategy.isReplace ? current : {};
    const merged = mergeObject(strategy.valueType, base, value);
    // Deleting an absent field must not create an empty object.
    if (current === undefined && ownField(value, "$patch") === "delete") return;
    setField(result, name, merged);
  } else if (Array.isArray(value) && strategy.isMerge)
    setField(result, name, mergeList(strategy, Array.isArray(current) ? current : [], value));
  else setField(result, name, withoutDirectives(value));
}

function retainKeys(result: Fields, patch: Fields): void {
  const keys = ownField(patch, "$retainKeys");
  if (keys === undefined) return;
  if (!Array.isArray(keys))
    throw new PatchError("invalid patch format of retainKeys: $retainKeys must be a list of field names", true);
  const retained = new Set<unknown>(keys);
  for (const name of Object.keys(patch))
    if (!name.startsWith("$") && patch[name] !== null && !retained.has(name))
      throw new PatchError(`patch content doesn't match retainKeys list: it sets ${JSON.stringify(name)}`);
  for (const name of Object.keys(result)) if (!retained.has(name)) delete result[name];
}

function deleteFromList(result: Fields, name: string, values: unknown): void {
  const current = ownField(result, name);
  if (!Array.isArray(values))
    throw new PatchError(`invalid patch format of primitive list: ${deletePrefix}${name} must be a list`, true);
  if (!Array.isArray(current)) return;
  const valuesToRemove = new Set(values.map(canonicalJson));
  setField(
    result,
    name,
    current.filter((item) => !valuesToRemove.has(canonicalJson(item))),
  );
}

function mergeList(strategy: Strategy, original: readonly unknown[], patch: readonly unknown[]): unknown[] {
  const itemType = strategy.valueType?.type === "list" ? strategy.valueType.item : undefined;
  const { mergeKey } = strategy;
  if (mergeKey === "") {
    const existingValues = new Set(original.map(canonicalJson));
    const merged = [...original];
    for (const value of patch) {
      const text = canonicalJson(value);
      if (!existingValues.has(text)) merged.push(copyJson(value));
      existingValues.add(text);
    }
    return reorder(merged, patch, original, canonicalJson);
  }
  const patchItems = patch.map((value) => {
    if (!isRecord(value)) throw new PatchError(`items of a list that merges by ${mergeKey} must be objects`, true);
    return value;
  });
  if (patchItems.some((value) => ownField(value, "$patch") === "replace"))
    return patchItems.filter((value) => ownField(value, "$patch") !== "replace").map(withoutDirectives);

  const keyOf = keyedBy(mergeKey);
  const merged = new KeyedItems(original, keyOf);
  for (const value of patchItems) {
    if (ownField(value, mergeKey) === undefined)
      throw new PatchError(`map: ${stringifyJson(value)} does not contain declared merge key: ${mergeKey}`, true);
    if (ownField(value, "$patch") === "delete") merged.delete(value);
    else merged.upsert(value, (base) => mergeObject(itemType, isRecord(base) ? base : {}, value));
  }
  const remainingItems = patchItems.filter((value) => ownField(value, "$patch") !== "delete");
  return reorder(merged.items(), remainingItems, original, keyOf);
}

/** A list that is indexed by merge key. The index avoids quadratic time when a long patch is applied to a long list. */
class KeyedItems {
  readonly #keyOf: KeyOf;
  /** Each item is wrapped in a tuple, so that undefined can mark a deleted item. */
  readonly #items: (readonly [unknown] | undefined)[] = [];
  readonly #positionsByKey = new Map<string, number[]>();

  constructor(items: readonly unknown[], keyOf: KeyOf) {
    this.#keyOf = keyOf;
    for (const item of items) this.#push(item);
  }

  #push(item: unknown): void {
    const key = this.#keyOf(item);
    if (key !== undefined) {
      const positions = this.#positionsByKey.get(key);
      if (positions) positions.push(this.#items.length);
      else this.#positionsByKey.set(key, [this.#items.length]);
    }
    this.#items.push([item]);
  }

  /** Deletes every item that has the same merge key as `patchItem`. */
  delete(patchItem: unknown): void {
    const key = this.#keyOf(patchItem) ?? "";
    for (const position of this.#positionsByKey.get(key) ?? []) this.#items[position] = undefined;
    this.#positionsByKey.delete(key);
  }

  /** Replaces the first item that has the same merge key as `patchItem`, or appends an item if there is none. */
  upsert(patchItem: unknown, update: (current: unknown) => unknown): void {
    const [position] = this.#positionsByKey.get(this.#keyOf(patchItem) ?? "") ?? [];
    if (position === undefined) this.#push(update(undefined));
    else this.#items[position] = [update(this.#items[position]?.[0])];
  }

  items(): unknown[] {
    return this.#items.flatMap((item) => (item === undefined ? [] : [item[0]]));
  }
}

function setOrder(
  schema: Type | undefined,
  original: Fields,
  result: Fields,
  patch: Fields,
  name: string,
  order: unknown,
): void {
  if (!Array.isArray(order))
    throw new PatchError(`invalid patch format of setElementOrder list: ${orderPrefix}${name} must be a list`, true);
  const { mergeKey } = strategyOf(schema, name);
  if (mergeKey !== "")
    for (const value of order)
      if (!isRecord(value) || ownField(value, mergeKey) === undefined)
        throw new PatchError(`${orderPrefix}${name}: each item must have the merge key ${mergeKey}`, true);
  const keyOf = mergeKey === "" ? canonicalJson : keyedBy(mergeKey);
  const patchItems = ownField(patch, name);
  if (Array.isArray(patchItems)) {
    const listedKeys = new Set(order.map(keyOf));
    for (const value of patchItems)
      if (!(isRecord(value) && value.$patch !== undefined) && !listedKeys.has(keyOf(value)))
        throw new PatchError(`The order in patch list: ${name} doesn't match ${orderPrefix}${name}`, true);
  }
  const merged = ownField(result, name);
  const originalList = ownField(original, name);
  if (Array.isArray(merged))
    setField(result, name, reorder(merged, order, Array.isArray(originalList) ? originalList : [], keyOf));
}

/** Returns an item's merge key, or undefined if it has none. An item without a key matches no other item. */
type KeyOf = (item: unknown) => string | undefined;

function keyedBy(key: string): KeyOf {
  return (item) => (isRecord(item) ? canonicalJson(ownField(item, key)) : undefined);
}

/**
 * Returns a lookup function. Given an item, the function returns the first index in `list` that has the same merge key,
 * or -1.
 */
function createIndexLookup(list: readonly unknown[], keyOf: KeyOf): (item: unknown) => number {
  const positions = new Map<string, number>();
  for (const [index, item] of list.entries()) {
    const key = keyOf(item);
    if (key !== undefined && !positions.has(key)) positions.set(key, index);
  }
  return (item) => positions.get(keyOf(item) ?? "") ?? -1;
}

/**
 * Sorts `items` to match `order`. Items that `order` does not list keep their relative order. They also stay ahead of
 * the listed items that originally followed them. For example, [x, a, b] with the order [b, a] becomes [x, b, a].
 */
function reorder(
  items: readonly unknown[],
  order: readonly unknown[],
  originalList: readonly unknown[],
  keyOf: KeyOf,
): unknown[] {
  const indexInOrder = createIndexLookup(order, keyOf);
  const indexInOriginal = createIndexLookup(originalList, keyOf);
  const listedItems: { readonly item: unknown; readonly position: number }[] = [];
  const unlistedItems: unknown[] = [];
  for (const item of items) {
    const position = indexInOrder(item);
    if (position < 0) unlistedItems.push(item);
    else listedItems.push({ item, position });
  }
  listedItems.sort((a, b) => a.position - b.position);
  const result: unknown[] = [];
  let nextUnlisted = 0;
  for (const { item } of listedItems) {
    const originalIndex = indexInOriginal(item);
    // First emit the unlisted items that came before this item in the original list.
    for (; nextUnlisted < unlistedItems.length && originalIndex >= 0; nextUnlisted++) {
      const unlistedOriginalIndex = indexInOriginal(unlistedItems[nextUnlisted]);
      if (unlistedOriginalIndex < 0 || unlistedOriginalIndex > originalIndex) break;
      result.push(unlistedItems[nextUnlisted]);
    }
    result.push(item);
  }
  return [...result, ...unlistedItems.slice(nextUnlisted)];
}

/**
 * Removes directives, deleted items and null fields from a patch value. Used if the value replaces the original instead
 * of being merged.
 */
function withoutDirectives<T>(value: T): T;
function withoutDirectives(value: unknown): unknown {
  if (Array.isArray(value))
    return value.filter((item) => !(isRecord(item) && item.$patch === "delete")).map((item) => withoutDirectives(item));
  if (!isRecord(value)) return value;
  const result: Fields = {};
  for (const [name, member] of Object.entries(value))
    if (member !== null && member !== undefined && !isDirective(name))
      setField(result, name, withoutDirectives(member));
  return result;
}

function isDirective(name: string): boolean {
  return name === "$patch" || name === "$retainKeys" || name.startsWith(orderPrefix) || name.startsWith(deletePrefix);
}
