import type { AnyObject } from "../../../client/rest/object.ts";
import { goJson } from "../../../lib/json/go_json.ts";
import { parseJson } from "../../../lib/json/text.ts";
import { isRecord } from "../../../lib/record.ts";

export const lastAppliedAnnotation = "kubectl.kubernetes.io/last-applied-configuration";

/** Returns the object with a copy of itself in kubectl's last-applied-configuration annotation. */
export function withLastApplied(object: AnyObject): AnyObject {
  const stripped = withoutLastApplied(object);
  const annotations = { ...stripped.metadata?.annotations, [lastAppliedAnnotation]: `${goJson(stripped)}\n` };
  return { ...stripped, metadata: { ...stripped.metadata, annotations } };
}

/**
 * Returns the object without the last-applied annotation. An empty `annotations` map is kept, because kubectl also
 * writes that map into the JSON that it stores in the annotation.
 */
export function withoutLastApplied(object: AnyObject): AnyObject {
  const { [lastAppliedAnnotation]: _, ...annotations } = object.metadata?.annotations ?? {};
  return { ...object, metadata: { ...object.metadata, annotations } };
}

/**
 * Updates the annotation if the object already has it, so that the next `apply` compares with the latest configuration.
 * Other objects are returned unchanged.
 */
export function updateLastAppliedIfPresent(object: AnyObject): AnyObject {
  return object.metadata?.annotations?.[lastAppliedAnnotation] === undefined ? object : withLastApplied(object);
}

/** The last applied configuration. Undefined if the object was never applied or the annotation is not JSON. */
export function lastApplied(current: AnyObject): Record<string, unknown> | undefined {
  const text = current.metadata?.annotations?.[lastAppliedAnnotation];
  if (text === undefined) return undefined;
  try {
    const object = parseJson(text);
    return isRecord(object) ? object : undefined;
  } catch {
    return undefined;
  }
}
