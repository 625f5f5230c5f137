import { fieldType, type Message } from "../../kinds/schema.ts";
import { parseJson, stringifyJson } from "../../lib/json/text.ts";
import { isRecord } from "../../lib/record.ts";
import { copyJson, type Fields, ownField, setField } from "../registry/object.ts";
import { emptySet, type FieldSet, isEmptySet, isMember, leafMember } from "./field_set.ts";
import { fieldStep, itemStep, KeyError, resolveShape, type Shape, shapeOfMessage, valueStep } from "./shape.ts";

/** An invalid apply configuration. The message includes the field path, as in Kubernetes. */
export class ConfigurationError extends Error {
  override readonly name = "ConfigurationError";
}

type ListShape = Extract<Shape, { type: "keyedList" | "set" }>;
type ObjectShape = Extract<Shape, { type: "message" | "map" }>;

function fieldShape(shape: ObjectShape, name: string): Shape {
  return shape.type === "map" ? shape.value() : (shape.field(name) ?? { type: "unknown" });
}

/**
 * Returns the key that identifies a list item in a FieldsV1 set, such as `k:{"name":"web"}` or `v:"a"`. Such a key is
 * called a "step", because it is one step of a field path.
 */
function stepOf(shape: ListShape, item: unknown): string {
  return shape.type === "set" ? valueStep(item) : itemStep(shape, item);
}

function itemShape(shape: ListShape): Shape {
  return shape.type === "set" ? { type: "atomic" } : shape.item();
}

/** Returns the fields that an apply configuration specifies. The applying field manager will own them. */
export function fieldsOf(schema: Message, value: unknown): FieldSet {
  return specifiedFields(shapeOfMessage(schema), value) ?? emptySet;
}

/** Returns the fields that a value specifies, or undefined if there are none, as with an empty list. */
function specifiedFields(declaredShape: Shape, value: unknown): FieldSet | undefined {
  const shape = resolveShape(declaredShape, value);
  const set: Record<string, FieldSet> = {};
  if (shape.type === "message" || shape.type === "map") {
    if (!isRecord(value)) return leafMember;
    for (const [name, inner] of Object.entries(value)) {
      if (inner === undefined) continue;
      const isNullOrEmpty = inner === null || (isRecord(inner) && Object.keys(inner).length === 0);
      const isSchemaField = shape.type === "message" && shape.field(name) !== undefined;
      const childSet = isNullOrEmpty ? leafMember : specifiedFields(fieldShape(shape, name), inner);
      const fieldSet =
        childSet === undefined
          ? undefined
          : isSchemaField || isMember(childSet)
            ? childSet
            : { ".": leafMember, ...childSet };
      if (fieldSet !== undefined) set[fieldStep(name)] = fieldSet;
      else if (!isSchemaField) set[fieldStep(name)] = leafMember;
    }
  } else if (shape.type === "keyedList" || shape.type === "set") {
    for (const item of Array.isArray(value) ? value : []) {
      const childSet = shape.type === "keyedList" ? specifiedFields(shape.item(), item) : undefined;
      const step = tryStepOf(shape, item);
      if (step !== undefined)
        set[step] = childSet === undefined || isEmptySet(childSet) ? leafMember : { ".": leafMember, ...childSet };
    }
  } else return leafMember;
  return isEmptySet(set) ? undefined : set;
}

/**
 * Merges `config` into `live`. Neither is modified, and the result may share values with both. Throws
 * ConfigurationError if a list item in the configuration has a missing or duplicate key.
 */
export function mergeConfiguration(schema: Message, live: Readonly<Fields>, config: Readonly<Fields>): Fields {
  const result = merge(shapeOfMessage(schema), live, config, "");
  return isRecord(result) ? result : {};
}

function merge(declaredShape: Shape, live: unknown, config: unknown, path: string): unknown {
  const shape = resolveShape(declaredShape, live, config);
  if ((shape.type === "message" || shape.type === "map") && isRecord(config)) {
    const result: Fields = { ...(isRecord(live) ? live : {}) };
    for (const [name, value] of Object.entries(config)) {
      if (value === undefined) continue;
      const liveValue = isRecord(live) ? ownField(live, name) : undefined;
      if (liveValue === undefined && isOmittedAsEmpty(shape, name, value)) continue;
      setField(result, name, merge(fieldShape(shape, name), liveValue, value, `${path}.${name}`));
    }
    return result;
  }
  if ((shape.type === "keyedList" || shape.type === "set") && Array.isArray(config))
    return mergeItems(shape, Array.isArray(live) ? live : [], config, path);
  return copyJson(config);
}

/**
 * Whether the value is an empty optional map or list of a built-in kind. Kubernetes does not store those (Go's
 * omitempty), although the applier still owns the field.
 */
function isOmittedAsEmpty(shape: ObjectShape, name: string, value: unknown): boolean {
  if (shape.type !== "message" || !shape.schema.name.startsWith("io.k8s.")) return false;
  const field = shape.schema.fields[name];
  if (field === undefined || field.required) return false;
  const { type } = fieldType(field);
  return type === "list" ? Array.isArray(value) && value.length === 0 : type === "map" && isEmptySet(Object(value));
}

/**
 * Merges two keyed lists. The items in `config` appear in the order that `config` gives them. An item that exists only
 * in `live` keeps its position relative to the items that are in both lists.
 */
