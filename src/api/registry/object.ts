import type { KubeObject, Observed } from "../../kinds/kind.ts";
import type { ObjectMeta } from "../../kinds/meta/meta.ts";
import { copyJson } from "../../lib/json/fields.ts";

export { copyJson, deepFreeze, equalJson, type Fields, ownField, setField } from "../../lib/json/fields.ts";

/** A mutable object in a write request. Its field types have been checked, but its values have not been validated. */
export interface ApiObject extends KubeObject {
  apiVersion: string;
  kind: string;
  metadata: ObjectMeta;
  [field: string]: unknown;
}

/** A stored object at one revision. It is shared and immutable. */
export type StoredObject = Observed<KubeObject> & { readonly [field: string]: unknown };

/**
 * Returns a mutable copy of a stored object. The copy shares metadata.managedFields with the original, so the caller
 * may replace that field but must not modify its contents.
 */
export function draftOf(object: StoredObject): ApiObject {
  const { managedFields, ...metadata } = object.metadata;
  // Safe cast: a stored object has all required fields of an ApiObject, and the copy is not shared.
  const draft = copyJson({ ...object, metadata }) as ApiObject;
  if (managedFields !== undefined)
    draft.metadata.managedFields = managedFields as ApiObject["metadata"]["managedFields"];
  return draft;
}
