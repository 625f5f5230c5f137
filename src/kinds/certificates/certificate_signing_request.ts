import { humanDuration } from "../../lib/duration.ts";
import { defineKind, mutableCopy } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { dnsSubdomainProblems } from "../machinery/names.ts";
import { checkName, type Errors } from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import {
  duplicateValue,
  forbiddenValue,
  invalidValue,
  notSupportedValue,
  requiredValue,
} from "../meta/status_error.ts";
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

export const CertificateSigningRequestSpec = message("io.k8s.api.certificates.v1.CertificateSigningRequestSpec", {
  expirationSeconds: optional(8, int32),
  extra: optional(6, map(list(string))),
  groups: optional(4, list(string), { listType: "atomic" }),
  request: required(1, bytes),
  signerName: required(7, string),
  uid: optional(3, string),
  usages: optional(5, list(string), { listType: "atomic" }),
  username: optional(2, string),
});
export type CertificateSigningRequestSpec = Infer<typeof CertificateSigningRequestSpec>;

export const CertificateSigningRequestCondition = message(
  "io.k8s.api.certificates.v1.CertificateSigningRequestCondition",
  {
    lastTransitionTime: optional(5, time),
    lastUpdateTime: optional(4, time),
    message: optional(3, string),
    reason: optional(2, string),
    status: required(6, string),
    type: required(1, string),
  },
);
export type CertificateSigningRequestCondition = Infer<typeof CertificateSigningRequestCondition>;

export const CertificateSigningRequestStatus = message("io.k8s.api.certificates.v1.CertificateSigningRequestStatus", {
  certificate: optional(2, bytes),
  conditions: optional(1, list(CertificateSigningRequestCondition), { listType: "map", listMapKeys: ["type"] }),
});
export type CertificateSigningRequestStatus = Infer<typeof CertificateSigningRequestStatus>;

export const CertificateSigningRequest = message("io.k8s.api.certificates.v1.CertificateSigningRequest", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: required(2, CertificateSigningRequestSpec),
  status: optional(3, CertificateSigningRequestStatus),
});
export type CertificateSigningRequest = Infer<typeof CertificateSigningRequest>;

export const approvalConditionTypes: readonly string[] = ["Approved", "Denied"];

/** The signers that Kubernetes provides. Omits kubernetes.io/legacy-unknown, which v1 no longer accepts. */
export const builtInSigners = {
  client: "kubernetes.io/kube-apiserver-client",
  kubeletClient: "kubernetes.io/kube-apiserver-client-kubelet",
  kubeletServing: "kubernetes.io/kubelet-serving",
} as const;

const minExpirationSeconds = 600;
const usageNames: readonly string[] = [
  "signing",
  "digital signature",
  "content commitment",
  "key encipherment",
  "key agreement",
  "data encipherment",
  "cert sign",
  "crl sign",
  "encipher only",
  "decipher only",
  "any",
  "server auth",
  "client auth",
  "code signing",
  "email protection",
  "s/mime",
  "ipsec end system",
  "ipsec tunnel",
  "ipsec user",
  "timestamping",
  "ocsp signing",
  "microsoft sgc",
  "netscape sgc",
];

function validateSpec({ request, signerName, usages = [], expirationSeconds }: CertificateSigningRequestSpec): Errors {
  const errors: Errors = [];
  if (!/^\s*-----BEGIN (NEW )?CERTIFICATE REQUEST-----/.test(decodeBase64(request)))
    errors.push(invalidValue("spec.request", request, "PEM block type must be CERTIFICATE REQUEST"));
  if (usages.length === 0) errors.push(requiredValue("spec.usages"));
  for (const [at, usage] of usages.entries()) {
    if (!usageNames.includes(usage)) errors.push(notSupportedValue(`spec.usages[${at}]`, usage, usageNames));
    if (usages.indexOf(usage) !== at) errors.push(duplicateValue(`spec.usages[${at}]`, usage));
  }
  errors.push(...validateSignerName(signerName));
  if (expirationSeconds !== undefined && expirationSeconds < minExpirationSeconds)
    errors.push(
      invalidValue(
        "spec.expirationSeconds",
        expirationSeconds,
        "may not specify a duration less than 600 seconds (10 minutes)",
      ),
    );
  return errors;
}

