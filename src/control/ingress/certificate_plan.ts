/** Pure functions that decide which certificates Ingresses request, and when each certificate must be issued. */

import { matchesHost, parseTlsSecret, type ServedCertificate } from "../../ingress/certificates.ts";
import { effectiveTlsOf, tlsModeOf, tlsRetryAnnotation } from "../../ingress/managed_tls.ts";
import type { HostOwners } from "../../ingress/owners/host_owners.ts";
import type { Secret } from "../../kinds/core/secret.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import { isRelayName } from "../../wherry_api/networking/apps_domain.ts";
import { consoleHosts, isConsoleIngress } from "../../wherry_api/networking/console_ingress.ts";
import { type TlsMode, tlsAnnotation } from "../../wherry_api/networking/tls_annotation.ts";

/** A TLS Secret that one or more Ingresses request. */
export interface CertificateSpec {
  readonly namespace: string;
  readonly secretName: string;
  readonly mode: TlsMode;
  /** The hosts of all Ingresses that name the Secret, sorted. */
  readonly hosts: readonly string[];
  /** The wildcards among `hosts` that cover a host of another namespace, unless this namespace has shared it. */
  readonly overlappingWildcards: readonly string[];
  readonly ingresses: readonly Observed<Ingress>[];
}

/** Returns the certificates that the Ingresses request, keyed by "namespace/secret". */
export function certificateSpecs(
  ingresses: readonly Observed<Ingress>[],
  owners: HostOwners,
): Map<string, CertificateSpec> {
  const specs = new Map<string, CertificateSpec>();
  const reservedHosts = ingresses.flatMap(consoleHosts);
  for (const ingress of ingresses) {
    const mode = tlsModeOf(ingress);
    const { namespace = "" } = ingress.metadata;
    // A namespace must not get a certificate for another namespace's host. The web console's host is reserved for the
    // console's Ingress.
    const isAllowed = (host: string) =>
      isConsoleIngress(ingress) || (!reservedHosts.includes(host) && owners.allows(namespace, host));
    // The internal CA signs any hostname without proof of ownership, so a namespace could use a wildcard to get a
    // certificate for another namespace's hosts. Replace such a wildcard with the matching hosts that this namespace
    // owns.
    const narrowWildcard = (host: string, issuer: TlsMode) =>
      issuer === "internal" && owners.findOtherNamespaceHostUnder(namespace, host) !== undefined
        ? owners.hostsUnder(host).filter((entry) => owners.ownerOf(entry) === namespace)
        : host;
    if (mode === undefined) continue;
    for (const { hosts = [], secretName = "" } of effectiveTlsOf(ingress)) {
      const key = `${namespace}/${secretName}`;
      const existingSpec = specs.get(key);
      const allHosts = new Set([
        ...(existingSpec?.hosts ?? []),
        ...hosts.flatMap((host) => narrowWildcard(host.toLowerCase(), existingSpec?.mode ?? mode)).filter(isAllowed),
      ]);
      specs.set(key, {
        namespace,
        secretName,
        mode: existingSpec?.mode ?? mode,
        hosts: [...allHosts].sort(),
        overlappingWildcards: [...allHosts].filter((host) => owners.coversUnsharedHost(namespace, host)),
        ingresses: [...new Set([...(existingSpec?.ingresses ?? []), ingress])],
      });
    }
  }
  return specs;
}

/**
 * Returns a token for each Ingress that has the retry annotation. The token contains the annotation's value, so a user
 * can request an early retry by changing that value.
 */
export function retryTokens({ ingresses }: CertificateSpec): string[] {
  return ingresses.flatMap(({ metadata: { namespace, name, annotations } }) => {
    const value = annotations?.[tlsRetryAnnotation];
    return value === undefined ? [] : [`${namespace}/${name}=${value.slice(0, 100)}`];
  });
}

