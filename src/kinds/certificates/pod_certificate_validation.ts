import type { KeyObject, X509Certificate } from "node:crypto";
import { readPem } from "../../lib/pem.ts";
import { sameValue } from "../machinery/equality.ts";
import { byteLength } from "../machinery/names.ts";
import { checkDnsSubdomain, type Errors } from "../machinery/validation.ts";
import { validateConditions } from "../meta/condition_validation.ts";
import { invalidField, invalidValue, notSupportedValue, requiredValue, tooLongValue } from "../meta/status_error.ts";
import type { DeepReadonly } from "../schema.ts";
import {
  outcomeConditionTypes,
  outcomeOf,
  type PodCertificateRequestSpec,
  type PodCertificateRequestStatus,
} from "./pod_certificate_messages.ts";
import { allowedLifetimeRange, checkSignerName, checkUserAnnotations } from "./signer_name.ts";
import { isIssuedForKey, readCertificate, readSigningRequest } from "./x509.ts";

type Spec = DeepReadonly<PodCertificateRequestSpec>;
type Status = DeepReadonly<PodCertificateRequestStatus>;

const maxUidLength = 128;
const maxStubBytes = 10 * 1024;
const maxChainBytes = 100 * 1024;
const minuteMs = 60_000;
const stubPath = "spec.stubPKCS10Request";
const chainPath = "status.certificateChain";

export function validateSpec(spec: Spec): Errors {
  const errors = [
    ...checkSignerName(spec.signerName, "spec.signerName"),
    ...checkUserAnnotations(spec.unverifiedUserAnnotations, "spec.unverifiedUserAnnotations"),
  ];
  for (const subject of ["pod", "serviceAccount", "node"] as const) {
    const uid = spec[`${subject}UID`];
    const path = `spec.${subject}UID`;
    errors.push(...checkDnsSubdomain(spec[`${subject}Name`], `spec.${subject}Name`));
    if (uid === "") errors.push(invalidValue(path, uid, "must not be empty"));
    if (byteLength(uid) > maxUidLength) errors.push(tooLongValue(path, maxUidLength));
  }
  const { min, max } = allowedLifetimeRange(spec.signerName);
  const seconds = spec.maxExpirationSeconds ?? 0;
  if (seconds < min || seconds > max)
    errors.push(invalidValue("spec.maxExpirationSeconds", seconds, `must be in the range [${min}, ${max}]`));
  return [...errors, ...validateStub(Buffer.from(spec.stubPKCS10Request, "base64"))];
}

/** Validates `spec.stubPKCS10Request`, the signing request that carries the pod's public key. */
function validateStub(der: Uint8Array): Errors {
  if (der.length === 0) return [requiredValue(stubPath)];
  if (der.length > maxStubBytes) return [tooLongValue(stubPath, maxStubBytes)];
  const request = readSigningRequest(der);
  if (request === undefined) return [invalidField(stubPath, "must be a valid PKCS#10 CSR")];
  const errors = validateKey(request.publicKey);
  return errors.length > 0 || request.hasValidSignature() ? errors : [invalidField(stubPath, "invalid signature")];
}

function validateKey({ asymmetricKeyType: type, asymmetricKeyDetails: details }: KeyObject): Errors {
  const { namedCurve = "", modulusLength = 0 } = details ?? {};
  if (type === "ed25519") return [];
  if (type === "ec")
    return ["prime256v1", "secp384r1", "secp521r1"].includes(namedCurve)
      ? []
      : [invalidValue(stubPath, `curve ${namedCurve}`, "elliptic public keys must use curve P256, P384, or P521")];
  if (type === "rsa")
    return [3072, 4096].includes(modulusLength)
      ? []
      : [invalidValue(stubPath, `${modulusLength}-bit modulus`, "RSA keys must have modulus size 3072 or 4096")];
  return [invalidField(stubPath, "unknown public key type; supported types are Ed25519, ECDSA, and RSA")];
}

/** Validates a status update. The status can change only once: from empty to Issued, Denied or Failed. */
export function validateStatusChange(spec: Spec, status: Status, old: Status, nowMs: number): Errors {
  const errors = validateOutcome(status);
  if (errors.length > 0) return errors;
  const mustEqual = (other: Status, detail: string) =>
    sameValue(status, other) ? [] : [invalidField("status", detail)];
  if (outcomeOf(old) !== undefined)
    return mustEqual(old, "immutable after PodCertificateRequest is issued, denied, or failed");
  const outcome = outcomeOf(status);
  if (outcome === undefined)
    return mustEqual(old, 'status is immutable unless transitioning to "Issued", "Denied", or "Failed"');
  if (outcome.type === "Issued") return validateIssued(spec, status, nowMs);
  return mustEqual(
    { conditions: [outcome] },
    "non-condition status fields must be empty when denying or failing the PodCertificateRequest",
  );
}

