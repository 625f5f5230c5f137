import { createPrivateKey, createPublicKey, X509Certificate } from "node:crypto";
import type { Secret } from "../kinds/core/secret.ts";
import type { Observed } from "../kinds/kind.ts";

/** The contents of a Secret of type kubernetes.io/tls. */
export interface ServedCertificate {
  /** The full chain, in PEM format. */
  readonly certificate: string;
  readonly key: string;
  /** The certificate's DNS names, in lower case. "*.example.com" matches one label. */
  readonly names: readonly string[];
  /** Milliseconds since the epoch. */
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
}

export type CertificateOrProblem = ServedCertificate | { readonly problem: string };

/**
 * Caches the parsed certificate for each version of a Secret, because routes are recomputed whenever an endpoint
 * changes.
 */
const parsedCertificates = new WeakMap<Observed<Secret>, CertificateOrProblem>();

export function parseTlsSecret(secret: Observed<Secret>): CertificateOrProblem {
  let found = parsedCertificates.get(secret);
  if (found === undefined) {
    found = parse(secret);
    parsedCertificates.set(secret, found);
  }
  return found;
}

function parse({ data = {} }: Observed<Secret>): CertificateOrProblem {
  const certificate = decodeBase64(data["tls.crt"]);
  const key = decodeBase64(data["tls.key"]);
  if (certificate === "" || key === "")
    return {
      problem: `has no ${certificate === "" ? "tls.crt" : "tls.key"}: create the Secret with "kubectl create secret tls"`,
    };
  let leaf: X509Certificate;
  try {
    leaf = new X509Certificate(certificate);
  } catch {
    return { problem: "has a tls.crt that is not a PEM certificate" };
  }
  try {
    if (spki(leaf.publicKey) !== spki(createPublicKey(createPrivateKey(key))))
      return { problem: "has a tls.key that does not match the first certificate in tls.crt" };
  } catch {
    return { problem: "has a tls.key that is not a PEM private key, or is protected by a passphrase" };
  }
  const notBeforeMs = Date.parse(leaf.validFrom);
  const notAfterMs = Date.parse(leaf.validTo);
  return { certificate, key, names: namesOf(leaf), notBeforeMs, notAfterMs };
}

const decodeBase64 = (base64 = "") => Buffer.from(base64, "base64").toString().trim();
const spki = (key: X509Certificate["publicKey"]) => key.export({ type: "spki", format: "der" }).toString("base64");

function namesOf({ subjectAltName = "", subject }: X509Certificate): string[] {
  const names = subjectAltName.split(/, /).flatMap((name) => (name.startsWith("DNS:") ? [name.slice(4)] : []));
  // Older certificates have no subject alternative names. Fall back to the common name for those.
  const commonName = /(?:^|\n)CN=([^\n]+)/.exec(subject)?.[1];
  return (names.length > 0 || commonName === undefined ? names : [commonName]).map((name) => name.toLowerCase());
}

/**
 * Whether one of the names matches the host. "*.example.com" matches any single label in place of "*", and also the
 * literal host "*.example.com".
 */
export function matchesHost(names: readonly string[], host: string): boolean {
  return names.some((name) => name === host || (name.startsWith("*.") && name.slice(1) === host.replace(/^[^.]+/, "")));
}