/** The label on Secrets that Wherry manages. Its value is the TLS mode. */
export const managedLabel = tlsAnnotation;
/**
 * The annotation that records the CA's directory URL on Secrets issued through ACME. Versions before 0.2.0 did not set
 * it.
 */
export const directoryAnnotation = "wherry.io/acme-directory";

const dayMs = 86_400_000;
/**
 * Wherry replaces a user-provided certificate this long before it expires. This is one day before `wherry doctor` would
 * start to warn about the expiry.
 */
const takeOverBeforeMs = 22 * dayMs;

export type SecretState =
  /**
   * Wherry must not write the Secret. `reason` completes the sentence "Secret NAME ...", for example with "is
   * immutable".
   */
  | { readonly owner: "other"; readonly reason: string }
  /**
   * Wherry may write the Secret. "user" means that the Secret was created by hand, and that Wherry takes it over at
   * `renewAtMs`.
   */
  | {
      readonly owner: "wherry" | "user";
      /** Undefined if the Secret has no usable certificate. */
      readonly current: ServedCertificate | undefined;
      /** When to renew the certificate; 0 means now. This ignores whether `current` covers all requested hosts. */
      readonly renewAtMs: number;
    };

export function secretState(
  secret: Observed<Secret> | undefined,
  spec: CertificateSpec,
  directoryUrl: string,
): SecretState {
  if (secret === undefined) return { owner: "wherry", current: undefined, renewAtMs: 0 };
  if (secret.immutable === true) return { owner: "other", reason: "is immutable" };
  const { labels, annotations } = secret.metadata;
  const found = parseTlsSecret(secret);
  const current = "problem" in found ? undefined : found;
  const mode = labels?.[managedLabel];
  if (mode === undefined) {
    const why = whyCannotTakeOver(secret, current, spec.hosts);
    if (why !== undefined) return { owner: "other", reason: why };
    return { owner: "user", current, renewAtMs: current === undefined ? 0 : current.notAfterMs - takeOverBeforeMs };
  }
  const isOtherCa = mode === "auto" && (annotations?.[directoryAnnotation] ?? directoryUrl) !== directoryUrl;
  const needsReplacement = current === undefined || mode !== spec.mode || isOtherCa;
  return { owner: "wherry", current, renewAtMs: needsReplacement ? 0 : renewalTimeMs(current) };
}

/** Returns the reason why Wherry must not overwrite a Secret that it did not create, or undefined if it may. */
function whyCannotTakeOver(
  { metadata, type, data }: Observed<Secret>,
  current: ServedCertificate | undefined,
  hosts: readonly string[],
): string | undefined {
  const [owner] = metadata.ownerReferences ?? [];
  if (owner !== undefined) return `belongs to ${owner.kind} ${owner.name}`;
  if (type !== "kubernetes.io/tls") return `has the type ${type ?? "Opaque"}`;
  if (current === undefined) return data?.["tls.crt"] ? "holds an unusable certificate" : undefined;
  if (current.names.length === 0) return "holds a certificate without hostnames";
  const otherNames = current.names.filter((name) => !hosts.includes(name));
  return otherNames.length > 0 ? `holds a certificate that is also valid for ${otherNames.join(", ")}` : undefined;
}

type Validity = Pick<ServedCertificate, "notBeforeMs" | "notAfterMs">;

/**
 * Returns when to renew a certificate. As Let's Encrypt recommends, this is when a third of the lifetime remains, or
 * half if the lifetime is under ten days.
 */
export function renewalTimeMs({ notBeforeMs, notAfterMs }: Validity): number {
  const lifetimeMs = notAfterMs - notBeforeMs;
  return notAfterMs - lifetimeMs / (lifetimeMs < 10 * dayMs ? 2 : 3);
}

/** Returns the time at which renewal stops waiting for hosts that fail validation, and proceeds without them. */
export function partialRenewalTimeMs({ notBeforeMs, notAfterMs }: Validity): number {
  return notAfterMs - (notAfterMs - notBeforeMs) / 4;
}

