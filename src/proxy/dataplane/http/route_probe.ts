/** Checks a domain as a visitor would: it follows redirects among the app's domains, and sends cookies back. */

import type { HttpBackend, HttpFilter, HttpRoute } from "../../../ingress/http_state.ts";
import { checkUserAgent } from "../../../wherry_api/networking/checks.ts";
import { type ProbeResult, probeTimeoutMs, type RouteProbe } from "../../probe.ts";
import type { EndpointAddress } from "../../state.ts";
import { headerValues } from "./access/verdict.ts";
import { validatedHead } from "./filters/filtered_head.ts";
import { forwardedHeaders } from "./filters/forwarded.ts";
import { changeRequestHeaders } from "./filters/header_change.ts";
import { RequestPlan } from "./filters/plan.ts";
import type { Client, ClientRequest, PublicListener, UpstreamRequestHead } from "./interfaces.ts";
import type { Headers } from "./messages/fields.ts";
import { type ProbeDependencies, type ProbedListener, type ProbeResponse, requestHead, send } from "./probe.ts";
import type { LiveBackend, LiveRoute } from "./routing/live_route.ts";
import { pendingRe2Load } from "./routing/pattern.ts";
import { headerValue, type Match } from "./routing/route_table.ts";
import { certificateNotRequested } from "./transport/wire.ts";
import type { Endpoint } from "./upstream/endpoints.ts";

export interface RouteProbeDependencies extends ProbeDependencies {
  readonly listeners: readonly ProbedListener[];
  readonly temporaryEndpoint: (address: EndpointAddress, backend: HttpBackend) => Endpoint;
}

const maxEndpointsTried = 3;
/** As in browsers. */
const maxRedirects = 20;
const maxCookies = 50;
const loginTimeoutMs = 2000;
/** An installer may admit only its first visitor, as that of FlatPress does, and that must be the owner. */
const installerPath = /\/(setup|install(er|ation)?)(\.php)?(\/|$)/i;

/** The filters that shape the request. All others would answer in the app's place, or involve another backend. */
const shapingFilters: ReadonlySet<HttpFilter["type"]> = new Set([
  "requestHeaders",
  "rewrite",
  "nginxRewrite",
  "nginxRequestHeader",
  "stripPrefix",
  "addPrefix",
]);

const redirectFilters: ReadonlySet<HttpFilter["type"]> = new Set([
  "redirect",
  "nginxRedirect",
  "redirectScheme",
  "redirectRegex",
]);
/** An MQTT broker rejects a handshake without its subprotocol. */
const webSocketHeaders = Object.entries({
  "sec-websocket-version": "13",
  "sec-websocket-key": "dGhlIHNhbXBsZSBub25jZQ==",
  "sec-websocket-protocol": "mqtt",
}).flat();

const loginOf = ({ filters }: HttpRoute) =>
  filters?.find(({ type }) => type === "forwardAuth" || type === "traefikForwardAuth");
const namespaceOf = (routeKey: string) => routeKey.split("/", 2)[1];
const defaultPort = (isSecure: boolean) => (isSecure ? 443 : 80);

/** One request of a visit. */
interface Hop {
  readonly listener: ProbedListener;
  readonly request: ClientRequest;
  readonly match: Match<LiveRoute>;
  /** Undefined if the route has no backend that the probe may use. It may still redirect. */
  readonly backend: LiveBackend | undefined;
  readonly isApplied: (filter: HttpFilter) => boolean;
}

export async function probeRoute(
  probe: RouteProbe,
  listener: ProbedListener,
  dependencies: RouteProbeDependencies,
): Promise<ProbeResult> {
  await pendingRe2Load();
  const found = listener.table.findByKey(probe.host, probe.routeKey, probe.path);
  const backend = found?.match.data.backends.find(({ config }) => config.key === probe.backendKey);
  if (found === undefined || backend === undefined) return { outcome: "unknown" };
  const { match, isMatched } = found;
  const { port, isSecure } = listener.publicListener;
  const host = probe.host.replace("*", checkUserAgent) || probe.address;
  const authority = port === defaultPort(isSecure) ? host : `${host}:${port}`;
  const request = { ...requestHead(authority, probe.path), host, expectsContinue: false };
  // A rewrite is written for the paths that its route matches.
  const isApplied = ({ type }: HttpFilter) => shapingFilters.has(type) && (isMatched || !/rewrite/i.test(type));
  const [result, isLoginDown] = await Promise.all([
    new Visit(probe, dependencies).follow({ listener, request, match, backend, isApplied }),
    isLoginServiceDown(match, dependencies),
  ]);
  if (result.outcome === "unknown") return result;
  // The old pod may be the login service that the candidate repairs.
  if (probe.candidate !== undefined) return { ...result, isOfCandidate: true };
  if (isLoginDown) return { outcome: "loginFailed" };
  match.data.metrics.recordProbe(result.status);
  return { ...result, traffic: match.data.metrics.recentTraffic(dependencies.clock.monotonicMs()) };
}

