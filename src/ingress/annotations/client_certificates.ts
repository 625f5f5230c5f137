import { X509Certificate } from "node:crypto";
import type { Secret } from "../../kinds/core/secret.ts";
import type { Observed } from "../../kinds/kind.ts";
import { type ClientCertificateFilter, clientCertificateHeaders } from "../http_access.ts";
import type { HttpFilter } from "../http_state.ts";
import { pemBlocks } from "../pem.ts";
import { planRegex } from "../regex/regex_plan.ts";
import type { AnnotationContext } from "./context.ts";
import type { Annotations } from "./reader.ts";
import { crossNamespaceProblem, decodeBase64Text, parseReference } from "./references.ts";
import { optionalProperty, parseWholeNumber } from "./values.ts";

const verifyModes = ["on", "optional", "optional_no_ca", "off"] as const;
const annotationsRequiringSecret = [
  "auth-tls-verify-depth",
  "auth-tls-match-cn",
  "auth-tls-error-page",
  "auth-tls-pass-certificate-to-upstream",
];

/**
 * Returns a header name with each "-" either kept or replaced by "_". The proxy removes every spelling itself, but a
 * proxy process of 0.5 removes only those that are listed.
 */
function spellings(name: string): string[] {
  const [first = "", ...rest] = name.split("-");
  return rest.length === 0
    ? [first]
    : spellings(rest.join("-")).flatMap((tail) => [`${first}-${tail}`, `${first}_${tail}`]);
}

/**
 * Removes the ssl-client-* headers that a client sent. A backend may trust these headers as proof of a client
 * certificate, so a client must not be able to forge them, even if verification is off.
 */
const removeCertificateHeaders: HttpFilter = {
  type: "requestHeaders",
  change: { remove: clientCertificateHeaders.flatMap(spellings), set: [{ name: "ssl-client-verify", value: "NONE" }] },
};

/**
 * Returns the filter for the auth-tls-* annotations, or undefined if none is needed. If the configuration cannot be
 * enforced, the Ingress is marked to return 503.
 */
export function clientCertificateFilter(annotations: Annotations, context: AnnotationContext): HttpFilter | undefined {
  const mode = annotations.take("auth-tls-verify-client");
  const secretName = annotations.take("auth-tls-secret");
  if (mode === "off" || mode === "false" || !annotations.has("auth-tls-secret")) {
    const isOff = mode === "off" || mode === "false";
    if (mode !== undefined && !isOff)
      annotations.markUnenforceable("auth-tls-verify-client", "auth-tls-secret is missing");
    if (annotations.take("auth-tls-match-cn") !== undefined)
      annotations.markUnenforceable("auth-tls-match-cn", "client certificates are not verified");
    for (const name of annotationsRequiringSecret) annotations.take(name);
    return isOff && secretName !== undefined ? removeCertificateHeaders : undefined;
  }
  const verify = verifyModes.find((known) => known === (mode ?? "on"));
  if (verify === undefined)
    annotations.ignore(
      "auth-tls-verify-client",
      `${JSON.stringify(mode)} is not one of ${verifyModes.join(", ")}; "on" applies`,
    );
  const settings = {
    verify: verify === undefined || verify === "off" ? "on" : verify,
    depth: annotations.read("auth-tls-verify-depth", parseWholeNumber) || 1,
    ...optionalProperty("subjectPattern", subjectPatternOf(annotations)),
    ...optionalProperty("errorPage", errorPageOf(annotations)),
    passCertificate: annotations.flag("auth-tls-pass-certificate-to-upstream") === true,
  } satisfies Partial<ClientCertificateFilter>;
  const caBundle = resolveCaBundle(secretName ?? "", context);
  if (!("problem" in caBundle)) return { type: "clientCertificate", ...caBundle, ...settings };
  annotations.markUnenforceable("auth-tls-secret", caBundle.problem);
  return undefined;
}

type CaBundleResult = Pick<ClientCertificateFilter, "ca" | "crl"> | { readonly problem: string };

/** Caches the result for each version of a Secret, because routes are recomputed whenever an endpoint changes. */
const caBundleCache = new WeakMap<Observed<Secret>, CaBundleResult>();

function resolveCaBundle(secretName: string, context: AnnotationContext): CaBundleResult {
  const reference = parseReference(secretName, context);
  if ("problem" in reference) return reference;
  if (reference.isCrossNamespace) return { problem: crossNamespaceProblem("Secret", reference) };
  const secret = context.objects.secret(reference.namespace, reference.name, "ca");
  if (secret === undefined) return { problem: `Secret "${secretName}" does not exist` };
  const caBundle = caBundleCache.get(secret) ?? parseCaBundle(secret);
  caBundleCache.set(secret, caBundle);
  return "problem" in caBundle ? { problem: `Secret "${secretName}" ${caBundle.problem}` } : caBundle;
}

function parseCaBundle({ data = {} }: Observed<Secret>): CaBundleResult {
  const { "ca.crt": ca = "", "ca.crl": crl } = data;
  const certificates = pemBlocks(decodeBase64Text(ca), "CERTIFICATE");
  if (certificates.length === 0 || !certificates.every(isCertificate))
    return { problem: 'has no key "ca.crt" with valid PEM certificates' };
  if (crl === undefined || crl === "") return { ca: certificates.join("") };
  const revocationLists = pemBlocks(decodeBase64Text(crl), "X509 CRL");
  if (revocationLists.length === 0) return { problem: 'has a key "ca.crl" that is not a PEM revocation list' };
  return { ca: certificates.join(""), crl: revocationLists.join("") };
}

function isCertificate(pem: string): boolean {
  try {
    return new X509Certificate(pem).raw.length > 0;
  } catch {
    return false;
  }
}

function subjectPatternOf(annotations: Annotations): string | undefined {
  const pattern = annotations.take("auth-tls-match-cn");
  if (pattern === undefined) return undefined;
  const plan = pattern.startsWith("CN=") ? planRegex(pattern, "anywhere") : { problem: 'it must start with "CN="' };
  if (!("problem" in plan)) return pattern;
  annotations.markUnenforceable("auth-tls-match-cn", `${JSON.stringify(pattern)}: ${plan.problem}`);
  return undefined;
}

function errorPageOf(annotations: Annotations): string | undefined {
  const url = annotations.take("auth-tls-error-page");
  if (url === undefined || /^https?:\/\/[!-#%-~]+$/.test(url)) return url;
  annotations.ignore("auth-tls-error-page", `${JSON.stringify(url)} is not an http or https URL without variables`);
  return undefined;
}
