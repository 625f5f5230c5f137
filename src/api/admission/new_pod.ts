import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import type { AdmissionRequest } from "./admission.ts";

/** The mutable spec of a pod that is being created. Returns undefined for all other requests. */
export function specOfNewPod({ kind, operation, subresource, object }: AdmissionRequest): PodSpec | undefined {
  if (kind.group !== "" || kind.plural !== "pods" || operation !== "CREATE" || subresource !== undefined)
    return undefined;
  // Safe cast: the object was checked against the kind's schema, and again after each webhook patch.
  return object?.spec as PodSpec | undefined;
}
