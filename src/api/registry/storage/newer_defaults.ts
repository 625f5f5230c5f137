/**
 * Defaults of fields that earlier releases do not know. They are omitted from the store and added when an object is
 * read. If they were stored, an older server would reject `kubectl apply` of the object because of an unknown field,
 * during a rolling upgrade and after a rollback. Objects that an earlier release wrote get the defaults the same way.
 */
import { isZero } from "../../../kinds/machinery/omitted_zeroes.ts";
import { isRecord } from "../../../lib/record.ts";

type Fields = Record<string, unknown>;

/** `object` itself, or a shallow copy without the defaults. */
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
