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
import type { ControlContext } from "../../context.ts";
import { type CertificateEvents, eventRepeatMs } from "../certificate_events.ts";
import {
  type CertificateSpec,
  directoryAnnotation,
  dnsProblem,
  foreignAddresses,
  type HostProblem,
  hostsToOrder,
  managedLabel,
  partialRenewalTimeMs,
  renewalTimeMs,
  retryTokens,
  type SecretState,
  uncoveredHosts,
} from "../certificate_plan.ts";
import { recordAcmeDirectory, storeCertificate } from "../certificate_secrets.ts";
import { AccountStore, type Backoff, type Failure, isBackoffActive, nextBackoff } from "./account_store.ts";
import { AcmeError } from "./acme_messages.ts";
import { orderCertificate } from "./acme_order.ts";
import { type AcmeServer, AcmeSession } from "./acme_session.ts";
import {
  type ChallengeNode,
  type ChallengeOptions,
  destinationOf,
  ipv6Problems,
  whileServingChallenges,
} from "./http_challenges.ts";
import { certificateId, RenewalAdvisor } from "./renewal_info.ts";

export interface AcmeOptions extends AcmeServer {
  readonly pki: Pki;
  readonly http: HttpClient;
  /** Returns the host's A and AAAA records. Throws if the lookup fails. */
  resolveHost(host: string): Promise<readonly string[]>;
}

/** The state of a TLS Secret that Wherry may write, because no user or other controller manages it. */
type WritableState = Exclude<SecretState, { owner: "other" }>;
/**
 * The failures of one attempt, keyed by back-off key (see `#hostBackoffKey` and `#orderBackoffKey`). A failure's kind
 * is "refused" if it counts against the CA's rate limits and needs a long back-off, and "failed" otherwise.
 */
type Failures = ReadonlyMap<string, Failure>;