export function uncoveredHosts(current: ServedCertificate | undefined, hosts: readonly string[]): string[] {
  return hosts.filter((host) => !matchesHost(current?.names ?? [], host));
}

/** The relay passes no content over HTTP, and its automatic names may never get a public certificate. */
export const hasInterimCertificate = ({ mode, hosts }: CertificateSpec): boolean =>
  mode === "auto" && hosts.every(isRelayName);

/** When the internal CA must issue the interim certificate. It replaces a public one only a day before its expiry. */
export function interimDueAtMs(
  secret: Observed<Secret> | undefined,
  current: ServedCertificate | undefined,
  hosts: readonly string[],
): number {
  if (current === undefined) return 0;
  const uncovered = uncoveredHosts(current, hosts);
  if (secret?.metadata.labels?.[managedLabel] === "internal") return uncovered.length > 0 ? 0 : renewalTimeMs(current);
  if (uncovered.length === hosts.length) return 0;
  return current.notAfterMs - Math.min(dayMs, (current.notAfterMs - current.notBeforeMs) / 10);
}

/** A host that cannot be included in an ACME order now. */
export interface HostProblem {
  readonly host: string;
  /**
   * True if the host has no address in DNS. Clients cannot reach such a host, so it can safely be left out of the
   * certificate.
   */
  readonly lacksDnsRecords: boolean;
}

/**
 * Returns the hosts to order a certificate for now, or an empty list if nothing should be ordered yet.
 *
 * Hosts with a problem are left out, so that they do not block the others. If the current certificate covers such a
 * host, replacing the certificate would break HTTPS for that host, although the problem may be temporary. So the order
 * is postponed until only a quarter of the current certificate's lifetime remains. It is not postponed for a host
 * without DNS records, which clients cannot reach anyway.
 */
export function hostsToOrder(
  hosts: readonly string[],
  problems: readonly HostProblem[],
  current: ServedCertificate | undefined,
  isRenewalDue: boolean,
  nowMs: number,
): string[] {
  const orderableHosts = hosts.filter((host) => !problems.some((problem) => problem.host === host));
  if (!isRenewalDue && uncoveredHosts(current, orderableHosts).length === 0) return [];
  if (current === undefined) return orderableHosts;
  const mayDropHostInUse = problems.some(
    ({ host, lacksDnsRecords }) => !lacksDnsRecords && matchesHost(current.names, host),
  );
  return mayDropHostInUse && nowMs < partialRenewalTimeMs(current) ? [] : orderableHosts;
}

export const isIpv6 = (address: string): boolean => address.includes(":");

export const isPrivate = (address: string) =>
  /^(0\.|10\.|127\.|169\.254\.|192\.168\.|172\.(1[6-9]|2\d|3[01])\.|100\.(6[4-9]|[7-9]\d|1[01]\d|12[0-7])\.)/.test(
    address,
  );

/**
 * Returns the host's A records if none of them is a node's address. They may still lead to the cluster, through a CDN
 * or a floating IP. Returns none if all node addresses are private: behind NAT, the cluster does not know its public
 * address, and often cannot reach it.
 */
export function foreignAddresses(resolvedAddresses: readonly string[], nodeAddresses: readonly string[]): string[] {
  const resolvedV4 = resolvedAddresses.filter((entry) => !isIpv6(entry));
  const isBehindNat = nodeAddresses.filter((entry) => !isIpv6(entry)).every(isPrivate);
  return isBehindNat || resolvedV4.some((entry) => nodeAddresses.includes(entry)) ? [] : resolvedV4;
}

/** Omits the hosts that a wildcard among them covers, because Let's Encrypt rejects an order with both. */
export const withoutRedundantHosts = (hosts: readonly string[]): string[] =>
  hosts.filter((host) => host.startsWith("*.") || !hosts.includes(host.replace(/^[^.]+/, "*")));
