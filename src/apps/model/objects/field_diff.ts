/** The differences between two versions of an object, field by field. */
import type { AnyObject } from "../../../client/rest/object.ts";
import { stringifyJson } from "../../../lib/json/text.ts";
import { isRecord } from "../../../lib/record.ts";
import { lastAppliedAnnotation } from "../patch/last_applied.ts";
import { serverManagedMetadataFields } from "./manifest.ts";

export interface FieldChange {
  /**
   * The field's path, such as "spec.template.spec.containers[web].image". List items are identified by name if they
   * have one.
   */
  readonly path: string;
  /** Undefined if the field is added. */
  readonly before?: string | undefined;
  /** Undefined if the field is removed. */
  readonly after?: string | undefined;
}

const maxFields = 200;
const maxValueLength = 2000;

/** Lists the fields that differ, ignoring status and server-managed metadata. Secret values are masked. */
export function fieldChanges(before: AnyObject | undefined, after: AnyObject): FieldChange[] {
  const old = flattenFields(before ?? {});
  const wanted = flattenFields(after);
  const changes: FieldChange[] = [];
  for (const path of new Set([...wanted.keys(), ...old.keys()])) {
    const from = old.get(path);
    const to = wanted.get(path);
    if (from === to) continue;
    if (changes.length === maxFields) return [...changes, { path: "…", after: "more fields differ" }];
    const isSecret = after.kind === "Secret" && !/^(metadata\.|type$|immutable$)/.test(path);
    const [a, b] = isSecret ? [from, to].map((text) => (text === undefined ? text : "***")) : differingLines(from, to);
    changes.push({ path, before: truncateValue(a), after: truncateValue(b) });
  }
  return changes;
}

function flattenFields({
  apiVersion: _version,
  kind: _kind,
  status: _status,
  metadata,
  ...rest
}: AnyObject): Map<string, string> {
  const { name: _name, namespace: _namespace, ...meta } = metadata ?? {};
  const { [lastAppliedAnnotation]: _applied, ...annotations } = meta.annotations ?? {};
  const userMetadata = Object.entries({ ...meta, annotations }).filter(
    ([key]) => !serverManagedMetadataFields.includes(key),
  );
  const leaves = new Map<string, string>();
  const visit = (path: string, value: unknown): void => {
    if (Array.isArray(value) && value.some(isRecord)) {
      const names = value.map((item) => (isRecord(item) && typeof item.name === "string" ? item.name : ""));
      const isNamed = !names.includes("") && new Set(names).size === names.length;
      for (const [at, item] of value.entries()) visit(`${path}[${isNamed ? names[at] : at}]`, item);
    } else if (isRecord(value)) {
      const entries = Object.entries(value);
      // An empty map can be a setting, such as `podSelector: {}`.
      if (entries.length === 0 && !/\.(labels|annotations)$/.test(path)) leaves.set(path, "{}");
      for (const [key, inner] of entries) visit(`${path}.${key}`, inner);
    } else if (value !== null && value !== undefined) {
      leaves.set(path, typeof value === "string" ? value : stringifyJson(value));
    }
  };
  if (metadata !== undefined) visit("metadata", Object.fromEntries(userMetadata));
  for (const [key, value] of Object.entries(rest)) visit(key, value);
  return leaves;
}

/** Trims the common leading and trailing lines of two strings, leaving one line of context on each side. */
function differingLines(before: string | undefined, after: string | undefined): (string | undefined)[] {
  if (before === undefined || after === undefined) return [before, after];
  const a = before.split("\n");
  const b = after.split("\n");
  const minLineCount = Math.min(a.length, b.length);
  let head = 0;
  let tail = 0;
  while (head < minLineCount && a[head] === b[head]) head++;
  while (head + tail < minLineCount && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  const start = Math.max(0, head - 1);
  const end = Math.max(0, tail - 1);
  return [a, b].map((lines) =>
    [...(start > 0 ? ["…"] : []), ...lines.slice(start, lines.length - end), ...(end > 0 ? ["…"] : [])].join("\n"),
  );
}

const truncateValue = (text: string | undefined) =>
  text !== undefined && text.length > maxValueLength ? `${text.slice(0, maxValueLength)}…` : text;
