/** Validates the certification path of a TLS client (RFC 5280, section 6). node:crypto verifies the signatures. */

import { X509Certificate } from "node:crypto";
import { pemBlocks } from "../../../../ingress/pem.ts";
import { type DerElement, derTags } from "../../../../lib/der.ts";
import type { PeerCertificate } from "../transport/wire.ts";
import { satisfiesNameConstraints } from "./name_constraints.ts";
import {
  type CertificateFields,
  childrenOf,
  comparableName,
  hexOf,
  oids,
  type RevocationList,
  readCertificateFields,
  readRevocationList,
} from "./x509_fields.ts";

/** The maximum number of signatures to verify for one chain, because the client chooses the intermediate CAs. */
const maxSignatures = 32;

const keyUsages = { digitalSignature: 0x80, keyAgreement: 0x08, keyCertSign: 0x04, crlSign: 0x02 } as const;
/** The bit for TLS clients in the Netscape certificate type. */
const netscapeClient = 0x80;
/** The tag of `keyIdentifier` in an authority key identifier, and of `requireExplicitPolicy` in policy constraints. */
const firstFieldTag = 0x80;

/** The extensions that may be critical. Policies have no effect, because no path may require an explicit policy. */
const supportedExtensions: ReadonlySet<string> = new Set([
  oids.keyUsage,
  oids.subjectAltName,
  oids.basicConstraints,
  oids.nameConstraints,
  oids.crlDistributionPoints,
  oids.certificatePolicies,
  oids.policyMappings,
  oids.policyConstraints,
  oids.extendedKeyUsage,
  oids.inhibitAnyPolicy,
  oids.netscapeCertType,
]);

let nextId = 0;

/** Verifies client certificates against one route's CAs and revocation lists, which are parsed at their first use. */
export class ClientVerifier {
  readonly id = nextId++;
  readonly ca: string;
  readonly crl: string | undefined;
  #trusted: readonly CertificateFields[] | undefined;
  #lists: readonly RevocationList[] | undefined;
  readonly #listsByIssuer = new WeakMap<CertificateFields, readonly RevocationList[]>();
  /** By a connection's chain and then by depth, so that a chain is not verified for each request. */
  readonly #results = new WeakMap<readonly X509Certificate[], Map<number, PeerCertificate>>();

  constructor(ca: string, crl: string | undefined) {
    this.ca = ca;
    this.crl = crl;
  }

  /** `chain` starts with the client's certificate. `depth` is the maximum number of intermediate CAs. Never throws. */
  verify(chain: readonly X509Certificate[], depth: number): PeerCertificate {
    const [certificate] = chain;
    if (certificate === undefined) return { status: "none" };
    const results = this.#results.get(chain) ?? new Map<number, PeerCertificate>();
    let result = results.get(depth);
    if (result !== undefined) return result;
    try {
      result = this.#search(certificate, chain.slice(1), depth);
    } catch {
      result = { status: "invalid", certificate, reason: "malformed certificate or CRL" };
    }
    this.#results.set(chain, results.set(depth, result));
    return result;
  }

