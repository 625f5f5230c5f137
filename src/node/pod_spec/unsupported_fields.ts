/**
 * Fields of a PodSpec that this kubelet cannot honour. A pod that sets one does not start, and an event gives the
 * reason.
 */
import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";

/** Returns an error message for the first unsupported field, or undefined if there is none. */
export function unsupportedFieldMessage(spec: DeepReadonly<PodSpec>): string | undefined {
  if (spec.hostUsers === false) return "can't set `spec.hostUsers: false`, runtime does not support user namespaces";
  if (spec.resourceClaims?.length)
    return (
      `spec.resourceClaims (${spec.resourceClaims.map(({ name }) => name).join(", ")}) is not supported: Wherry has ` +
      "no dynamic resource allocation. Remove the claims, and use a device plugin or a hostPath volume"
    );
  if (spec.workloadRef !== undefined)
    return `spec.workloadRef (${spec.workloadRef.name}) is not supported: Wherry has no gang scheduling. Remove it`;
  return undefined;
}
