/** Reads the fields of certificates and revocation lists (RFC 5280) that node:crypto does not expose. */

import { Buffer } from "node:buffer";
import { constants, type KeyObject, verify, type X509Certificate } from "node:crypto";
import { type DerElement, derTags, readDer } from "../../../../lib/der.ts";

/** Object identifiers, as the hexadecimal content of their DER encoding. */
export const oids = {
  subjectKeyIdentifier: "551d0e",
  authorityKeyIdentifier: "551d23",
  keyUsage: "551d0f",
  subjectAltName: "551d11",
  basicConstraints: "551d13",
  nameConstraints: "551d1e",
  crlDistributionPoints: "551d1f",
  certificatePolicies: "551d20",
  policyMappings: "551d21",
  policyConstraints: "551d24",
  extendedKeyUsage: "551d25",
  inhibitAnyPolicy: "551d36",
  issuingDistributionPoint: "551d1c",
  netscapeCertType: "6086480186f8420101",
  clientAuth: "2b06010505070302",
  commonName: "550403",
  emailAddress: "2a864886f70d010901",
  rsaPss: "2a864886f70d01010a",
} as const;

interface Extension {
  readonly isCritical: boolean;
  readonly value: DerElement;
}

export interface CertificateFields {
  readonly x509: X509Certificate;
  readonly isVersion1: boolean;
  readonly serial: string;
  readonly subject: DerElement;
  /** By object identifier. */
  readonly extensions: ReadonlyMap<string, Extension>;
}

export interface RevocationList {
  readonly issuer: DerElement;
  readonly thisUpdateMs: number;
  readonly nextUpdateMs: number;
  readonly serials: ReadonlySet<string>;
  /** By object identifier. */
  readonly extensions: ReadonlyMap<string, Extension>;
  isSignedBy(key: KeyObject): boolean;
}

const tags = { utcTime: 0x17, generalizedTime: 0x18, bmpString: 0x1e, certificateExtensions: 0xa3 } as const;

export const hexOf = ({ content }: DerElement): string => Buffer.from(content).toString("hex");

function required<T>(value: T | undefined): T {
  if (value === undefined) throw new Error("malformed DER");
  return value;
}

/** The elements inside `element`, or none if it is absent. Throws if they are malformed. */
export const childrenOf = (element: DerElement | undefined): DerElement[] =>
  element === undefined ? [] : required(readDer(element.content));

/** Throws if the certificate is malformed. */
export function readCertificateFields(x509: X509Certificate): CertificateFields {
  const fields = childrenOf(childrenOf(readDer(x509.raw)?.[0])[0]);
  const isVersion1 = fields[0]?.tag !== derTags.context0;
  const [serial, , , , subject] = fields.slice(isVersion1 ? 0 : 1);
  const extensions = readExtensions(fields.find(({ tag }) => tag === tags.certificateExtensions));
  return { x509, isVersion1, serial: hexOf(required(serial)), subject: required(subject), extensions };
}

function readExtensions(tagged: DerElement | undefined): Map<string, Extension> {
  const extensions = new Map<string, Extension>();
  for (const parts of childrenOf(childrenOf(tagged)[0]).map(childrenOf)) {
    const oid = hexOf(required(parts[0]));
    if (extensions.has(oid)) throw new Error("duplicate extension");
    const wrapped = required(parts.at(-1));
    // The value of a private extension is not always DER.
    const value = oid.startsWith("551d") ? required(childrenOf(wrapped)[0]) : readDer(wrapped.content)?.[0];
    extensions.set(oid, { isCritical: parts.length > 2 && parts[1]?.content[0] !== 0, value: value ?? wrapped });
  }
  return extensions;
}

/** Throws if the list is malformed. */
export function readRevocationList(pem: string): RevocationList {
  const der = Buffer.from(pem.replace(/-----[^-]*-----/g, ""), "base64");
  const [signed, algorithm, signature] = childrenOf(readDer(der)?.[0]);
  const fields = childrenOf(signed);
  const [, issuer, thisUpdate, ...optional] = fields.slice(fields[0]?.tag === derTags.integer ? 1 : 0);
  const nextUpdate = optional.find(({ tag }) => tag === tags.utcTime || tag === tags.generalizedTime);
  const entries = childrenOf(optional.find(({ tag }) => tag === derTags.sequence));
  const padding = hexOf(required(childrenOf(algorithm)[0])) === oids.rsaPss && constants.RSA_PKCS1_PSS_PADDING;
  const [data, signatureBytes] = [required(signed).encoded, required(signature).content.subarray(1)];
  return {
    issuer: required(issuer),
    thisUpdateMs: timeOf(required(thisUpdate)),
    nextUpdateMs: nextUpdate === undefined ? Number.POSITIVE_INFINITY : timeOf(nextUpdate),
    serials: new Set(entries.map((entry) => hexOf(required(childrenOf(entry)[0])))),
    extensions: readExtensions(optional.find(({ tag }) => tag === derTags.context0)),
    // Trying each digest avoids a table of signature algorithms. The result is cached by the caller.
    isSignedBy: (key) =>
      (key.asymmetricKeyType === "ed25519" ? [null] : ["sha256", "sha384", "sha512", "sha1"]).some((digest) =>
        verify(digest, data, { key, ...(padding && { padding }) }, signatureBytes),
      ),
  };
}

function timeOf(element: DerElement): number {
  const text = textOf(element);
  const century = element.tag !== tags.utcTime ? "" : text < "50" ? "20" : "19";
  const ms = Date.parse(`${century}${text}`.replace(/^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/, "$1-$2-$3T$4:$5:$6Z"));
  return required(Number.isNaN(ms) ? undefined : ms);
}

export function textOf({ tag, content }: DerElement): string {
  const bytes = Buffer.from(content);
  return tag === tags.bmpString ? bytes.swap16().toString("utf16le") : bytes.toString().replaceAll("\0", "");
}

/** The attributes of a distinguished name, grouped by component. The text is normalized for comparison. */
export function attributesOf(name: DerElement | undefined): { oid: string; text: string }[][] {
  return childrenOf(name).map((component) =>
    childrenOf(component)
      .map(childrenOf)
      .map(([oid, value]) => ({
        oid: hexOf(required(oid)),
        text: textOf(required(value)).trim().replace(/\s+/g, " ").toLowerCase(),
      })),
  );
}

/** A distinguished name in a form that is equal for equal names, and starts with that of each of its ancestors. */
export const comparableName = (name: DerElement | undefined): string =>
  attributesOf(name)
    .map((component) => JSON.stringify(component.map(({ oid, text }) => `${oid}=${text}`).sort()))
    .join("");
