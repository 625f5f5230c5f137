/**
 * Decides which deleted API objects are saved for `wherry undelete`, and in which form they are re-created. These
 * functions do no I/O.
 */

import type { PersistentVolumeClaim } from "../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { isRecord } from "../../../lib/record.ts";
import { type RestorableObject, restorableObjects } from "../../backup/restored_objects.ts";

export type Claim = Observed<PersistentVolumeClaim>;

/** Returns the object's metadata. Safe cast: the API server validated it. */
export const metadataOf = (object: RestorableObject["object"]) => object.metadata as Claim["metadata"];

export const isClaim = ({ plural, object }: RestorableObject) =>
  plural === "persistentvolumeclaims" && object.apiVersion === "v1";

/** Returns the PVCs among the objects. Safe cast: the API server validated them. */
export const claimsIn = (objects: readonly RestorableObject[]) =>
  objects.filter(isClaim).map(({ object }) => object as unknown as Claim);

export const keyOf = ({ plural, object }: RestorableObject) =>
  `${object.apiVersion}/${plural}/${metadataOf(object).name}`;

function withoutMetadataFields({ plural, object }: RestorableObject, ...fields: readonly string[]): RestorableObject {
  const entries = Object.entries(isRecord(object.metadata) ? object.metadata : {});
  const metadata = Object.fromEntries(entries.filter(([field]) => !fields.includes(field)));
  return { plural, object: { ...object, metadata } };
}

/**
 * Returns the objects to create, in order. Unlike a restore from a backup, an undelete also re-creates:
 * - Secrets with ownerReferences, so that their controller does not generate new passwords and certificates;
 * - claims that were terminating, so that their StatefulSet does not create empty claims.
 */
export function objectsToCreate(objects: readonly RestorableObject[]): RestorableObject[] {
  const isEphemeral = ({ object }: RestorableObject) =>
    metadataOf(object).ownerReferences?.some(({ kind, controller }) => kind === "Pod" && controller === true) === true;
  return restorableObjects(
    objects.flatMap((each) => {
      if (isClaim(each)) return isEphemeral(each) ? [] : [withoutMetadataFields(each, "deletionTimestamp")];
      return [each.plural === "secrets" ? withoutMetadataFields(each, "ownerReferences") : each];
    }),
  );
}

/** Returns the objects that an undelete would re-create, in their original form but without managedFields. */
export function objectsToSave(objects: readonly RestorableObject[]): RestorableObject[] {
  const keys = new Set(objectsToCreate(objects).map(keyOf));
  return objects.filter((each) => keys.has(keyOf(each))).map((each) => withoutMetadataFields(each, "managedFields"));
}
