import { Buffer } from "node:buffer";
import type { HttpHeaderChange, HttpRoute } from "../../../ingress/http_state.ts";
import type { Compress } from "../../../ingress/http_traefik.ts";
import { challengePath } from "../../../ingress/managed_tls.ts";
import { startTunnel, type TunnelOwner } from "../../../protocols/proxy/tunnel.ts";
import { maxDrainMs, maxHoldMs } from "../../../wherry_api/networking/holds.ts";
import type { AnswerCounter } from "../../answers/answer_counter.ts";
import type { AccessLog } from "./access_log.ts";
import type { DeadlineItem, Deadlines } from "./deadlines.ts";
import { type DecisionDependencies, type RoutingDecision, routeRequest } from "./decision.ts";
import type { SharedListenerState } from "./edge/edge.ts";
import { errorPage, type LocalResponse, retryLaterPage } from "./error_pages.ts";
import { timeoutOf, type WaitState } from "./exchange_timeouts.ts";
import { type GzipEncoder, planCompression } from "./filters/compression.ts";
import { validatedHead } from "./filters/filtered_head.ts";
import { changeHeaders } from "./filters/header_change.ts";
import { Mirror } from "./filters/mirror.ts";
import { type HoldQueues, serviceOf } from "./hold_queues.ts";
import type {
  Client,
  ClientEvents,
  ClientRequest,
  UpstreamEvents,
  UpstreamRequest,
  UpstreamRequestHead,
} from "./interfaces.ts";
import { areValidFields, type HeaderCasing, type Headers, withoutFramingFields } from "./messages/fields.ts";
import { chunkedBody } from "./messages/head.ts";
import { type AppGate, GatedResponse, type GateOutput, type OutputGates } from "./output_gate.ts";
import type { Outcome } from "./path_history.ts";
import type { RequestCounter } from "./request_counter.ts";
import type { RequestLog } from "./request_log.ts";
import type { LiveBackend, LiveRoute } from "./routing/live_route.ts";
import { headerValue, type RouteTable } from "./routing/route_table.ts";
import type { Wire } from "./transport/wire.ts";
import type { Affinity } from "./upstream/affinity.ts";
import type { ConnectCallbacks, Endpoint, EndpointConnection } from "./upstream/endpoints.ts";

/** The dependencies that all exchanges share. */
export interface ExchangeDependencies extends DecisionDependencies {
  readonly monotonicMs: () => number;
  /** The wall clock. */
  readonly nowMs: () => number;
  readonly sharedState: Pick<SharedListenerState, "settings" | "warnRateLimited" | "clock">;
  readonly deadlines: Deadlines;
  readonly accessLog: AccessLog;
  readonly requestCounter: RequestCounter;
  readonly requestLog: RequestLog;
  readonly answerCounter: AnswerCounter;
  readonly holds: HoldQueues;
  readonly gates: OutputGates;
}

export interface RouteSource {
  tableFor(client: Client, request: ClientRequest): RouteTable<LiveRoute>;
  /** The response to a request that must not be routed on this connection. */
  responseBeforeRouting(client: Client, request: ClientRequest): LocalResponse | undefined;
}

/** Idempotent methods, which are safe to retry (RFC 9110, 9.2.2). */
const idempotentMethods: ReadonlySet<string> = new Set(["GET", "HEAD", "PUT", "DELETE", "OPTIONS", "TRACE"]);
/** The maximum size of a request body that is buffered so that the request can be resent. */
const maxReplayBytes = 64 << 10;
const defaultMaxAttempts = 8;
/**
 * Retries stop once this many endpoints have received the request and then failed. This limits the damage from a
 * request that crashes its backend.
 */
const maxFailedSends = 3;
/** The retry delay doubles with each retry, up to this multiple of the route's configured backoff. */
const maxBackoffFactor = 10;
const mirrorTimeoutMs = 60_000;
const unlimited = Number.POSITIVE_INFINITY;

