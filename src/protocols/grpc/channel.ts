/** The gRPC client: one connection at a time, with failover between endpoints. See DESIGN.md. */

import { Buffer } from "node:buffer";
import type { Timer } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { nextBackoffMs } from "../../lib/backoff.ts";
import {
  type HeaderList,
  Http2Connection,
  type Http2ConnectionOwner,
  type Http2Stream,
  type StreamOwner,
} from "../http2/connection.ts";
import { errorCode } from "../http2/frames.ts";
import { encodeHeaders } from "../http2/hpack.ts";
import { afterTick } from "../http2/socket_duplex.ts";
import {
  type ClientReceiver,
  type ClientStream,
  GrpcCallError,
  type GrpcChannel,
  type GrpcCode,
  GrpcError,
  grpcCodes,
  type OpenChannelOptions,
} from "./grpc.ts";
import { ByteBudget, isOneMessage, MessageReader, prefixBytes } from "./message_reader.ts";
import { connectSocket, type Endpoint, parseEndpoint } from "./sockets.ts";
import { codeOfHttpStatus, codeOfReset, contentType, grpcCode } from "./status.ts";
import { decodeMessage } from "./status_message.ts";
import { type CallWithDeadline, Deadlines, formatTimeout } from "./timeouts.ts";

const defaultConnectTimeoutMs = 5000;
const defaultKeepAliveMs = 10_000;
const defaultMaxResponseBytes = 256 << 20;
/** The memory budget that all calls share for partially received responses. `maxResponseBytes` is added to it. */
const partialResponseBytes = 256 << 20;
/** If a response declares at most this size, its whole buffer is allocated up front. */
const maxPreallocatedBytes = 16 << 20;
const streamWindowBytes = 4 << 20;
const connectionWindowBytes = 16 << 20;
/** The initial and maximum delay before trying again after all endpoints have failed. */
const initialBackoffMs = 50;
const maxBackoffMs = 2000;
/** The maximum number of calls waiting for a connection or a free stream. */
const maxWaitingCalls = 65_536;
/** The maximum number of encoded request header blocks to cache per connection. */
const maxCachedHeaderBlocks = 256;

/** Creates a channel, which connects on the first call. Throws if an endpoint is invalid. */
export function openChannel(options: OpenChannelOptions): GrpcChannel {
  return new Channel(options);
}

/** A call waiting to be sent. The channel either starts it on a connection or fails it. */
interface Call {
  readonly isEnded: boolean;
  begin(connection: ClientConnection): void;
  fail(error: GrpcCallError): void;
}

class Channel implements GrpcChannel {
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
  #stopAttempt: (() => void) | undefined;
  #timer: Timer | undefined;
  #backoffMs = 0;
  #isClosed = false;

