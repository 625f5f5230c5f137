/** The gRPC client: one connection at a time, with failover between endpoints. See DESIGN.md. */

import type { Timer } from "../../env/clock.ts";
import { nextBackoffMs } from "../../lib/backoff.ts";
import { type Call, type ChannelResources, StreamCall, UnaryCall } from "./client_calls.ts";
import { ClientConnection, type ConnectionOwner } from "./client_connection.ts";
import {
  type ClientReceiver,
  type ClientStream,
  GrpcCallError,
  type GrpcChannel,
  grpcCodes,
  type OpenChannelOptions,
} from "./grpc.ts";
import { ByteBudget } from "./message_reader.ts";
import { connectSocket, type Endpoint, parseEndpoint } from "./sockets.ts";
import { Deadlines } from "./timeouts.ts";

const defaultConnectTimeoutMs = 5000;
const defaultMaxResponseBytes = 256 << 20;
/**
 * All calls share one memory budget for partially received responses. The budget is this value plus `maxResponseBytes`.
 */
const extraResponseBudgetBytes = 256 << 20;
/** The initial and maximum delay before trying again after all endpoints have failed. */
const initialBackoffMs = 50;
const maxBackoffMs = 2000;
/** The maximum number of calls waiting for a connection or a free stream. */
const maxWaitingCalls = 65_536;

/** Creates a channel, which connects on the first call. Throws if an endpoint is invalid. */
export function openChannel(options: OpenChannelOptions): GrpcChannel {
  return new Channel(options);
}

class Channel implements GrpcChannel, ChannelResources, ConnectionOwner {
  readonly options: OpenChannelOptions;
  readonly deadlines: Deadlines;
  readonly budget: ByteBudget;
  readonly maxResponseBytes: number;
  readonly #endpoints: readonly Endpoint[];
  /** The connection for new calls. */
  #connection: ClientConnection | undefined;
  /** All open connections, including those that are draining. */
  readonly #connections = new Set<ClientConnection>();
  #waitingCalls: Call[] = [];
  /** The index of the next endpoint to try. */
  #endpointIndex = 0;
  #cancelConnect: (() => void) | undefined;
  #backoffTimer: Timer | undefined;
  #backoffMs = 0;
  #isClosed = false;

