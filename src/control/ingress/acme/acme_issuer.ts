/** Issues and renews the certificate in a TLS Secret through an ACME CA. See DESIGN.md. */

import { createHash, X509Certificate } from "node:crypto";
import { rfc3339 } from "../../../env/clock.ts";
import type { HttpClient } from "../../../env/http.ts";
import { describeError } from "../../../env/log.ts";
import type { KeyPair, Pki } from "../../../env/pki.ts";
import { matchesHost, type ServedCertificate } from "../../../ingress/certificates.ts";
import { tlsRetryAnnotation } from "../../../ingress/managed_tls.ts";
import type { Secret } from "../../../kinds/core/secret.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { dnsZonesSecret, parseDnsZones } from "../../../wherry_api/networking/dns_zones.ts";
import type { RelayInfo } from "../../../wherry_api/networking/relay.ts";
import { relayWaitReason } from "../../../wherry_api/networking/tls_annotation.ts";
import type { ControlContext } from "../../context.ts";
import { type CertificateEvents, eventRepeatMs } from "../certificate_events.ts";
import {
  type CertificateSpec,
  directoryAnnotation,
  type HostProblem,
  hostsToOrder,
  managedLabel,
  partialRenewalTimeMs,
  renewalTimeMs,
  retryTokens,
  type SecretState,
  uncoveredHosts,
  withoutRedundantHosts,
} from "../certificate_plan.ts";
import { recordAcmeDirectory, storeCertificate } from "../certificate_secrets.ts";
import { readSecret } from "../secret_data.ts";
import { AccountStore, type Backoff, type Failure, isBackoffActive, nextBackoff } from "./account_store.ts";
import { AcmeError } from "./acme_messages.ts";
import { type DnsSolver, orderCertificate } from "./acme_order.ts";
import { type AcmeServer, AcmeSession } from "./acme_session.ts";
import { explainLegoFailure, type Lego } from "./dns_challenges.ts";
import { checkHost } from "./host_check.ts";
import { type ChallengeNode, type ChallengeOptions, ipv6Problems, whileServingChallenges } from "./http_challenges.ts";
import { certificateId, RenewalAdvisor } from "./renewal_info.ts";
import type { Validation } from "./validation.ts";

export interface AcmeOptions extends AcmeServer {
  readonly pki: Pki;
  readonly http: HttpClient;
  /** Returns the host's A and AAAA records. Throws if the lookup fails. */
  resolveHost(host: string): Promise<readonly string[]>;
  /** Absent if this server cannot run programs. */
  readonly lego?: Lego | undefined;
}

/** The state of a TLS Secret that Wherry may write, because no user or other controller manages it. */
type WritableState = Exclude<SecretState, { owner: "other" }>;
/**
 * The failures of one attempt, keyed by back-off key (see `#hostBackoffKey` and `#orderBackoffKey`). A failure's kind
 * is "refused" if it counts against the CA's rate limits and needs a long back-off, and "failed" otherwise.
 */
type Failures = ReadonlyMap<string, Failure>;
/** How each host is validated. */
type Validations = ReadonlyMap<string, Validation>;

const dnsRecheckMs = 60_000;
const relayRecheckMs = 5000;
/**
 * How long to wait before warning that no node serves port 80. Nodes open the port a few seconds after the first
 * Ingress is created.
 */
const nodeGraceMs = 20_000;

export class AcmeIssuer {
  readonly #context: ControlContext;
  readonly #options: AcmeOptions;
  readonly #events: CertificateEvents;
  readonly #challenges: ChallengeOptions;
  readonly #relay: () => RelayInfo;
  readonly #store: AccountStore;
  readonly #session: AcmeSession;
  readonly #advisor: RenewalAdvisor;
  /**
   * The hosts with an order in progress. Each host is in at most one order at a time, because a CA may merge concurrent
   * orders for a host. A wildcard counts as its parent, with which it shares the TXT record.
   */
  readonly #hostsInFlight = new Set<string>();
  #noIngressNodesSinceMs: number | undefined;

