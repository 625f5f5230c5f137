/** Validates the certification path of a TLS client (RFC 5280, section 6). node:crypto verifies the signatures. */

import { X509Certificate } from "node:crypto";
import { pemBlocks } from "../../../../ingress/pem.ts";
import { derTags } from "../../../../lib/der.ts";
import type { PeerCertificate } from "../transport/wire.ts";
import { satisfiesNameConstraints } from "./name_constraints.ts";
import { RevocationLists } from "./revocation_lists.ts";
import {
  type CertificateFields,
  childrenOf,
  hexOf,
  isSelfIssued,
  oids,
  readCertificateFields,
  type SignatureInfo,
} from "./x509_fields.ts";

/**
 * Limits on the work of verifying one chain. Verification blocks all other requests, and a malicious tenant could make
 * it slow by supplying both the CAs and the client's chain.
 * - `signatures`: the signature checks, on both certificates and revocation lists.
 * - `paths`: the candidate paths from the client's certificate to a root.
 * - `pathBytes`: the total size of the certificates in those paths.
 */
const limits = { signatures: 32, paths: 8, pathBytes: 128 << 10 } as const;

/**
 * The minimum RSA key size at OpenSSL's security level 2, which is nginx's default. That level also forbids SHA-1
 * signatures, so `#pathProblem` rejects them.
 */
const minRsaBits = 2048;

const keyUsages = { digitalSignature: 0x80, keyAgreement: 0x08, keyCertSign: 0x04, crlSign: 0x02 } as const;
/** The bit for TLS clients in the Netscape certificate type. */
const netscapeClient = 0x80;
/** The tag of `keyIdentifier` in an authority key identifier. */
const keyIdentifierTag = 0x80;

/**
 * The extensions that a certificate may mark as critical. As in nginx, certificate policies are accepted but ignored.
 */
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

const tooComplexMessage = "certificate chain too complex";

/** Counts the work for one chain against the limits. */
class WorkBudget {
  #signatures = 0;
  #paths = 0;
  #pathBytes = 0;

  get isSpent(): boolean {
    return this.#signatures > limits.signatures || this.#paths > limits.paths || this.#pathBytes > limits.pathBytes;
  }

  /** Verifies a signature and counts it against the limit. Always returns false once the budget is spent. */
  verifySignature(signed: SignatureInfo, issuer: CertificateFields): boolean {
    this.#signatures++;
    return !this.isSpent && signed.isSignedBy(issuer.x509);
  }

  countPath(path: readonly CertificateFields[]): void {
    this.#paths++;
    for (const { x509 } of path) this.#pathBytes += x509.raw.length;
  }
}

let nextId = 0;

/** Verifies client certificates against one route's CAs and revocation lists, which are parsed at their first use. */
export class ClientVerifier {
  readonly id = nextId++;
  readonly ca: string;
  readonly crl: string | undefined;
  #trusted: readonly CertificateFields[] | undefined;
  #roots: ReadonlySet<CertificateFields> | undefined;
  #revocationLists: RevocationLists | undefined;
  /**
   * Cached results, so that a connection's chain is not verified again for each request. They are keyed by chain, and
   * then by `maxIntermediates`.
   */
  readonly #results = new WeakMap<readonly X509Certificate[], Map<number, PeerCertificate>>();

  constructor(ca: string, crl: string | undefined) {
    this.ca = ca;
    this.crl = crl;
  }

  /** Verifies a chain, which starts with the client's certificate. Never throws. */
  verify(chain: readonly X509Certificate[], maxIntermediates: number): PeerCertificate {
    const [certificate] = chain;
    if (certificate === undefined) return { status: "none" };
    const results = this.#results.get(chain) ?? new Map<number, PeerCertificate>();
    let result = results.get(maxIntermediates);
    if (result !== undefined) return result;
    try {
      result = this.#search(certificate, chain.slice(1), maxIntermediates);
    } catch {
      result = { status: "invalid", certificate, reason: "malformed certificate" };
    }
    this.#results.set(chain, results.set(maxIntermediates, result));
    return result;
  }

