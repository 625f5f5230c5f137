import { Buffer } from "node:buffer";
import type { HttpHeaderChange, HttpRoute } from "../../../ingress/http_state.ts";
import type { AccessLog } from "./access_log.ts";
import type { Deadlines, Expiring } from "./deadlines.ts";
import { type Decision, type DecisionTools, decide } from "./decision.ts";
import type { Edge } from "./edge/edge.ts";
import { errorPage, type LocalResponse } from "./error_pages.ts";
import { timeoutOf, type Wait } from "./exchange_timeouts.ts";
import { checkedHead } from "./filters/filtered_head.ts";
import { changeHeaders } from "./filters/header_change.ts";
import { Mirror } from "./filters/mirror.ts";
import type {
  Client,
  ClientEvents,
  ClientRequest,
  UpstreamEvents,
  UpstreamRequest,
  UpstreamRequestHead,
} from "./interfaces.ts";
import { areValidFields, type Headers, type Spellings, withoutFraming } from "./messages/fields.ts";
import { chunkedBody } from "./messages/head.ts";
import type { LiveBackend, LiveRoute } from "./routing/live_route.ts";
import { headerValue, type RouteTable } from "./routing/route_table.ts";
import type { Wire } from "./transport/wire.ts";
import { joinWires, type TunnelOwner } from "./tunnel.ts";
import type { Affinity } from "./upstream/affinity.ts";
import type { Endpoint, EndpointConnection, EndpointOutcome } from "./upstream/endpoints.ts";

/** The dependencies that all exchanges share. */
export interface ExchangeTools extends DecisionTools {
  readonly monotonicMs: () => number;
  /** The wall clock. */
  readonly nowMs: () => number;
  readonly edge: Pick<Edge, "settings" | "warn" | "clock">;
  readonly deadlines: Deadlines;
  readonly accessLog: AccessLog;
}

/** Methods that may be executed twice (RFC 9110, 9.2.2). */
const idempotent: ReadonlySet<string> = new Set(["GET", "HEAD", "PUT", "DELETE", "OPTIONS", "TRACE"]);
/** The maximum size of a request body that is buffered so that the request can be resent. */
const maxKeptBytes = 64 << 10;
const defaultMaxAttempts = 8;
/** The maximum number of backends that one request can crash. */
const maxFailedSends = 3;
/** The pause between retries doubles, up to this multiple of the route's backoff. */
const maxBackoffFactor = 10;
const mirrorTimeoutMs = 60_000;
const never = Number.POSITIVE_INFINITY;

/** A request and its response: the choice of endpoint, retries, timeouts, and back-pressure in both directions. */
export class Exchange implements ClientEvents, UpstreamEvents, EndpointOutcome, Expiring, TunnelOwner {
  deadlineMs = never;
  slot = -1;
  isGrpc = false;
  readonly #tools: ExchangeTools;
  readonly #client: Client;
  readonly #request: ClientRequest;
  readonly #table: RouteTable<LiveRoute>;
  readonly #startedMs: number;
  #live: LiveRoute | undefined;
  #route: HttpRoute | undefined;
  #backend: LiveBackend | undefined;
  #affinity: Affinity | undefined;
  #head: UpstreamRequestHead | undefined;
  #endpoint: Endpoint | undefined;
  #tried: Set<Endpoint> | undefined;
  #failedSends = 0;
  /** The number of retries under the route's retry policy. */
  #retries = 0;
  #backoff: { cancel(): void } | undefined;
  /** Whether the connection came from the keep-alive pool. */
  #isReused = false;
  #connecting: { cancel(): void } | undefined;
  #call: UpstreamRequest | undefined;
  /** The backend's side of a WebSocket. */
  #tunnel: Wire | undefined;
  #mirrors: readonly Mirror[] = [];
  /** The request body from its start, for as long as it may have to be resent. */
  #kept: Uint8Array[] | undefined = [];
  #keptBytes = 0;
  #receivedBytes = 0;
  #sentBytes = 0;
  #isRequestComplete = false;
  #isBackendFull = false;
  #isClientFull = false;
  #answerChanges: readonly HttpHeaderChange[] = [];
  /** The response status, or 0 until the response starts. */
  #status = 0;
  #hasConnectTimedOut = false;
  /** The Gateway API's deadlines on the monotonic clock: for this attempt's response headers, and for the request. */
  #responseDeadlineMs = never;
  #endMs = never;
  #isOver = false;
  #releases: Decision["releases"];

