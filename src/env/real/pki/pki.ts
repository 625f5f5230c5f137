import { createHash, createPublicKey, generateKeyPairSync, X509Certificate } from "node:crypto";
import type { Clock } from "../../clock.ts";
import type { CertificateInfo, KeyPair, Pki } from "../../pki.ts";
import type { Random } from "../../random.ts";
import { builtAtMs } from "../built_at.ts";
import { createStubRequest } from "./stub_request.ts";

/**
 * Creates and inspects ECDSA P-256 certificates. The x509 library is loaded on first use, because it takes 10 MB of
 * memory and is not needed once a node has its certificates.
 */
export function realPki(clock: Clock, random: Random): Pki {
  const loadIssuer = async () => {
    await import("../../../lib/polyfills/reflect_metadata.ts");
    return (await import("./certificates.ts")).certificateIssuer(clock, random);
  };
  return {
    builtAtMs,
    createCa: async (...request) => (await loadIssuer()).createCa(...request),
    issue: async (ca, request) => (await loadIssuer()).issue(ca, request),
    createKey: async () =>
      String(generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey.export({ type: "pkcs8", format: "pem" })),
    publicKeyOf: async (privateKeyPem) =>
      String(createPublicKey(privateKeyPem).export({ type: "spki", format: "pem" })),
    issueForKey: async (ca, publicKeyPem, request) => (await loadIssuer()).issueForKey(ca, publicKeyPem, request),
    async createPeerIdentity(commonName) {
      const pair = await (await loadIssuer()).createPeerIdentity(commonName);
      return { ...pair, publicKeySha256: publicKeySha256(new X509Certificate(pair.certificatePem)) };
    },
    createRequest: async (dnsNames) => (await loadIssuer()).createRequest(dnsNames),
    createStubRequest,
    readRequest: async (requestPem) => (await loadIssuer()).readRequest(requestPem),
    signRequest: async (ca, requestPem, options) => (await loadIssuer()).signRequest(ca, requestPem, options),
    inspect: async (certificatePem) => inspect(certificatePem),
    isIssuedBy: async (certificatePem, caPem) => isIssuedBy(certificatePem, caPem),
    keyMatchesCertificate: async (pair) => keyMatchesCertificate(pair),
  };
}

function inspect(certificatePem: string): CertificateInfo {
  const certificate = new X509Certificate(certificatePem);
  // Despite its type, `certificate.subject` is undefined if the subject is empty, as in Let's Encrypt's newer profiles.
  const subjectValues = (key: string) => valuesForKey(certificate.subject ?? "", /\n/, "=", key);
  const altNames = (key: string) => valuesForKey(certificate.subjectAltName ?? "", /, /, ":", key);
  return {
    commonName: subjectValues("CN")[0] ?? "",
    organizations: subjectValues("O"),
    dnsNames: altNames("DNS"),
    ipAddresses: altNames("IP Address"),
    notBefore: Date.parse(certificate.validFrom),
    notAfter: Date.parse(certificate.validTo),
    publicKeySha256: publicKeySha256(certificate),
  };
}

/** SHA-256 of the subject public key info, base64. */
export function publicKeySha256(certificate: X509Certificate): string {
  const publicKey = certificate.publicKey.export({ type: "spki", format: "der" });
  return createHash("sha256").update(publicKey).digest("base64");
}

function isIssuedBy(certificatePem: string, caPem: string): boolean {
  try {
    return new X509Certificate(certificatePem).verify(new X509Certificate(caPem).publicKey);
  } catch {
    return false;
  }
}

function keyMatchesCertificate({ certificatePem, privateKeyPem }: KeyPair): boolean {
  try {
    const certificateKey = new X509Certificate(certificatePem).publicKey.export({ type: "spki", format: "der" });
    return createPublicKey(privateKeyPem).export({ type: "spki", format: "der" }).equals(certificateKey);
  } catch {
    return false;
  }
}

/** The values of `key` in a text such as "O=a\nCN=b" or "DNS:a, IP Address:192.0.2.1". */
function valuesForKey(text: string, entrySeparator: RegExp, keyValueSeparator: string, key: string): string[] {
  return text
    .split(entrySeparator)
    .filter((entry) => entry.startsWith(`${key}${keyValueSeparator}`))
    .map((entry) => entry.slice(key.length + keyValueSeparator.length));
}