  /**
   * Searches depth first for a valid path to a self-signed CA. The configured CAs are tried before the intermediates
   * that the client sent.
   */
  #search(
    certificate: X509Certificate,
    sentIntermediates: readonly X509Certificate[],
    maxIntermediates: number,
  ): PeerCertificate {
    const leaf = readCertificateFields(certificate);
    let reason = validityProblem(leaf);
    if (reason !== undefined) return { status: "invalid", certificate, reason };
    this.#trusted ??= collectCertificates(pemBlocks(this.ca, "CERTIFICATE"), (pem) =>
      readCertificateFields(new X509Certificate(pem)),
    );
    this.#roots ??= new Set(collectCertificates(this.#trusted, (ca) => (isSelfSigned(ca) ? ca : [])));
    const roots = this.#roots;
    const intermediates = collectCertificates(collectCertificates(sentIntermediates, readCertificateFields), (ca) =>
      isSelfSigned(ca) ? [] : ca,
    );
    const candidates = [...this.#trusted, ...intermediates];
    const budget = new WorkBudget();
    const isValid = (path: readonly CertificateFields[]): boolean => {
      const problem =
        path.length - 2 > maxIntermediates ? "certificate chain too long" : this.#pathProblem(path, budget);
      reason ??= problem;
      return problem === undefined;
    };
    const reachesRoot = (subject: CertificateFields, path: readonly CertificateFields[]): boolean =>
      candidates.some((issuer) => {
        if (budget.isSpent || path.includes(issuer) || !subject.x509.checkIssued(issuer.x509)) return false;
        if (!budget.verifySignature(subject, issuer)) return false;
        return roots.has(issuer) ? isValid([...path, issuer]) : reachesRoot(issuer, [...path, issuer]);
      });
    const isLeafTrustedRoot = [...roots].some(({ x509 }) => x509.raw.equals(certificate.raw));
    if (isLeafTrustedRoot ? isValid([leaf]) : reachesRoot(leaf, [leaf])) return { status: "verified", certificate };
    if (reason !== undefined) return { status: "invalid", certificate, reason };
    const unknownIssuer = isSelfSigned(leaf) ? "self-signed certificate" : "unable to get local issuer certificate";
    return { status: "untrusted", certificate, reason: unknownIssuer };
  }

  /** Checks a path whose signatures are valid. The path starts with the leaf and ends with the root. */
  #pathProblem(path: readonly CertificateFields[], budget: WorkBudget): string | undefined {
    budget.countPath(path);
    if (budget.isSpent) return tooComplexMessage;
    for (const [at, certificate] of path.entries()) {
      const issuer = path[at + 1];
      const isRoot = issuer === undefined;
      const problem =
        validityProblem(certificate) ??
        usageProblem(certificate, at === 0) ??
        (!isRoot && certificate.digest === "sha1" ? "CA signature digest algorithm too weak" : undefined) ??
        (at === 0 ? undefined : issuerProblem(certificate, path.slice(1, at), isRoot)) ??
        this.#revocationProblem(certificate, issuer ?? certificate, at === 0 || !isRoot, budget);
      // If the budget ran out, a CRL that revokes the certificate may not have been checked, so reject the chain.
      if (budget.isSpent) return tooComplexMessage;
      if (problem !== undefined) return problem;
    }
    return satisfiesNameConstraints(path) ? undefined : "name constraints violation";
  }

  /**
   * Returns an error message if `subject` is revoked. If `mustBeCovered` is true, it is also an error if no unexpired
   * revocation list covers `subject`, as in nginx. Nothing is checked if the route has no revocation lists.
   */
  #revocationProblem(
    subject: CertificateFields,
    issuer: CertificateFields,
    mustBeCovered: boolean,
    budget: WorkBudget,
  ) {
    if (this.crl === undefined) return undefined;
    this.#revocationLists ??= new RevocationLists(this.crl);
    const isAuthentic = (list: SignatureInfo) =>
      allowsUsage(issuer, oids.keyUsage, keyUsages.crlSign) && budget.verifySignature(list, issuer);
    if (this.#revocationLists.isRevoked(subject, issuer, isAuthentic)) return "certificate revoked";
    return !mustBeCovered || this.#revocationLists.covers(subject, issuer, isAuthentic)
      ? undefined
      : "unable to get certificate CRL";
  }
}

