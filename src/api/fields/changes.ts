import type { Message } from "../../kinds/schema.ts";
import { isRecord } from "../../lib/record.ts";
import { equalJson, type Fields, ownField } from "../registry/object.ts";
import { emptySet, type FieldSet, leafMember } from "./field_set.ts";
import { fieldStep, itemStep, KeyError, resolveShape, type Shape, shapeOfMessage, valueStep } from "./shape.ts";

/** The fields that a write changed. */
export interface Changes {
  /** Added or modified fields. */
  readonly changed: FieldSet;
  readonly removed: FieldSet;
}

const noChanges: Changes = { changed: emptySet, removed: emptySet };

/** Computes the fields that differ. It costs about as much as a deep comparison, and skips shared subtrees. */
export function changesOf(schema: Message, before: unknown, after: unknown): Changes {
  return compare(shapeOfMessage(schema), before, after) ?? noChanges;
}

/** Compares two values that both exist. Returns undefined if they are equal. */
function compare(declaredShape: Shape, before: unknown, after: unknown): Changes | undefined {
  if (before === after) return undefined;
  const shape = resolveShape(declaredShape, before, after);
  switch (shape.type) {
    case "message":
    case "map":
      return compareFields(shape, isRecord(before) ? before : {}, isRecord(after) ? after : {});
    case "keyedList":
    case "set":
      return compareItems(shape, Array.isArray(before) ? before : [], Array.isArray(after) ? after : []);
    default:
      return equalJson(before, after) ? undefined : { changed: leafMember, removed: emptySet };
  }
}

/**
 * Collects the changes to the direct children of one object or list. A `step` is a child's FieldsV1 key, such as
 * `f:spec`. The sets are allocated only when the first change is recorded.
 */
class ChangeCollector {
  #changed: Record<string, FieldSet> | undefined;
  #removed: Record<string, FieldSet> | undefined;

