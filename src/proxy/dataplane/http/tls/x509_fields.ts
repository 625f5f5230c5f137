/** Reads the fields of certificates and revocation lists (RFC 5280) that node:crypto does not expose. */

import { Buffer } from "node:buffer";
import { constants, verify, type X509Certificate } from "node:crypto";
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

export interface SignatureInfo {
  /**
   * The name of the signature's hash function, such as "sha256". It is null for Ed25519, which needs no separate hash,
   * and undefined for an unsupported algorithm.
   */
  readonly digest: string | null | undefined;
  /** Whether the signature was made with the issuer's key. Never throws. */
  isSignedBy(issuer: X509Certificate): boolean;
}

export interface CertificateFields extends SignatureInfo {
  readonly x509: X509Certificate;
  readonly isVersion1: boolean;
  readonly serial: string;
  readonly subject: DerElement;
  /** The extensions, keyed by object identifier. */
  readonly extensions: ReadonlyMap<string, Extension>;
}

export interface RevocationList extends SignatureInfo {
  /** The issuer's name, in the format of `comparableName`. */
  readonly issuer: string;
  readonly thisUpdateMs: number;
  readonly nextUpdateMs: number;
  /** The serial numbers of the revoked certificates. */
  readonly serials: ReadonlySet<string>;
  /** The extensions, keyed by object identifier. */
  readonly extensions: ReadonlyMap<string, Extension>;
}

/**
 * Maps an object identifier (OID) to the name of a hash function. The keys are the OIDs of signature algorithms, and
 * also the OIDs of the hash functions themselves, which appear in RSA-PSS parameters.
 */
const digestNamesByOid: ReadonlyMap<string, string | null> = new Map([
  ["2b6570", null],
  ...Object.entries({
    sha1: ["2a864886f70d010105", "2a8648ce3d0401", "2b0e03021a"],
    sha224: ["2a864886f70d01010e", "2a8648ce3d040301", "608648016503040204"],
    sha256: ["2a864886f70d01010b", "2a8648ce3d040302", "608648016503040201"],
    sha384: ["2a864886f70d01010c", "2a8648ce3d040303", "608648016503040202"],
    sha512: ["2a864886f70d01010d", "2a8648ce3d040304", "608648016503040203"],
  }).flatMap(([digest, identifiers]) => identifiers.map((oid) => [oid, digest] as const)),
]);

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
  const [signedData, , signature] = childrenOf(readDer(x509.raw)?.[0]);
  const fields = childrenOf(signedData);
  const isVersion1 = fields[0]?.tag !== derTags.context0;
  const [serial, algorithm, , , subject] = fields.slice(isVersion1 ? 0 : 1);
  return {
    x509,
    isVersion1,
    serial: hexOf(required(serial)),
    subject: required(subject),
    extensions: readExtensions(fields.find(({ tag }) => tag === tags.certificateExtensions)),
    ...readSignature(required(signedData), required(algorithm), required(signature)),
  };
}

/**
 * Reads a signature, and returns its digest and a function that verifies it. `X509Certificate.verify` is not used,
 * because it rejects the salt length that OpenSSL 3.0 chooses for RSA-PSS.
 */
function readSignature(signedData: DerElement, algorithm: DerElement, signature: DerElement): SignatureInfo {
  const [identifier, parameters] = childrenOf(algorithm);
  const oid = hexOf(required(identifier));
  const isPss = oid === oids.rsaPss;
  const digest = isPss ? pssDigestOf(parameters) : digestNamesByOid.get(oid);
  const padding = isPss ? { padding: constants.RSA_PKCS1_PSS_PADDING } : {};
  return {
    digest,
    isSignedBy(issuer) {
      if (digest === undefined) return false;
      try {
        const key = issuer.publicKey;
        if (digest === null && key.asymmetricKeyType !== "ed25519") return false;
        return verify(digest, signedData.encoded, { key, ...padding }, signature.content.subarray(1));
      } catch {
        // The key's type is not supported, or does not match the algorithm.
        return false;
      }
    },
  };
}

