import { type Clock, sleep } from "../../env/clock.ts";
import type { Random } from "../../env/random.ts";
import { AnswerCounter } from "../../proxy/answers/answer_counter.ts";
import { type Flush, Flushes } from "../../proxy/flushes.ts";
import type { Probe, ProbeResult, RouteProbe } from "../../proxy/probe.ts";
import type { RequestCounts } from "../../proxy/request_counts.ts";
import type { EndpointAddress, Listener, ProxyLink, ProxyState } from "../../proxy/state.ts";
import type { PathAnswers, PathAnswersQuery } from "../../wherry_api/networking/path_answers.ts";

/** The HTTP status that a pod returns. 0 is a port that does not speak HTTP, and undefined a closed port. */
type PodStatusAt = (address: string, port: number) => number | undefined;

const resultOf = (status: number | undefined): ProbeResult =>
  status ? { outcome: "response", status } : { outcome: status === 0 ? "notHttp" : "connectionFailed" };

/** A fake proxy process. It keeps the last state that it was sent, even if the control plane stops. */
export class SimulatedProxy implements ProxyLink {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #answers = new AnswerCounter((path) => path);
  #roundRobinIndex = 0;
  #flush: Flush | undefined;
  readonly #flushesByApp = new Map<string, Flushes>();
  /** The number of states applied so far. */
  applyCount = 0;
  state: ProxyState | undefined;
  /** Fault injection: if true, every call fails. */
  isUnreachable = false;
  /** Fault injection: the host processes that listen on HTTP ports, such as 80 -> "nginx (process 7)". */
  readonly hostProcesses = new Map<number, string>();
  /** Fault injection: the HTTP ports that another program's firewall rules intercept. */
  readonly interceptedPorts = new Set<number>();
  /** The held Services that have requests in flight. */
  busyServices: readonly string[] = [];
  /** The requests that a hold has delayed, and that are not answered yet. */
  heldRequests = 0;
  /** The route probes so far. */
  readonly probes: RouteProbe[] = [];
  /** What every route reports about its visitors' recent requests. */
  traffic = { requests: 0, failures: 0 };
  /** The visitors' requests that the control plane has not taken yet. */
  readonly requests: RequestCounts[] = [];
  statusAt: PodStatusAt;

  constructor(clock: Clock, random: Random, statusAt: PodStatusAt = () => 200) {
    this.statusAt = statusAt;
    this.#clock = clock;
    this.#random = random;
  }

  async apply(state: ProxyState): Promise<void> {
    await sleep(this.#clock, 1 + this.#random.fraction() * 4);
    if (this.isUnreachable) throw new Error("Cannot reach the simulated proxy: connection refused");
    this.state = state;
    this.applyCount++;
    this.#answers.configure(this.#routes().flatMap(({ backends }) => backends.map(({ key }) => key)));
  }

  async status() {
    const listeners = (this.state?.http?.listeners ?? []).map(({ port }) => {
      const holder = this.hostProcesses.get(port);
      return holder === undefined ? { port } : { port, problem: `port ${port} is in use by ${holder}` };
    });
    return { http: { listeners, busyServices: this.busyServices, heldRequests: this.heldRequests } };
  }

  async probe(probe: Probe): Promise<ProbeResult> {
    await sleep(this.#clock, 1);
    if (this.isUnreachable) throw new Error("Cannot reach the simulated proxy: connection refused");
    if (probe.type === "port") return { outcome: this.interceptedPorts.has(probe.port) ? "foreign" : "response" };
    if (probe.type === "pod") return resultOf(this.statusAt(probe.address, probe.port));
    this.probes.push(probe);
    const backend = this.state?.http?.listeners
      .find(({ port }) => port === probe.port)
      ?.hosts.find(({ name }) => name === probe.host)
      ?.routes.find(({ key }) => key === probe.routeKey)
      ?.backends.find(({ key }) => key === probe.backendKey);
    if (backend === undefined) return { outcome: "unknown" };
    const endpoints = probe.candidate?.filter(({ backendKey }) => backendKey === backend.key) ?? backend.endpoints;
    const [status] = endpoints.flatMap(({ address, port }) => this.statusAt(address, port) ?? []);
    const source = probe.candidate ? ({ isOfCandidate: true } as const) : { traffic: this.traffic };
    return { ...resultOf(status), ...source };
  }

  async takeRequests(): Promise<readonly RequestCounts[]> {
    return this.requests.splice(0);
  }

  async pathAnswers(query: PathAnswersQuery): Promise<readonly PathAnswers[]> {
    if (this.isUnreachable) throw new Error("Cannot reach the simulated proxy: connection refused");
    return structuredClone(this.#answers.read(query));
  }

  /** Sends a visitor's request, such as "GET /", to a pod of `host`. `answer` gives the status of the pod at an IP. */
  visit(host: string, request: string, answer: (address: string) => number): void {
    const [method = "", target = ""] = request.split(" ");
    const backend = this.#routes(host).find(({ backends }) => backends.length > 0)?.backends[0];
    const endpoint = backend?.endpoints[this.#roundRobinIndex++ % backend.endpoints.length];
    if (backend && endpoint)
      this.#answers.add(backend.key, method, target, answer(endpoint.address), this.#clock.now());
  }

  #routes(host?: string) {
    const hosts = (this.state?.http?.listeners ?? []).flatMap((listener) => listener.hosts);
    return hosts.filter(({ name }) => name === (host ?? name)).flatMap(({ routes }) => routes);
  }

  serveFlushes(flush: Flush): void {
    this.#flush = flush;
  }

  /**
   * The output gate's verdict on a response that the Service ("namespace/name") has just given. `forwardedAtMs` is the
   * monotonic time at which it was sent the request. True at once if this proxy does not gate the Service.
   */
  async confirm(service: string, forwardedAtMs: number): Promise<boolean> {
    const app = this.state?.http?.syncedServices?.find((one) => one.service === service)?.app;
    if (app === undefined) return true;
    const flush: Flush = (request) => this.#flush?.(request) ?? Promise.reject(new Error("nothing listens"));
    const flushes = this.#flushesByApp.get(app) ?? new Flushes(app, flush, this.#clock);
    this.#flushesByApp.set(app, flushes);
    return new Promise((resolve) => flushes.wait(forwardedAtMs, (problem) => resolve(problem === undefined)));
  }

  close(): void {}

  listener(address: string, port: number, protocol: "TCP" | "UDP" = "TCP"): Listener | undefined {
    return this.state?.listeners.find(
      ({ frontend, protocol: listenerProtocol }) =>
        frontend.type === "clusterIP" &&
        frontend.address === address &&
        frontend.port === port &&
        listenerProtocol === protocol,
    );
  }

  /** The endpoint that the next connection to a ClusterIP would reach. Undefined if it would be refused. */
  pickNextEndpoint(address: string, port: number, protocol: "TCP" | "UDP" = "TCP"): EndpointAddress | undefined {
    const endpoints = this.listener(address, port, protocol)?.endpoints ?? [];
    return endpoints[this.#roundRobinIndex++ % endpoints.length];
  }
}