  recordChanged(step: string, set: FieldSet): void {
    this.#changed ??= {};
    this.#changed[step] = set;
  }
  recordRemoved(step: string, set: FieldSet): void {
    this.#removed ??= {};
    this.#removed[step] = set;
  }
  /** Records the nested changes of a child that exists both before and after the write. */
  recordChild(step: string, changes: Changes | undefined): void {
    if (changes === undefined) return;
    // `changed === emptySet` is ambiguous, because `leafMember` is the same object as `emptySet`. If the child has
    // removals, it means that nothing else changed. If it has none, the child is a leaf whose value changed, which must
    // be recorded.
    if (changes.changed !== emptySet || changes.removed === emptySet) this.recordChanged(step, changes.changed);
    if (changes.removed !== emptySet) this.recordRemoved(step, changes.removed);
  }
  result(): Changes | undefined {
    if (this.#changed === undefined && this.#removed === undefined) return undefined;
    return { changed: this.#changed ?? emptySet, removed: this.#removed ?? emptySet };
  }
}

function compareFields(
  shape: Extract<Shape, { type: "message" | "map" }>,
  before: Readonly<Fields>,
  after: Readonly<Fields>,
): Changes | undefined {
  const collector = new ChangeCollector();
  for (const name of Object.keys(after)) {
    const newValue = after[name];
    const oldValue = ownField(before, name);
    if (newValue === oldValue || newValue === undefined) continue;
    const childShape = fieldShape(shape, name);
    // A null occurs only in an apply configuration. It clears the value but takes ownership of the field, so it counts
    // as a change and not as a removal.
    if (newValue === null) {
      if (oldValue !== undefined) collector.recordChanged(fieldStep(name), leafMember);
    } else if (oldValue === undefined || oldValue === null)
      collector.recordChanged(fieldStep(name), allFieldsOf(childShape, newValue));
    else collector.recordChild(fieldStep(name), compare(childShape, oldValue, newValue));
  }
  for (const name of Object.keys(before)) {
    const previousValue = before[name];
    if (previousValue === undefined || previousValue === null || ownField(after, name) !== undefined) continue;
    collector.recordRemoved(fieldStep(name), allFieldsOf(fieldShape(shape, name), previousValue));
  }
  return collector.result();
}

function fieldShape(shape: Extract<Shape, { type: "message" | "map" }>, name: string): Shape {
  return shape.type === "map" ? shape.value() : (shape.field(name) ?? { type: "unknown" });
}

function compareItems(
  shape: Extract<Shape, { type: "keyedList" | "set" }>,
  before: readonly unknown[],
  after: readonly unknown[],
): Changes | undefined {
  const itemChanges = new ChangeCollector();
  // Fast path: if both lists have the same keys in the same order, compare the items pairwise. This avoids computing
  // the FieldsV1 key of unchanged items.
  if (
    shape.type === "keyedList" &&
    before.length === after.length &&
    before.every((item, at) => sameKeys(shape, item, after[at]))
  ) {
    for (const [at, newItem] of after.entries()) {
      const changes = compare(shape.item(), before[at], newItem);
      const step = changes && stepOf(shape, newItem);
      if (step !== undefined) itemChanges.recordChild(step, changes);
    }
    return itemChanges.result();
  }
  const oldItems = itemsByStep(shape, before);
  const newItems = itemsByStep(shape, after);
  for (const [step, newItem] of newItems) {
    const oldItem = oldItems.get(step);
    if (oldItem === undefined)
      itemChanges.recordChanged(step, shape.type === "keyedList" ? allFieldsOf(shape.item(), newItem) : leafMember);
    else if (shape.type === "keyedList") itemChanges.recordChild(step, compare(shape.item(), oldItem, newItem));
  }
  for (const [step, oldItem] of oldItems)
    if (!newItems.has(step))
      itemChanges.recordRemoved(step, shape.type === "keyedList" ? allFieldsOf(shape.item(), oldItem) : leafMember);
  return itemChanges.result();
}

function sameKeys(shape: Extract<Shape, { type: "keyedList" }>, a: unknown, b: unknown): boolean {
  return isRecord(a) && isRecord(b) && shape.keys.every((key) => ownField(a, key) === ownField(b, key));
}

/**
 * Indexes a list's items by their FieldsV1 key ("step"). If several items have the same key, the first is used.
 * Validation rejects duplicates elsewhere.
 */
function itemsByStep(
  shape: Extract<Shape, { type: "keyedList" | "set" }>,
  list: readonly unknown[],
): Map<string, unknown> {
  const items = new Map<string, unknown>();
  for (const item of list) {
    const step = shape.type === "set" ? valueStep(item) : stepOf(shape, item);
    if (step !== undefined && !items.has(step)) items.set(step, item);
  }
  return items;
}

function stepOf(shape: Extract<Shape, { type: "keyedList" }>, item: unknown): string | undefined {
  try {
    return itemStep(shape, item);
  } catch (error) {
    if (error instanceof KeyError) return undefined;
    throw error;
  }
}

/** Returns the field set that contains an added or removed value and all its descendants. */
function allFieldsOf(declaredShape: Shape, value: unknown): FieldSet {
  const shape = resolveShape(declaredShape, value);
  const set: Record<string, FieldSet> = { ".": leafMember };
  let isEmpty = true;
  if ((shape.type === "message" || shape.type === "map") && isRecord(value)) {
    for (const name of Object.keys(value)) {
      const child = value[name];
      if (child === undefined || child === null) continue;
      isEmpty = false;
      set[fieldStep(name)] = allFieldsOf(fieldShape(shape, name), child);
    }
  } else if ((shape.type === "keyedList" || shape.type === "set") && Array.isArray(value))
    for (const [step, item] of itemsByStep(shape, value)) {
      isEmpty = false;
      set[step] = shape.type === "keyedList" ? allFieldsOf(shape.item(), item) : leafMember;
    }
  return isEmpty ? leafMember : set;
}
