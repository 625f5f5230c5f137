/** Checks that each domain reaches its app, as seen from this node's proxy. */

import type { Clock } from "../env/clock.ts";
import { type CheckTarget, notChecked, notServed, type ServedRoute } from "../ingress/checks/target.ts";
import { type DomainCheck, domainText } from "../wherry_api/networking/checks.ts";
import { describeForwardedPort } from "./port_holder.ts";
import { type Probe, type ProbeResult, probeTimeoutMs } from "./probe.ts";
import type { ProxyLink, ProxyState } from "./state.ts";

export interface DomainQuery {
  /** If absent, all namespaces are checked. */
  readonly namespace?: string | undefined;
  readonly isFresh: boolean;
  /** If true, the apps get no request. */
  readonly skipsApps: boolean;
  /** Whether the reader may know the names of other namespaces' Services and pods. */
  readonly seesAllNamespaces: boolean;
}

export interface AppliedRoutes {
  readonly state: ProxyState;
  readonly targets: readonly CheckTarget[];
}

interface DomainCheckerOptions {
  readonly link: ProxyLink;
  readonly clock: Clock;
  readonly nodeIp: string;
}

/** How long a result is reused. An answer is kept for just under two passes of the alert loop. */
const maxAgeMs = { fresh: 1000, failure: 10_000, answer: 55_000 };
const maxProbesPerNamespace = 50;
const concurrency = 32;
/** No request starts after this time, so that apps that hang cannot delay the others' results for long. */
const budgetMs = 12_000;
export const domainChecksTimeoutMs = budgetMs + 2 * probeTimeoutMs;

interface CachedProbe {
  readonly result: Promise<ProbeResult>;
  finished?: { readonly atMs: number; readonly isFailure: boolean };
}

export class DomainChecker {
  readonly #options: DomainCheckerOptions;
  readonly #cache = new Map<string, CachedProbe>();

  constructor(options: DomainCheckerOptions) {
    this.#options = options;
  }

  async check({ state, targets }: AppliedRoutes, query: DomainQuery): Promise<DomainCheck[]> {
    const { clock, link } = this.#options;
    const startMs = clock.monotonicMs();
    for (const [key, { finished }] of this.#cache)
      if (finished !== undefined && startMs - finished.atMs > maxAgeMs.answer) this.#cache.delete(key);
    const selected = targets.filter(
      ({ domain }) => domain.route.namespace === (query.namespace ?? domain.route.namespace),
    );
    if (selected.length === 0) return [];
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
    const probeCounts = new Map<string, number>();

    const checkTarget = async ({ domain, listeners, outcome }: CheckTarget): Promise<DomainCheck> => {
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
      return { ...domain, ...(await this.#request(domain, outcome, query)), ...warning };
    };

    const checks: DomainCheck[] = [];
    const queue = selected.entries();
    const work = async () => {
      for (const [index, target] of queue) checks[index] = await checkTarget(target);
    };
    await Promise.all(Array.from({ length: concurrency }, work));
    return checks;
  }

  /** Finds a program that gets the port's traffic by means that Wherry cannot see, such as Docker's own rules. */
  async #foreignAnswer(port: number, query: DomainQuery): Promise<string | undefined> {
    const { nodeIp: address } = this.#options;
    const { outcome } = await this.#probe({ type: "port", port, address }, "", query);
    return outcome === "foreign"
      ? `another program answers on port ${port} of ${address}, such as a Docker container that publishes the port`
      : undefined;
  }

  async #request(domain: CheckTarget["domain"], { listener, host, route, backend }: ServedRoute, query: DomainQuery) {
    const [name, service] = [domainText(domain), `the service ${domain.service?.name}`];
    const port = backend.endpoints[0]?.port;
    if (port === undefined) {
      const reason = `${name} does not reach the app: ${service} has no ready container`;
      return { result: "unreachable", cause: "noPods", reason } as const;
    }
    const { outcome, status, traffic } = await this.#probe(
      {
        type: "route",
        port: listener.port,
        host,
        routeKey: route.key,
        backendKey: backend.key,
        path: domain.path,
        address: this.#options.nodeIp,
      },
      JSON.stringify(backend.endpoints),
      query,
    );
    if (outcome === "unknown" || outcome === "foreign") return notChecked(domain, "the proxy cannot check it now");
    if (outcome === "loop")
      return notServed(
        domain,
        "refused",
        `the app redirects to a domain that redirects back, in a loop. Set the app's own address to ${domain.host}, or reverse the redirect`,
      );
    if (outcome === "response") {
      const result = (status ?? 0) >= 500 ? "serverError" : "answered";
      return { result, status, port, traffic, reason: `${name} answers with status ${status}` } as const;
    }
    const why = {
      connectionFailed: "accepts no connection",
      notHttp: `does not answer with ${backend.protocol.toUpperCase()}${port === 22 ? " (it is the port of SSH)" : ""}`,
      timeout: `does not answer within ${probeTimeoutMs / 1000} s`,
    }[outcome];
    const reason = `${name} does not reach the app: port ${port} of ${service} ${why}`;
    return { result: "unreachable", cause: outcome, port, reason } as const;
  }

  /** Sends the probe, unless the same one is in flight or recent. `version` separates the results of different pods. */
  #probe(probe: Probe, version: string, { isFresh }: DomainQuery): Promise<ProbeResult> {
    const { clock, link } = this.#options;
    const key = JSON.stringify([probe, version]);
    const cached = this.#cache.get(key);
    const ageMs = clock.monotonicMs() - (cached?.finished?.atMs ?? clock.monotonicMs());
    if (cached !== undefined && ageMs < maxAgeMs[isFresh ? "fresh" : cached.finished?.isFailure ? "failure" : "answer"])
      return cached.result;
    const unknown: ProbeResult = { outcome: "unknown" };
    const entry: CachedProbe = { result: link.probe?.(probe).catch(() => unknown) ?? Promise.resolve(unknown) };
    this.#cache.set(key, entry);
    void entry.result.then(({ outcome, status = 0 }) => {
      entry.finished = { atMs: clock.monotonicMs(), isFailure: outcome !== "response" || status >= 500 };
    });
    return entry.result;
  }
}
