/**
 * Handles the default values of fields that older Wherry releases do not have. These defaults are omitted when an
 * object is stored, and added when it is read. If they were stored, an older server would reject `kubectl apply` of the
 * object because of an unknown field, during a rolling upgrade or after a rollback. Objects that an older release wrote
 * also get the defaults on read.
 */
import { isZero } from "../../../kinds/machinery/omitted_zeroes.ts";
import { isRecord } from "../../../lib/record.ts";

type Fields = Record<string, unknown>;

/** Returns a shallow copy of the object without these defaults, or the object itself if it has none. */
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
