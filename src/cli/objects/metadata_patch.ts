import type { AnyObject } from "../../client/rest/object.ts";
import { UsageError } from "../errors.ts";
import type { Change } from "./patch_each.ts";

/** Parses label or annotation arguments: "app=web" sets a key, and "app-" removes it. */
export function parseMetadataChanges(args: readonly string[]): Map<string, string | null> {
  const changes = new Map<string, string | null>();
  for (const arg of args) {
    const equals = arg.indexOf("=");
    if (equals < 0 && !arg.endsWith("-"))
      throw new UsageError(`"${arg}" is not KEY=VALUE or KEY-. With -f, objects cannot also be given by name`);
    const key = equals < 0 ? arg.slice(0, -1) : arg.slice(0, equals);
    if (key === "") throw new UsageError(`"${arg}" has no key: write KEY=VALUE, or KEY- to remove it`);
    if (changes.has(key)) throw new UsageError(`"${key}" is given more than once`);
    changes.set(key, equals < 0 ? null : arg.slice(equals + 1));
  }
  if (changes.size === 0) throw new UsageError("at least one KEY=VALUE or KEY- is required");
  return changes;
}

/** Builds a merge patch of labels or annotations. Throws if a value would be replaced without --overwrite. */
export function buildMetadataPatch(
  object: AnyObject,
  field: "labels" | "annotations",
  changes: ReadonlyMap<string, string | null>,
  overwrite: boolean,
): Change {
  const current = object.metadata?.[field] ?? {};
  const patch: Record<string, string | null> = {};
  const missingLabels: string[] = [];
  let setsValue = false;
  for (const [key, value] of changes) {
    const oldValue = Object.hasOwn(current, key) ? current[key] : undefined;
    if (value === null && oldValue === undefined && field === "labels") missingLabels.push(key);
    if (value === null ? oldValue === undefined : oldValue === value) continue;
    if (value !== null && oldValue !== undefined && !overwrite)
      throw new Error(`'${key}' already has a value (${oldValue}), and --overwrite is false`);
    patch[key] = value;
    if (value !== null) setsValue = true;
  }
  const verb = field === "labels" ? "labeled" : "annotated";
  const isUnchanged = Object.keys(patch).length === 0;
  const operation = isUnchanged
    ? field === "labels"
      ? "not labeled"
      : verb
    : setsValue || field === "annotations"
      ? verb
      : "unlabeled";
  return {
    contentType: "application/merge-patch+json",
    patch: isUnchanged ? undefined : { metadata: { [field]: patch } },
    operation,
    notes: missingLabels.map((key) => `label "${key}" not found.`),
  };
}
