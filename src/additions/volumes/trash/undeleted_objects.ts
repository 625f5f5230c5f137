/**
 * Decides which API objects of a deletion are saved for `wherry undelete`, and in which form they are re-created. These
 * functions do no I/O.
 */

import type { PersistentVolumeClaim } from "../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { isRecord } from "../../../lib/record.ts";
import { type RestorableObject, restorableObjects } from "../../backup/restored_objects.ts";

export type KeptObject = RestorableObject;
export type Claim = Observed<PersistentVolumeClaim>;

/** Returns the object's metadata. Safe cast: the API server validated it. */
export const metadataOf = (object: KeptObject["object"]) => object.metadata as Claim["metadata"];

export const isClaim = ({ plural, object }: KeptObject) =>
  plural === "persistentvolumeclaims" && object.apiVersion === "v1";

/** Returns the PVCs among the objects. Safe cast: the API server validated them. */
export const claimsIn = (objects: readonly KeptObject[]) =>
  objects.filter(isClaim).map(({ object }) => object as unknown as Claim);

export const keyOf = ({ plural, object }: KeptObject) => `${object.apiVersion}/${plural}/${metadataOf(object).name}`;

function withoutMetadata({ plural, object }: KeptObject, ...fields: readonly string[]): KeptObject {
  const entries = Object.entries(isRecord(object.metadata) ? object.metadata : {});
  const metadata = Object.fromEntries(entries.filter(([field]) => !fields.includes(field)));
  return { plural, object: { ...object, metadata } };
}

/**
 * Returns the objects to create, in order. Unlike a restore from a backup, this includes Secrets with ownerReferences,
 * because their controller would otherwise generate new passwords and certificates. It also includes claims that were
 * terminating, because their StatefulSet would otherwise create empty ones.
 */
export function objectsToCreate(objects: readonly KeptObject[]): RestorableObject[] {
  const isEphemeral = ({ object }: KeptObject) =>
    metadataOf(object).ownerReferences?.some(({ kind, controller }) => kind === "Pod" && controller === true) === true;
  return restorableObjects(
    objects.flatMap((each) => {
      if (isClaim(each)) return isEphemeral(each) ? [] : [withoutMetadata(each, "deletionTimestamp")];
      return [each.plural === "secrets" ? withoutMetadata(each, "ownerReferences") : each];
    }),
  );
}

/** Returns the objects that an undelete would re-create, in their original form but without managedFields. */
export function objectsToSave(objects: readonly KeptObject[]): KeptObject[] {
  const keys = new Set(objectsToCreate(objects).map(keyOf));
  return objects.filter((each) => keys.has(keyOf(each))).map((each) => withoutMetadata(each, "managedFields"));
}