function validateSignerName(name: string): Errors {
  const path = "spec.signerName";
  if (name === "") return [requiredValue(path)];
  if (name === "kubernetes.io/legacy-unknown")
    return [invalidValue(path, name, "the legacy signerName is not allowed via this API version")];
  const [domain = "", ...pathSegments] = name.split("/");
  if (pathSegments.length !== 1 || pathSegments[0] === "" || !domain.includes("."))
    return [
      invalidValue(path, name, "must be a fully qualified domain and path of the form 'example.com/signer-name'"),
    ];
  return checkName(dnsSubdomainProblems, domain, path);
}

function decodeBase64(base64: string): string {
  try {
    return atob(base64);
  } catch {
    return "";
  }
}

type Status = DeepReadonly<CertificateSigningRequestStatus>;

/**
 * Validates a status update. Approved, Denied and Failed conditions cannot be removed, and an issued certificate cannot
 * change.
 */
function validateStatusChange({ conditions = [], certificate }: Status, old: Status): Errors {
  const errors: Errors = [];
  const path = "status.conditions";
  const hasCondition = (type: string) => conditions.some((condition) => condition.type === type);
  for (const [at, { type, status }] of conditions.entries()) {
    if (type === "") errors.push(requiredValue(`${path}[${at}].type`));
    if ((approvalConditionTypes.includes(type) || type === "Failed") && status !== "True")
      errors.push(notSupportedValue(`${path}[${at}].status`, status, ["True"]));
    if (conditions.findIndex((other) => other.type === type) !== at)
      errors.push(duplicateValue(`${path}[${at}].type`, type));
  }
  if (hasCondition("Approved") && hasCondition("Denied"))
    errors.push(invalidValue(path, "Denied", "Approved and Denied conditions are mutually exclusive"));
  for (const { type } of old.conditions ?? [])
    if ((approvalConditionTypes.includes(type) || type === "Failed") && !hasCondition(type))
      errors.push(forbiddenValue(path, `updates may not remove a condition of type "${type}"`));
  if (old.certificate && certificate !== old.certificate)
    errors.push(forbiddenValue("status.certificate", "updates may not modify existing certificate content"));
  if (certificate && !decodeBase64(certificate).includes("-----BEGIN CERTIFICATE-----"))
    errors.push(
      invalidValue("status.certificate", "<certificate data>", "must contain at least one CERTIFICATE PEM block"),
    );
  return errors;
}

function conditionText({ conditions = [], certificate }: Status): string {
  const hasCondition = (type: string) => conditions.some((condition) => condition.type === type);
  const states = [
    hasCondition("Approved") ? "Approved" : hasCondition("Denied") ? "Denied" : "Pending",
    ...(hasCondition("Failed") ? ["Failed"] : []),
    ...(certificate ? ["Issued"] : []),
  ];
  return states.join(",");
}

const groupVersionKind = { group: "certificates.k8s.io", version: "v1", kind: "CertificateSigningRequest" };

export const certificateSigningRequestKind = defineKind<typeof CertificateSigningRequest>({
  ...groupVersionKind,
  plural: "certificatesigningrequests",
  singular: "certificatesigningrequest",
  shortNames: ["csr"],
  namespaced: false,
  schema: CertificateSigningRequest,
  status: true,
  subresources: [{ name: "approval", ...groupVersionKind, verbs: ["get", "patch", "update"] }],
  columns: [
    nameColumn,
    ageColumn,
    { name: "SignerName", type: "string", description: "The requested signer.", cell: ({ spec }) => spec.signerName },
    {
      name: "Requestor",
      type: "string",
      description: "The user who created the request.",
      cell: ({ spec }) => spec.username ?? "",
    },
    {
      name: "RequestedDuration",
      type: "string",
      description: "The requested validity period; the signer may issue a shorter one.",
      cell: ({ spec: { expirationSeconds } }) =>
        expirationSeconds === undefined ? "<none>" : humanDuration(expirationSeconds * 1000),
    },
    {
      name: "Condition",
      type: "string",
      description: "The state of the request.",
      cell: ({ status }) => conditionText(status),
    },
  ],
  selectableFields: { "spec.signerName": ({ spec }) => spec.signerName },
  prepareForUpdate(request, old) {
    request.spec = mutableCopy(old.spec);
  },
  validate: ({ spec }, { old }) => (old === undefined ? validateSpec(spec) : []),
  validateStatus: ({ status = {} }, { old }) => validateStatusChange(status, old?.status ?? {}),
});
