import type { AnyKind } from "../../../kinds/kind.ts";
import { stringifyJson } from "../../../lib/json/text.ts";
import { isRecord } from "../../../lib/record.ts";
import { changesOf } from "../../fields/changes.ts";
import { fieldsOf } from "../../fields/configuration.ts";
import { difference, isEmptySet } from "../../fields/field_set.ts";
import type { ManagerEntry } from "../../fields/managers.ts";
import { type ApiObject, copyJson, type Fields } from "../object.ts";

/**
 * The annotation in which client-side `kubectl apply` records its configuration. Server-side apply also reads it, so
 * that users can switch to `kubectl apply --server-side`. If a field's live value equals its value in the annotation,
 * that command takes ownership of the field without a conflict.
 */
export const lastAppliedAnnotation = "kubectl.kubernetes.io/last-applied-configuration";
/** The maximum total size of an object's annotations, in bytes. */
const maxAnnotationBytes = 256 * 1024;

/**
 * Removes from `conflicts` the fields whose live value equals the value in the last-applied annotation, and returns the
 * rest.
 */
export function conflictsNotInLastApplied(
  kind: AnyKind,
  live: Readonly<Fields>,
  conflicts: readonly ManagerEntry[],
): readonly ManagerEntry[] {
  const config = lastAppliedConfigOf(live);
  if (config === undefined || config.apiVersion !== kind.apiVersion) return conflicts;
  const { changed, removed } = changesOf(kind.schema, config, live);
  const kubectlFields = difference(difference(fieldsOf(kind.schema, config), changed), removed);
  return conflicts
    .map((conflict) => ({ ...conflict, set: difference(conflict.set, kubectlFields) }))
    .filter(({ set }) => !isEmptySet(set));
}

function lastAppliedConfigOf({ metadata }: Readonly<Fields>): Fields | undefined {
  const annotations = isRecord(metadata) ? metadata.annotations : undefined;
  const text = isRecord(annotations) ? annotations[lastAppliedAnnotation] : undefined;
  if (typeof text !== "string" || text === "") return undefined;
  try {
    const config: unknown = JSON.parse(text);
    return isRecord(config) ? config : undefined;
  } catch {
    // A user may have edited the annotation. Ignore it if it is not valid JSON.
    return undefined;
  }
}

/**
 * After a server-side apply, records `config` in the last-applied annotation, so that the user can switch back to
 * client-side `kubectl apply`. Does nothing if the object does not have the annotation.
 */
export function updateLastApplied(object: ApiObject, config: ApiObject): void {
  const { annotations } = object.metadata;
  if (annotations?.[lastAppliedAnnotation] === undefined) return;
  const applied = copyJson(config);
  delete applied.metadata.annotations?.[lastAppliedAnnotation];
  const otherAnnotations = { ...annotations };
  delete otherAnnotations[lastAppliedAnnotation];
  const text = `${stringifyJson(applied)}\n`;
  const size = Object.entries({ ...otherAnnotations, [lastAppliedAnnotation]: text }).reduce(
    (sum, [key, value]) => sum + new TextEncoder().encode(key + value).length,
    0,
  );
  object.metadata.annotations =
    size > maxAnnotationBytes ? otherAnnotations : { ...otherAnnotations, [lastAppliedAnnotation]: text };
}