/** Proxies one request and its response. Handles endpoint selection, retries, timeouts and back-pressure. */
export class Exchange implements ClientEvents, UpstreamEvents, ConnectCallbacks, DeadlineItem, TunnelOwner {
  deadlineMs = unlimited;
  /** This exchange's index in the `Deadlines` array, or -1 if no timeout is running. */
  deadlineIndex = -1;
  isGrpc = false;
  isHeld = false;
  #wasHeld = false;
  readonly #dependencies: ExchangeDependencies;
  readonly #client: Client;
  readonly #request: ClientRequest;
  readonly #routes: RouteSource;
  readonly #startedMs: number;
  #liveRoute: LiveRoute | undefined;
  #route: HttpRoute | undefined;
  #backend: LiveBackend | undefined;
  #affinity: Affinity | undefined;
  #head: UpstreamRequestHead | undefined;
  #endpoint: Endpoint | undefined;
  #failedEndpoints: Set<Endpoint> | undefined;
  #failedSends = 0;
  /** The number of retries under the route's retry policy. */
  #policyRetryCount = 0;
  #backoffTimer: { cancel(): void } | undefined;
  /** Whether the connection came from the keep-alive pool. */
  #isConnectionReused = false;
  #connecting: { cancel(): void } | undefined;
  #upstreamRequest: UpstreamRequest | undefined;
  /** The backend connection after a protocol upgrade, such as to WebSocket. */
  #tunnel: Wire | undefined;
  #mirrors: readonly Mirror[] = [];
  /** The request body received so far, buffered for retries. Undefined once the request can no longer be resent. */
  #replayBody: Uint8Array[] | undefined = [];
  #replayBytes = 0;
  #receivedBytes = 0;
  #sentBytes = 0;
  #isRequestComplete = false;
  #isBackendBackpressured = false;
  #isClientBackpressured = false;
  #responseChanges: readonly HttpHeaderChange[] = [];
  #compression: readonly Compress[] | undefined;
  #encoder: GzipEncoder | undefined;
  /** Set if the response must wait for a flush. */
  #gate: AppGate | undefined;
  #gatedResponse: GatedResponse | undefined;
  /** The time of the first attempt. A held request arrives earlier, before its app has moved. */
  #forwardedAtMs = 0;
  /** The response status, or 0 until the response starts. */
  #status = 0;
  #hasConnectTimedOut = false;
  /** The monotonic deadline for the current attempt's response headers, from the Gateway API's timeouts. */
  #responseDeadlineMs = unlimited;
  /** The monotonic deadline for the entire request, from the Gateway API's timeouts. */
  #requestDeadlineMs = unlimited;
  #isFinished = false;
  #releaseCallbacks: RoutingDecision["releaseCallbacks"];

  constructor(client: Client, request: ClientRequest, routes: RouteSource, dependencies: ExchangeDependencies) {
    this.#client = client;
    this.#request = request;
    this.#routes = routes;
    this.#dependencies = dependencies;
    this.#startedMs = dependencies.monotonicMs();
  }

