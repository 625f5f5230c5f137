import { Client } from "../../client/client.ts";
import { Informers } from "../../client/informers.ts";
import type { Clock } from "../../env/clock.ts";
import type { HttpClient } from "../../env/http.ts";
import type { Log } from "../../env/log.ts";
import type { KeyPair } from "../../env/pki.ts";
import { realClock } from "../../env/real/clock.ts";
import { realHttpClient } from "../../env/real/http/client.ts";
import { realPki } from "../../env/real/pki/pki.ts";
import { realRandom } from "../../env/real/random.ts";
import { parseTlsSecret } from "../../ingress/certificates.ts";
import { routeFor } from "../../ingress/objects.test_support.ts";
import { ObservedRoutes } from "../../ingress/observed_routes.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { type Secret, secretKind } from "../../kinds/core/secret.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { FakeApi } from "../../sim/fake_api.ts";
import { tokenHeader, tokenHost } from "../../wherry_api/networking/checks.ts";
import { type DnsZoneSettings, dnsZonesSecret } from "../../wherry_api/networking/dns_zones.ts";
import { type CertificateOptions, runCertificates } from "./certificates.ts";
import { mergeIntoSecret, secretText } from "./secret_data.ts";

export const silentLog: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => silentLog };
export const nodeAddress = "192.0.2.1";
export const pki = realPki(realClock, realRandom);
export const dayMs = 86_400_000;

/** A certificate for `hosts` that was issued `ageDays` ago. */
export async function certificateFor(hosts: readonly string[], ageDays: number, validDays = 90): Promise<KeyPair> {
  const pastPki = realPki({ ...realClock, now: () => realClock.now() - ageDays * dayMs }, realRandom);
  const ca = await pastPki.createCa("Earlier CA", 3650);
  return pastPki.issue(ca, { commonName: hosts[0] ?? "", dnsNames: hosts, usages: ["server"], validDays });
}

/**
 * A test cluster that runs the certificate controller. Its one fake node serves Ingress routes in memory, without a
 * socket.
 */