function mergeItems(shape: ListShape, live: readonly unknown[], config: readonly unknown[], path: string): unknown[] {
  const configItems = new Map<string, unknown>();
  for (const [at, item] of config.entries()) {
    const step = requireStepOf(shape, item, at, path);
    if (configItems.has(step)) throw new ConfigurationError(`${path}: duplicate entries for key [${keyText(step)}]`);
    configItems.set(step, item);
  }
  const liveItems = live.map((item) => ({ item, step: tryStepOf(shape, item) }));
  const remainingConfigSteps = [...configItems.keys()];
  const stepsInBothLists = remainingConfigSteps.filter((step) => liveItems.some((other) => other.step === step));
  const result: unknown[] = [];
  const mergedSteps = new Set<string>();
  for (let at = 0; at < liveItems.length || remainingConfigSteps.length > 0;) {
    const liveEntry = liveItems[at];
    if (liveEntry && (liveEntry.step === undefined || !configItems.has(liveEntry.step))) {
      result.push(liveEntry.item);
      at++;
    } else if (
      liveEntry?.step !== undefined &&
      (mergedSteps.has(liveEntry.step) || liveEntry.step !== stepsInBothLists[0])
    )
      at++;
    else {
      const step = remainingConfigSteps.shift() ?? "";
      const liveMatch = liveItems.find((other) => other.step === step);
      result.push(merge(itemShape(shape), liveMatch?.item, configItems.get(step), `${path}[${keyText(step)}]`));
      mergedSteps.add(step);
      if (step === stepsInBothLists[0]) stepsInBothLists.shift();
    }
  }
  return result;
}

function requireStepOf(shape: ListShape, item: unknown, at: number, path: string): string {
  try {
    return stepOf(shape, item);
  } catch (error) {
    if (error instanceof KeyError) throw new ConfigurationError(`${path}: element ${at}: ${error.message}`);
    throw error;
  }
}

/** Like `stepOf`, but returns undefined if the item lacks its key fields. No manager can own such an item. */
function tryStepOf(shape: ListShape, item: unknown): string | undefined {
  try {
    return stepOf(shape, item);
  } catch (error) {
    if (error instanceof KeyError) return undefined;
    throw error;
  }
}

function keyText(step: string): string {
  if (step.startsWith("v:")) return `=${step.slice(2)}`;
  const keys = parseJson(step.slice(2));
  return Object.entries(isRecord(keys) ? keys : {})
    .map(([key, value]) => `${key}=${stringifyJson(value)}`)
    .join(",");
}

/**
 * Removes the members of `set` and their descendants from `value`. Objects and lists that become empty are also
 * removed.
 */
export function withoutFields(schema: Message, value: Readonly<Fields>, set: FieldSet): Fields {
  const rest = removeFields(shapeOfMessage(schema), value, set);
  return isRecord(rest) ? rest : {};
}

/** Returns `value` without the fields in `set`, or undefined if nothing remains. */
function removeFields(declaredShape: Shape, value: unknown, set: FieldSet): unknown {
  const shape = resolveShape(declaredShape, value);
  if ((shape.type === "message" || shape.type === "map") && isRecord(value)) {
    const result: Fields = {};
    for (const [name, inner] of Object.entries(value)) {
      const fieldsToRemove = ownField(set, fieldStep(name));
      if (!isFieldSet(fieldsToRemove)) setField(result, name, inner);
      else if (!isMember(fieldsToRemove)) {
        const remainingValue = removeFields(fieldShape(shape, name), inner, fieldsToRemove);
        if (remainingValue !== undefined) setField(result, name, remainingValue);
      }
    }
    return Object.keys(result).length === 0 ? undefined : result;
  }
  if ((shape.type === "keyedList" || shape.type === "set") && Array.isArray(value)) {
    const rest = value.flatMap((item: unknown): unknown[] => {
      const step = tryStepOf(shape, item);
      const itemFieldsToRemove = step === undefined ? undefined : ownField(set, step);
      if (!isFieldSet(itemFieldsToRemove)) return [item];
      if (isMember(itemFieldsToRemove)) return [];
      const remainingItem = removeFields(itemShape(shape), item, itemFieldsToRemove);
      return remainingItem === undefined ? [] : [remainingItem];
    });
    return rest.length === 0 ? undefined : rest;
  }
  // An atomic value cannot be partly removed, so remove all of it if the set refers to anything inside it.
  return isEmptySet(set) ? value : undefined;
}

function isFieldSet(value: unknown): value is FieldSet {
  return isRecord(value);
}

/**
 * Adds the ancestors of each field to `set`. For example, `.spec.replicas` adds `.spec`. Only struct fields are added,
 * not map keys or list items.
 */
export function withAncestorFields(schema: Message, set: FieldSet): FieldSet {
  return addAncestorFields(shapeOfMessage(schema), set);
}

function addAncestorFields(shape: Shape, set: FieldSet): FieldSet {
  const result: Record<string, FieldSet> = {};
  for (const [step, childSet] of Object.entries(set)) {
    if (step === "." || isEmptySet(childSet)) {
      result[step] = childSet;
      continue;
    }
    const child = childShapeOf(shape, step);
    const inner = child.shape === undefined ? childSet : addAncestorFields(child.shape, childSet);
    result[step] = child.isStructField && !isMember(inner) ? { ".": leafMember, ...inner } : inner;
  }
  return result;
}

function childShapeOf(
  shape: Shape,
  step: string,
): { readonly shape: Shape | undefined; readonly isStructField: boolean } {
  if (shape.type === "message" && step.startsWith("f:")) {
    const childShape = shape.field(step.slice(2));
    return { shape: childShape, isStructField: childShape !== undefined };
  }
  if (shape.type === "map") return { shape: shape.value(), isStructField: false };
  if (shape.type === "keyedList") return { shape: shape.item(), isStructField: false };
  return { shape: undefined, isStructField: false };
}
