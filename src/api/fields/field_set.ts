import { parseJson, stringifyJson } from "../../lib/json/text.ts";

/**
 * A set of fields in the metav1.FieldsV1 format of metadata.managedFields. The set is a tree, and each key is one
 * "step" of a path: `f:NAME` selects a field, `k:{...}` selects a list item by its keys, and `v:...` selects a list
 * item by its value. A path is a "member" of the set if it leads to an empty node, or to a node that has the key ".".
 *
 * Sets are immutable. Results share structure with their arguments, and an operation that changes nothing returns the
 * same instance. Successive revisions of an object therefore share their sets, and changes can be detected by comparing
 * references.
 */
export interface FieldSet {
  readonly [step: string]: FieldSet;
}

export const emptySet: FieldSet = Object.freeze({});
/**
 * The value of a member that has no children. It is the same object as `emptySet`, because FieldsV1 writes both as
 * `{}`.
 */
export const leafMember: FieldSet = emptySet;
const selfOnly: FieldSet = Object.freeze({ ".": leafMember });

export function isEmptySet(set: FieldSet): boolean {
  if (set === emptySet) return true;
  for (const _ in set) return false;
  return true;
}

function childAt(set: FieldSet, step: string): FieldSet | undefined {
  return Object.hasOwn(set, step) ? set[step] : undefined;
}

/** Expands a leaf member to `{".": {}}`, so that "." can be handled like any other step. */
function expandLeaf(node: FieldSet): FieldSet {
  return isEmptySet(node) ? selfOnly : node;
}

function collapseLeaf(node: FieldSet): FieldSet {
  for (const step in node) if (step !== ".") return node;
  return leafMember;
}

export function isMember(node: FieldSet): boolean {
  return isEmptySet(node) || Object.hasOwn(node, ".");
}

export function union(a: FieldSet, b: FieldSet): FieldSet {
  if (a === b || isEmptySet(b)) return a;
  if (isEmptySet(a)) return b;
  let result: Record<string, FieldSet> | undefined;
  for (const step in b) {
    const childOfB = b[step] ?? leafMember;
    const childOfA = childAt(a, step);
    const combined = childOfA === undefined ? childOfB : step === "." ? childOfA : unionNode(childOfA, childOfB);
    if (combined === childOfA) continue;
    result ??= { ...a };
    result[step] = combined;
  }
  return result ?? a;
}

function unionNode(a: FieldSet, b: FieldSet): FieldSet {
  if (a === b || (isEmptySet(a) && isEmptySet(b))) return a;
  const before = expandLeaf(a);
  const combined = union(before, expandLeaf(b));
  return combined === before ? a : combined;
}

/** The members of `a` that are not in `b`. With `deep`, descendants of `b`'s members are also removed. */
export function difference(a: FieldSet, b: FieldSet, { deep = false } = {}): FieldSet {
  if (isEmptySet(a) || isEmptySet(b)) return a;
  let result: Record<string, FieldSet> | undefined;
  for (const step in a) {
    const childOfB = childAt(b, step);
    if (childOfB === undefined) continue;
    const childOfA = a[step] ?? leafMember;
    const rest = step === "." ? undefined : differenceNode(childOfA, childOfB, deep);
    if (rest === childOfA) continue;
    result ??= { ...a };
    if (rest === undefined) delete result[step];
    else result[step] = rest;
  }
  return result ?? a;
}

function differenceNode(a: FieldSet, b: FieldSet, deep: boolean): FieldSet | undefined {
  if (deep && isMember(b)) return undefined;
  const before = expandLeaf(a);
  const rest = difference(before, expandLeaf(b), { deep });
  if (rest === before) return a;
  return isEmptySet(rest) ? undefined : collapseLeaf(rest);
}

export function intersection(a: FieldSet, b: FieldSet): FieldSet {
  const result: Record<string, FieldSet> = {};
  for (const step in a) {
    const childOfB = childAt(b, step);
    if (childOfB === undefined) continue;
    const common = step === "." ? selfOnly : intersection(expandLeaf(a[step] ?? leafMember), expandLeaf(childOfB));
    if (!isEmptySet(common)) result[step] = step === "." ? leafMember : collapseLeaf(common);
  }
  return result;
}

/** The paths of all members, as Kubernetes prints them: `.spec.containers[name="web"].image`. */
export function pathsOf(set: FieldSet, prefix = ""): string[] {
  const steps = Object.keys(set)
    .filter((step) => step !== ".")
    .sort();
  const members = steps.filter((step) => isMember(set[step] ?? leafMember)).map((step) => prefix + stepText(step));
  const nested = steps.flatMap((step) => pathsOf(set[step] ?? leafMember, prefix + stepText(step)));
  return [...members, ...nested];
}

function stepText(step: string): string {
  const rest = step.slice(2);
  if (step.startsWith("f:")) return `.${rest}`;
  if (step.startsWith("v:")) return `[=${rest}]`;
  if (!step.startsWith("k:")) return `[${rest}]`;
  const keys = parseJson(rest);
  const pairs = Object.entries(typeof keys === "object" && keys !== null ? keys : {});
  return `[${pairs.map(([key, value]) => `${key}=${stringifyJson(value)}`).join(",")}]`;
}

/** A set of one member: `setOf("f:spec", "f:replicas")`. */
export function setOf(...path: readonly string[]): FieldSet {
  return path.reduceRight<FieldSet>((nested, step) => ({ [step]: nested }), leafMember);
}

/**
 * Caches the sets that are known to be sorted at every level. Revisions of an object share their sets, so each set is
 * checked only once.
 */
const sortedSets = new WeakSet<FieldSet>();

/** Sorts the steps in Kubernetes' order, because clients compare the serialized set. */
export function sortedSet(set: FieldSet): FieldSet {
  if (isEmptySet(set) || sortedSets.has(set)) return set;
  const steps = Object.keys(set);
  const isSorted = steps.every((step, at) => at === 0 || compareSteps(steps[at - 1] ?? "", step) < 0);
  if (!isSorted) steps.sort(compareSteps);
  const entries = steps.map((step) => [step, sortedSet(set[step] ?? leafMember)] as const);
  const result =
    isSorted && entries.every(([step, nested]) => nested === set[step]) ? set : Object.fromEntries(entries);
  sortedSets.add(result);
  return result;
}

function compareSteps(a: string, b: string): number {
  const [left, right] =
    a.startsWith("k:") && b.startsWith("k:") ? [withPaddedNumbers(a), withPaddedNumbers(b)] : [a, b];
  return left < right ? -1 : left > right ? 1 : 0;
}

/** Pads the numbers in a key, so that they sort numerically: port 80 comes before 443. */
function withPaddedNumbers(step: string): string {
  return step.replace(/":(\d+)(?=[,}])/g, (_, digits: string) => `":${digits.padStart(20, "0")}`);
}