function pssDigestOf(parameters: DerElement | undefined): SignatureInfo["digest"] {
  const field = childrenOf(parameters).find(({ tag }) => tag === derTags.context0);
  return field === undefined ? "sha1" : digestNamesByOid.get(hexOf(required(childrenOf(childrenOf(field)[0])[0])));
}

function readExtensions(tagged: DerElement | undefined): Map<string, Extension> {
  const extensions = new Map<string, Extension>();
  for (const parts of childrenOf(childrenOf(tagged)[0]).map(childrenOf)) {
    const oid = hexOf(required(parts[0]));
    if (extensions.has(oid)) throw new Error("duplicate extension");
    const octetString = required(parts.at(-1));
    // Standard extensions, whose identifiers start with "551d", must contain DER. Private extensions may contain
    // anything.
    const value = oid.startsWith("551d") ? required(childrenOf(octetString)[0]) : readDer(octetString.content)?.[0];
    extensions.set(oid, { isCritical: parts.length > 2 && parts[1]?.content[0] !== 0, value: value ?? octetString });
  }
  return extensions;
}

/** Throws if the list is malformed. */
export function readRevocationList(pem: string): RevocationList {
  const der = Buffer.from(pem.replace(/-----[^-]*-----/g, ""), "base64");
  const [signedData, , signature] = childrenOf(readDer(der)?.[0]);
  const fields = childrenOf(signedData);
  const [algorithm, issuer, thisUpdate, ...optionalFields] = fields.slice(fields[0]?.tag === derTags.integer ? 1 : 0);
  const nextUpdate = optionalFields.find(({ tag }) => tag === tags.utcTime || tag === tags.generalizedTime);
  const entries = childrenOf(optionalFields.find(({ tag }) => tag === derTags.sequence));
  return {
    issuer: comparableName(required(issuer)),
    thisUpdateMs: timeOf(required(thisUpdate)),
    nextUpdateMs: nextUpdate === undefined ? Number.POSITIVE_INFINITY : timeOf(nextUpdate),
    serials: new Set(entries.map((entry) => hexOf(required(childrenOf(entry)[0])))),
    extensions: readExtensions(optionalFields.find(({ tag }) => tag === derTags.context0)),
    ...readSignature(required(signedData), required(algorithm), required(signature)),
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

/** UTF8String, NumericString, PrintableString, TeletexString, IA5String and BMPString. */
const nameStringTags: readonly number[] = [0x0c, 0x12, 0x13, 0x14, 0x16, tags.bmpString];
/** Matches a hex-encoded object identifier of at most 32 bytes in which every number is below 2^28. */
const portableOidPattern = /^(?=.{2,64}$)((?!80)([89a-f].){0,3}[0-7].)+$/;

/**
 * Whether all common TLS libraries can parse the distinguished name. This runtime's library, BoringSSL, accepts some
 * names that OpenSSL and Java reject.
 */
export function isPortableName(name: DerElement): boolean {
  const attributes = childrenOf(name).flatMap(childrenOf).map(childrenOf);
  return (
    attributes.length > 0 &&
    attributes.every(
      ([oid, value]) => portableOidPattern.test(hexOf(required(oid))) && nameStringTags.includes(required(value).tag),
    )
  );
}

/**
 * Serializes a distinguished name so that names can be compared as strings. Prefixes are preserved: the result for
 * "/O=Shop/CN=a" starts with the result for "/O=Shop".
 */
export const comparableName = (name: DerElement | undefined): string =>
  attributesOf(name)
    .map((component) => JSON.stringify(component.map(({ oid, text }) => `${oid}=${text}`).sort()))
    .join("");

export const isSelfIssued = ({ x509 }: CertificateFields): boolean => x509.subject === x509.issuer;