  constructor(options: OpenChannelOptions) {
    this.options = options;
    this.#endpoints = options.endpoints.map(parseEndpoint);
    if (this.#endpoints.length === 0) throw new Error("Cannot open a channel without an endpoint");
    this.deadlines = new Deadlines(options.clock);
    this.maxResponseBytes = options.maxResponseBytes ?? defaultMaxResponseBytes;
    this.budget = new ByteBudget(this.maxResponseBytes + partialResponseBytes);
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
    this.#timer?.cancel();
    this.#stopAttempt?.();
    this.#failWaiting(unavailable("The channel was closed", undefined));
    for (const connection of [...this.#connections]) connection.end("the client closed the connection");
    this.deadlines.close();
  }

  start(call: Call): void {
    const connection = this.#usableConnection();
    if (this.#isClosed) call.fail(unavailable("The channel is closed", undefined));
    else if (connection?.http2.hasStreamCapacity && this.#waitingCalls.length === 0) call.begin(connection);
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

  /** Called when a connection may have free streams, or has stopped accepting streams. */
  changed(connection: ClientConnection): void {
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
      if (!call.isEnded) call.begin(current);
    }
    this.#waitingCalls.splice(0, dequeuedCount);
  }

  ended(connection: ClientConnection): void {
    this.#connections.delete(connection);
    if (this.#connection === connection) this.#connection = undefined;
    if (this.#waitingCalls.length > 0) this.#connect();
  }

  // Connecting

  #connect(): void {
    if (this.#isClosed || this.#timer !== undefined || this.#stopAttempt !== undefined) return;
    if (this.#backoffMs === 0) this.#attempt(this.#endpoints.length, []);
    else
      this.#timer = this.options.clock.schedule(this.#backoffMs, () => {
        this.#timer = undefined;
        this.#attempt(this.#endpoints.length, []);
      });
  }

  /**
   * Tries to connect to the next endpoint, then to the following ones until `attemptsLeft` is used up. `reasons` holds
   * the errors of the earlier attempts.
   */
  #attempt(attemptsLeft: number, reasons: readonly string[]): void {
    const endpoint = this.#endpoints[this.#endpointIndex % this.#endpoints.length];
    if (endpoint === undefined || this.#isClosed) return;
    this.#waitingCalls = this.#waitingCalls.filter((call) => !call.isEnded);
    const { clock, tls, connectTimeoutMs = defaultConnectTimeoutMs } = this.options;
    const onFailure = (reason: string) => {
      this.#stopAttempt = undefined;
      settingsTimer?.cancel();
      this.#endpointIndex++;
      const allReasons = [...reasons, `${endpoint.url}: ${reason}`];
      if (attemptsLeft > 1) {
        this.#attempt(attemptsLeft - 1, allReasons);
        return;
      }
      this.#backoffMs = nextBackoffMs(this.#backoffMs, maxBackoffMs, initialBackoffMs);
      this.options.log.debug("cannot reach a gRPC server", { reasons: allReasons });
      this.#failWaiting(unavailable("Cannot connect", allReasons.join("; ")));
    };
    let settingsTimer: Timer | undefined;
    this.#stopAttempt = connectSocket(
      endpoint,
      tls,
      connectTimeoutMs,
      clock,
      (transport) => {
        const connection = new ClientConnection(this, transport, endpoint, {
          onReady: () => {
            settingsTimer?.cancel();
            this.#stopAttempt = undefined;
            this.#backoffMs = 0;
            this.#connections.add(connection);
            this.#connection = connection;
          },
          onConnectFailed: onFailure,
        });
        this.#stopAttempt = () => {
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

/** An HTTP/2 connection to one endpoint, with the header caches and keepalive timer that its calls share. */
class ClientConnection implements Http2ConnectionOwner {
  readonly http2: Http2Connection;
  readonly channel: Channel;
  /** The last valid response headers. A repeated list is recognized by object identity and is not validated again. */
  lastValidHeaders: HeaderList | undefined;
  /** The last trailers with status OK, cached for the same reason. */
  lastOkTrailers: HeaderList | undefined;
  readonly #endpoint: Endpoint;
  /**
   * `onReady` is called when the server's first SETTINGS frame arrives. `onConnectFailed` is called if the connection
   * closes before that.
   */
  readonly #callbacks: { onReady(): void; onConnectFailed(reason: string): void };
  readonly #headerBlocks = new Map<string, Uint8Array>();
  #hasReceivedSettings = false;
  #keepAliveTimer: Timer | undefined;
  #silentTicks = 0;

  constructor(
    channel: Channel,
    transport: ConstructorParameters<typeof Http2Connection>[0],
    endpoint: Endpoint,
    callbacks: { onReady(): void; onConnectFailed(reason: string): void },
  ) {
    this.channel = channel;
    this.#endpoint = endpoint;
    this.#callbacks = callbacks;
    const { clock } = channel.options;
    this.http2 = new Http2Connection(
      transport,
      {
        role: "client",
        defer: afterTick,
        monotonicMs: () => clock.monotonicMs(),
        streamWindowBytes,
        connectionWindowBytes,
      },
      this,
    );
  }

  end(reason: string): void {
    this.http2.end(errorCode.noError, reason);
  }

  opened(): StreamOwner {
    throw new Error("A server opened a stream");
  }

  changed(): void {
    if (!this.#hasReceivedSettings) {
      if (!this.http2.hasPeerSettings) return;
      this.#hasReceivedSettings = true;
      this.#callbacks.onReady();
    }
    this.channel.changed(this);
  }

  ended(reason: string, isFault: boolean): void {
    this.#keepAliveTimer?.cancel();
    if (isFault)
      this.channel.options.log.warn("closed a gRPC connection after an error", {
        endpoint: this.#endpoint.url,
        reason,
      });
    if (this.#hasReceivedSettings) this.channel.ended(this);
    else this.#callbacks.onConnectFailed(reason);
  }

  /** Returns a request's encoded header block, from a cache if possible. */
  headerBlock(
    path: string,
    timeoutMs: number | undefined,
    extraHeaders?: Readonly<Record<string, string>>,
  ): Uint8Array {
    const key = `${path} ${extraHeaders === undefined ? (timeoutMs ?? "") : "more"}`;
    const cached = this.#headerBlocks.get(key);
    if (cached !== undefined) return cached;
    const { isSecure, authority } = this.#endpoint;
    const headers: [string, string][] = [
      [":method", "POST"],
      [":scheme", isSecure ? "https" : "http"],
      [":path", path],
      [":authority", authority],
      ["te", "trailers"],
      ["content-type", contentType],
      ["user-agent", "wherry"],
    ];
    if (timeoutMs !== undefined) headers.push(["grpc-timeout", formatTimeout(timeoutMs)]);
    if (extraHeaders !== undefined) headers.push(...Object.entries(extraHeaders));
    const block = encodeHeaders(headers);
    if (this.#headerBlocks.size >= maxCachedHeaderBlocks) this.#headerBlocks.clear();
    this.#headerBlocks.set(key, block);
    return block;
  }

  /** Starts the keepalive timer, which pings a silent server while calls are open. */
  startKeepAlive(): void {
    if (this.#keepAliveTimer !== undefined) return;
    this.http2.takeActivityFlag();
    this.#silentTicks = 0;
    this.#tick();
  }

  /**
   * Schedules the next keepalive check. Silence is measured in timer ticks rather than elapsed time, so that a stall of
   * this process is not mistaken for server silence.
   */
  #tick(): void {
    const { clock, keepAliveMs = defaultKeepAliveMs, keepAliveTimeoutMs = defaultKeepAliveMs } = this.channel.options;
    const tickMs = Math.min(keepAliveMs, keepAliveTimeoutMs);
    const pingAfterTicks = Math.ceil(keepAliveMs / tickMs);
    const closeAfterTicks = pingAfterTicks + Math.ceil(keepAliveTimeoutMs / tickMs);
    this.#keepAliveTimer = clock.schedule(tickMs, () => {
      this.#keepAliveTimer = undefined;
      if (this.http2.isClosed || this.http2.streamCount === 0) return;
      this.#silentTicks = this.http2.takeActivityFlag() ? 0 : this.#silentTicks + 1;
      if (this.#silentTicks >= closeAfterTicks) {
        this.end(`silent for ${keepAliveMs + keepAliveTimeoutMs} ms`);
        return;
      }
      if (this.#silentTicks === pingAfterTicks) this.http2.ping();
      this.#tick();
    });
  }
}

/** The base class of calls. It parses the response on a stream. */
abstract class ResponseReader implements Call, StreamOwner {
  isEnded = false;
  protected readonly channel: Channel;
  protected readonly path: string;
  protected connection: ClientConnection | undefined;
  protected stream: Http2Stream | undefined;
  #hasHeaders = false;
  #reader: MessageReader | undefined;

  constructor(channel: Channel, path: string) {
    this.channel = channel;
    this.path = path;
  }

  abstract begin(connection: ClientConnection): void;
  protected abstract message(message: Uint8Array): void;
  /** Called once when the call ends, after `settle`. */
  protected abstract onEnd(error: GrpcError | undefined): void;

  headers(headers: HeaderList, isEnd: boolean): void {
    if (this.isEnded || this.connection === undefined) return;
    if (isEnd) {
      if (headers === this.connection.lastOkTrailers) this.#finish(undefined);
      else this.#trailers(headers);
    } else if (this.#hasHeaders) this.#failMalformed("it has duplicate headers");
    else if (headers === this.connection.lastValidHeaders) this.#hasHeaders = true;
    else this.#firstHeaders(headers);
  }

  data(bytes: Uint8Array, from: number, to: number, isEnd: boolean): void {
    if (this.isEnded) return;
    if (!this.#hasHeaders) {
      this.#failMalformed("it has no headers");
      return;
    }
    const { maxResponseBytes, budget } = this.channel;
    try {
      if (
        (this.#reader === undefined || !this.#reader.hasPartialMessage) &&
        isOneMessage(bytes, from, to) &&
        to - from - prefixBytes <= maxResponseBytes
      )
        this.message(bytes.subarray(from + prefixBytes, to));
      else if (to > from) {
        this.#reader ??= new MessageReader(maxResponseBytes, budget, maxPreallocatedBytes);
        this.#reader.read(bytes, from, to, (message) => {
          this.message(message);
          return !this.isEnded;
        });
      }
    } catch (error) {
      this.abandon(
        error instanceof GrpcError
          ? error
          : new GrpcError(grpcCodes.internal, "Cannot process a message", { cause: error }),
      );
      return;
    }
    if (isEnd && !this.isEnded) this.#failMalformed("it ends without a status");
  }

  closed(code: number, reason: string, mayBeProcessed: boolean): void {
    if (this.isEnded) return;
    const isLost = this.connection?.http2.isClosed === true || !mayBeProcessed;
    this.#end(new GrpcCallError(isLost ? grpcCodes.unavailable : codeOfReset(code), reason, { sent: mayBeProcessed }));
  }

  writable(): void {}

  fail(error: GrpcCallError): void {
    if (!this.isEnded) this.#end(error);
  }

  /** Fails the call and cancels its stream on the server. */
  protected abandon(error: GrpcError): void {
    if (this.isEnded) return;
    const { connection, stream } = this;
    const { code, message } = error;
    this.#end(new GrpcCallError(code, message, { sent: stream !== undefined, cause: error.cause }));
    if (connection !== undefined && stream !== undefined) connection.http2.reset(stream, errorCode.cancel);
  }

  /** Marks the call as finished and releases its resources. */
  protected settle(): void {
    this.isEnded = true;
    this.#reader?.drop();
  }

  #end(error: GrpcError | undefined): void {
    this.settle();
    try {
      this.onEnd(error);
    } catch (thrown) {
      const { log } = this.channel.options;
      log.error("unexpected error while finishing a gRPC call", { path: this.path, error: describeError(thrown) });
    }
  }

  /** Finishes the call when the server ends the stream. If the client is still sending, the stream is reset. */
  #finish(error: GrpcError | undefined): void {
    if (error === undefined && this.#reader?.hasPartialMessage === true) {
      this.#failMalformed("it ends in the middle of a message");
      return;
    }
    const { connection, stream } = this;
    this.#end(error);
    if (connection !== undefined && stream !== undefined && !stream.localEnded)
      connection.http2.reset(stream, errorCode.noError);
  }

  #failMalformed(description: string): void {
    this.abandon(
      new GrpcError(grpcCodes.internal, `The server's response to ${this.path} is malformed: ${description}`),
    );
  }

  #firstHeaders(headers: HeaderList): void {
    const status = headerValue(headers, ":status");
    if (status?.startsWith("1")) return;
    const type = headerValue(headers, "content-type");
    if (status !== "200" || !type?.startsWith(contentType)) {
      this.abandon(notGrpcError(this.path, status, type));
      return;
    }
    if (this.connection !== undefined) this.connection.lastValidHeaders = headers;
    this.#hasHeaders = true;
  }

  #trailers(headers: HeaderList): void {
    const status = headerValue(headers, "grpc-status");
    if (status === undefined) {
      this.#finish(notGrpcError(this.path, headerValue(headers, ":status"), headerValue(headers, "content-type")));
      return;
    }
    if (status === "0") {
      if (this.connection !== undefined) this.connection.lastOkTrailers = headers;
      this.#finish(undefined);
      return;
    }
    const code: GrpcCode = grpcCode(status);
    const message = Buffer.from(decodeMessage(headerValue(headers, "grpc-message") ?? "")).toString();
    this.#finish(new GrpcCallError(code, message, { sent: true }));
  }
}

function headerValue(headers: HeaderList, name: string): string | undefined {
  for (let at = 0; at < headers.length; at += 2) if (headers[at] === name) return headers[at + 1];
  return undefined;
}

function notGrpcError(path: string, status = "none", type = "none"): GrpcError {
  return new GrpcCallError(
    codeOfHttpStatus(status),
    `The server's response to ${path} is not gRPC: HTTP status ${status}, content type ${type}`,
    { sent: true },
  );
}

class UnaryCall extends ResponseReader implements CallWithDeadline {
  readonly deadlineMs: number;
  readonly #request: Uint8Array;
  readonly #timeoutMs: number | undefined;
  readonly #resolve: (response: Uint8Array) => void;
  readonly #reject: (error: GrpcError) => void;
  #response: Uint8Array | undefined;

  constructor(
    channel: Channel,
    path: string,
    request: Uint8Array,
    timeoutMs: number | undefined,
    resolve: (response: Uint8Array) => void,
    reject: (error: GrpcError) => void,
  ) {
    super(channel, path);
    this.#request = request;
    this.#timeoutMs = timeoutMs;
    this.#resolve = resolve;
    this.#reject = reject;
    this.deadlineMs = timeoutMs === undefined ? 0 : channel.options.clock.monotonicMs() + timeoutMs;
    if (timeoutMs !== undefined) channel.deadlines.watch(this);
  }

  override begin(connection: ClientConnection): void {
    this.connection = connection;
    this.stream = connection.http2.request(this, connection.headerBlock(this.path, this.#timeoutMs), this.#request);
    connection.startKeepAlive();
  }

  expired(): void {
    this.abandon(new GrpcError(grpcCodes.deadlineExceeded, `No response to ${this.path} within ${this.#timeoutMs} ms`));
  }

  protected override message(message: Uint8Array): void {
    if (this.#response !== undefined) throw new GrpcError(grpcCodes.internal, "The response has more than one message");
    this.#response = message;
  }

  protected override settle(): void {
    super.settle();
    if (this.#timeoutMs !== undefined) this.channel.deadlines.unwatch(this);
  }

  protected override onEnd(error: GrpcError | undefined): void {
    if (error !== undefined) this.#reject(error);
    else if (this.#response !== undefined) this.#resolve(this.#response);
    else this.#reject(new GrpcCallError(grpcCodes.internal, `The response to ${this.path} is empty`, { sent: true }));
  }
}

class StreamCall extends ResponseReader implements ClientStream {
  readonly #receiver: ClientReceiver;
  /** Messages queued before there was a connection. */
  #queuedMessages: Uint8Array[] = [];
  #isHalfClosed = false;

  constructor(channel: Channel, path: string, receiver: ClientReceiver) {
    super(channel, path);
    this.#receiver = receiver;
  }

  override begin(connection: ClientConnection): void {
    this.connection = connection;
    this.stream = connection.http2.open(
      this,
      connection.headerBlock(this.path, undefined, this.channel.options.streamHeaders),
    );
    connection.startKeepAlive();
    for (const message of this.#queuedMessages) connection.http2.sendMessage(this.stream, message);
    this.#queuedMessages = [];
    if (this.#isHalfClosed) connection.http2.finish(this.stream, "end");
  }

  send(message: Uint8Array): void {
    if (this.isEnded || this.#isHalfClosed) return;
    if (this.stream === undefined) this.#queuedMessages.push(message);
    else this.connection?.http2.sendMessage(this.stream, message);
  }

  halfClose(): void {
    if (this.isEnded || this.#isHalfClosed) return;
    this.#isHalfClosed = true;
    if (this.stream !== undefined) this.connection?.http2.finish(this.stream, "end");
  }

  cancel(): void {
    this.abandon(new GrpcError(grpcCodes.cancelled, "The call was cancelled"));
  }

  protected override message(message: Uint8Array): void {
    this.#receiver.message(message);
  }

  protected override onEnd(error: GrpcError | undefined): void {
    this.#receiver.ended(error);
  }
}