  get bufferedBytes(): number {
    const unwrittenBytes = this.#upstreamRequest?.bufferedBytes ?? this.#tunnel?.unwrittenBytes ?? 0;
    return Math.max(unwrittenBytes, this.#replayBody === undefined ? 0 : this.#replayBytes);
  }

  /** The held Service that is still working on this request. Streams do not count, because they may never end. */
  get drainingService(): string | undefined {
    const { holds, monotonicMs } = this.#dependencies;
    const config = this.#backend?.config;
    if (config === undefined || !holds.isHeld(config) || monotonicMs() - this.#startedMs > maxDrainMs) return undefined;
    return this.#isStream ? undefined : serviceOf(config);
  }

  /** Whether a hold has delayed this request, and its response is expected to end. */
  get isDelayed(): boolean {
    return this.#wasHeld && !this.#isStream;
  }

  get #isStream(): boolean {
    return this.#tunnel !== undefined || headerValue(this.#request.headers, "accept") === "text/event-stream";
  }

  begin(): void {
    const response = this.#routes.responseBeforeRouting(this.#client, this.#request);
    if (response !== undefined) {
      this.#respondLocally(response);
      return;
    }
    const table = this.#routes.tableFor(this.#client, this.#request);
    const decision = routeRequest(this.#client, this.#request, table, this.#dependencies, this.#wasHeld);
    if (!(decision instanceof Promise)) {
      this.#execute(decision);
      return;
    }
    this.#restartTimeout();
    decision.then((decided) => this.#execute(decided)).catch((error: unknown) => this.#internalError(error));
  }

  #execute({ liveRoute, route, response, responseChanges, upstream, releaseCallbacks }: RoutingDecision): void {
    if (this.#isFinished) {
      for (const release of releaseCallbacks ?? []) release();
      return;
    }
    this.#releaseCallbacks = this.#releaseCallbacks?.concat(releaseCallbacks ?? []) ?? releaseCallbacks;
    this.#liveRoute = liveRoute;
    this.#route = route;
    this.#responseChanges = responseChanges;
    if (response !== undefined || upstream === undefined) {
      this.#respondLocally(response ?? errorPage(500));
      return;
    }
    const { backend } = upstream;
    const isFiltered = route?.filters !== undefined || backend.config.filters !== undefined;
    const head =
      isFiltered || upstream.head.target !== this.#request.target ? validatedHead(upstream.head) : upstream.head;
    if (head === undefined) {
      this.#respondLocally(this.#invalidMessageResponse("request"));
      return;
    }
    if (this.#receivedBytes > (route?.maxBodyBytes ?? unlimited)) {
      this.#respondLocally(errorPage(413));
      return;
    }
    if (route?.requestTimeoutMs !== undefined) this.#requestDeadlineMs = this.#startedMs + route.requestTimeoutMs;
    if (this.#dependencies.holds.isHeld(backend.config)) {
      this.#hold(backend);
      return;
    }
    this.#gate = this.#dependencies.gates.gateFor(backend.config, head.method);
    if (this.#gate !== undefined) {
      if (this.#gate.load >= 1) {
        this.#refuse();
        return;
      }
      this.#forwardedAtMs = this.#dependencies.monotonicMs();
    }
    this.#backend = backend;
    this.#affinity = upstream.affinity;
    this.#compression = upstream.compression;
    this.#head = head;
    this.isGrpc =
      backend.config.protocol.startsWith("h2") &&
      headerValue(head.headers, "content-type")?.startsWith("application/grpc") === true;
    if (upstream.mirrors.length > 0)
      this.#mirrors = upstream.mirrors.map((mirrorBackend) => this.#startMirror(mirrorBackend, head));
    this.#attempt();
  }

  /** The request is routed again afterwards, because the new version may have another port or other access rules. */
  #hold({ config }: LiveBackend): void {
    const leave = this.#dependencies.holds.add(config, this.#request, () => {
      this.isHeld = false;
      try {
        this.begin();
      } catch (error) {
        this.#internalError(error);
      }
    });
    if (leave === undefined) {
      this.#refuse();
      return;
    }
    this.isHeld = true;
    this.#wasHeld = true;
    this.#releaseCallbacks = [...(this.#releaseCallbacks ?? []), leave];
    // A request can meet a second hold, which must not extend its wait.
    this.deadlineMs = Math.min(this.#requestDeadlineMs, this.#startedMs + maxHoldMs);
    this.#dependencies.deadlines.watch(this);
  }

