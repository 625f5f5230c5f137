/**
 * Handles the default values of fields that versions before 0.2.1 did not know. These defaults are removed when
 * an object is stored, and added whenever it is read. Objects that those versions wrote therefore get them too.
 *
 * Storing the defaults would break rolling upgrades and rollbacks: an older server would see an unknown field, and
 * reject `kubectl apply` of the object.
 */
import { isZero } from "../../../kinds/machinery/omitted_zeroes.ts";
import { isRecord } from "../../../lib/record.ts";

type Fields = Record<string, unknown>;

/**
 * Returns a shallow copy of the object without the defaults that are not stored. Returns the object itself if there is
 * nothing to remove.
 */
export function withoutNewerDefaults(object: Fields): Fields {
  const { apiVersion, kind, spec, status } = object;
  if (apiVersion !== "storage.k8s.io/v1") return object;
  if (kind === "CSINode" && isZero(status)) return { ...object, status: undefined };
  if (kind === "CSIDriver" && isRecord(spec) && spec.preventPodSchedulingIfMissing === false)
    return { ...object, spec: { ...spec, preventPodSchedulingIfMissing: undefined } };
  return object;
}

export function addNewerDefaults(object: Fields): void {
  if (object.apiVersion !== "storage.k8s.io/v1") return;
  if (object.kind === "CSINode") object.status ??= {};
  if (object.kind === "CSIDriver" && isRecord(object.spec)) object.spec.preventPodSchedulingIfMissing ??= false;
}