  constructor(client: Client, request: ClientRequest, table: RouteTable<LiveRoute>, tools: ExchangeTools) {
    this.#client = client;
    this.#request = request;
    this.#table = table;
    this.#tools = tools;
    this.#startedMs = tools.monotonicMs();
  }

  get bufferedBytes(): number {
    const unwritten = this.#call?.bufferedBytes ?? this.#tunnel?.unwrittenBytes ?? 0;
    return Math.max(unwritten, this.#kept === undefined ? 0 : this.#keptBytes);
  }

  begin(): void {
    const decision = decide(this.#client, this.#request, this.#table, this.#tools);
    if (!(decision instanceof Promise)) {
      this.#execute(decision);
      return;
    }
    this.#restartTimeout();
    decision.then((decided) => this.#execute(decided)).catch((error: unknown) => this.#internalError(error));
  }

  #execute({ live, route, answer, answerChanges, call, releases }: Decision): void {
    if (this.#isOver) {
      for (const release of releases ?? []) release();
      return;
    }
    this.#releases = releases;
    this.#live = live;
    this.#route = route;
    this.#answerChanges = answerChanges;
    if (answer !== undefined || call === undefined) {
      this.#answerOwn(answer ?? errorPage(500));
      return;
    }
    const { backend } = call;
    const isFiltered = route?.filters !== undefined || backend.state.filters !== undefined;
    const head = isFiltered || call.head.target !== this.#request.target ? checkedHead(call.head) : call.head;
    if (head === undefined) {
      this.#answerOwn(this.#invalid("request"));
      return;
    }
    if (this.#receivedBytes > (route?.maxBodyBytes ?? never)) {
      this.#answerOwn(errorPage(413));
      return;
    }
    if (route?.requestTimeoutMs !== undefined) this.#endMs = this.#startedMs + route.requestTimeoutMs;
    this.#backend = backend;
    this.#affinity = call.affinity;
    this.#head = head;
    this.isGrpc =
      backend.state.protocol.startsWith("h2") &&
      headerValue(head.headers, "content-type")?.startsWith("application/grpc") === true;
    if (call.mirrors.length > 0) this.#mirrors = call.mirrors.map((mirrored) => this.#mirror(mirrored, head));
    this.#attempt();
  }

  #invalid(message: "request" | "response"): LocalResponse {
    this.#tools.edge.warn(
      `responded 500 because a route's settings produced an invalid ${message}; check its rewrites, redirects and headers`,
      {
        route: this.#live?.key ?? "-",
      },
    );
    return errorPage(500);
  }

  #internalError(error: unknown): void {
    this.#tools.edge.warn("a request failed with an internal error in the ingress proxy", { error: String(error) });
    if (!this.#isOver) this.#fail(500);
  }

  #mirror(backend: LiveBackend, head: UpstreamRequestHead): Mirror {
    const { deadlines, monotonicMs } = this.#tools;
    const mirror = new Mirror(backend, { ...head, upgrade: undefined }, deadlines, monotonicMs() + mirrorTimeoutMs);
    for (const part of this.#kept ?? []) mirror.data(part, 0, part.length);
    if (this.#isRequestComplete) mirror.finish();
    return mirror;
  }

  // Choosing an endpoint.

  #attempt(): void {
    const endpoint = this.#mayRetry() ? this.#pick() : undefined;
    if (endpoint === undefined) {
      this.#answerOwn(errorPage(this.#endpoint === undefined ? 503 : this.#hasConnectTimedOut ? 504 : 502));
      return;
    }
    this.#endpoint = endpoint;
    // After a stale connection, the next attempt opens a new one.
    const open = this.#isReused ? undefined : endpoint.take(idempotent.has(this.#request.method));
    this.#isReused = open !== undefined;
    if (open !== undefined) {
      this.connected(open);
      return;
    }
    this.#connecting = endpoint.connect(this);
    this.#restartTimeout();
  }