function validateOutcome({ conditions = [] }: Status): Errors {
  const firstOutcomeIndex = conditions.findIndex(({ type }) => outcomeConditionTypes.includes(type));
  const errors = conditions.flatMap(({ type, status }, index) => {
    const at = `status.conditions.[${index}]`;
    if (!outcomeConditionTypes.includes(type)) return [notSupportedValue(`${at}.type`, type, outcomeConditionTypes)];
    const duplicateMessage = 'There may be at most one condition with type "Issued", "Denied", or "Failed"';
    return [
      ...(index === firstOutcomeIndex ? [] : [invalidValue(`${at}.type`, type, duplicateMessage)]),
      ...(status === "True" ? [] : [notSupportedValue(`${at}.status`, status, ["True"])]),
    ];
  });
  return [...errors, ...validateConditions(conditions, "status.conditions")];
}

function validateIssued(spec: Spec, status: Status, nowMs: number): Errors {
  const { certificateChain: chain = "" } = status;
  if (byteLength(chain) > maxChainBytes) return [tooLongValue(chainPath, maxChainBytes)];
  const problem = (detail: string) => [invalidValue(chainPath, chain, detail)];
  const blocks = readPem(chain);
  if (blocks.length === 0) return problem("issued certificate chain must contain at least one certificate");
  if (blocks.some(({ type }) => type !== "CERTIFICATE"))
    return problem("issued certificate chain must consist entirely of CERTIFICATE PEM blocks");
  const [leaf, ...intermediates] = blocks.map(readCertificate);
  if (leaf === undefined) return problem("leaf certificate does not parse as valid X.509");
  if (intermediates.includes(undefined)) return problem("intermediate certificate does not parse as valid X.509");
  const request = readSigningRequest(Buffer.from(spec.stubPKCS10Request, "base64"));
  if (request === undefined || !isIssuedForKey(leaf, request.publicKey))
    return problem("leaf certificate was not issued to the requested public key");
  return [...validateSubjectAltNames(leaf), ...validateTimes(spec, status, leaf, nowMs)];
}

function validateSubjectAltNames({ subjectAltName = "" }: X509Certificate): Errors {
  return subjectAltName.split(", ").flatMap((entry) => {
    const name = entry.slice(entry.indexOf(":") + 1);
    const problem = (detail: string) => [invalidValue(chainPath, name, detail)];
    if (entry.startsWith("email:") && !/^[^@]+@[^@]+$/.test(name))
      return problem("leaf certificate should not contain invalid EmailAddress");
    if (!entry.startsWith("DNS:")) return [];
    if (name === "") return problem("leaf certificate should not contain empty DNSName");
    if (name.includes("..")) return problem("leaf certificate's DNSName should not contain '..'");
    return /^\.|\.$/.test(name) ? problem("leaf certificate's DNSName should not start or end with '.'") : [];
  });
}

function validateTimes(
  { maxExpirationSeconds = 0 }: Spec,
  status: Status,
  leaf: X509Certificate,
  nowMs: number,
): Errors {
  const missingFieldErrors = (["notBefore", "notAfter"] as const)
    .filter((field) => !status[field])
    .map((field) => requiredValue(`status.${field}`, "must be present and consistent with the issued certificate"));
  if (!status.beginRefreshAt)
    missingFieldErrors.push(
      requiredValue("status.beginRefreshAt", "must be present and in the range [notbefore+10min, notafter-10min]"),
    );
  if (missingFieldErrors.length > 0) return missingFieldErrors;
  type Field = "notBefore" | "notAfter" | "beginRefreshAt";
  const timeOf = (field: Field) => Date.parse(status[field] ?? "");
  const problem = (field: Field, detail: string) => [invalidValue(`status.${field}`, status[field], detail)];
  if (timeOf("notBefore") !== Date.parse(leaf.validFrom))
    return problem("notBefore", "must be set to the NotBefore time encoded in the leaf certificate");
  if (Math.abs(timeOf("notBefore") - nowMs) >= 5 * minuteMs)
    return problem("notBefore", "must be set to within 5 minutes of kube-apiserver's current time");
  if (timeOf("notAfter") !== Date.parse(leaf.validTo))
    return problem("notAfter", "must be set to the NotAfter time encoded in the leaf certificate");
  const seconds = (timeOf("notAfter") - timeOf("notBefore")) / 1000;
  const badLifetime = (limit: string) => [
    invalidValue(chainPath, `${seconds}s`, `leaf certificate lifetime must be ${limit}`),
  ];
  if (seconds < 3600) return badLifetime(">= 1 hour");
  if (seconds > maxExpirationSeconds) return badLifetime(`<= spec.maxExpirationSeconds (${maxExpirationSeconds})`);
  if (timeOf("beginRefreshAt") < timeOf("notBefore") + 10 * minuteMs)
    return problem("beginRefreshAt", "must be at least 10 minutes after status.notBefore");
  if (timeOf("beginRefreshAt") > timeOf("notAfter") - 10 * minuteMs)
    return problem("beginRefreshAt", "must be at least 10 minutes before status.notAfter");
  return [];
}