export class CertificateCluster implements Disposable {
  readonly client = new Client(new FakeApi(realClock, realRandom));
  /** DNS records. Other hosts resolve to the node. */
  readonly dns = new Map<string, readonly string[]>();
  /**
   * What responds at each address other than `nodeAddress`. A number stands for an unrelated server that returns this
   * HTTP status. "node" means that the node itself responds at this address too. Unlisted addresses are unreachable.
   */
  readonly otherServers = new Map<string, number | "node">();
  readonly #clusterAbort = new AbortController();
  #certificateControllerAbort = new AbortController();
  readonly #options = { client: this.client, clock: realClock, random: realRandom, log: silentLog };
  readonly #informers = new Informers(this.#options);
  readonly #routes = new ObservedRoutes(
    { ...this.#options, informers: this.#informers, services: this.#informers.of(serviceKind) },
    () => {},
    this.#clusterAbort.signal,
  );
  readonly #http: HttpClient = {
    fetch: async (url, init) => {
      if (init?.isExternal) return realHttpClient.fetch(url, init);
      const { hostname, pathname } = new URL(url);
      const server = hostname === nodeAddress ? "node" : this.otherServers.get(hostname);
      if (server === undefined) throw new Error("unreachable");
      if (server !== "node") return new Response("another site", { status: server });
      const host = new Headers(init?.headers).get("host") ?? "";
      if (host === tokenHost) return new Response("", { headers: { [tokenHeader]: pathname.slice(1) } });
      const body = this.responseTo(host, pathname);
      return new Response(body ?? "", { status: body === undefined ? 404 : 200 });
    },
  };

  constructor() {
    this.#informers.of(secretKind);
    this.#informers.of(eventKind);
    this.#informers.start(this.#clusterAbort.signal);
  }

  /** Returns the fixed response body that the node serves for a host and path, such as an ACME challenge response. */
  responseTo(host: string, path: string): string | undefined {
    const httpListener = this.#routes.desiredProxyState().http.listeners.find(({ port }) => port === 80);
    const filter = routeFor(httpListener?.hosts ?? [], host, path)?.filters?.[0];
    return filter?.type === "answer" ? filter.body : undefined;
  }

  /** The PEM of the first certificate that the node serves. */
  get servedCertificate(): string | undefined {
    return this.#routes.desiredProxyState().http.certificates[0]?.certificate;
  }

  async addNode(): Promise<void> {
    const conditions = ["Ready", "IngressReady"].map((type) => ({ type, status: "True" }));
    const status = { addresses: [{ type: "InternalIP", address: nodeAddress }], conditions };
    await this.client.create(nodeKind, { metadata: { name: "a" }, status });
  }

  /** Starts the certificate controller as a newly elected leader would, and stops the previous instance. */
  startController(
    settings: Pick<CertificateOptions, "directoryUrl"> & Partial<CertificateOptions>,
    clock: Clock = realClock,
  ): void {
    this.#certificateControllerAbort.abort();
    this.#certificateControllerAbort = new AbortController();
    const certificates: CertificateOptions = {
      pki: realPki(clock, realRandom),
      http: this.#http,
      resolveHost: async (host) => this.dns.get(host) ?? [nodeAddress],
      caPem: async () => undefined,
      userAgent: "test",
      ...settings,
    };
    const informers = new Informers(this.#options);
    void runCertificates({ ...this.#options, clock, informers, certificates }, this.#certificateControllerAbort.signal);
    informers.start(this.#certificateControllerAbort.signal);
  }

  async addIngress(name: string, hosts: readonly string[], mode = "auto"): Promise<void> {
    const backend = { service: { name: "web", port: { number: 80 } } };
    await this.client.create(ingressKind, {
      metadata: { namespace: "default", name, annotations: { "wherry.io/tls": mode } },
      spec: { rules: hosts.map((host) => ({ host, http: { paths: [{ path: "/", pathType: "Prefix", backend }] } })) },
    });
  }

  async setDnsZone(name: string, settings: Partial<DnsZoneSettings>): Promise<void> {
    await mergeIntoSecret(this.client, dnsZonesSecret, {
      [name]: JSON.stringify({ namespaces: ["default"], ...settings }),
    });
  }

  /** Creates the TLS Secret for the Ingress `name`. */
  async addSecret(name: string, pair: KeyPair, metadata: Secret["metadata"] = {}): Promise<void> {
    await this.client.create(secretKind, {
      metadata: { namespace: "default", name: `${name}-tls`, ...metadata },
      type: "kubernetes.io/tls",
      data: { "tls.crt": btoa(pair.certificatePem), "tls.key": btoa(pair.privateKeyPem) },
    });
  }

  secret(name: string): Observed<Secret> | undefined {
    return this.#informers.of(secretKind).get("default", `${name}-tls`);
  }

  /** Waits until the Ingress `name` has a certificate other than `previous`. */
  async waitForCertificate(
    name: string,
    previous?: string,
  ): Promise<{ readonly pem: string; readonly names: readonly string[] }> {
    return this.waitUntil(() => {
      const secret = this.secret(name);
      const pem = secretText(secret, "tls.crt");
      const found = secret && parseTlsSecret(secret);
      return pem && pem !== previous && found && "names" in found ? { pem, names: found.names } : undefined;
    });
  }

  get events(): string[] {
    const events = this.#informers.of(eventKind).list();
    return events.map(({ involvedObject, reason, message }) => `${involvedObject.name} ${reason}: ${message}`);
  }

  /** Waits for an event that starts with `prefix`, such as "web CertificateMade". */
  waitForEvent(prefix: string): Promise<string> {
    return this.waitUntil(() => this.events.find((event) => event.startsWith(prefix)));
  }

  async waitUntil<T>(find: () => T | undefined | false): Promise<T> {
    const deadlineMs = realClock.monotonicMs() + 50_000;
    for (;;) {
      const found = find();
      if (found) return found;
      if (realClock.monotonicMs() > deadlineMs) throw new Error(`timed out; events: ${this.events.join("\n")}`);
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }

  [Symbol.dispose](): void {
    this.#certificateControllerAbort.abort();
    this.#clusterAbort.abort();
  }
}
