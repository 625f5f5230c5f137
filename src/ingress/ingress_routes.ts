import type { ConfigMap } from "../kinds/core/config_map.ts";
import type { Secret } from "../kinds/core/secret.ts";
import type { Observed } from "../kinds/kind.ts";
import type { Ingress } from "../kinds/networking/ingress.ts";
import type { IngressClass } from "../kinds/networking/ingress_class.ts";
import type { TraefikObject } from "../kinds/traefik/objects.ts";
import { consoleHosts } from "../wherry_api/networking/console_ingress.ts";
import { hostTakenReason, shareHostsAnnotation, tooManyRoutesReason } from "../wherry_api/networking/host_record.ts";
import { routeKindOf } from "../wherry_api/networking/ingress_route.ts";
import { createClientCertificateEnforcer } from "./annotations/certificate_hosts.ts";
import { createHostCloser } from "./annotations/closed_hosts.ts";
import { reportReservedHosts, withConsoleHosts, withoutRedirectLoop, withSignInRoutes } from "./console_routes.ts";
import type { HostRoute } from "./hosts.ts";
import type { HttpFilter, HttpHost } from "./http_state.ts";
import { HostCertificates } from "./ingress_certificates.ts";
import { classNameOf, createServingCheck } from "./ingress_classes.ts";
import {
  challengePath,
  challengeSecret,
  effectiveTlsOf,
  isChallengePath,
  parseChallenges,
  tlsModeOf,
} from "./managed_tls.ts";
import { allowedIngress } from "./owners/allowed_ingress.ts";
import { ingressClaims } from "./owners/host_claims.ts";
import { HostOwners } from "./owners/host_owners.ts";
import { ingressesOverRouteLimit, ingressKeyOf, routeLimitMessage } from "./owners/namespace_limits.ts";
import type { OfferedCertificate } from "./owners/owned_certificates.ts";
import type { Details, RefusedRule, Report } from "./report.ts";
import { Canaries } from "./rules/canaries.ts";
import { buildListenerHosts } from "./rules/listener_table.ts";
import { type ParsedIngress, parseIngress } from "./rules/parsed_ingress.ts";
import type { SecretUse } from "./secret_uses.ts";
import type { ServiceObjects } from "./service_backends.ts";
import { withoutYieldedPaths } from "./traefik/placeholders.ts";

export interface IngressObjects extends ServiceObjects {
  /** Includes IngressRoutes, in the form of Ingresses. */
  readonly ingresses: readonly Observed<Ingress>[];
  readonly classes: readonly Observed<IngressClass>[];
  secret(namespace: string, name: string, use: SecretUse): Observed<Secret> | undefined;
  configMap?(namespace: string, name: string): Observed<ConfigMap> | undefined;
  middlewares?(namespace: string): readonly Observed<TraefikObject>[];
  isFork?(namespace: string): boolean;
}

/** An event to raise on an Ingress. */
export interface IngressFinding extends Details {
  readonly ingress: Observed<Ingress>;
  readonly type: "Normal" | "Warning";
  readonly reason: string;
  readonly message: string;
  /** The message without `advice`, if there is any. */
  readonly cause?: string;
  readonly refused?: RefusedRule | undefined;
}

export interface IngressRoutes {
  /** The Ingresses that Wherry is responsible for, oldest first. This includes those in `rejectedUids`. */
  readonly served: readonly Observed<Ingress>[];
  /**
   * The UIDs of Ingresses that get no routes, because another namespace owns their hosts, or because their namespace
   * has reached its route limit.
   */
  readonly rejectedUids: ReadonlySet<string>;
  readonly owners: HostOwners;
  /** The hosts for plain HTTP. */
  readonly httpHosts: readonly HttpHost[];
  /** The hosts for HTTPS. */
  readonly httpsHosts: readonly HttpHost[];
  readonly certificates: readonly OfferedCertificate[];
  /** The hostnames of Wherry's web console. No other Ingress or Gateway may use them. */
  readonly reservedHosts: readonly string[];
  readonly findings: readonly IngressFinding[];
}