  constructor(
    context: ControlContext,
    acmeOptions: AcmeOptions,
    events: CertificateEvents,
    { nodes, relay }: { nodes(): readonly ChallengeNode[]; relay(): RelayInfo },
    signal: AbortSignal,
  ) {
    const { client, clock, log, random } = context;
    this.#context = context;
    this.#options = acmeOptions;
    this.#events = events;
    this.#challenges = { client, clock, random, http: acmeOptions.http, nodes, signal };
    this.#relay = relay;
    this.#store = new AccountStore(client, clock);
    this.#session = new AcmeSession({
      ...acmeOptions,
      clock,
      log,
      signal,
      accountKeyPem: () => this.#store.keyPem(acmeOptions.pki),
    });
    this.#advisor = new RenewalAdvisor(this.#session, clock);
  }

  /** Orders a certificate if the Secret needs one. Returns the time until the next reconcile. */
  async sync(spec: CertificateSpec, secret: Observed<Secret> | undefined, state: WritableState): Promise<number> {
    const { clock } = this.#context;
    const { renewAtMs, nextCheckAtMs } = await this.#renewalSchedule(secret, state);
    const isRenewalDue = renewAtMs <= clock.now();
    if (!isRenewalDue && uncoveredHosts(state.current, spec.hosts).length === 0)
      return Math.min(renewAtMs, nextCheckAtMs) - clock.now();
    if (this.#challenges.nodes().length === 0) return this.#handleNoIngressNodes(spec);
    this.#noIngressNodesSinceMs = undefined;
    const names = spec.hosts.map((host) => host.replace(/^\*\./, ""));
    if (names.some((host) => this.#hostsInFlight.has(host))) return 1000;
    for (const host of names) this.#hostsInFlight.add(host);
    try {
      const isSameCa = secret?.metadata.annotations?.[directoryAnnotation] === this.#options.directoryUrl;
      // A `renewAtMs` of 0 means that the certificate must be replaced now, for example because it is from another CA.
      // In that case, do not pass the current certificate. Given one, `#attemptOrder` may postpone the order while a
      // host has a problem.
      const waitMs = await this.#attemptOrder(
        spec,
        renewAtMs === 0 ? undefined : state.current,
        isRenewalDue,
        isSameCa,
      );
      return isRenewalDue ? waitMs : Math.min(waitMs, renewAtMs - clock.now());
    } finally {
      for (const host of names) this.#hostsInFlight.delete(host);
    }
  }

  /**
   * Returns when to renew the certificate and when to query the CA again. The CA's renewal information (ARI) can bring
   * a renewal forward, but cannot postpone it.
   */
  async #renewalSchedule(secret: Observed<Secret> | undefined, { current, renewAtMs }: WritableState) {
    const { client, clock } = this.#context;
    const { directoryUrl } = this.#options;
    if (current === undefined || secret?.metadata.labels?.[managedLabel] !== "auto" || renewAtMs <= clock.now())
      return { renewAtMs, nextCheckAtMs: renewAtMs };
    const advice = await this.#advisor.advice(current.certificate);
    if (secret.metadata.annotations?.[directoryAnnotation] === undefined) {
      // A version before 0.2.0 wrote the Secret without recording the CA. Renew now if the certificate appears to come
      // from another CA: the configured CA does not know it, or it is a leftover staging certificate.
      const isStaging = /\(STAGING\)/.test(new X509Certificate(current.certificate).issuer);
      if (advice.result === "unknownCertificate" || (isStaging && !directoryUrl.includes("staging")))
        return { renewAtMs: 0, nextCheckAtMs: 0 };
      if (advice.result !== "failed") await recordAcmeDirectory(client, secret, directoryUrl);
    }
    return { renewAtMs: Math.min(renewAtMs, advice.renewAtMs), nextCheckAtMs: advice.nextCheckAtMs };
  }

  /** Reports a warning once the grace period has passed. Returns the time until the next reconcile. */
  #handleNoIngressNodes(spec: CertificateSpec): number {
    const nowMs = this.#context.clock.monotonicMs();
    this.#noIngressNodesSinceMs ??= nowMs;
    const graceLeftMs = this.#noIngressNodesSinceMs + nodeGraceMs - nowMs;
    if (graceLeftMs > 0) return graceLeftMs;
    const message =
      "no node serves Ingresses on port 80 yet: check the IngressReady condition with wherry describe nodes";
    this.#events.reportState(spec, "Warning", "CertificateWaits", message);
    return eventRepeatMs;
  }

  /**
   * Orders a certificate for the hosts that pass the DNS check and are not backing off. Returns the time until the next
   * reconcile.
   */
  async #attemptOrder(
    spec: CertificateSpec,
    current: ServedCertificate | undefined,
    isRenewalDue: boolean,
    isSameCa: boolean,
  ): Promise<number> {
    const { clock } = this.#context;
    const { validations, problems, waitsForRelay } = await this.#checkHosts(spec);
    const backoffs = await this.#store.backoffs();
    const mayNeedDnsChange = problems.length > 0 || [...validations.values()].some(({ isUnproven }) => isUnproven);
    let waitMs = mayNeedDnsChange ? dnsRecheckMs : eventRepeatMs;
    if (waitsForRelay) waitMs = relayRecheckMs;
    const isBackingOff = (key: string, hosts: string[]): boolean => {
      const backoff = backoffs[key];
      if (backoff === undefined || !isBackoffActive(backoff, retryTokens(spec), clock.now())) return false;
      this.#reportBackoff(spec, backoff, hosts);
      waitMs = Math.min(waitMs, backoff.notBeforeMs - clock.now());
      return true;
    };
    for (const host of validations.keys())
      if (isBackingOff(this.#hostBackoffKey(host, validations), [host]))
        problems.push({ host, lacksDnsRecords: false });
    const hosts = hostsToOrder(spec.hosts, problems, current, isRenewalDue, clock.now());
    // The renewal may be postponed while a host has a problem, but only until the certificate is close to expiry. It is
    // then renewed without that host (a "partial renewal"). Schedule the next reconcile no later than that time.
    const untilPartialRenewalMs = current === undefined ? 0 : partialRenewalTimeMs(current) - clock.now();
    if (hosts.length === 0) return untilPartialRenewalMs > 0 ? Math.min(waitMs, untilPartialRenewalMs) : waitMs;
    if (isBackingOff(this.#orderBackoffKey(hosts), [...hosts])) return waitMs;

    const replacedCertificateId = isSameCa && current !== undefined ? certificateId(current.certificate) : undefined;
    const failures = await this.#issue(
      spec,
      new Map([...validations].filter(([host]) => hosts.includes(host))),
      replacedCertificateId,
    );
    // After a failure, extend the back-off of each failed host or order. After a success, clear the back-offs of the
    // order and of all its hosts.
    const backoffKeys =
      failures.size > 0
        ? [...failures.keys()]
        : [this.#orderBackoffKey(hosts), ...hosts.map((host) => this.#hostBackoffKey(host, validations))];
    await this.#store.updateBackoffs((before) => {
      const backoffFor = (key: string) => {
        const failure = failures.get(key);
        return failure && nextBackoff(before[key], failure, retryTokens(spec), clock.now());
      };
      return Object.fromEntries(backoffKeys.map((key) => [key, backoffFor(key)]));
    });
    // Reconcile again immediately, to report any back-off and to order a certificate for the hosts that did not fail.
    return 0;
  }

  /** Sorts the hosts into those that can be ordered and those with a problem, which it reports. */
  async #checkHosts(spec: CertificateSpec) {
    const zones = parseDnsZones((await readSecret(this.#context.client, dnsZonesSecret))?.data);
    const options = { ...this.#challenges, resolveHost: this.#options.resolveHost, zones, relay: this.#relay() };
    const validations = new Map<string, Validation>();
    const problems: HostProblem[] = [];
    let waitsForRelay = false;
    const check = async (host: string) => {
      const result = await checkHost(options, spec, host);
      if ("problem" in result) {
        problems.push({ host, lacksDnsRecords: result.lacksDnsRecords === true });
        if (result.waitsForRelay) waitsForRelay = true;
        const reason = result.waitsForRelay ? relayWaitReason : "CertificateWaits";
        this.#events.reportState(spec, "Warning", reason, result.problem, [host]);
      } else validations.set(host, result);
    };
    await Promise.all(spec.hosts.map(check));
    return { validations, problems, waitsForRelay };
  }

  /** Orders and stores a certificate for the hosts in `validations`. */
  async #issue(
    spec: CertificateSpec,
    validations: Validations,
    replacedCertificateId: string | undefined,
  ): Promise<Failures> {
    const { client, clock } = this.#context;
    const hosts = [...validations.keys()].sort();
    const unpublishedHosts = new Set<string>();
    try {
      const records = new Map([...validations].map(([host, { addresses }]) => [host, addresses]));
      const ipv6Issues = await ipv6Problems(this.#challenges, records);
      const confirmedProblems = ipv6Issues.filter(({ isConfirmed }) => isConfirmed);
      if (confirmedProblems.length > 0)
        return new Map(
          confirmedProblems.map(({ host, message }) => [
            this.#hostBackoffKey(host, validations),
            { kind: "failed", message },
          ]),
        );
      for (const { message } of ipv6Issues) this.#events.reportState(spec, "Warning", "CertificateCheckAAAA", message);
      const names = withoutRedundantHosts(hosts);
      const { requestPem, privateKeyPem } = await this.#options.pki.createRequest(names);
      const certificatePem = await orderCertificate({
        session: this.#session,
        clock,
        signal: this.#challenges.signal,
        hosts: names,
        requestPem,
        replacedCertificateId,
        whileServingChallenges: (challenges, action) => whileServingChallenges(this.#challenges, challenges, action),
        dnsSolverOf: (host) => this.#dnsSolver(host, validations, unpublishedHosts),
      });
      const isAlreadyDue = await this.#verifyAndCheckIfDue({ certificatePem, privateKeyPem }, hosts);
      if (replacedCertificateId !== undefined) this.#advisor.ignoreAdviceForFirstHour(certificatePem);
      await storeCertificate(client, spec, { certificatePem, privateKeyPem }, this.#options.directoryUrl);
      this.#events.reportIssued(spec, `for ${hosts.join(", ")}`, hosts);
      if (!isAlreadyDue) return new Map();
      const message = "the new certificate is already due for renewal: check this server's clock";
      return new Map([[this.#orderBackoffKey(hosts), { kind: "refused", message }]]);
    } catch (error) {
      if (this.#challenges.signal.aborted) throw error;
      return this.#failuresOf(error, validations, unpublishedHosts);
    }
  }

  /** The solver adds the host to `unpublishedHosts` if lego fails. */
  #dnsSolver(host: string, validations: Validations, unpublishedHosts: Set<string>): DnsSolver | undefined {
    const zone = validations.get(host)?.zone;
    if (zone === undefined) return undefined;
    const { lego = async () => "notInstalled" as const, pki } = this.#options;
    return async (token, action) => {
      const accountKeyPem = await this.#store.keyPem(pki);
      const result = await lego({ zone, host, token, accountKeyPem, signal: this.#challenges.signal }, action);
      if (result === "published") return undefined;
      unpublishedHosts.add(host);
      const { message, output } = explainLegoFailure(result, zone, host);
      const secret = await readSecret(this.#context.client, dnsZonesSecret);
      if (output !== undefined && secret !== undefined) this.#events.reportLegoOutput(secret, output);
      return message;
    };
  }

  /**
   * Checks a newly issued certificate, and returns whether it is already due for renewal. Throws if the certificate
   * does not match the requested key and hosts.
   */
  async #verifyAndCheckIfDue(pair: KeyPair, hosts: readonly string[]): Promise<boolean> {
    const { pki } = this.#options;
    const info = (await pki.keyMatchesCertificate(pair)) ? await pki.inspect(pair.certificatePem) : undefined;
    if (info === undefined || !hosts.every((host) => matchesHost(info.dnsNames, host)))
      throw new AcmeError("the CA returned a certificate for another key or other hosts", "badCertificate");
    return renewalTimeMs({ notBeforeMs: info.notBefore, notAfterMs: info.notAfter }) <= this.#context.clock.now();
  }

  #failuresOf(error: unknown, validations: Validations, unpublishedHosts: ReadonlySet<string>): Failures {
    const hosts = [...validations.keys()].sort();
    const acmeError = error instanceof AcmeError ? error : undefined;
    const kind = acmeError === undefined || acmeError.isTransient ? "failed" : "refused";
    const retryAfterMs = acmeError?.retryAfterMs;
    if (acmeError !== undefined && kind === "refused" && acmeError.hostErrors.size > 0)
      return new Map(
        [...acmeError.hostErrors].map(([host, message]) => [
          this.#hostBackoffKey(host, validations),
          {
            kind: unpublishedHosts.has(host) ? "failed" : kind,
            message: [message, ...(validations.get(host)?.advice ?? [])].join(". "),
            retryAfterMs,
          },
        ]),
      );
    this.#session.reset();
    const message = `no certificate for ${hosts.join(", ")}: ${describeError(error)}`;
    return new Map([[this.#orderBackoffKey(hosts), { kind, message, retryAfterMs }]]);
  }

  #reportBackoff(spec: CertificateSpec, { kind, message, notBeforeMs }: Backoff, hosts: string[]): void {
    const command = `wherry annotate ingress ${spec.ingresses[0]?.metadata.name} -n ${spec.namespace} ${tlsRetryAnnotation}=${Math.round(notBeforeMs)} --overwrite`;
    const retry = `Next attempt at ${rfc3339(notBeforeMs)}; to retry now, use the console, or run: ${command}`;
    const reason = kind === "refused" ? "CertificateRefused" : "CertificateFailed";
    this.#events.reportState(spec, "Warning", reason, `${message}. ${retry}`, hosts);
  }

  /** The key depends on how the host is validated, so that correcting its record or its zone ends the back-off. */
  #hostBackoffKey(host: string, validations: Validations): string {
    const { zone, isUnproven, isRelayed } = validations.get(host) ?? {};
    const suffix = zone !== undefined ? ` dns ${digestOf(zone)}` : isUnproven ? " unproven" : "";
    return `${this.#options.directoryUrl} host ${host}${suffix}${isRelayed ? " relayed" : ""}`;
  }

  /**
   * Returns the back-off key of an order. The key includes the account settings, so that correcting them ends the
   * back-off.
   */
  #orderBackoffKey(hosts: readonly string[]): string {
    const { directoryUrl, email, externalAccount } = this.#options;
    return `${directoryUrl} order ${hosts[0]} ${digestOf([hosts, email, externalAccount])}`;
  }
}

const digestOf = (value: unknown) => createHash("sha256").update(JSON.stringify(value)).digest("hex").slice(0, 12);