  constructor(options: OpenChannelOptions) {
    this.options = options;
    this.#endpoints = options.endpoints.map(parseEndpoint);
    if (this.#endpoints.length === 0) throw new Error("Cannot open a channel without an endpoint");
    this.deadlines = new Deadlines(options.clock);
    this.maxResponseBytes = options.maxResponseBytes ?? defaultMaxResponseBytes;
    this.budget = new ByteBudget(this.maxResponseBytes + extraResponseBudgetBytes);
  }

  unary(path: string, request: Uint8Array, options?: { readonly timeoutMs?: number }): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      this.start(new UnaryCall(this, path, request, options?.timeoutMs, resolve, reject));
    });
  }

  stream(path: string, receiver: ClientReceiver): ClientStream {
    const call = new StreamCall(this, path, receiver);
    this.start(call);
    return call;
  }

  switchEndpoint(): void {
    if (this.#endpoints.length < 2 || this.#connection === undefined) return;
    this.#connection.http2.closeGracefully("switching to another server");
    this.#connection = undefined;
    this.#endpointIndex++;
    if (this.#waitingCalls.length > 0) this.#connect();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#backoffTimer?.cancel();
    this.#cancelConnect?.();
    this.#failWaiting(unavailable("The channel was closed", undefined));
    for (const connection of [...this.#connections]) connection.end("the client closed the connection");
    this.deadlines.close();
  }

  start(call: Call): void {
    const connection = this.#usableConnection();
    if (this.#isClosed) call.fail(unavailable("The channel is closed", undefined));
    else if (connection?.http2.hasStreamCapacity && this.#waitingCalls.length === 0) call.start(connection);
    else if (this.#waitingCalls.length >= maxWaitingCalls)
      call.fail(new GrpcCallError(grpcCodes.resourceExhausted, "Too many calls are waiting", { sent: false }));
    else {
      this.#waitingCalls.push(call);
      if (connection === undefined) this.#connect();
    }
  }

  /** Returns the connection for new calls. Returns undefined if there is none, or if it no longer accepts streams. */
  #usableConnection(): ClientConnection | undefined {
    if (this.#connection?.http2.acceptsStreams === false) {
      // The server sent GOAWAY, or the stream IDs are exhausted.
      this.#connection.http2.closeGracefully("no more streams");
      this.#connection = undefined;
    }
    return this.#connection;
  }

  // Events from connections

  onCapacityChanged(connection: ClientConnection): void {
    if (this.#connection === connection && this.#waitingCalls.length === 0 && connection.http2.acceptsStreams) return;
    const current = this.#usableConnection();
    if (this.#waitingCalls.length === 0) return;
    if (current === undefined) {
      this.#connect();
      return;
    }
    let dequeuedCount = 0;
    for (const call of this.#waitingCalls) {
      if (!current.http2.hasStreamCapacity || this.#usableConnection() !== current) break;
      dequeuedCount++;
      if (!call.isEnded) call.start(current);
    }
    this.#waitingCalls.splice(0, dequeuedCount);
  }

  onConnectionClosed(connection: ClientConnection): void {
    this.#connections.delete(connection);
    if (this.#connection === connection) this.#connection = undefined;
    if (this.#waitingCalls.length > 0) this.#connect();
  }

  // Connecting

  #connect(): void {
    if (this.#isClosed || this.#backoffTimer !== undefined || this.#cancelConnect !== undefined) return;
    if (this.#backoffMs === 0) this.#tryNextEndpoint(this.#endpoints.length, []);
    else
      this.#backoffTimer = this.options.clock.schedule(this.#backoffMs, () => {
        this.#backoffTimer = undefined;
        this.#tryNextEndpoint(this.#endpoints.length, []);
      });
  }

  /**
   * Tries to connect to the next endpoint, then to the following ones until `attemptsLeft` is used up. `reasons` holds
   * the errors of the earlier attempts.
   */
  #tryNextEndpoint(attemptsLeft: number, reasons: readonly string[]): void {
    const endpoint = this.#endpoints[this.#endpointIndex % this.#endpoints.length];
    if (endpoint === undefined || this.#isClosed) return;
    this.#waitingCalls = this.#waitingCalls.filter((call) => !call.isEnded);
    const { clock, tls, connectTimeoutMs = defaultConnectTimeoutMs } = this.options;
    const onFailure = (reason: string) => {
      this.#cancelConnect = undefined;
      settingsTimer?.cancel();
      this.#endpointIndex++;
      const allReasons = [...reasons, `${endpoint.url}: ${reason}`];
      if (attemptsLeft > 1) {
        this.#tryNextEndpoint(attemptsLeft - 1, allReasons);
        return;
      }
      this.#backoffMs = nextBackoffMs(this.#backoffMs, maxBackoffMs, initialBackoffMs);
      this.options.log.debug("cannot reach a gRPC server", { reasons: allReasons });
      this.#failWaiting(unavailable("Cannot connect", allReasons.join("; ")));
    };
    let settingsTimer: Timer | undefined;
    this.#cancelConnect = connectSocket(
      endpoint,
      tls,
      connectTimeoutMs,
      clock,
      (transport) => {
        const connection = new ClientConnection(this, transport, endpoint, {
          onReady: () => {
            settingsTimer?.cancel();
            this.#cancelConnect = undefined;
            this.#backoffMs = 0;
            this.#connections.add(connection);
            this.#connection = connection;
          },
          onConnectFailed: onFailure,
        });
        this.#cancelConnect = () => {
          settingsTimer?.cancel();
          connection.end("the client closed the connection");
        };
        settingsTimer = clock.schedule(connectTimeoutMs, () =>
          connection.end(`no SETTINGS within ${connectTimeoutMs} ms`),
        );
        transport.pipeTo(connection.http2);
      },
      onFailure,
    );
  }

  #failWaiting(error: GrpcCallError): void {
    const waiting = this.#waitingCalls;
    this.#waitingCalls = [];
    for (const call of waiting) if (!call.isEnded) call.fail(error);
  }
}

function unavailable(description: string, reason: string | undefined): GrpcCallError {
  return new GrpcCallError(grpcCodes.unavailable, reason === undefined ? description : `${description}: ${reason}`, {
    sent: false,
  });
}