/**
 * Translates Ingresses to routes. The order of the input does not matter. `nowMs` is used to detect expired
 * certificates. `owners` determines which namespace owns each hostname. If `owners` is omitted, ownership is derived
 * from `objects` alone, without the ownership records on the Namespaces.
 */
export function ingressRoutes(
  objects: IngressObjects,
  nowMs: number,
  owners = new HostOwners(ingressClaims(objects), []),
): IngressRoutes {
  const servingReasonOf = createServingCheck(objects.classes);
  const served = objects.ingresses.filter((ingress) => servingReasonOf(ingress) !== undefined).sort(olderFirst);
  // Findings are deduplicated by key, because each rule is processed once per listener.
  const findings = new Map<string, IngressFinding>();
  const reporterFor = (ingress: Observed<Ingress>, type: IngressFinding["type"] = "Warning"): Report => {
    const key = ingressKeyOf(ingress);
    return (reason, cause, refused, details) => {
      const text = details?.advice ? { message: `${cause}. ${details.advice}`, cause } : { message: cause };
      findings.set(`${key} ${reason} ${text.message}`, { ingress, type, reason, ...text, refused, ...details });
    };
  };
  const certificates = new HostCertificates(nowMs, owners);
  const consoleIngresses = served.filter((ingress) => consoleHosts(ingress).length > 0);
  const reservedHosts = consoleIngresses.flatMap(consoleHosts);
  const overLimit = ingressesOverRouteLimit(served);
  const rejectedUids = new Set<string>();
  const regularIngresses = served.flatMap((ingress) => {
    if (consoleIngresses.includes(ingress)) return [];
    const report = reporterFor(ingress);
    reportReservedHosts(ingress, reservedHosts, report);
    if (overLimit.has(ingress)) report(tooManyRoutesReason, `this Ingress is not served: ${routeLimitMessage}`);
    const allowed = overLimit.has(ingress) ? undefined : withoutDisallowedHosts(ingress, owners, reservedHosts, report);
    if (allowed === undefined) rejectedUids.add(ingress.metadata.uid);
    return allowed ?? [];
  });
  for (const ingress of [...consoleIngresses, ...regularIngresses]) {
    const { namespace = "" } = ingress.metadata;
    certificates.add(ingress, (name) => objects.secret(namespace, name, "certificate"), reporterFor(ingress));
    if (servingReasonOf(ingress) === "adopted" && routeKindOf(ingress) === "Ingress")
      reporterFor(ingress, "Normal")(
        "ServedByWherry",
        `there is no IngressClass "${classNameOf(ingress)}", so Wherry serves this Ingress`,
      );
  }

  const challenges = served.some((ingress) => tlsModeOf(ingress) === "auto") ? challengeRoutes(objects) : [];
  const hasCertificate = (host: string) => certificates.hasCertificateFor(host);
  const buildRoutingTables = (ingresses: readonly Observed<Ingress>[], overrides: Partial<ParsedIngress> = {}) => {
    const parsed = ingresses.map((ingress) => ({
      ...parseIngress({ ingress, objects, report: reporterFor(ingress) }),
      ...overrides,
    }));
    const nonCanaryIngresses = parsed.filter(({ settings }) => settings.canary === undefined);
    const canaries = new Canaries(parsed, owners);
    // If an access restriction for an entire host cannot be enforced, `closeHosts` makes that host's routes respond
    // with 503.
    const closeHosts = createHostCloser(ingresses, owners, reporterFor);
    const withClientCertificates = createClientCertificateEnforcer(ingresses, objects, owners, reporterFor);
    const hostsOf = (isSecure: boolean) =>
      withClientCertificates(
        closeHosts(buildListenerHosts(nonCanaryIngresses, challenges, { isSecure, hasCertificate, canaries, owners })),
        isSecure,
      );
    const tables = { httpHosts: hostsOf(false), httpsHosts: hostsOf(true) };
    canaries.reportUnused();
    return tables;
  };
  const regularTables = buildRoutingTables(withoutYieldedPaths(regularIngresses));
  // Translate the console's Ingress separately, so that no other Ingress can add a path, a canary or a host-wide
  // annotation to its host.
  const consoleTables = buildRoutingTables(consoleIngresses, { schemes: { http: false, https: true } });
  return {
    served,
    rejectedUids,
    owners,
    httpHosts: withConsoleHosts(
      regularTables.httpHosts,
      reservedHosts,
      consoleTables.httpHosts.map(withoutRedirectLoop),
    ),
    httpsHosts: withConsoleHosts(
      regularTables.httpsHosts,
      reservedHosts,
      consoleTables.httpsHosts.map(withSignInRoutes),
    ),
    certificates: certificates.offers,
    reservedHosts,
    findings: [...findings.values()],
  };
}

