import { copyJson, equalJson, type Fields, setField } from "../../../lib/json/fields.ts";
import { stringifyJson } from "../../../lib/json/text.ts";
import { isRecord } from "../../../lib/record.ts";
import { StatusError } from "../../meta/status_error.ts";
import { PatchError } from "./patch_error.ts";

/** Kubernetes' limits on the number of operations, and on the bytes that copy operations may add. */
const operationLimit = 10_000;
const copiedBytesLimit = 3 << 20;
/**
 * The maximum number of list items that one patch may shift. Each insertion or removal shifts all the items after it.
 */
const shiftedItemsLimit = 500_000_000;

interface Operation {
  readonly op: "add" | "remove" | "replace" | "move" | "copy" | "test";
  readonly path: readonly string[];
  readonly from: readonly string[];
  readonly value: unknown;
}

/**
 * Applies an RFC 6902 patch and returns the result. May modify `document`. Throws PatchError.
 *
 * As in Kubernetes, "replace" accepts a missing object member, and "copy" treats a missing member as null. CSI sidecars
 * rely on this to write their first annotation.
 */
export function jsonPatch(document: unknown, patch: unknown): unknown {
  const operations = parse(patch);
  let copiedBytes = 0;
  const budget = { remainingShifts: shiftedItemsLimit };
  let root = document;
  for (const { op, path, from, value } of operations)
    switch (op) {
      case "add":
        root = add(root, path, value, budget);
        break;
      case "replace":
        read(root, path, true);
        root = path.length === 0 ? value : replace(root, path, value);
        break;
      case "remove":
        root = remove(root, path, budget).root;
        break;
      case "move": {
        if (isDescendantOf(path, from)) throw new PatchError(`cannot move ${formatPointer(from)} into itself`);
        const removed = remove(root, from, budget);
        root = add(removed.root, path, removed.value, budget);
        break;
      }
      case "copy": {
        const source = copyJson(read(root, from, true) ?? null);
        copiedBytes += stringifyJson(source)?.length ?? 0;
        if (copiedBytes > copiedBytesLimit)
          throw new PatchError(`the copies of this patch exceed ${copiedBytesLimit} bytes`);
        root = add(root, path, source, budget);
        break;
      }
      case "test": {
        const actual = read(root, path, true);
        if (!equalJson(actual ?? null, value ?? null))
          throw new PatchError(`testing value ${formatPointer(path)} failed`);
        break;
      }
    }
  return root;
}

function parse(patch: unknown): Operation[] {
  if (!Array.isArray(patch)) throw new PatchError("a JSON patch is a list of operations", true);
  if (patch.length > operationLimit)
    throw new StatusError(
      413,
      "RequestEntityTooLarge",
      `Request entity too large: The allowed maximum operations in a JSON patch is ${operationLimit}, got ${patch.length}`,
    );
  return patch.map((entry: unknown, index) => {
    if (!isRecord(entry)) throw new PatchError(`operation ${index} is not an object`, true);
    const { op, path, from, value } = entry;
    if (op !== "add" && op !== "remove" && op !== "replace" && op !== "move" && op !== "copy" && op !== "test")
      throw new PatchError(`operation ${index}: unexpected kind ${stringifyJson(op)}`, true);
    const needsFrom = op === "move" || op === "copy";
    if (!Object.hasOwn(entry, "value") && (op === "add" || op === "replace"))
      throw new PatchError(`operation ${index}: ${op} needs a value`, true);
    return {
      op,
      path: parsePointer(path, index),
      from: needsFrom ? parsePointer(from, index) : [],
      value: copyJson(value),
    };
  });
}

/** Parses a JSON pointer (RFC 6901) into its segments. */
function parsePointer(value: unknown, index: number): string[] {
  if (typeof value !== "string" || (value !== "" && !value.startsWith("/")))
    throw new PatchError(`operation ${index}: ${stringifyJson(value)} is not a JSON pointer`, true);
  return value
    .split("/")
    .slice(1)
    .map((segment) => segment.replaceAll("~1", "/").replaceAll("~0", "~"));
}

function formatPointer(path: readonly string[]): string {
  return path.map((segment) => `/${segment.replaceAll("~", "~0").replaceAll("/", "~1")}`).join("");
}

function isDescendantOf(path: readonly string[], ancestor: readonly string[]): boolean {
  return path.length > ancestor.length && ancestor.every((segment, index) => segment === path[index]);
}

/**
 * Returns the value at `path`. If `allowMissing` is true and only the final object member is missing, returns undefined
 * instead of throwing.
 */
function read(root: unknown, path: readonly string[], allowMissing = false): unknown {
  let value = root;
  for (const [depth, segment] of path.entries()) {
    if (Array.isArray(value)) value = value[parseIndex(segment, value.length - 1, path)];
    else if (isRecord(value) && Object.hasOwn(value, segment)) value = value[segment];
    else if (allowMissing && isRecord(value) && depth === path.length - 1) return undefined;
    else throw new PatchError(`doc is missing path: ${formatPointer(path)}`);
  }
  return value;
}

function parseIndex(segment: string, maxIndex: number, path: readonly string[]): number {
  const index = /^(0|[1-9]\d*)$/.test(segment) ? Number(segment) : -1;
  if (index < 0 || index > maxIndex)
    throw new PatchError(`index ${JSON.stringify(segment)} of ${formatPointer(path)} is out of bounds`);
  return index;
}

/** Returns the object or list that contains the target of `path`, and the last segment of `path`. */
function parentOf(root: unknown, path: readonly string[]): { readonly parent: unknown; readonly last: string } {
  return { parent: read(root, path.slice(0, -1)), last: path[path.length - 1] ?? "" };
}

/** The number of list items that the patch may still shift. */
interface ShiftBudget {
  remainingShifts: number;
}

function splice(
  list: unknown[],
  index: number,
  deleteCount: number,
  added: readonly unknown[],
  budget: ShiftBudget,
): void {
  budget.remainingShifts -= list.length - index;
  if (budget.remainingShifts < 0) throw new PatchError(`the patch moves more than ${shiftedItemsLimit} items of lists`);
  list.splice(index, deleteCount, ...added);
}

function add(root: unknown, path: readonly string[], value: unknown, budget: ShiftBudget): unknown {
  if (path.length === 0) return value;
  const { parent, last } = parentOf(root, path);
  if (Array.isArray(parent))
    splice(parent, last === "-" ? parent.length : parseIndex(last, parent.length, path), 0, [value], budget);
  else if (isRecord(parent)) setField(parent, last, value);
  else throw new PatchError(`doc is missing path: ${formatPointer(path)}`);
  return root;
}

function replace(root: unknown, path: readonly string[], value: unknown): unknown {
  const { parent, last } = parentOf(root, path);
  if (Array.isArray(parent)) parent[parseIndex(last, parent.length - 1, path)] = value;
  else if (isRecord(parent)) setField(parent, last, value);
  return root;
}

function remove(
  root: unknown,
  path: readonly string[],
  budget: ShiftBudget,
): { readonly root: unknown; readonly value: unknown } {
  if (path.length === 0) return { root: null, value: root };
  const value = read(root, path);
  const { parent, last }: { parent: unknown; last: string } = parentOf(root, path);
  if (Array.isArray(parent)) splice(parent, parseIndex(last, parent.length - 1, path), 1, [], budget);
  else if (isRecord(parent)) deleteField(parent, last);
  return { root, value };
}

function deleteField(fields: Fields, key: string): void {
  delete fields[key];
}
