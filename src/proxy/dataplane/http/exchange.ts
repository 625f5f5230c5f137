import { Buffer } from "node:buffer";
import type { HttpHeaderChange } from "../../../ingress/http_state.ts";
import type { AccessLog } from "./access_log.ts";
import { cookieValue, withCookie } from "./affinity.ts";
import type { Deadlines, Expiring } from "./deadlines.ts";
import { type Decision, type DecisionTools, decide } from "./decision.ts";
import type { Endpoint, EndpointConnection, EndpointOutcome } from "./endpoints.ts";
import { changeHeaders } from "./header_change.ts";
import type { LiveBackend, LiveRoute } from "./live_route.ts";
import type { Headers } from "./message_head.ts";
import { Mirror } from "./mirror.ts";
import { errorPage, type OwnAnswer } from "./pages.ts";
import type { Call, CallEvents, CallHead, Client, ClientEvents, ClientRequest } from "./parties.ts";
import type { RouteTable } from "./route_table.ts";
import { joinWires } from "./tunnel.ts";
import type { Wire } from "./wire.ts";

/** What all exchanges share. */
export interface ExchangeTools extends DecisionTools {
  readonly monotonicMs: () => number;
  readonly deadlines: Deadlines;
  readonly accessLog: AccessLog;
}

/** Methods that may be carried out twice (RFC 9110, 9.2.2). */
const idempotent: ReadonlySet<string> = new Set(["GET", "HEAD", "PUT", "DELETE", "OPTIONS", "TRACE"]);
/** Of a request's body, kept so that another endpoint can be asked. */
const keptBytes = 64 << 10;
const maxAttempts = 8;
const defaultConnectMs = 2000;
const never = Number.POSITIVE_INFINITY;

/** A request and its answer: who is asked, who else when one fails, and what goes to and fro. */
export class Exchange implements ClientEvents, CallEvents, EndpointOutcome, Expiring {
  deadlineMs = never;
  readonly #tools: ExchangeTools;
  readonly #client: Client;
  readonly #request: ClientRequest;
  readonly #table: RouteTable<LiveRoute>;
  readonly #startedMs: number;
  #live: LiveRoute | undefined;
  #backend: LiveBackend | undefined;
  #head: CallHead | undefined;
  #endpoint: Endpoint | undefined;
  #tried: Set<Endpoint> | undefined;
  #attempts = 0;
  /** The connection was open before. */
  #isReused = false;
  #connecting: { cancel(): void } | undefined;
  #call: Call | undefined;
  #mirrors: readonly Mirror[] = [];
  /** The request's body from its beginning, for as long as it may be sent anew. */
  #kept: Uint8Array[] | undefined = [];
  #keptBytes = 0;
  #maxBodyBytes = never;
  #receivedBytes = 0;
  #sentBytes = 0;
  #isAsked = false;
  #trailers: Headers | undefined;
  #answerChanges: readonly HttpHeaderChange[] = [];
  /** Of the answer, once it has begun. */
  #status = 0;
  #isTimedOut = false;
  #connectMs = defaultConnectMs;
  #responseMs = never;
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