/** Only connects, because a request could count as a failed login. A timeout proves nothing. */
async function isLoginServiceDown({ route, data }: Match<LiveRoute>, { clock }: ProbeDependencies): Promise<boolean> {
  const login = loginOf(route);
  const backend = login && "backend" in login ? data.filterBackends.get(login.backend) : undefined;
  const isRefusedBy = (endpoint: Endpoint) => {
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const attempt = endpoint.openSocket({
      opened(wire) {
        wire.close();
        resolve(false);
      },
      failed: () => resolve(true),
    });
    const timer = clock.schedule(loginTimeoutMs, () => {
      attempt.cancel();
      resolve(false);
    });
    return promise.finally(() => timer.cancel());
  };
  const refusals = await Promise.all(backend?.balancer.endpoints.slice(0, maxEndpointsTried).map(isRefusedBy) ?? []);
  return refusals.length > 0 && !refusals.includes(false);
}

class Visit {
  readonly #probe: RouteProbe;
  readonly #dependencies: RouteProbeDependencies;
  readonly #deadlineMs: number;
  readonly #cookies = new Map<string, { readonly domain: string; readonly pair: string }>();

  constructor(probe: RouteProbe, dependencies: RouteProbeDependencies) {
    this.#probe = probe;
    this.#dependencies = dependencies;
    this.#deadlineMs = dependencies.clock.monotonicMs() + probeTimeoutMs;
  }

  async follow(first: Hop): Promise<ProbeResult> {
    let result: ProbeResult = { outcome: "unknown" };
    for (let hop: Hop | undefined = first, count = 0; hop !== undefined; count++) {
      // Behind a login service, the app may redirect forever only because the probe has not logged in.
      if (count > maxRedirects) return loginOf(first.match.route) ? result : { ...result, outcome: "loop" };
      const response = await this.#request(hop);
      if (response === undefined) break;
      const { headers = [], alias, ...sent } = response;
      const { host, authority, target } = hop.request;
      const base = `${hop.listener.publicListener.isSecure ? "https" : "http"}://${authority}${target}`;
      const location = /^30[12378]$/.test(`${sent.status}`) ? headerValue(headers, "location") : undefined;
      const url = location === undefined ? null : URL.parse(location, base);
      result = {
        ...sent,
        ...(count > 0 && hop.backend && { redirects: count, lastBackendKey: hop.backend.config.key }),
      };
      if (url === null) break;
      result = { ...result, redirectsTo: url.hostname.slice(0, 253) };
      if (url.host === alias) url.host = authority;
      this.#keepCookies(host, headers);
      hop = this.#hopTo(url, first);
    }
    return result;
  }

