import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import type { AdmissionRequest } from "./admission.ts";

/** The spec of a pod that is being made, to be changed in place; undefined for all other requests. */
export function newPodSpec({ kind, operation, subresource, object }: AdmissionRequest): PodSpec | undefined {
  if (kind.group !== "" || kind.plural !== "pods" || operation !== "CREATE" || subresource !== undefined)
    return undefined;
  // Sound: it was checked against the kind's schema, also after a webhook changed it.
  return object?.spec as PodSpec | undefined;
}