  /** Schedules another attempt, if the route's retry policy has one left and the whole request can be sent again. */
  #retryByPolicy(): boolean {
    const policy = this.#route?.retryPolicy;
    if (policy === undefined || this.#retries >= policy.attempts || this.#kept === undefined) return false;
    this.#letGo();
    this.#responseDeadlineMs = never;
    this.#isReused = false;
    if (this.#backend?.balancer.endpoints.every((endpoint) => this.#tried?.has(endpoint))) this.#tried?.clear();
    const { edge, fraction } = this.#tools;
    const factor = Math.min(maxBackoffFactor, 2 ** this.#retries++ * (1 + fraction() / 2));
    this.#backoff = edge.clock.schedule(policy.backoffMs * factor, () => {
      this.#backoff = undefined;
      this.#attempt();
    });
    this.#restartTimeout();
    return true;
  }

  /** Called after an endpoint has failed. */
  #tryAnother(): void {
    if (this.#route?.retryPolicy === undefined) this.#attempt();
    else if (!this.#retryByPolicy()) this.#answerOwn(errorPage(this.#hasConnectTimedOut ? 504 : 502));
  }

  #mayRetry(): boolean {
    if (this.#tried === undefined || this.#route?.retryPolicy !== undefined) return true;
    const { maxAttempts = defaultMaxAttempts, timeoutMs = never } = this.#route?.retries ?? {};
    const isInTime = this.#tools.monotonicMs() - this.#startedMs < timeoutMs;
    return isInTime && this.#tried.size < maxAttempts && this.#failedSends < maxFailedSends;
  }

  #pick(): Endpoint | undefined {
    return this.#affinity?.pick(this.#tried) ?? this.#backend?.balancer.pick("", this.#tried);
  }

