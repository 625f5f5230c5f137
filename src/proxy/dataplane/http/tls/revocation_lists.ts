import { pemBlocks } from "../../../../ingress/pem.ts";
import type { DerElement } from "../../../../lib/der.ts";
import {
  type CertificateFields,
  childrenOf,
  comparableName,
  hexOf,
  oids,
  type RevocationList,
  readRevocationList,
} from "./x509_fields.ts";

/** The tags of the fields of an issuing distribution point. */
const scopeTags = { distributionPoint: 0xa0, onlyUserCertificates: 0x81, onlyCas: 0x82 } as const;
/**
 * The extensions that a revocation list may mark as critical. The delta CRL indicator is not included, so delta CRLs
 * are not supported.
 */
const supportedExtensions: readonly string[] = [oids.issuingDistributionPoint, oids.authorityKeyIdentifier];

interface ScopedList extends RevocationList {
  /** Whether a certificate with these distribution points is within the list's scope. */
  covers(points: ReadonlySet<string>, isCa: boolean): boolean;
}

/** Checks that the issuer signed the list. The check is expensive, so it runs for as few lists as possible. */
type SignatureCheck = (list: RevocationList) => boolean;

/**
 * The revocation lists (CRLs) of one route. If any list is malformed, all lists are discarded, which causes every
 * client to be rejected.
 */
export class RevocationLists {
  readonly #byIssuer: ReadonlyMap<string, readonly ScopedList[]>;

  constructor(pem: string) {
    try {
      const lists = pemBlocks(pem, "X509 CRL").map(readRevocationList).map(withScope);
      this.#byIssuer = Map.groupBy(lists, ({ issuer }) => issuer);
    } catch {
      this.#byIssuer = new Map();
    }
  }

  isRevoked({ serial }: CertificateFields, issuer: CertificateFields, isAuthentic: SignatureCheck): boolean {
    return this.#currentLists(issuer).some((list) => list.serials.has(serial) && isAuthentic(list));
  }

  /** Whether the issuer has a currently valid revocation list whose scope includes the certificate. */
  covers({ extensions, x509 }: CertificateFields, issuer: CertificateFields, isAuthentic: SignatureCheck): boolean {
    const points = new Set(
      childrenOf(extensions.get(oids.crlDistributionPoints)?.value).flatMap((point) =>
        distributionPointNames(childrenOf(point).find(({ tag }) => tag === scopeTags.distributionPoint)),
      ),
    );
    const isCa = x509.ca;
    return this.#currentLists(issuer).some((list) => list.covers(points, isCa) && isAuthentic(list));
  }

  #currentLists({ subject }: CertificateFields): ScopedList[] {
    const now = Date.now();
    const lists = this.#byIssuer.get(comparableName(subject)) ?? [];
    return lists.filter(({ thisUpdateMs, nextUpdateMs }) => thisUpdateMs <= now && now < nextUpdateMs);
  }
}

const distributionPointNames = (point: DerElement | undefined): string[] => childrenOf(childrenOf(point)[0]).map(hexOf);

function withScope(list: RevocationList): ScopedList {
  const { extensions } = list;
  const isSupported = [...extensions].every(
    ([oid, { isCritical }]) => !isCritical || supportedExtensions.includes(oid),
  );
  const scope = childrenOf(extensions.get(oids.issuingDistributionPoint)?.value);
  const point = scope.find(({ tag }) => tag === scopeTags.distributionPoint);
  const names = point && distributionPointNames(point);
  const restrictionTags = [...new Set(scope.filter((field) => field !== point).map(({ tag }) => tag))];
  return {
    ...list,
    covers: (points, isCa) =>
      isSupported &&
      restrictionTags.every((tag) => tag === (isCa ? scopeTags.onlyCas : scopeTags.onlyUserCertificates)) &&
      (names?.some((name) => points.has(name)) ?? true),
  };
}