const dnsRecheckMs = 60_000;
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
  readonly #store: AccountStore;
  readonly #session: AcmeSession;
  readonly #advisor: RenewalAdvisor;
  /**
   * The hosts with an order in progress. Each host is in at most one order at a time, because a CA may merge concurrent
   * orders for a host.
   */
  readonly #hostsInFlight = new Set<string>();
  /** The hosts whose addresses may or may not lead to the cluster, as of their last check. */
  readonly #unprovenHosts = new Set<string>();
  #noIngressNodesSinceMs: number | undefined;

  constructor(
    context: ControlContext,
    acmeOptions: AcmeOptions,
    events: CertificateEvents,
    nodes: () => readonly ChallengeNode[],
    signal: AbortSignal,
  ) {
    const { client, clock, log, random } = context;
    this.#context = context;
    this.#options = acmeOptions;
    this.#events = events;
    this.#challenges = { client, clock, random, http: acmeOptions.http, nodes, signal };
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
    if (spec.hosts.some((host) => this.#hostsInFlight.has(host))) return 1000;
    for (const host of spec.hosts) this.#hostsInFlight.add(host);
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
      for (const host of spec.hosts) this.#hostsInFlight.delete(host);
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
      // An older version of Wherry wrote the Secret without recording the CA. Renew now if the certificate appears to
      // come from another CA: the configured CA does not know it, or it is a leftover staging certificate.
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
    const { records, problems } = await this.#checkDns(spec);
    const backoffs = await this.#store.backoffs();
    let waitMs = problems.length > 0 ? dnsRecheckMs : eventRepeatMs;
    const isBackingOff = (key: string): boolean => {
      const backoff = backoffs[key];
      if (backoff === undefined || !isBackoffActive(backoff, retryTokens(spec), clock.now())) return false;
      this.#reportBackoff(spec, backoff);
      waitMs = Math.min(waitMs, backoff.notBeforeMs - clock.now());
      return true;
    };
    for (const host of records.keys())
      if (isBackingOff(this.#hostBackoffKey(host))) problems.push({ host, lacksDnsRecords: false });
    const hosts = hostsToOrder(spec.hosts, problems, current, isRenewalDue, clock.now());
    // The renewal may be postponed while a host has a problem, but only until the certificate is close to expiry. It is
    // then renewed without that host (a "partial renewal"). Schedule the next reconcile no later than that time.
    const untilPartialRenewalMs = current === undefined ? 0 : partialRenewalTimeMs(current) - clock.now();
    if (hosts.length === 0) return untilPartialRenewalMs > 0 ? Math.min(waitMs, untilPartialRenewalMs) : waitMs;
    if (isBackingOff(this.#orderBackoffKey(hosts))) return waitMs;

    const replacedCertificateId = isSameCa && current !== undefined ? certificateId(current.certificate) : undefined;
    const failures = await this.#issue(
      spec,
      new Map([...records].filter(([host]) => hosts.includes(host))),
      replacedCertificateId,
    );
    // After a failure, extend the back-off of each failed host or order. After a success, clear the back-offs of the
    // order and of all its hosts.
    const backoffKeys =
      failures.size > 0
        ? [...failures.keys()]
        : [this.#orderBackoffKey(hosts), ...hosts.map((host) => this.#hostBackoffKey(host))];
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

  /**
   * Resolves the hosts. Hosts that point to the cluster are returned in `records`, with their addresses. All other
   * hosts are returned in `problems`.
   */
  async #checkDns(spec: CertificateSpec) {
    const nodeAddresses = [...new Set(this.#challenges.nodes().flatMap(({ allAddresses }) => allAddresses))].sort();
    const records = new Map<string, readonly string[]>();
    const problems: HostProblem[] = [];
    const unproven = this.#unprovenHosts;
    const routeProblem = async (host: string, addresses: readonly string[]) => {
      unproven.delete(host);
      const foreign = foreignAddresses(addresses, nodeAddresses);
      if (foreign.length === 0) return undefined;
      const destination = await destinationOf(this.#challenges, host, foreign);
      // The CA may reach an address that this node cannot, such as its own floating address. It also follows a CDN's
      // redirect to HTTPS, and the challenge is served there too.
      if (destination === "unknown") unproven.add(host);
      if (destination !== "otherServer") return undefined;
      return `${host} resolves to ${foreign.join(", ")}, but this cluster is at ${nodeAddresses.join(", ")}: change its A record`;
    };
    const check = async (host: string) => {
      const addressesOrError = host.startsWith("*.") ? [] : await this.#options.resolveHost(host).catch(describeError);
      const message =
        typeof addressesOrError === "string"
          ? addressesOrError
          : (dnsProblem(host, addressesOrError, nodeAddresses) ??
            (await routeProblem(host, addressesOrError).catch(describeError)));
      if (message !== undefined) {
        // Record whether the host has no DNS records at all, because only then can it safely be dropped from the
        // certificate. A host that resolves elsewhere may still reach the cluster through a proxy.
        problems.push({ host, lacksDnsRecords: typeof addressesOrError !== "string" && addressesOrError.length === 0 });
        this.#events.reportState(spec, "Warning", "CertificateWaits", message);
      } else if (typeof addressesOrError !== "string") records.set(host, addressesOrError);
    };
    await Promise.all(spec.hosts.map(check));
    return { records, problems };
  }

  /** Orders and stores a certificate for the hosts in `records`. */
  async #issue(
    spec: CertificateSpec,
    records: ReadonlyMap<string, readonly string[]>,
    replacedCertificateId: string | undefined,
  ): Promise<Failures> {
    const { client, clock } = this.#context;
    const hosts = [...records.keys()].sort();
    try {
      const ipv6Issues = await ipv6Problems(this.#challenges, records);
      const confirmedProblems = ipv6Issues.filter(({ isConfirmed }) => isConfirmed);
      if (confirmedProblems.length > 0)
        return new Map(
          confirmedProblems.map(({ host, message }) => [this.#hostBackoffKey(host), { kind: "failed", message }]),
        );
      for (const { message } of ipv6Issues) this.#events.reportState(spec, "Warning", "CertificateCheckAAAA", message);
      const { requestPem, privateKeyPem } = await this.#options.pki.createRequest(hosts);
      const certificatePem = await orderCertificate({
        session: this.#session,
        clock,
        signal: this.#challenges.signal,
        hosts,
        requestPem,
        replacedCertificateId,
        whileServingChallenges: (challenges, action) => whileServingChallenges(this.#challenges, challenges, action),
      });
      const isAlreadyDue = await this.#verifyAndCheckIfDue({ certificatePem, privateKeyPem }, hosts);
      if (replacedCertificateId !== undefined) this.#advisor.ignoreAdviceForFirstHour(certificatePem);
      await storeCertificate(client, spec, { certificatePem, privateKeyPem }, this.#options.directoryUrl);
      this.#events.reportIssued(spec, `for ${hosts.join(", ")}`);
      if (!isAlreadyDue) return new Map();
      const message = "the new certificate is already due for renewal: check this server's clock";
      return new Map([[this.#orderBackoffKey(hosts), { kind: "refused", message }]]);
    } catch (error) {
      if (this.#challenges.signal.aborted) throw error;
      return this.#failuresOf(error, hosts);
    }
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

  #failuresOf(error: unknown, hosts: readonly string[]): Failures {
    const acmeError = error instanceof AcmeError ? error : undefined;
    const kind = acmeError === undefined || acmeError.isTransient ? "failed" : "refused";
    const retryAfterMs = acmeError?.retryAfterMs;
    if (acmeError !== undefined && kind === "refused" && acmeError.hostErrors.size > 0)
      return new Map(
        [...acmeError.hostErrors].map(([host, message]) => [
          this.#hostBackoffKey(host),
          { kind, message, retryAfterMs },
        ]),
      );
    this.#session.reset();
    const message = `no certificate for ${hosts.join(", ")}: ${describeError(error)}`;
    return new Map([[this.#orderBackoffKey(hosts), { kind, message, retryAfterMs }]]);
  }

  #reportBackoff(spec: CertificateSpec, { kind, message, notBeforeMs }: Backoff): void {
    const retry = `Next attempt at ${rfc3339(notBeforeMs)}; to retry now, set the annotation ${tlsRetryAnnotation} to a new value`;
    this.#events.reportState(
      spec,
      "Warning",
      kind === "refused" ? "CertificateRefused" : "CertificateFailed",
      `${message}. ${retry}`,
    );
  }

  /** An unproven host has its own back-off, so that correcting its DNS record takes effect at once. */
  #hostBackoffKey(host: string): string {
    return `${this.#options.directoryUrl} host ${host}${this.#unprovenHosts.has(host) ? " unproven" : ""}`;
  }

  /**
   * Returns the back-off key of an order. The key includes the account settings, so that correcting them ends the
   * back-off.
   */
  #orderBackoffKey(hosts: readonly string[]): string {
    const { directoryUrl, email, externalAccount } = this.#options;
    const digest = createHash("sha256")
      .update(JSON.stringify([hosts, email, externalAccount]))
      .digest("hex");
    return `${directoryUrl} order ${hosts[0]} ${digest.slice(0, 12)}`;
  }
}