  /** Responds to a request that has no room to wait. */
  #refuse(): void {
    // Idle connections of rejected clients would use up the connections that other sites need.
    this.#client.closeAfterResponse?.();
    this.#respondLocally(retryLaterPage);
  }

  #invalidMessageResponse(messageKind: "request" | "response"): LocalResponse {
    this.#dependencies.sharedState.warnRateLimited(
      `responded 500 because a route's settings produced an invalid ${messageKind}; check its rewrites, redirects and headers`,
      {
        route: this.#liveRoute?.key ?? "-",
      },
    );
    return errorPage(500);
  }

  #internalError(error: unknown): void {
    this.#dependencies.sharedState.warnRateLimited("a request failed with an internal error in the ingress proxy", {
      error: String(error),
    });
    if (!this.#isFinished) this.#fail(500);
  }

  #startMirror(backend: LiveBackend, head: UpstreamRequestHead): Mirror {
    const { deadlines, monotonicMs } = this.#dependencies;
    const mirror = new Mirror(backend, { ...head, upgrade: undefined }, deadlines, monotonicMs() + mirrorTimeoutMs);
    for (const part of this.#replayBody ?? []) mirror.data(part, 0, part.length);
    if (this.#isRequestComplete) mirror.finish();
    return mirror;
  }

  // Choosing an endpoint.

  #attempt(): void {
    const endpoint = this.#mayAttempt() ? this.#pickEndpoint() : undefined;
    if (endpoint === undefined) {
      this.#respondLocally(
        this.#endpoint === undefined ? retryLaterPage : errorPage(this.#hasConnectTimedOut ? 504 : 502),
      );
      return;
    }
    this.#endpoint = endpoint;
    // If the previous attempt failed on a reused connection, open a new connection this time.
    const idleConnection = this.#isConnectionReused
      ? undefined
      : endpoint.takePooledConnection(idempotentMethods.has(this.#request.method));
    this.#isConnectionReused = idleConnection !== undefined;
    if (idleConnection !== undefined) {
      this.connected(idleConnection);
      return;
    }
    this.#connecting = endpoint.connect(this);
    this.#restartTimeout();
  }

  /**
   * Schedules a retry under the route's retry policy. Returns false if no retries are left or the request body is no
   * longer buffered.
   */
  #retryByPolicy(): boolean {
    const policy = this.#route?.retryPolicy;
    if (policy === undefined || this.#policyRetryCount >= policy.attempts || this.#replayBody === undefined)
      return false;
    this.#cancelUpstream();
    this.#responseDeadlineMs = unlimited;
    this.#isConnectionReused = false;
    if (this.#backend?.balancer.endpoints.every((endpoint) => this.#failedEndpoints?.has(endpoint)))
      this.#failedEndpoints?.clear();
    const { sharedState, randomFraction } = this.#dependencies;
    const factor = Math.min(maxBackoffFactor, 2 ** this.#policyRetryCount++ * (1 + randomFraction() / 2));
    this.#backoffTimer = sharedState.clock.schedule(policy.backoffMs * factor, () => {
      this.#backoffTimer = undefined;
      this.#attempt();
    });
    this.#restartTimeout();
    return true;
  }

  /** Retries the request after an endpoint has failed, or responds with an error if no retry is allowed. */
  #tryAnotherEndpoint(): void {
    if (this.#route?.retryPolicy === undefined) this.#attempt();
    else if (!this.#retryByPolicy()) this.#respondLocally(errorPage(this.#hasConnectTimedOut ? 504 : 502));
  }

  /**
   * Whether another attempt is allowed. A route has two kinds of retry settings:
   * - `retryPolicy` comes from the Gateway API. If it is set, this method returns true, because `#retryByPolicy`
   *   enforces the policy.
   * - `retries` applies otherwise, and is checked here.
   */
  #mayAttempt(): boolean {
    if (this.#failedEndpoints === undefined || this.#route?.retryPolicy !== undefined) return true;
    const { maxAttempts = defaultMaxAttempts, timeoutMs = unlimited } = this.#route?.retries ?? {};
    const isInTime = this.#dependencies.monotonicMs() - this.#startedMs < timeoutMs;
    return isInTime && this.#failedEndpoints.size < maxAttempts && this.#failedSends < maxFailedSends;
  }

  #pickEndpoint(): Endpoint | undefined {
    return this.#affinity?.pick(this.#failedEndpoints) ?? this.#backend?.balancer.pick("", this.#failedEndpoints);
  }

  connected(connection: EndpointConnection): void {
    this.#connecting = undefined;
    if (this.#head === undefined || this.#isFinished) return;
    if (!this.#isConnectionReused && this.#endpoint !== undefined)
      this.#backend?.balancer.recordSuccess(this.#endpoint);
    const responseTimeoutMs = this.#route?.responseTimeoutMs;
    if (responseTimeoutMs !== undefined)
      this.#responseDeadlineMs = this.#dependencies.monotonicMs() + responseTimeoutMs;
    const upstreamRequest = connection.request(this.#head, this, this.#request.spellings);
    this.#upstreamRequest = upstreamRequest;
    this.#isBackendBackpressured = false;
    for (const part of this.#replayBody ?? [])
      this.#isBackendBackpressured = !upstreamRequest.send(part, 0, part.length);
    // Once the request is sent, the backend may act on it even without responding. A non-idempotent request is
    // therefore resent only for a response status that the retry policy lists. If there are no such statuses, the
    // buffered body is no longer needed.
    if (!idempotentMethods.has(this.#request.method) && !this.#route?.retryPolicy?.codes.length)
      this.#replayBody = undefined;
    this.#restartTimeout();
    if (this.#isRequestComplete) upstreamRequest.finish(undefined);
    else if (!this.#isBackendBackpressured) this.#client.setReadingBody(true);
  }

  connectFailed(_reason: string): void {
    this.#connecting = undefined;
    this.#markEndpointFailed();
    this.#tryAnotherEndpoint();
  }

  #markEndpointFailed(): void {
    const endpoint = this.#endpoint;
    if (endpoint === undefined) return;
    this.#backend?.balancer.recordFailure(endpoint);
    this.#failedEndpoints ??= new Set();
    this.#failedEndpoints.add(endpoint);
  }

  upstreamFailed(_reason: string, mayHaveBeenProcessed: boolean): void {
    this.#upstreamRequest = undefined;
    if (this.#isFinished) return;
    if (this.#hasBackendResponded) {
      this.#fail(502);
      return;
    }
    // A failure on a reused connection does not count against the endpoint, because the connection may just have been
    // stale.
    if (!this.#isConnectionReused) {
      this.#markEndpointFailed();
      this.#failedSends++;
    }
    this.#responseDeadlineMs = unlimited;
    const mayResend = this.#replayBody !== undefined && idempotentMethods.has(this.#request.method);
    if (mayResend && this.#isConnectionReused) this.#attempt();
    else if (mayResend) this.#tryAnotherEndpoint();
    else if (!mayHaveBeenProcessed && this.#client.tryRefuseStream()) this.#finish();
    else this.#respondLocally(errorPage(502));
  }

  // Timeouts.

  get #hasBackendResponded(): boolean {
    return this.#status !== 0 || this.#gatedResponse !== undefined;
  }

  get #waitState(): WaitState {
    if (this.#gatedResponse?.isWaiting) return "flush";
    if (this.#backoffTimer !== undefined) return "backoff";
    if (this.#connecting !== undefined) return "connection";
    if (this.#head === undefined) return "decision";
    if (this.#isClientBackpressured) return "clientRead";
    if (this.#hasBackendResponded || this.isGrpc) return "stream";
    if (this.#isBackendBackpressured) return "backendRead";
    return this.#isRequestComplete ? "responseHead" : "requestBody";
  }

  /** Restarts the timeout for the current wait state. Call this after any progress and whenever the state changes. */
  #restartTimeout(): void {
    if (this.#isFinished) return;
    const { sharedState, deadlines, monotonicMs } = this.#dependencies;
    const timeoutMs = timeoutOf(
      this.#waitState,
      this.#route,
      sharedState.settings,
      this.#wasHeld || this.#backend?.config.dnsName !== undefined,
    );
    this.deadlineMs = Math.min(this.#requestDeadlineMs, this.#responseDeadlineMs, monotonicMs() + timeoutMs);
    deadlines.watch(this);
  }

  onExpired(): void {
    if (this.#isFinished) return;
    if (this.isHeld) {
      this.#respondLocally(retryLaterPage);
      return;
    }
    const isRouteTimeout = this.deadlineMs === this.#requestDeadlineMs || this.deadlineMs === this.#responseDeadlineMs;
    const waitState = this.#waitState;
    const isAttemptTimeout =
      this.deadlineMs === this.#responseDeadlineMs && this.deadlineMs !== this.#requestDeadlineMs;
    if (isAttemptTimeout && idempotentMethods.has(this.#request.method) && this.#retryByPolicy()) return;
    if (waitState !== "connection" || isRouteTimeout) {
      this.#fail(waitState === "requestBody" && !isRouteTimeout ? 408 : 504);
      return;
    }
    this.#connecting?.cancel();
    this.#hasConnectTimedOut = true;
    this.connectFailed("connect timeout");
  }

  // Events from the client.

  requestData(bytes: Uint8Array, from: number, to: number): void {
    if (this.#isFinished) return;
    this.#receivedBytes += to - from;
    if (this.#receivedBytes > (this.#route?.maxBodyBytes ?? unlimited)) {
      this.#fail(413);
      return;
    }
    for (const mirror of this.#mirrors) mirror.data(bytes, from, to);
    const upstreamRequest = this.#upstreamRequest;
    if (this.#replayBody !== undefined) {
      this.#replayBytes += to - from;
      if (this.#replayBytes <= maxReplayBytes || upstreamRequest === undefined)
        this.#replayBody.push(bytes.subarray(from, to));
      else this.#replayBody = undefined;
    }
    if (upstreamRequest !== undefined) {
      this.#isBackendBackpressured = !upstreamRequest.send(bytes, from, to);
      this.#restartTimeout();
    }
    // Keep reading the body while the backend keeps up. If no backend is connected yet, read until the replay buffer is
    // full.
    if (upstreamRequest === undefined ? this.#replayBytes <= maxReplayBytes : !this.#isBackendBackpressured) return;
    this.#client.setReadingBody(false);
    this.#client.bufferGrew();
  }

  requestEnded(): void {
    this.#isRequestComplete = true;
    if (this.#isFinished) return;
    for (const mirror of this.#mirrors) mirror.finish();
    if (this.#upstreamRequest === undefined) return;
    this.#restartTimeout();
    this.#upstreamRequest.finish(undefined);
  }

  upstreamWritable(): void {
    this.#isBackendBackpressured = false;
    this.#restartTimeout();
    if (!this.#isRequestComplete) this.#client.setReadingBody(true);
  }

  clientDisconnected(): void {
    if (this.#isFinished) return;
    this.#cancelUpstream();
    this.#finish();
  }

  /** Responds with `status`, or aborts a response that has already started. */
  #fail(status: number): void {
    this.#cancelUpstream();
    if (this.#status === 0) this.#respondLocally(errorPage(status));
    else this.#abort();
  }

  #cancelUpstream(): void {
    this.#backoffTimer?.cancel();
    this.#backoffTimer = undefined;
    this.#connecting?.cancel();
    this.#connecting = undefined;
    this.#upstreamRequest?.cancel();
    this.#upstreamRequest = undefined;
  }

  // Events from the backend.

  informationalResponse(status: number, headers: Headers): void {
    this.#restartTimeout();
    // Do not forward 100 Continue, because the proxy has already sent its own.
    if (status !== 100) this.#client.sendInformational(status, headers);
  }

  responseStarted(status: number, headers: Headers, length: number, headerCasing?: HeaderCasing): void {
    if (this.#route?.retryPolicy?.codes.includes(status) && this.#retryByPolicy()) return;
    const { answerCounter, nowMs } = this.#dependencies;
    answerCounter.add(this.#backend?.config.key ?? "", this.#request.method, this.#request.target, status, nowMs());
    this.#replayBody = undefined;
    this.#responseDeadlineMs = unlimited;
    if (this.#gate === undefined) this.#startResponse(status, headers, length, headerCasing);
    else this.#gateResponse(this.#gate, status, headers, length, headerCasing);
  }

  #gateResponse(gate: AppGate, status: number, headers: Headers, length: number, headerCasing?: HeaderCasing): void {
    const output: GateOutput = {
      start: () => this.#startResponse(status, headers, length, headerCasing),
      send: (bytes) => this.#sendResponseData(bytes, 0, bytes.length),
      end: (trailers) => this.#endResponse(trailers),
      fail: () => this.#fail(504),
      changed: () => {
        this.#restartTimeout();
        this.#upstreamRequest?.setReadingResponse(!this.#isClientBackpressured && !this.#gatedResponse?.isFull);
      },
    };
    this.#gatedResponse = new GatedResponse(gate, this.#forwardedAtMs, { status, headers, length }, output);
    this.#restartTimeout();
  }

  #startResponse(status: number, backendHeaders: Headers, length: number, headerCasing?: HeaderCasing): void {
    const filteredHeaders = this.#applyResponseChanges(backendHeaders, status);
    const changedHeaders = this.#affinity?.withCookie(filteredHeaders, this.#endpoint) ?? filteredHeaders;
    if (changedHeaders !== backendHeaders && !areValidFields(changedHeaders)) {
      this.#cancelUpstream();
      this.#respondLocally(this.#invalidMessageResponse("response"));
      return;
    }
    this.#status = status;
    this.#restartTimeout();
    // Remove framing headers that a filter may have added. HEAD and 304 responses have no body, so they keep their
    // Content-Length header.
    const headers =
      changedHeaders === backendHeaders || this.#request.method === "HEAD" || status === 304
        ? changedHeaders
        : withoutFramingFields(changedHeaders);
    if (this.#compression !== undefined) {
      const compressed = planCompression(this.#compression, status, headers, length);
      this.#encoder = compressed.encoder;
      this.#client.startResponse(status, compressed.headers, this.#encoder ? chunkedBody : length, headerCasing);
      return;
    }
    // Send gRPC responses without a length. Otherwise the stream would end before the trailers with the gRPC status.
    this.#client.startResponse(status, headers, this.isGrpc && length > 0 ? chunkedBody : length, headerCasing);
  }

  #applyResponseChanges(headers: Headers, status: number): Headers {
    if (this.#responseChanges.length === 0) return headers;
    return this.#responseChanges
      .filter(({ statuses }) => statuses?.includes(status) ?? true)
      .reduce(changeHeaders, headers);
  }

  responseData(bytes: Uint8Array, from: number, to: number): void {
    if (this.#gatedResponse === undefined) this.#sendResponseData(bytes, from, to);
    else if (!this.#isFinished) this.#gatedResponse.data(bytes.subarray(from, to));
  }

  #sendResponseData(bytes: Uint8Array, from: number, to: number): void {
    const encoded = this.#encoder?.encode(bytes.subarray(from, to));
    this.#sentBytes += encoded?.length ?? to - from;
    this.#isClientBackpressured = !(encoded
      ? this.#client.send(encoded, 0, encoded.length)
      : this.#client.send(bytes, from, to));
    this.#restartTimeout();
    if (!this.#isClientBackpressured) return;
    this.#upstreamRequest?.setReadingResponse(false);
    this.#client.bufferGrew();
  }

  clientWritable(): void {
    if (!this.#isClientBackpressured) return;
    this.#isClientBackpressured = false;
    this.#restartTimeout();
    this.#upstreamRequest?.setReadingResponse(true);
  }

  responseEnded(trailers: Headers | undefined): void {
    this.#upstreamRequest = undefined;
    if (this.#isFinished) return;
    if (this.#gatedResponse === undefined) this.#endResponse(trailers);
    else this.#gatedResponse.end(trailers);
  }

  #endResponse(trailers: Headers | undefined): void {
    const end = this.#encoder?.end();
    if (end !== undefined) this.#client.send(end, 0, end.length);
    this.#finish();
    this.#client.finish(trailers);
  }

  switchedProtocols(
    headers: Headers,
    upgrade: string,
    wire: Wire,
    leftoverBytes: Uint8Array,
    headerCasing: HeaderCasing,
  ): void {
    this.#upstreamRequest = undefined;
    this.#status = 101;
    this.#replayBody = undefined;
    this.#requestDeadlineMs = unlimited;
    this.#responseDeadlineMs = unlimited;
    const client = this.#client.switchProtocols(
      withoutFramingFields(this.#applyResponseChanges(headers, 101)),
      upgrade,
      headerCasing,
    );
    if (client === undefined) {
      wire.reset();
      this.#finish();
      return;
    }
    this.#tunnel = wire;
    this.#restartTimeout();
    startTunnel(client, { wire, leftoverBytes }, this);
  }

  onTunnelActivity(isBuffered: boolean): void {
    this.#restartTimeout();
    if (isBuffered) this.#client.bufferGrew();
  }

  onTunnelClosed(): void {
    this.#finish();
  }

  #respondLocally(response: LocalResponse): void {
    const changedHeaders = withoutFramingFields(this.#applyResponseChanges(response.headers, response.status));
    const { status, headers, body } = areValidFields(changedHeaders)
      ? { ...response, headers: changedHeaders }
      : this.#invalidMessageResponse("response");
    this.#status = status;
    const bytes = Buffer.from(body);
    this.#sentBytes = bytes.length;
    this.#finish();
    this.#client.startResponse(status, headers, bytes.length);
    if (this.#request.method !== "HEAD" && bytes.length > 0) this.#client.send(bytes, 0, bytes.length);
    this.#client.finish(undefined);
  }

  /** Aborts a response that has started and cannot be finished. */
  #abort(): void {
    this.#finish();
    this.#client.abort();
  }

  #finish(): void {
    if (this.#isFinished) return;
    this.#isFinished = true;
    this.#replayBody = undefined;
    this.#gatedResponse?.cancel();
    this.#dependencies.deadlines.unwatch(this);
    if (this.#releaseCallbacks !== undefined) for (const release of this.#releaseCallbacks) release();
    if (!this.#isRequestComplete) for (const mirror of this.#mirrors) mirror.stop();
    const { accessLog, requestCounter, requestLog } = this.#dependencies;
    const nowMs = this.#dependencies.monotonicMs();
    const durationMs = nowMs - this.#startedMs;
    const status = this.#status;
    const sentBytes = this.#sentBytes;
    if (accessLog.isEnabled(nowMs))
      accessLog.add(this.#client, this.#request, { status, sentBytes, durationMs, route: this.#liveRoute?.key ?? "-" });
    const route = this.#route;
    const metrics = this.#liveRoute?.metrics;
    if (route === undefined || metrics === undefined) return;
    const wallMs = this.#dependencies.nowMs();
    // The proxy's own redirect says nothing about a path, and a client that leaves during its upload has not waited.
    const isJudged = status === 0 ? this.#isRequestComplete : this.#endpoint !== undefined;
    const outcome: Outcome = isJudged
      ? metrics.paths.judge(this.#client, this.#request, { status, durationMs, nowMs, isAppDown: metrics.isAppDown })
      : { status };
    // Wherry asks for an ACME challenge until its route exists, and a new app is not ready by then.
    const isOwnCheck = this.#endpoint === undefined && this.#request.target.startsWith(challengePath);
    const counts = isOwnCheck
      ? undefined
      : requestCounter.add(route, this.#backend?.config, outcome, durationMs, wallMs);
    if (counts !== undefined && !route.isUnlogged)
      requestLog.add(
        counts,
        route.service ?? counts.name,
        this.#client,
        this.#request,
        { status: outcome.status, sentBytes, durationMs },
        wallMs,
      );
    metrics.receivedBytes += this.#receivedBytes;
    metrics.sentBytes += sentBytes;
    metrics.record(status, durationMs);
    if (outcome.isScan) return;
    // The proxy's own 500 counts too, because it means that the route's login service fails.
    if (status === 500 || (status !== 0 && this.#endpoint !== undefined)) metrics.recordForwarded(status, nowMs);
  }
}
