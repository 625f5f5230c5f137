/** Checks that each domain reaches its app, as seen from this node's proxy. */

import { type Clock, withinTime } from "../env/clock.ts";
import { type CheckTarget, notChecked, notServed, type ServedRoute } from "../ingress/checks/target.ts";
import { displayedServiceName } from "../wherry_api/deploy/image_ports.ts";
import { CheckHistory } from "../wherry_api/networking/check_history.ts";
import type { Lapse } from "../wherry_api/networking/check_schemas.ts";
import { type DomainCheck, domainText, nonHttpPorts } from "../wherry_api/networking/checks.ts";
import { agreedResult } from "./agreed_result.ts";
import { describeForwardedPort } from "./port_holder.ts";
import { type Probe, type ProbeResult, probeTimeoutMs, type RouteProbe } from "./probe.ts";
import type { ProxyLink, ProxyState } from "./state.ts";

/** The recent visits of the Services whose memory is short, by "NAMESPACE/NAME". */
export type Visits = Readonly<Record<string, "none" | "some" | "errors">>;

export interface DomainQuery {
  /** If absent, all namespaces are checked. */
  readonly namespace?: string | undefined;
  readonly isFresh: boolean;
  /** If true, the apps get no request. */
  readonly skipsApps: boolean;
  /** Whether the reader may know the names of other namespaces' Services and pods. */
  readonly seesAllNamespaces: boolean;
  /** A pod to check in place of the endpoints of its Services. Other routes are left out. */
  readonly candidate?: Candidate | undefined;
  readonly visits?: Visits | undefined;
}

export interface Candidate {
  readonly pod: string;
  /** If no route leads to the pod, its first port gets the requests for this Compose project's domains. */
  readonly project?: string | undefined;
  readonly services: readonly string[];
  readonly endpoints: NonNullable<RouteProbe["candidate"]>;
  /** If the namespace has no route, its first port gets a request for this path. */
  readonly path?: string | undefined;
}

type Endpoint = Candidate["endpoints"][number];

export interface AppliedRoutes {
  readonly state: ProxyState;
  readonly targets: readonly CheckTarget[];
}

interface DomainCheckerOptions {
  readonly link: ProxyLink;
  readonly clock: Clock;
  readonly nodeIp: string;
  /** Says why the pod network does not reach one of these pod IPs, if it does not. */
  readonly findPodNetworkProblem?: (addresses: readonly string[]) => Promise<string | undefined>;
}

/** How long a result is reused. An answer is kept for just under two passes of the alert loop. */
const maxAgeMs = { fresh: 1000, failure: 10_000, answer: 55_000, unvisited: 595_000 };
/** How long a result is remembered, so that an answer that repeats it needs no further requests. */
const memoryMs = 1_200_000;
/** How many unvisited pages a check renews. The others keep their results, for at most `memoryMs`. */
const maxRenewals = 3;
const maxProbesPerNamespace = 50;
const concurrency = 32;
/** No request starts after this time, so that apps that hang cannot delay the others' results for long. */
const budgetMs = 12_000;
export const domainChecksTimeoutMs = budgetMs + 2 * probeTimeoutMs;

/** Spreads one check's requests to the Services whose memory is short, so that they do not leave swap together. */
class Pace {
  renewals = 0;
  readonly #clock: Clock;
  readonly #endMs: number;
  readonly #gapMs: number;
  #previous: Promise<unknown> = Promise.resolve();

  constructor(clock: Clock, count: number) {
    const spreadMs = budgetMs - 2000;
    this.#clock = clock;
    this.#endMs = clock.monotonicMs() + spreadMs;
    this.#gapMs = Math.min(1000, spreadMs / count);
  }