  #hopTo(url: URL, first: Hop): Hop | undefined {
    if (!/^https?:$/.test(url.protocol)) return undefined;
    if (installerPath.test(url.pathname) && !installerPath.test(this.#probe.path)) return undefined;
    const host = url.hostname;
    const isSecure = url.protocol === "https:";
    const head = requestHead(url.host, url.pathname + url.search);
    const cookies = [...this.#cookies.values()].flatMap(({ domain, pair }) => (isWithin(host, domain) ? pair : []));
    const headers = cookies.length > 0 ? [...head.headers, "cookie", cookies.join("; ")] : head.headers;
    const request = { ...head, headers, host, expectsContinue: false };
    const own = [this.#probe, ...(this.#probe.siblings ?? [])].filter((one) =>
      one.host.startsWith("*") ? host.endsWith(one.host.slice(1)) : host === (one.host || first.request.host),
    );
    const orDefault = (port: number) => port || defaultPort(isSecure);
    for (const listener of [first.listener, ...this.#dependencies.listeners]) {
      const { publicListener, table } = listener;
      if (publicListener.isSecure !== isSecure || orDefault(publicListener.port) !== orDefault(Number(url.port)))
        continue;
      const match = table.find(request);
      if (typeof match === "string" || namespaceOf(match.route.key) !== namespaceOf(this.#probe.routeKey)) continue;
      // A visitor would get the login page.
      if (loginOf(match.route) && !loginOf(first.match.route)) return undefined;
      // The probe's own backend comes first, so that a visit stays on one side of a traffic split.
      const [backend] = own.flatMap(({ backendKey }) =>
        match.data.backends.filter(({ config }) => config.key === backendKey),
      );
      const isApplied = ({ type }: HttpFilter) => shapingFilters.has(type) || redirectFilters.has(type);
      return { listener, request, match, backend, isApplied };
    }
    return undefined;
  }

  #keepCookies(host: string, headers: Headers): void {
    for (const line of headerValues(headers, "set-cookie")) {
      const attribute = (name: string) => new RegExp(`;\\s*${name}=\\.?([^;]*)`, "i").exec(line)?.[1]?.trim();
      const [pair = ""] = line.split(";");
      const named = attribute("domain")?.toLowerCase() ?? host;
      const domain = isWithin(host, named) ? named : host;
      const key = `${domain} ${pair.split("=")[0]}`;
      const lifetime = attribute("max-age") ?? Date.parse(attribute("expires") ?? "") - this.#dependencies.clock.now();
      if (Number(lifetime) <= 0) this.#cookies.delete(key);
      else if (this.#cookies.size < maxCookies) this.#cookies.set(key, { domain, pair });
    }
  }

  /** Returns undefined if no request can be sent. `alias` is the domain that a fork's route stands in for. */
  async #request(hop: Hop): Promise<(ProbeResponse & { readonly alias?: string | undefined }) | undefined> {
    const { listener, request, match, backend, isApplied } = hop;
    const client = silentClient(this.#probe.address, listener.publicListener);
    const plan = new RequestPlan(client, request, match, () => 0);
    plan.applyFilters([...(match.route.filters ?? []), ...(backend?.config.filters ?? [])].filter(isApplied));
    if (plan.response !== undefined) {
      const { status, headers } = plan.response;
      return status < 400 ? { outcome: "response", status, headers } : undefined;
    }
    // The app must not see a stand-in's name in X-Forwarded-Host, because many apps reject unknown hosts.
    const alias = request.host.endsWith(".invalid") ? plan.authority : undefined;
    const seen = { ...request, authority: alias ?? request.authority };
    const forwarded = forwardedHeaders(client, seen, this.#dependencies.requestId);
    const headers = plan.requestChanges.reduce<Headers>(changeRequestHeaders, forwarded);
    const head = validatedHead({ ...request, target: plan.target, authority: plan.authority, headers });
    const response = head && backend && (await this.#send(head, backend));
    return response && { ...response, alias };
  }

  async #send(head: UpstreamRequestHead, { config, balancer }: LiveBackend): Promise<ProbeResponse | undefined> {
    const { clock, temporaryEndpoint } = this.#dependencies;
    const candidate = this.#probe.candidate?.find(({ backendKey }) => backendKey === config.key);
    const endpoints = candidate ? [temporaryEndpoint(candidate, config)] : balancer.endpoints;
    let response: ProbeResponse | undefined;
    // As for a visitor, an endpoint that fails is followed by the next.
    for (const endpoint of endpoints.slice(0, maxEndpointsTried)) {
      const attempt = (one: UpstreamRequestHead) =>
        send((events) => endpoint.connect(events), one, clock, this.#deadlineMs);
      response = await attempt(head);
      if (response.outcome === "response" || response.outcome === "timeout") break;
      if (response.outcome !== "notHttp") continue;
      // A port for WebSockets may close the connection on any other request.
      const upgraded = await attempt({
        ...head,
        upgrade: "websocket",
        headers: [...head.headers, ...webSocketHeaders],
      });
      if (upgraded.status === 101) return upgraded;
    }
    return response;
  }
}

const isWithin = (host: string, domain: string) => `.${host}`.endsWith(`.${domain}`);

/** The client that the filters see. No response is sent to it. */
function silentClient(address: string, publicListener: PublicListener): Client {
  return {
    version: "1.1",
    publicListener,
    address: () => address,
    peerCertificate: () => certificateNotRequested,
    sendInformational() {},
    startResponse() {},
    send: () => true,
    finish() {},
    abort() {},
    tryRefuseStream: () => false,
    setReadingBody() {},
    switchProtocols: () => undefined,
    bufferGrew() {},
  };
}
