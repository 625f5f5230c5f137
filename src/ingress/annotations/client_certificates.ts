import { X509Certificate } from "node:crypto";
import type { Secret } from "../../kinds/core/secret.ts";
import type { Observed } from "../../kinds/kind.ts";
import { type ClientCertificate, clientCertificateHeaders } from "../http_access.ts";
import type { HttpFilter } from "../http_state.ts";
import { pemBlocks } from "../pem.ts";
import { planRegex } from "../regex/regex_plan.ts";
import type { AnnotationContext } from "./context.ts";
import type { Annotations } from "./reader.ts";
import { crossNamespaceProblem, decodeBase64Text, parseReference } from "./references.ts";
import { optionalProperty, wholeNumber } from "./values.ts";

const modes = ["on", "optional", "optional_no_ca", "off"] as const;
const optionAnnotations = [
  "auth-tls-verify-depth",
  "auth-tls-match-cn",
  "auth-tls-error-page",
  "auth-tls-pass-certificate-to-upstream",
];

/** Returns every spelling of a header name, with each "-" either kept or replaced by "_". */
function spellings(name: string): string[] {
  const [first = "", ...rest] = name.split("-");
  return rest.length === 0
    ? [first]
    : spellings(rest.join("-")).flatMap((tail) => [`${first}-${tail}`, `${first}_${tail}`]);
}

/**
 * Removes the ssl-client-* headers that a client sent. A backend may trust these headers, so they must not be passed on
 * even if verification is off.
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
  const secret = annotations.take("auth-tls-secret");
  if (mode === "off" || mode === "false" || !annotations.has("auth-tls-secret")) {
    const isOff = mode === "off" || mode === "false";
    if (mode !== undefined && !isOff)
      annotations.markUnenforceable("auth-tls-verify-client", "auth-tls-secret is missing");
    if (annotations.take("auth-tls-match-cn") !== undefined)
      annotations.markUnenforceable("auth-tls-match-cn", "client certificates are not verified");
    for (const name of optionAnnotations) annotations.take(name);
    return isOff && secret !== undefined ? removeCertificateHeaders : undefined;
  }
  const verify = modes.find((known) => known === (mode ?? "on"));
  if (verify === undefined)
    annotations.ignore(
      "auth-tls-verify-client",
      `${JSON.stringify(mode)} is not one of ${modes.join(", ")}; "on" applies`,
    );
  const settings = {
    verify: verify === undefined || verify === "off" ? "on" : verify,
    depth: annotations.read("auth-tls-verify-depth", wholeNumber) || 1,
    ...optionalProperty("subjectPattern", subjectPatternOf(annotations)),
    ...optionalProperty("errorPage", errorPageOf(annotations)),
    passCertificate: annotations.flag("auth-tls-pass-certificate-to-upstream") === true,
  } satisfies Partial<ClientCertificate>;
  const trust = resolveTrust(secret ?? "", context);
  if (!("problem" in trust)) return { type: "clientCertificate", ...trust, ...settings };
  annotations.markUnenforceable("auth-tls-secret", trust.problem);
  return undefined;
}

type Trust = Pick<ClientCertificate, "ca" | "crl"> | { readonly problem: string };

/** Caches the result for each version of a Secret, because routes are recomputed whenever an endpoint changes. */
const trustCache = new WeakMap<Observed<Secret>, Trust>();

function resolveTrust(text: string, context: AnnotationContext): Trust {
  const reference = parseReference(text, context);
  if ("problem" in reference) return reference;
  if (reference.isForeign) return { problem: crossNamespaceProblem("Secret", reference) };
  const secret = context.objects.secret(reference.namespace, reference.name, "ca");
  if (secret === undefined) return { problem: `Secret "${text}" does not exist` };
  const trust = trustCache.get(secret) ?? parseTrust(secret);
  trustCache.set(secret, trust);
  return "problem" in trust ? { problem: `Secret "${text}" ${trust.problem}` } : trust;
}

function parseTrust({ data = {} }: Observed<Secret>): Trust {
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
