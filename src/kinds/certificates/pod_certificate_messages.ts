import { Condition, ObjectMeta } from "../meta/meta.ts";
import {
  bytes,
  type DeepReadonly,
  type Infer,
  int32,
  list,
  map,
  message,
  optional,
  required,
  string,
  time,
} from "../schema.ts";

export const PodCertificateRequestSpec = message("io.k8s.api.certificates.v1.PodCertificateRequestSpec", {
  maxExpirationSeconds: optional(8, int32),
  nodeName: required(6, string),
  nodeUID: required(7, string),
  podName: required(2, string),
  podUID: required(3, string),
  serviceAccountName: required(4, string),
  serviceAccountUID: required(5, string),
  signerName: required(1, string),
  stubPKCS10Request: required(12, bytes),
  unverifiedUserAnnotations: optional(11, map(string)),
});
export type PodCertificateRequestSpec = Infer<typeof PodCertificateRequestSpec>;

export const PodCertificateRequestStatus = message("io.k8s.api.certificates.v1.PodCertificateRequestStatus", {
  beginRefreshAt: optional(5, time),
  certificateChain: optional(2, string),
  conditions: optional(1, list(Condition), {
    patchMergeKey: "type",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["type"],
  }),
  notAfter: optional(6, time),
  notBefore: optional(4, time),
});
export type PodCertificateRequestStatus = Infer<typeof PodCertificateRequestStatus>;

export const PodCertificateRequest = message("io.k8s.api.certificates.v1.PodCertificateRequest", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: required(2, PodCertificateRequestSpec),
  status: optional(3, PodCertificateRequestStatus),
});
export type PodCertificateRequest = Infer<typeof PodCertificateRequest>;

export const outcomeConditionTypes: readonly string[] = ["Issued", "Denied", "Failed"];

/** Returns the condition that records the signer's final decision, or undefined while the request is pending. */
export function outcomeOf(
  status: DeepReadonly<PodCertificateRequestStatus> | undefined,
): DeepReadonly<Condition> | undefined {
  return status?.conditions?.find(({ type, status }) => outcomeConditionTypes.includes(type) && status === "True");
}