  begin(): void {
    const decision = decide(this.#client, this.#request, this.#table, this.#tools);
    if (decision instanceof Promise) decision.then((decided) => this.#carryOut(decided));
    else this.#carryOut(decision);
  }

  #carryOut({ live, route, answer, answerChanges, call, releases }: Decision): void {
    if (this.#isOver) {
      for (const release of releases ?? []) release();
      return;
    }
    this.#releases = releases;
    this.#live = live;
    this.#answerChanges = answerChanges;
    if (answer !== undefined || call === undefined) {
      this.#answerOwn(answer ?? errorPage(500));
      return;
    }
    this.#maxBodyBytes = route?.maxBodyBytes ?? never;
    this.#connectMs = route?.connectTimeoutMs ?? defaultConnectMs;
    this.#responseMs = route?.responseTimeoutMs ?? route?.readTimeoutMs ?? never;
    if (route?.requestTimeoutMs !== undefined) this.#endMs = this.#startedMs + route.requestTimeoutMs;
    if (this.#receivedBytes > this.#maxBodyBytes) {
      this.#answerOwn(errorPage(413));
      return;
    }
    this.#backend = call.backend;
    this.#head = call.head;
    if (call.mirrors.length > 0) this.#mirrors = call.mirrors.map((backend) => this.#mirror(backend, call.head));
    this.#attempt();
  }

  #mirror(backend: LiveBackend, head: CallHead): Mirror {
    const mirror = new Mirror(backend, { ...head, upgrade: undefined });
    for (const part of this.#kept ?? []) mirror.data(part, 0, part.length);
    if (this.#isAsked) mirror.finish(this.#trailers);
    return mirror;
  }

  // Who is asked.

  #attempt(): void {
    const endpoint = this.#attempts++ < maxAttempts ? this.#pick() : undefined;
    if (endpoint === undefined) {
      this.#answerOwn(errorPage(this.#tried === undefined ? 503 : this.#isTimedOut ? 504 : 502));
      return;
    }
    this.#endpoint = endpoint;
    // A second attempt at the same endpoint takes a connection of its own.
    const open = this.#isReused ? undefined : endpoint.take(idempotent.has(this.#request.method));
    this.#isReused = open !== undefined;
    if (open !== undefined) {
      this.connected(open);
      return;
    }
    this.#limit(this.#connectMs);
    this.#connecting = endpoint.connect(this);
  }

  #pick(): Endpoint | undefined {
    const { balancer, state } = this.#backend ?? {};
    if (state?.affinityCookie !== undefined && this.#attempts === 1) {
      const shown = cookieValue(this.#request, state.affinityCookie.name);
      const same = balancer?.endpoints.find(({ token }) => token === shown);
      if (same !== undefined) return same;
    }
    return balancer?.pick("", this.#tried);
  }

  connected(connection: EndpointConnection): void {
    this.#connecting = undefined;
    if (this.#head === undefined || this.#isOver) return;
    if (!this.#isReused && this.#endpoint !== undefined) this.#backend?.balancer.succeeded(this.#endpoint);
    this.#limit(this.#responseMs);
    const call = connection.ask(this.#head, this);
    this.#call = call;
    let takesMore = true;
    for (const part of this.#kept ?? []) takesMore = call.send(part, 0, part.length);
    if (this.#isAsked) call.finish(this.#trailers);
    else if (takesMore) this.#client.readBody(true);
  }

  refused(_reason: string): void {
    this.#connecting = undefined;
    this.#passOver();
    this.#attempt();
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
    const mayRepeat = this.#kept !== undefined && (!wasSeen || idempotent.has(this.#request.method));
    // One that was open before may just have been closed for its age: its endpoint is asked again.
    if (!this.#isReused) this.#passOver();
    if (mayRepeat) this.#attempt();
    else this.#answerOwn(errorPage(502));
  }

  // Time.

  #limit(stepMs: number): void {
    if (stepMs === never && this.#endMs === never) {
      if (this.deadlineMs !== never) this.#tools.deadlines.forget(this);
      this.deadlineMs = never;
      return;
    }
    this.deadlineMs = Math.min(this.#endMs, this.#tools.monotonicMs() + stepMs);
    this.#tools.deadlines.watch(this);
  }

  expired(): void {
    if (this.#isOver) return;
    this.deadlineMs = never;
    if (this.#connecting !== undefined && this.#tools.monotonicMs() < this.#endMs) {
      this.#connecting.cancel();
      this.#isTimedOut = true;
      this.refused("no answer in time");
      return;
    }
    this.#letGo();
    if (this.#status === 0) this.#answerOwn(errorPage(504));
    else this.#cut();
  }

  // What the client sends.

  requestData(bytes: Uint8Array, from: number, to: number): void {
    if (this.#isOver) return;
    this.#receivedBytes += to - from;
    if (this.#receivedBytes > this.#maxBodyBytes) {
      this.#tooLarge();
      return;
    }
    for (const mirror of this.#mirrors) mirror.data(bytes, from, to);
    const call = this.#call;
    if (this.#kept !== undefined) {
      this.#keptBytes += to - from;
      if (this.#keptBytes <= keptBytes || call === undefined) this.#kept.push(bytes.subarray(from, to));
      else this.#kept = undefined;
    }
    if (call === undefined ? this.#keptBytes > keptBytes : !call.send(bytes, from, to)) this.#client.readBody(false);
  }

  #tooLarge(): void {
    this.#letGo();
    if (this.#status === 0) this.#answerOwn(errorPage(413));
    else this.#cut();
  }

  requestEnded(trailers: Headers | undefined): void {
    this.#isAsked = true;
    this.#trailers = trailers;
    if (this.#isOver) return;
    for (const mirror of this.#mirrors) mirror.finish(trailers);
    this.#call?.finish(trailers);
  }

  callWritable(): void {
    if (!this.#isAsked) this.#client.readBody(true);
  }

  clientGone(): void {
    if (this.#isOver) return;
    this.#letGo();
    this.#finish();
  }

  #letGo(): void {
    this.#connecting?.cancel();
    this.#connecting = undefined;
    this.#call?.cancel();
    this.#call = undefined;
  }

  // What comes back.

  informed(status: number, headers: Headers): void {
    // The client was told to go on by ourselves.
    if (status !== 100) this.#client.inform(status, headers);
  }

  answered(status: number, headers: Headers, length: number): void {
    this.#status = status;
    this.#kept = undefined;
    if (this.deadlineMs !== never) this.#limit(never);
    const cookie = this.#backend?.state.affinityCookie;
    this.#client.answer(
      status,
      cookie === undefined ? this.#changed(headers) : this.#withCookie(headers, cookie),
      length,
    );
  }

  #changed(headers: Headers): Headers {
    return this.#answerChanges.length === 0 ? headers : this.#answerChanges.reduce(changeHeaders, headers);
  }

  #withCookie(headers: Headers, cookie: Parameters<typeof withCookie>[1]): Headers {
    const changed = this.#changed(headers);
    const endpoint = this.#endpoint;
    if (endpoint === undefined || cookieValue(this.#request, cookie.name) === endpoint.token) return changed;
    return withCookie(changed, cookie, endpoint, this.#client.entrance.isSecure);
  }

  answerData(bytes: Uint8Array, from: number, to: number): void {
    this.#sentBytes += to - from;
    if (!this.#client.send(bytes, from, to)) this.#call?.readAnswer(false);
  }

  clientWritable(): void {
    this.#call?.readAnswer(true);
  }

  answerEnded(trailers: Headers | undefined): void {
    this.#call = undefined;
    if (this.#isOver) return;
    this.#finish();
    this.#client.finish(trailers);
  }

  leftHttp(headers: Headers, upgrade: string, wire: Wire, rest: Uint8Array): void {
    this.#call = undefined;
    this.#status = 101;
    this.#endMs = never;
    this.#limit(never);
    const clientWire = this.#client.leaveHttp(this.#changed(headers), upgrade);
    if (clientWire === undefined) {
      wire.reset();
      this.#finish();
      return;
    }
    joinWires(clientWire, wire, rest, () => {
      this.#finish();
      this.#client.wireEnded();
    });
  }

  #answerOwn({ status, headers, body }: OwnAnswer): void {
    this.#status = status;
    const bytes = Buffer.from(body);
    this.#sentBytes = bytes.length;
    this.#finish();
    this.#client.answer(status, this.#changed(headers), bytes.length);
    if (this.#request.method !== "HEAD" && bytes.length > 0) this.#client.send(bytes, 0, bytes.length);
    this.#client.finish(undefined);
  }

  /** The answer has begun, and cannot be finished. */
  #cut(): void {
    this.#finish();
    this.#client.cut();
  }

  #finish(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    if (this.deadlineMs !== never) this.#tools.deadlines.forget(this);
    if (this.#releases !== undefined) for (const release of this.#releases) release();
    if (!this.#isAsked) for (const mirror of this.#mirrors) mirror.stop();
    const { accessLog } = this.#tools;
    const nowMs = this.#tools.monotonicMs();
    const durationMs = nowMs - this.#startedMs;
    const [status, sentBytes] = [this.#status, this.#sentBytes];
    if (accessLog.isOn(nowMs))
      accessLog.add(this.#client, this.#request, { status, sentBytes, durationMs, route: this.#live?.key ?? "-" });
    const figures = this.#live?.figures;
    if (figures === undefined) return;
    figures.receivedBytes += this.#receivedBytes;
    figures.sentBytes += sentBytes;
    figures.count(status, durationMs);
  }
}