/**
 * The maximum number of rejected hosts to report per Ingress. An Ingress can have thousands of hosts, and each report
 * is an event.
 */
const maxReportedHosts = 5;
const solverAdvice =
  ". Until then, this HTTP-01 challenge cannot succeed. You can also create the Certificate in that namespace, or use a DNS-01 solver";

function withoutDisallowedHosts(
  ingress: Observed<Ingress>,
  owners: HostOwners,
  reservedHosts: readonly string[],
  report: Report,
) {
  const { namespace = "" } = ingress.metadata;
  const { allowed, rejectedRuleHosts, rejectedTlsHosts } = allowedIngress(ingress, owners);
  const hostsToReport = (hosts: readonly string[]) =>
    hosts.filter((host) => !reservedHosts.includes(host)).slice(0, maxReportedHosts);
  const isAcmeSolver = ingress.spec.rules?.every(({ http }) =>
    http?.paths.every(({ path = "" }) => isChallengePath(path)),
  );
  for (const host of hostsToReport(rejectedRuleHosts))
    report(
      hostTakenReason,
      owners.rejectionMessage(namespace, host) + (isAcmeSolver ? solverAdvice : ""),
      owners.refusedRule(host),
    );
  const internalTlsHosts =
    tlsModeOf(ingress) === "internal" ? effectiveTlsOf(ingress).flatMap(({ hosts = [] }) => hosts) : [];
  for (const wildcard of hostsToReport(internalTlsHosts.filter((host) => host.startsWith("*.")))) {
    const foreignHost = owners.findOtherNamespaceHostUnder(namespace, wildcard.toLowerCase());
    if (foreignHost !== undefined)
      report(
        "TLSHostTaken",
        `${wildcard} would cover a host of namespace "${owners.ownerOf(foreignHost)}", so new certificates list this namespace's hosts instead. For a wildcard, ask that namespace to add "${namespace}" to its annotation ${shareHostsAnnotation}`,
      );
  }
  for (const host of hostsToReport(rejectedTlsHosts))
    report("TLSHostTaken", `a certificate is neither served nor issued: ${owners.rejectionMessage(namespace, host)}`);
  return allowed;
}

function olderFirst({ metadata: a }: Observed<Ingress>, { metadata: b }: Observed<Ingress>): number {
  if (a.creationTimestamp !== b.creationTimestamp) return a.creationTimestamp < b.creationTimestamp ? -1 : 1;
  return `${a.namespace}/${a.name}` < `${b.namespace}/${b.name}` ? -1 : 1;
}

/** The responses to pending ACME challenges. They take precedence over every Ingress. */
function challengeRoutes(objects: IngressObjects): HostRoute[] {
  const { namespace, name } = challengeSecret;
  return parseChallenges(objects.secret(namespace, name, "challenges")?.data).map(
    ({ host, token, keyAuthorization }) => {
      const path = { type: "exact", value: `${challengePath}${token}` } as const;
      const filters: HttpFilter[] = [
        { type: "answer", status: 200, body: keyAuthorization, contentType: "text/plain" },
      ];
      return { host, route: { key: `acme/${host}`, path, filters, backends: [] } };
    },
  );
}