  connected(connection: EndpointConnection): void {
    this.#connecting = undefined;
    if (this.#head === undefined || this.#isOver) return;
    if (!this.#isReused && this.#endpoint !== undefined) this.#backend?.balancer.succeeded(this.#endpoint);
    const responseMs = this.#route?.responseTimeoutMs;
    if (responseMs !== undefined) this.#responseDeadlineMs = this.#tools.monotonicMs() + responseMs;
    const call = connection.ask(this.#head, this, this.#request.spellings);
    this.#call = call;
    this.#isBackendFull = false;
    for (const part of this.#kept ?? []) this.#isBackendFull = !call.send(part, 0, part.length);
    // The backend may now act on the request even if it does not respond. Only a retryable status shows that it did
    // not.
    if (!idempotent.has(this.#request.method) && !this.#route?.retryPolicy?.codes.length) this.#kept = undefined;
    this.#restartTimeout();
    if (this.#isRequestComplete) call.finish(undefined);
    else if (!this.#isBackendFull) this.#client.readBody(true);
  }

  refused(_reason: string): void {
    this.#connecting = undefined;
    this.#passOver();
    this.#tryAnother();
  }

  #passOver(): void {
    const endpoint = this.#endpoint;
    if (endpoint === undefined) return;
    this.#backend?.balancer.failed(endpoint);
    this.#tried ??= new Set();
    this.#tried.add(endpoint);
  }

  callFailed(_reason: string, wasSeen: boolean): void {
    this.#call = undefined;
    if (this.#isOver) return;
    if (this.#status !== 0) {
      this.#cut();
      return;
    }
    // A reused connection may just have been stale, so its endpoint is tried again.
    if (!this.#isReused) {
      this.#passOver();
      this.#failedSends++;
    }
    this.#responseDeadlineMs = never;
    const mayResend = this.#kept !== undefined && idempotent.has(this.#request.method);
    if (mayResend && this.#isReused) this.#attempt();
    else if (mayResend) this.#tryAnother();
    else if (!wasSeen && this.#client.decline()) this.#finish();
    else this.#answerOwn(errorPage(502));
  }

  // Timeouts.

  get #wait(): Wait {
    if (this.#backoff !== undefined) return "backoff";
    if (this.#connecting !== undefined) return "connection";
    if (this.#head === undefined) return "decision";
    if (this.#isClientFull) return "clientRead";
    if (this.#status !== 0 || this.isGrpc) return "stream";
    if (this.#isBackendFull) return "backendRead";
    return this.#isRequestComplete ? "responseHead" : "requestBody";
  }

  /** Call after progress, or when the exchange starts to wait for something else. */
  #restartTimeout(): void {
    if (this.#isOver) return;
    const { edge, deadlines, monotonicMs } = this.#tools;
    const timeoutMs = timeoutOf(this.#wait, this.#route, edge.settings, this.#backend?.state.dnsName !== undefined);
    this.deadlineMs = Math.min(this.#endMs, this.#responseDeadlineMs, monotonicMs() + timeoutMs);
    deadlines.watch(this);
  }

  expired(): void {
    if (this.#isOver) return;
    const isRouteTimeout = this.deadlineMs === this.#endMs || this.deadlineMs === this.#responseDeadlineMs;
    const wait = this.#wait;
    const isAttemptTimeout = this.deadlineMs === this.#responseDeadlineMs && this.deadlineMs !== this.#endMs;
    if (isAttemptTimeout && idempotent.has(this.#request.method) && this.#retryByPolicy()) return;
    if (wait !== "connection" || isRouteTimeout) {
      this.#fail(wait === "requestBody" && !isRouteTimeout ? 408 : 504);
      return;
    }
    this.#connecting?.cancel();
    this.#hasConnectTimedOut = true;
    this.refused("connect timeout");
  }

  // Events from the client.

  requestData(bytes: Uint8Array, from: number, to: number): void {
    if (this.#isOver) return;
    this.#receivedBytes += to - from;
    if (this.#receivedBytes > (this.#route?.maxBodyBytes ?? never)) {
      this.#fail(413);
      return;
    }
    for (const mirror of this.#mirrors) mirror.data(bytes, from, to);
    const call = this.#call;
    if (this.#kept !== undefined) {
      this.#keptBytes += to - from;
      if (this.#keptBytes <= maxKeptBytes || call === undefined) this.#kept.push(bytes.subarray(from, to));
      else this.#kept = undefined;
    }
    if (call !== undefined) {
      this.#isBackendFull = !call.send(bytes, from, to);
      this.#restartTimeout();
    }
    if (call === undefined ? this.#keptBytes <= maxKeptBytes : !this.#isBackendFull) return;
    this.#client.readBody(false);
    this.#client.buffered();
  }

  requestEnded(): void {
    this.#isRequestComplete = true;
    if (this.#isOver) return;
    for (const mirror of this.#mirrors) mirror.finish();
    if (this.#call === undefined) return;
    this.#restartTimeout();
    this.#call.finish(undefined);
  }

  callWritable(): void {
    this.#isBackendFull = false;
    this.#restartTimeout();
    if (!this.#isRequestComplete) this.#client.readBody(true);
  }

  clientGone(): void {
    if (this.#isOver) return;
    this.#letGo();
    this.#finish();
  }

  /** Responds with `status`, or aborts a response that has already started. */
  #fail(status: number): void {
    this.#letGo();
    if (this.#status === 0) this.#answerOwn(errorPage(status));
    else this.#cut();
  }

  #letGo(): void {
    this.#backoff?.cancel();
    this.#backoff = undefined;
    this.#connecting?.cancel();
    this.#connecting = undefined;
    this.#call?.cancel();
    this.#call = undefined;
  }

  // Events from the backend.

  informed(status: number, headers: Headers): void {
    this.#restartTimeout();
    // The proxy has sent 100 Continue itself.
    if (status !== 100) this.#client.inform(status, headers);
  }

  answered(status: number, given: Headers, length: number, spellings?: Spellings): void {
    if (this.#route?.retryPolicy?.codes.includes(status) && this.#retryByPolicy()) return;
    const filtered = this.#changed(given, status);
    const changed = this.#affinity?.withCookie(filtered, this.#endpoint) ?? filtered;
    if (changed !== given && !areValidFields(changed)) {
      this.#letGo();
      this.#answerOwn(this.#invalid("response"));
      return;
    }
    this.#status = status;
    this.#kept = undefined;
    this.#responseDeadlineMs = never;
    this.#restartTimeout();
    // Only a response without a body has its Content-Length among the headers.
    const headers =
      changed === given || this.#request.method === "HEAD" || status === 304 ? changed : withoutFraming(changed);
    // With a length, the stream would end before the trailers that carry gRPC's status.
    this.#client.answer(status, headers, this.isGrpc && length > 0 ? chunkedBody : length, spellings);
  }

  #changed(headers: Headers, status: number): Headers {
    if (this.#answerChanges.length === 0) return headers;
    return this.#answerChanges
      .filter(({ statuses }) => statuses?.includes(status) ?? true)
      .reduce(changeHeaders, headers);
  }

  answerData(bytes: Uint8Array, from: number, to: number): void {
    this.#sentBytes += to - from;
    this.#isClientFull = !this.#client.send(bytes, from, to);
    this.#restartTimeout();
    if (!this.#isClientFull) return;
    this.#call?.readAnswer(false);
    this.#client.buffered();
  }

  clientWritable(): void {
    if (!this.#isClientFull) return;
    this.#isClientFull = false;
    this.#restartTimeout();
    this.#call?.readAnswer(true);
  }

  answerEnded(trailers: Headers | undefined): void {
    this.#call = undefined;
    if (this.#isOver) return;
    this.#finish();
    this.#client.finish(trailers);
  }

  leftHttp(headers: Headers, upgrade: string, wire: Wire, rest: Uint8Array, spellings: Spellings): void {
    this.#call = undefined;
    this.#status = 101;
    this.#kept = undefined;
    this.#endMs = never;
    this.#responseDeadlineMs = never;
    const client = this.#client.leaveHttp(withoutFraming(this.#changed(headers, 101)), upgrade, spellings);
    if (client === undefined) {
      wire.reset();
      this.#finish();
      return;
    }
    this.#tunnel = wire;
    this.#restartTimeout();
    joinWires(client, { wire, rest }, this);
  }

  tunnelActive(isBuffered: boolean): void {
    this.#restartTimeout();
    if (isBuffered) this.#client.buffered();
  }

  tunnelClosed(): void {
    this.#finish();
  }

  #answerOwn(answer: LocalResponse): void {
    const changed = withoutFraming(this.#changed(answer.headers, answer.status));
    const { status, headers, body } = areValidFields(changed)
      ? { ...answer, headers: changed }
      : this.#invalid("response");
    this.#status = status;
    const bytes = Buffer.from(body);
    this.#sentBytes = bytes.length;
    this.#finish();
    this.#client.answer(status, headers, bytes.length);
    if (this.#request.method !== "HEAD" && bytes.length > 0) this.#client.send(bytes, 0, bytes.length);
    this.#client.finish(undefined);
  }

  /** Aborts a response that has started and cannot be finished. */
  #cut(): void {
    this.#finish();
    this.#client.cut();
  }

  #finish(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#kept = undefined;
    this.#tools.deadlines.forget(this);
    if (this.#releases !== undefined) for (const release of this.#releases) release();
    if (!this.#isRequestComplete) for (const mirror of this.#mirrors) mirror.stop();
    const { accessLog } = this.#tools;
    const nowMs = this.#tools.monotonicMs();
    const durationMs = nowMs - this.#startedMs;
    const [status, sentBytes] = [this.#status, this.#sentBytes];
    if (accessLog.isOn(nowMs))
      accessLog.add(this.#client, this.#request, { status, sentBytes, durationMs, route: this.#live?.key ?? "-" });
    const metrics = this.#live?.metrics;
    if (metrics === undefined) return;
    metrics.receivedBytes += this.#receivedBytes;
    metrics.sentBytes += sentBytes;
    metrics.count(status, durationMs);
  }
}