  /** Searches depth first for a valid path to a self-signed CA. Trusted issuers are tried before the client's. */
  #search(certificate: X509Certificate, sent: readonly X509Certificate[], depth: number): PeerCertificate {
    const leaf = readCertificateFields(certificate);
    let reason = certificateProblem(leaf, true);
    if (reason !== undefined) return { status: "invalid", certificate, reason };
    this.#trusted ??= readable(pemBlocks(this.ca, "CERTIFICATE"), (pem) =>
      readCertificateFields(new X509Certificate(pem)),
    );
    const roots = this.#trusted.filter(isSelfSigned);
    const candidates = [...this.#trusted, ...readable(sent, readCertificateFields).filter((ca) => !isSelfSigned(ca))];
    let signatures = 0;
    const reachesRoot = (subject: CertificateFields, path: readonly CertificateFields[]): boolean =>
      candidates.some((issuer) => {
        if (path.includes(issuer) || !subject.x509.checkIssued(issuer.x509)) return false;
        if (++signatures > maxSignatures || !isSignedBy(subject, issuer)) return false;
        if (!roots.includes(issuer)) return reachesRoot(issuer, [...path, issuer]);
        const problem = path.length - 1 > depth ? "certificate chain too long" : this.#pathProblem([...path, issuer]);
        reason ??= problem;
        return problem === undefined;
      });
    const isPinned = roots.some(({ x509 }) => x509.raw.equals(certificate.raw));
    if (isPinned) reason = this.#revocationProblem(leaf, leaf);
    if (isPinned ? reason === undefined : reachesRoot(leaf, [leaf])) return { status: "verified", certificate };
    if (reason !== undefined) return { status: "invalid", certificate, reason };
    const unknownIssuer = isSelfSigned(leaf) ? "self-signed certificate" : "unable to get local issuer certificate";
    return { status: "untrusted", certificate, reason: unknownIssuer };
  }

  /** Checks each CA of a path whose signatures are valid. The path starts with the leaf and ends with the root. */
  #pathProblem(path: readonly CertificateFields[]): string | undefined {
    for (const [at, issuer] of path.entries()) {
      const subject = path[at - 1];
      if (subject === undefined) continue;
      const problem =
        certificateProblem(issuer, false) ??
        issuerProblem(issuer, path.slice(0, at), at === path.length - 1) ??
        this.#revocationProblem(subject, issuer);
      if (problem !== undefined) return problem;
    }
    return undefined;
  }

  /** As in nginx, if there is any revocation list, every CA of the path needs a current one. */
  #revocationProblem(subject: CertificateFields, issuer: CertificateFields): string | undefined {
    if (this.crl === undefined) return undefined;
    this.#lists ??= pemBlocks(this.crl, "X509 CRL").map(readRevocationList);
    const lists = this.#listsByIssuer.get(issuer) ?? this.#lists.filter((list) => isListOf(issuer, list));
    this.#listsByIssuer.set(issuer, lists);
    if (lists.some(({ serials }) => serials.has(subject.serial))) return "certificate revoked";
    const complete = lists.filter((list) => covers(list, subject));
    if (complete.length === 0) return "unable to get certificate CRL";
    const now = Date.now();
    const isCurrent = complete.some(({ thisUpdateMs, nextUpdateMs }) => thisUpdateMs <= now && now < nextUpdateMs);
    return isCurrent ? undefined : "CRL has expired";
  }
}

/** Skips a malformed certificate, because the path may not need it. */
function readable<T>(items: readonly T[], read: (item: T) => CertificateFields): CertificateFields[] {
  return items.flatMap((item) => {
    try {
      return read(item);
    } catch {
      return [];
    }
  });
}

function isSignedBy(subject: CertificateFields, issuer: CertificateFields): boolean {
  try {
    return subject.x509.verify(issuer.x509.publicKey);
  } catch {
    // The key's type is not supported.
    return false;
  }
}

const isSelfIssued = ({ x509 }: CertificateFields): boolean => x509.subject === x509.issuer;

/** Like OpenSSL, compares names and key identifiers, and does not verify a root's own signature. */
function isSelfSigned(certificate: CertificateFields): boolean {
  if (!isSelfIssued(certificate)) return false;
  const { extensions } = certificate;
  const ownKey = extensions.get(oids.subjectKeyIdentifier)?.value;
  const issuerKey = childrenOf(extensions.get(oids.authorityKeyIdentifier)?.value).find(
    ({ tag }) => tag === firstFieldTag,
  );
  return ownKey === undefined || issuerKey === undefined || hexOf(ownKey) === hexOf(issuerKey);
}

/** Whether a bit string extension is absent, or has one of `bits` in its first byte. */
function allows({ extensions }: CertificateFields, oid: string, bits: number): boolean {
  const extension = extensions.get(oid);
  return extension === undefined || ((extension.value.content[1] ?? 0) & bits) !== 0;
}

