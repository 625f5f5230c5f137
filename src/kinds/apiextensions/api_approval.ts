import type { ObjectMeta } from "../meta/meta.ts";
import type { DeepReadonly } from "../schema.ts";

export const approvalAnnotation = "api-approved.kubernetes.io";
const documentationHint = "see https://github.com/kubernetes/enhancements/pull/1111";

export interface ApiApproval {
  readonly state: "missing" | "invalid" | "bypassed" | "approved";
  readonly message: string;
}

/**
 * Returns the approval state of a CRD in a Kubernetes community group (k8s.io or kubernetes.io), where an approval
 * annotation is required. Returns undefined for all other groups.
 */
export function apiApproval(group: string, metadata: DeepReadonly<ObjectMeta>): ApiApproval | undefined {
  if (!/(^|\.)(k8s|kubernetes)\.io$/.test(group)) return undefined;
  const annotation = metadata.annotations?.[approvalAnnotation] ?? "";
  const requirement = `protected groups must have approval annotation ${JSON.stringify(approvalAnnotation)}`;
  if (annotation === "") return { state: "missing", message: `${requirement}, ${documentationHint}` };
  if (annotation.startsWith("unapproved"))
    return { state: "bypassed", message: `not approved: ${JSON.stringify(annotation)}` };
  if (URL.canParse(annotation) && new URL(annotation).host !== "")
    return { state: "approved", message: `approved in ${annotation}` };
  return {
    state: "invalid",
    message: `${requirement} with either a URL or a reason starting with "unapproved", ${documentationHint}`,
  };
}