/**
 * Converts each item to a certificate with `read`. An item is dropped if `read` returns [] or throws. A malformed
 * certificate is not an error here, because a valid path may exist without it.
 */
function collectCertificates<T>(items: readonly T[], read: (item: T) => CertificateFields | []): CertificateFields[] {
  return items.flatMap((item) => {
    try {
      return read(item);
    } catch {
      return [];
    }
  });
}

/**
 * Whether a certificate is self-signed. Like OpenSSL, this compares names and key identifiers, and does not verify the
 * signature.
 */
function isSelfSigned(certificate: CertificateFields): boolean {
  if (!isSelfIssued(certificate)) return false;
  const { extensions } = certificate;
  const subjectKeyId = extensions.get(oids.subjectKeyIdentifier)?.value;
  const issuerKeyId = childrenOf(extensions.get(oids.authorityKeyIdentifier)?.value).find(
    ({ tag }) => tag === keyIdentifierTag,
  );
  return subjectKeyId === undefined || issuerKeyId === undefined || hexOf(subjectKeyId) === hexOf(issuerKeyId);
}

/**
 * Whether the usage extension `oid` has at least one of `bits` set. A certificate without that extension allows every
 * usage.
 */
function allowsUsage({ extensions }: CertificateFields, oid: string, bits: number): boolean {
  const extension = extensions.get(oid);
  return extension === undefined || ((extension.value.content[1] ?? 0) & bits) !== 0;
}

/**
 * Checks the validity period and the key size. Neither check needs the issuer, so they also run on a certificate from
 * an unknown CA.
 */
function validityProblem({ x509 }: CertificateFields): string | undefined {
  const now = Date.now();
  if (!(Date.parse(x509.validFrom) <= now)) return "certificate is not yet valid";
  if (!(now <= Date.parse(x509.validTo))) return "certificate has expired";
  const { modulusLength = minRsaBits } = x509.publicKey.asymmetricKeyDetails ?? {};
  return modulusLength < minRsaBits ? "certificate key too weak" : undefined;
}

function usageProblem(certificate: CertificateFields, isLeaf: boolean): string | undefined {
  const { extensions } = certificate;
  if ([...extensions].some(([oid, { isCritical }]) => isCritical && !supportedExtensions.has(oid)))
    return "unhandled critical extension";
  const purposes = extensions.get(oids.extendedKeyUsage)?.value;
  const isForClients = purposes === undefined || childrenOf(purposes).map(hexOf).includes(oids.clientAuth);
  const hasUsage = isLeaf
    ? allowsUsage(certificate, oids.keyUsage, keyUsages.digitalSignature | keyUsages.keyAgreement) &&
      allowsUsage(certificate, oids.netscapeCertType, netscapeClient)
    : allowsUsage(certificate, oids.keyUsage, keyUsages.keyCertSign);
  return isForClients && hasUsage ? undefined : "unsupported certificate purpose";
}

/**
 * Returns an error message if a CA may not issue certificates. `subordinateCas` lists the intermediate CAs between `ca`
 * and the leaf.
 */
function issuerProblem(ca: CertificateFields, subordinateCas: readonly CertificateFields[], isRoot: boolean) {
  const { extensions, isVersion1 } = ca;
  const constraints = childrenOf(extensions.get(oids.basicConstraints)?.value);
  const isCa = constraints.some(({ tag, content }) => tag === derTags.boolean && content[0] !== 0);
  // As in OpenSSL, a root needs no basic constraints if its key usage allows it to sign certificates.
  const isImplicitCa = isVersion1 || (!extensions.has(oids.basicConstraints) && extensions.has(oids.keyUsage));
  if (!isCa && !(isRoot && isImplicitCa)) return "invalid CA certificate";
  // Self-issued certificates, which a CA uses to roll over its key, do not count towards the path length.
  const { length } = subordinateCas.filter((certificate) => !isSelfIssued(certificate));
  const pathLengthConstraint = constraints.find(({ tag }) => tag === derTags.integer);
  const isTooLong = pathLengthConstraint !== undefined && length > Number.parseInt(hexOf(pathLengthConstraint), 16);
  return isTooLong ? "path length constraint exceeded" : undefined;
}