/** The checks that need no other certificate. */
function certificateProblem(certificate: CertificateFields, isLeaf: boolean): string | undefined {
  const { x509, extensions } = certificate;
  const now = Date.now();
  if (!(Date.parse(x509.validFrom) <= now)) return "certificate is not yet valid";
  if (!(now <= Date.parse(x509.validTo))) return "certificate has expired";
  if ([...extensions].some(([oid, { isCritical }]) => isCritical && !supportedExtensions.has(oid)))
    return "unhandled critical extension";
  if (childrenOf(extensions.get(oids.policyConstraints)?.value).some(({ tag }) => tag === firstFieldTag))
    return "no explicit policy";
  const purposes = extensions.get(oids.extendedKeyUsage)?.value;
  const isForClients = purposes === undefined || childrenOf(purposes).map(hexOf).includes(oids.clientAuth);
  const hasUsage = isLeaf
    ? allows(certificate, oids.keyUsage, keyUsages.digitalSignature | keyUsages.keyAgreement) &&
      allows(certificate, oids.netscapeCertType, netscapeClient)
    : allows(certificate, oids.keyUsage, keyUsages.keyCertSign);
  return isForClients && hasUsage ? undefined : "unsupported certificate purpose";
}

/** Whether a CA may issue the certificates `below` it, which start with the leaf. */
function issuerProblem(ca: CertificateFields, below: readonly CertificateFields[], isRoot: boolean) {
  const constraints = childrenOf(ca.extensions.get(oids.basicConstraints)?.value);
  const isCa = constraints.some(({ tag, content }) => tag === derTags.boolean && content[0] !== 0);
  if (!isCa && !(isRoot && ca.isVersion1)) return "invalid CA certificate";
  // A CA's certificate for its own new key is exempt from both constraints.
  const constrained = below.filter((certificate, at) => at === 0 || !isSelfIssued(certificate));
  const pathLength = constraints.find(({ tag }) => tag === derTags.integer);
  if (pathLength !== undefined && constrained.length - 1 > Number.parseInt(hexOf(pathLength), 16))
    return "path length constraint exceeded";
  const hasValidNames = constrained.every((certificate, at) => satisfiesNameConstraints(ca, certificate, at === 0));
  return hasValidNames ? undefined : "name constraints violation";
}

function isListOf(issuer: CertificateFields, list: RevocationList): boolean {
  return (
    comparableName(list.issuer) === comparableName(issuer.subject) &&
    allows(issuer, oids.keyUsage, keyUsages.crlSign) &&
    list.isSignedBy(issuer.x509.publicKey)
  );
}

/** The tags of the fields of an issuing distribution point. */
const scopeTags = { distributionPoint: 0xa0, onlyUserCertificates: 0x81, onlyCas: 0x82 } as const;

/** Whether the list would name the certificate if it were revoked. A delta CRL has an unknown critical extension. */
function covers({ extensions }: RevocationList, certificate: CertificateFields): boolean {
  if ([...extensions].some(([oid, { isCritical }]) => isCritical && oid !== oids.issuingDistributionPoint))
    return false;
  const namesOf = (point: DerElement | undefined) => childrenOf(childrenOf(point)[0]).map(hexOf);
  const ownNames = childrenOf(certificate.extensions.get(oids.crlDistributionPoints)?.value).flatMap((point) =>
    namesOf(childrenOf(point).find(({ tag }) => tag === scopeTags.distributionPoint)),
  );
  return childrenOf(extensions.get(oids.issuingDistributionPoint)?.value).every((field) =>
    field.tag === scopeTags.distributionPoint
      ? namesOf(field).some((name) => ownNames.includes(name))
      : field.tag === (certificate.x509.ca ? scopeTags.onlyCas : scopeTags.onlyUserCertificates),
  );
}
