import { Buffer } from "node:buffer";
import type { Clock, Timer } from "../../../../env/clock.ts";
import type { UpstreamEvents, UpstreamRequest, UpstreamRequestHead } from "../interfaces.ts";
import type { Headers } from "../messages/head.ts";
import type { LiveBackend } from "../routing/live_route.ts";
import type { Wire } from "../transport/wire.ts";
import type { ConnectCallbacks, Endpoint, EndpointConnection } from "../upstream/endpoints.ts";

export interface SubrequestResponse {
  readonly status: number;
  readonly headers: Headers;
  readonly body?: Uint8Array;
}

export type SubrequestResult = SubrequestResponse | { readonly failure: string };

const connectTimeoutMs = 5000;
const maxAttempts = 3;
/** The response body is read and discarded so that the connection can be reused, but only up to this size. */
const maxDiscardedBytes = 64 << 10;
/** How long to read and discard a response body before giving up on the connection. */
const discardTimeoutMs = 1000;
const idempotentMethods: ReadonlySet<string> = new Set(["GET", "HEAD", "PUT", "DELETE", "OPTIONS", "TRACE"]);

/**
 * Sends a request without a body, and returns the response's status and headers, or a failure. With `maxBodyBytes`, a
 * response other than 2xx includes its body. Never throws.
 */
export function sendSubrequest(
  backend: LiveBackend,
  head: UpstreamRequestHead,
  clock: Clock,
  timeoutMs: number,
  maxBodyBytes?: number,
): Promise<SubrequestResult> {
  return new Promise((resolve) => new Subrequest(backend, head, clock, resolve).start(timeoutMs, maxBodyBytes));
}

class Subrequest implements UpstreamEvents, ConnectCallbacks {
  readonly #backend: LiveBackend;
  readonly #head: UpstreamRequestHead;
  readonly #clock: Clock;
  readonly #resolve: (result: SubrequestResult) => void;
  readonly #failedEndpoints = new Set<Endpoint>();
  #attempts = 0;
  #endpoint: Endpoint | undefined;
  #isConnectionReused = false;
  #connecting: { cancel(): void } | undefined;
  #connectTimer: Timer | undefined;
  #upstreamRequest: UpstreamRequest | undefined;
  #responseTimer: Timer | undefined;
  #hasResponse = false;
  #bodyBytes = 0;
  #maxBodyBytes: number | undefined;
  /** The response whose body is being collected. */
  #pending: { readonly status: number; readonly headers: Headers; readonly parts: Uint8Array[] } | undefined;

  constructor(
    backend: LiveBackend,
    head: UpstreamRequestHead,
    clock: Clock,
    resolve: (result: SubrequestResult) => void,
  ) {
    this.#backend = backend;
    this.#head = head;
    this.#clock = clock;
    this.#resolve = resolve;
  }

  start(timeoutMs: number, maxBodyBytes: number | undefined): void {
    this.#maxBodyBytes = maxBodyBytes;
    this.#responseTimer = this.#clock.schedule(timeoutMs, () => this.#stop(`no response within ${timeoutMs} ms`));
    this.#attempt("it has no ready endpoint, or its name does not resolve");
  }

  /** Sends the request to the next endpoint. If no attempt or endpoint is left, fails with `lastFailure`. */
  #attempt(lastFailure: string): void {
    const endpoint =
      this.#attempts++ < maxAttempts ? this.#backend.balancer.pick("", this.#failedEndpoints) : undefined;
    if (endpoint === undefined) {
      this.#stop(lastFailure);
      return;
    }
    this.#endpoint = endpoint;
    // If the previous attempt failed on a reused connection, open a new connection this time.
    const idleConnection = this.#isConnectionReused
      ? undefined
      : endpoint.takePooledConnection(idempotentMethods.has(this.#head.method));
    this.#isConnectionReused = idleConnection !== undefined;
    if (idleConnection !== undefined) {
      this.connected(idleConnection);
      return;
    }
    this.#connectTimer = this.#clock.schedule(connectTimeoutMs, () => {
      this.#connecting?.cancel();
      this.connectFailed(`no connection within ${connectTimeoutMs} ms`);
    });
    this.#connecting = endpoint.connect(this);
  }

  connected(connection: EndpointConnection): void {
    this.#connectTimer?.cancel();
    this.#connecting = undefined;
    this.#upstreamRequest = connection.request(this.#head, this);
    this.#upstreamRequest.finish(undefined);
  }

  connectFailed(reason: string): void {
    this.#connectTimer?.cancel();
    this.#connecting = undefined;
    this.#markEndpointFailed();
    this.#attempt(reason);
  }

  upstreamFailed(reason: string): void {
    this.#upstreamRequest = undefined;
    if (this.#hasResponse || !idempotentMethods.has(this.#head.method)) {
      this.#stop(reason);
      return;
    }
    // Do not blame the endpoint if a reused connection fails. The endpoint may simply have closed an idle connection.
    if (!this.#isConnectionReused) this.#markEndpointFailed();
    this.#attempt(reason);
  }

  #markEndpointFailed(): void {
    if (this.#endpoint === undefined) return;
    this.#backend.balancer.recordFailure(this.#endpoint);
    this.#failedEndpoints.add(this.#endpoint);
  }

  responseStarted(status: number, headers: Headers): void {
    this.#hasResponse = true;
    if (this.#maxBodyBytes !== undefined && status >= 300) {
      this.#pending = { status, headers, parts: [] };
      return;
    }
    this.#resolve({ status, headers });
    this.#responseTimer?.cancel();
    this.#responseTimer = this.#clock.schedule(discardTimeoutMs, () => this.#stop("the body is too slow"));
  }

  responseData(bytes: Uint8Array, from: number, to: number): void {
    this.#bodyBytes += to - from;
    this.#pending?.parts.push(Buffer.from(bytes.subarray(from, to)));
    if (this.#bodyBytes > ((this.#pending && this.#maxBodyBytes) ?? maxDiscardedBytes))
      this.#stop("the body is too long");
  }

  responseEnded(): void {
    this.#upstreamRequest = undefined;
    this.#responseTimer?.cancel();
    if (this.#pending === undefined) return;
    const { status, headers, parts } = this.#pending;
    this.#resolve({ status, headers, body: Buffer.concat(parts) });
  }

  switchedProtocols(_headers: Headers, _upgrade: string, wire: Wire): void {
    wire.reset();
    this.#upstreamRequest = undefined;
    this.#stop("it responded with 101");
  }

  informationalResponse(): void {}
  upstreamWritable(): void {}

  /** Cancels all timers and I/O. Resolves the subrequest with `failure`, unless a response has already arrived. */
  #stop(failure: string): void {
    this.#responseTimer?.cancel();
    this.#connectTimer?.cancel();
    this.#connecting?.cancel();
    this.#upstreamRequest?.cancel();
    this.#upstreamRequest = undefined;
    this.#resolve({ failure });
  }
}
