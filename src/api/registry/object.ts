import type { KubeObject, Observed } from "../../kinds/kind.ts";
import type { ObjectMeta } from "../../kinds/meta/meta.ts";
import { copyJson } from "../../lib/json/fields.ts";

export {
  canonicalJson as jsonText,
  copyJson,
  deepFreeze,
  equalJson,
  type Fields,
  ownField,
  setField,
} from "../../lib/json/fields.ts";

/** An object on its way in: types are checked, what stands in it is not yet. Ours to change. */
export interface ApiObject extends KubeObject {
  apiVersion: string;
  kind: string;
  metadata: ObjectMeta;
  [field: string]: unknown;
}

/** An object as stored, at one revision: shared, never changed. */
export type StoredObject = Observed<KubeObject> & { readonly [field: string]: unknown };

/** A copy of a stored object that may be changed; only metadata.managedFields is shared, and replaced as a whole. */
export function draftOf(object: StoredObject): ApiObject {
  const { managedFields, ...metadata } = object.metadata;
  // A stored object has all that an ApiObject must have; the copy is ours.
  const draft = copyJson({ ...object, metadata }) as ApiObject;
  if (managedFields !== undefined)
    draft.metadata.managedFields = managedFields as ApiObject["metadata"]["managedFields"];
  return draft;
}