  /** Starts `work` when the previous work has ended, or has had its share of the time. */
  run<T>(work: () => Promise<T>): Promise<T> {
    const turn = this.#previous;
    const result = turn.then(work);
    const shareMs = () => Math.max(0, Math.min(this.#gapMs, this.#endMs - this.#clock.monotonicMs()));
    this.#previous = turn.then(() => withinTime(this.#clock, shareMs(), result));
    return result;
  }
}

type CheckedProbe = ProbeResult & { readonly lapse?: Lapse | undefined };

interface CachedProbe {
  readonly result: Promise<CheckedProbe>;
  finished?: { readonly atMs: number; readonly isFailure: boolean; readonly result: ProbeResult };
}

export class DomainChecker {
  readonly #options: DomainCheckerOptions;
  readonly #cache = new Map<string, CachedProbe>();
  readonly #history = new CheckHistory();

  constructor(options: DomainCheckerOptions) {
    this.#options = options;
  }

  async check({ state, targets }: AppliedRoutes, query: DomainQuery): Promise<DomainCheck[]> {
    const { clock, link } = this.#options;
    const startMs = clock.monotonicMs();
    for (const [key, { finished }] of this.#cache)
      if (finished !== undefined && startMs - finished.atMs > memoryMs) this.#cache.delete(key);
    const { candidate } = query;
    const byNamespace = Map.groupBy(targets, ({ domain }) => domain.route.namespace);
    const selected = (query.namespace === undefined ? targets : (byNamespace.get(query.namespace) ?? [])).filter(
      ({ domain: { service } }) =>
        candidate === undefined ||
        (service?.namespace === query.namespace && candidate.services.includes(service?.name ?? "")),
    );
    if (selected.length === 0) {
      const endpoint = candidate?.endpoints.find(({ port }) => !nonHttpPorts.includes(port));
      if (candidate?.project === undefined || endpoint === undefined) return [];
      const inNamespace = byNamespace.get(query.namespace ?? "");
      const indirect = inNamespace && asBackendOfProject(candidate, endpoint, inNamespace);
      const checks = indirect
        ? await this.check({ state, targets }, { ...query, candidate: indirect })
        : await this.#requestWithoutRoute(candidate, endpoint, query);
      return checks.map((check) => ({ ...check, isIndirect: true }));
    }
    const status = await link.status?.().catch(() => undefined);
    const holderOf = async (port: number, namespace: string) =>
      describeForwardedPort(
        state,
        this.#options.nodeIp,
        port,
        (other) => query.seesAllNamespaces || other === namespace,
      ) ??
      status?.http?.listeners.find((listener) => listener.port === port)?.problem ??
      (await this.#foreignAnswer(port, query));
    const pace = new Pace(clock, selected.length);
    const probeCounts = new Map<string, number>();

    const checkTarget = async (target: CheckTarget): Promise<DomainCheck> => {
      const { domain, listeners, outcome } = target;
      const { namespace } = domain.route;
      const [holder, ...otherHolders] = await Promise.all(listeners.map(({ port }) => holderOf(port, namespace)));
      if (holder !== undefined) return { ...domain, ...notServed(domain, "portTaken", holder) };
      if ("result" in outcome) return { ...domain, ...outcome };
      const otherHolder = otherHolders.find((text) => text !== undefined);
      const warning = otherHolder && {
        warning: `${domainText(domain)} is not served on all of its ports: ${otherHolder}`,
      };
      if (query.skipsApps) return { ...domain, ...notChecked(domain, "no request was sent"), ...warning };
      const count = (probeCounts.get(namespace) ?? 0) + 1;
      probeCounts.set(namespace, count);
      if (count > maxProbesPerNamespace || clock.monotonicMs() - startMs > budgetMs)
        return { ...domain, ...notChecked(domain, "there are too many domains to check them all"), ...warning };
      const siblings = siblingsOf(target, byNamespace.get(namespace) ?? []);
      return { ...domain, ...(await this.#request(domain, outcome, siblings, query, pace)), ...warning };
    };

    const checks: DomainCheck[] = [];
    const queue = selected.entries();
    const work = async () => {
      for (const [index, target] of queue) checks[index] = await checkTarget(target);
    };
    await Promise.all(Array.from({ length: concurrency }, work));
    return candidate ? checks.map((check) => ({ ...check, pod: candidate.pod })) : checks;
  }

  /** Finds a program that gets the port's traffic by means that Wherry cannot see, such as Docker's own rules. */
  async #foreignAnswer(port: number, query: DomainQuery): Promise<string | undefined> {
    const { nodeIp: address } = this.#options;
    const { outcome } = await this.#probe({ type: "port", port, address }, "", query);
    return outcome === "foreign"
      ? `another program answers on port ${port} of ${address}, such as a Docker container that publishes the port`
      : undefined;
  }

  async #requestWithoutRoute(
    { pod, path, services: [name = ""] }: Candidate,
    { address, port }: Endpoint,
    query: DomainQuery,
  ): Promise<DomainCheck[]> {
    if (path === undefined) return [];
    const probe = { type: "pod", address, port, path, host: `${this.#options.nodeIp}:${port}` } as const;
    const { outcome, status = 0 } = await this.#probe(probe, pod, query);
    const route = { kind: "Service", namespace: query.namespace ?? "", name, createdAt: "" };
    const subject = { route, host: "", path, pod, port };
    if (outcome === "connectionFailed" || outcome === "notHttp" || outcome === "timeout")
      return [{ ...subject, result: "unreachable", cause: outcome, reason: `${name} does not answer` }];
    const reason = `${name} answers with status ${status}`;
    return status ? [{ ...subject, result: status >= 500 ? "serverError" : "answered", status, reason }] : [];
  }

  async #request(
    domain: CheckTarget["domain"],
    served: ServedRoute,
    siblings: readonly ServedRoute[],
    query: DomainQuery,
    pace: Pace,
  ) {
    const { backend } = served;
    const visits = query.visits?.[`${domain.service?.namespace}/${domain.service?.name}`];
    const name = domainText(domain);
    const service = `the service ${displayedServiceName(domain.service?.name ?? "")}`;
    const candidate = query.candidate?.endpoints;
    const endpoints = candidate?.filter(({ backendKey }) => backendKey === backend.key) ?? backend.endpoints;
    const port = endpoints[0]?.port;
    if (port === undefined) {
      const reason = `${name} does not reach the app: ${service} has no ready container`;
      return { result: "unreachable", cause: "noPods", reason } as const;
    }
    const { outcome, status, traffic, redirects, lastBackendKey, redirectsTo, isOfCandidate, lapse } =
      await this.#probe(
        {
          ...routeProbe(domain, served, this.#options.nodeIp),
          siblings: siblings.map((one) => ({ host: one.host, backendKey: one.backend.key })),
          ...(candidate && { candidate }),
        },
        query.candidate?.pod ?? JSON.stringify(backend.endpoints),
        query,
        visits && { visits, pace },
      );
    if (outcome === "unknown" && candidate)
      return { result: "unreachable", cause: "timeout", reason: `the proxy cannot check ${name} now` } as const;
    if (outcome === "unknown" || outcome === "foreign" || (candidate && !isOfCandidate))
      return notChecked(domain, "the proxy cannot check it now");
    if (outcome === "loginFailed") {
      const reason = `${name} does not reach the app: its login service accepts no connection`;
      return { result: "unreachable", cause: "closed", reason } as const;
    }
    if (outcome === "loop") {
      const why = `the app redirects in a loop. Set the app's own address to ${domain.host}, or reverse the redirect`;
      return { ...notServed(domain, "refused", why), isLoop: true };
    }
    if (outcome === "response") {
      const result = (status ?? 0) >= 500 ? "serverError" : "answered";
      const reason = `${name} answers with status ${status}${redirects ? " after a redirect" : ""}`;
      return { result, status, port, traffic, redirects, redirectsTo, reason, ...(lapse && { lapse }) } as const;
    }
    const addresses = outcome === "notHttp" ? [] : endpoints.map(({ address }) => address);
    const networkProblem = await this.#options.findPodNetworkProblem?.(addresses);
    if (networkProblem !== undefined) {
      const reason = `${name} does not reach the app: ${networkProblem}`;
      return { result: "unreachable", cause: outcome, isNetworkFault: true, reason } as const;
    }
    const why = {
      connectionFailed: "accepts no connection",
      notHttp: `does not answer with ${backend.protocol.toUpperCase()}${port === 22 ? " (it is the port of SSH)" : ""}`,
      timeout: `does not answer within ${probeTimeoutMs / 1000} s`,
    }[outcome];
    const isOwn = (lastBackendKey ?? backend.key) === backend.key;
    const other = displayedServiceName(lastBackendKey?.split(":")[0] ?? "");
    const subject = isOwn ? `port ${port} of ${service}` : `it redirects to the service ${other}, which`;
    const reason = `${name} does not reach the app: ${subject} ${why}`;
    return {
      result: "unreachable",
      cause: outcome,
      port: isOwn ? port : undefined,
      reason,
      ...(lapse && { lapse }),
    } as const;
  }

  /** Sends the probe, unless the same one is in flight or recent. `version` separates the results of different pods. */
  #probe(
    probe: Probe,
    version: string,
    { isFresh }: DomainQuery,
    short?: { readonly visits: Visits[string]; readonly pace: Pace },
  ): Promise<CheckedProbe> {
    const { visits, pace } = short ?? {};
    const { clock, link } = this.#options;
    const key = JSON.stringify([probe, version]);
    const cached = this.#cache.get(key);
    const ageMs = clock.monotonicMs() - (cached?.finished?.atMs ?? clock.monotonicMs());
    const { isFailure, result: last } = cached?.finished ?? {};
    // A result with visitors' failures must not outlast them.
    const answer = visits === "none" && !last?.traffic?.failures ? "unvisited" : "answer";
    const kind = isFresh ? "fresh" : isFailure || visits === "errors" ? "failure" : answer;
    if (cached !== undefined && ageMs < maxAgeMs[kind]) return cached.result;
    if (cached !== undefined && kind === "unvisited" && pace && ++pace.renewals > maxRenewals) return cached.result;
    const unknown: ProbeResult = { outcome: "unknown" };
    const send = () => link.probe?.(probe).catch(() => unknown) ?? Promise.resolve(unknown);
    const ask = async () => {
      const startMs = clock.monotonicMs();
      const result = await agreedResult(clock, send, last);
      // An idle app may have spent the time of its first request on leaving swap.
      const isFirst = clock.monotonicMs() - startMs < probeTimeoutMs + 1000;
      return result.outcome === "timeout" && visits === "none" && !isFailure && isFirst ? send() : result;
    };
    const withLapse = (result: ProbeResult): CheckedProbe =>
      result.outcome === "unknown"
        ? result
        : { ...result, lapse: this.#history.record(key, !isFailed(result), clock.now()) };
    const entry: CachedProbe = { result: probe.type === "port" ? send() : (pace?.run(ask) ?? ask()).then(withLapse) };
    this.#cache.set(key, entry);
    void entry.result.then((result) => {
      entry.finished = { atMs: clock.monotonicMs(), isFailure: isFailed(result), result };
    });
    return entry.result;
  }
}

const isFailed = ({ outcome, status = 0 }: ProbeResult) => outcome !== "response" || status >= 500;

function asBackendOfProject(candidate: Candidate, endpoint: Endpoint, inNamespace: readonly CheckTarget[]): Candidate {
  const targets = inNamespace.filter(({ project }) => project === candidate.project);
  return {
    pod: candidate.pod,
    services: targets.flatMap(({ domain }) => domain.service?.name ?? []),
    endpoints: targets.flatMap(({ outcome }) =>
      "result" in outcome ? [] : { ...endpoint, backendKey: outcome.backend.key },
    ),
  };
}

export function routeProbe({ path }: CheckTarget["domain"], served: ServedRoute, address: string): RouteProbe {
  const { listener, host, route, backend } = served;
  return { type: "route", port: listener.port, host, routeKey: route.key, backendKey: backend.key, path, address };
}

/** The checked routes of the same app: those of its Compose project, or else of its host, Service or route object. */
function siblingsOf({ domain, project }: CheckTarget, inNamespace: readonly CheckTarget[]): ServedRoute[] {
  const isSameApp = ({ domain: { host, service, route }, ...other }: CheckTarget) =>
    project !== undefined && other.project !== undefined
      ? project === other.project
      : host === domain.host || service?.name === domain.service?.name || route.name === domain.route.name;
  return inNamespace
    .flatMap((other) => ("result" in other.outcome || !isSameApp(other) ? [] : other.outcome))
    .slice(0, maxProbesPerNamespace);
}
