/** The gRPC server. See DESIGN.md. */

import type { Timer } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import {
  type ByteDuplex,
  discardingOwner,
  type HeaderList,
  Http2Connection,
  type Http2ConnectionOwner,
  type Http2Stream,
  highWaterBytes,
  oversizedHeaders,
  type StreamOwner,
} from "../http2/connection.ts";
import { errorCode } from "../http2/frames.ts";
import { readRequestHead } from "../http2/request_head.ts";
import { afterTick, type ByteReceiver } from "../http2/socket_duplex.ts";
import {
  GrpcError,
  type GrpcMethods,
  type GrpcServer,
  type GrpcServerTls,
  grpcCodes,
  type ServeGrpcOptions,
  type ServerStream,
  type StreamMethod,
  type StreamReceiver,
  type UnaryCall,
  type UnaryMethod,
} from "./grpc.ts";
import { ByteBudget, isOneMessage, MessageReader, prefixBytes } from "./message_reader.ts";
import { Listener } from "./sockets.ts";
import {
  contentType,
  errorTrailers,
  httpErrorResponse,
  okTrailers,
  responseHeaders,
  trailersOnlyResponse,
} from "./status.ts";
import { type CallWithDeadline, Deadlines, parseTimeout } from "./timeouts.ts";

/**
 * The default limit on the size of a request. For comparison, etcd's server allows 1.5 MiB and its client allows 2 MiB.
 */
const defaultMaxRequestBytes = 2 << 20;
/** The memory budget that all clients share for partially received requests. */
const partialRequestBudgetBytes = 128 << 20;
/** The interval between keepalive checks. A silent connection is pinged after three ticks and closed after five. */
const tickMs = 10_000;
const pingAfterTicks = 3;
const deadAfterTicks = 5;
const defaultGraceMs = 1000;

/** Starts a gRPC server, which runs until `close` is called. Throws if it cannot listen. */
export async function serveGrpc(options: ServeGrpcOptions): Promise<GrpcServer> {
  const server = new Server(options);
  await server.listen();
  return server;
}

/** The state that all calls of a server share. */
interface ServerState {
  readonly options: ServeGrpcOptions;
  readonly methods: GrpcMethods;
  readonly services: ReadonlySet<string>;
  readonly maxRequestBytes: number;
  readonly budget: ByteBudget;
  readonly deadlines: Deadlines;
}

class Server implements GrpcServer {
  readonly #shared: ServerState;
  readonly #listener: Listener;
  readonly #connections = new Set<ServerConnection>();
  #port = 0;
  #ticker: Timer | undefined;
  #closed: Promise<void> | undefined;

  constructor(options: ServeGrpcOptions) {
    const { methods, clock, log, listen, tls, http1 } = options;
    this.#shared = {
      options,
      methods,
      services: new Set([...methods.keys()].map((path) => path.split("/")[1] ?? "")),
      maxRequestBytes: options.maxRequestBytes ?? defaultMaxRequestBytes,
      budget: new ByteBudget(partialRequestBudgetBytes),
      deadlines: new Deadlines(clock),
    };
    this.#listener = new Listener({ listen, tls, http1, log, clock, accept: (bytes) => this.#accept(bytes) });
  }

  async listen(): Promise<void> {
    this.#port = await this.#listener.listen();
    this.#tick();
  }

  get port(): number {
    return this.#port;
  }

  setTls(tls: GrpcServerTls): void {
    this.#listener.setTls(tls);
  }

  close(graceMs = defaultGraceMs): Promise<void> {
    this.#closed ??= this.#close(graceMs);
    return this.#closed;
  }

  async #close(graceMs: number): Promise<void> {
    const { clock } = this.#shared.options;
    this.#ticker?.cancel();
    this.#listener.stop();
    for (const connection of [...this.#connections]) connection.shutDownGracefully();
    const graceTimer = clock.schedule(graceMs, () => {
      for (const connection of [...this.#connections])
        connection.http2.end(errorCode.noError, "the server is shutting down");
      this.#listener.destroyAll();
    });
    await this.#listener.allClosed();
    graceTimer.cancel();
    this.#shared.deadlines.close();
  }

  #accept(bytes: ByteDuplex): ByteReceiver {
    const connection = new ServerConnection(bytes, this.#shared, () => this.#connections.delete(connection));
    this.#connections.add(connection);
    return connection.http2;
  }

  #tick(): void {
    this.#ticker = this.#shared.options.clock.schedule(tickMs, () => {
      for (const connection of [...this.#connections]) connection.tick();
      this.#tick();
    });
  }
}

/** A request's parsed headers. */
interface RequestHead {
  readonly path: string;
  readonly method: UnaryMethod | StreamMethod | undefined;
  readonly timeoutMs: number | undefined;
  readonly headers: HeaderList;
  /**
   * The error response to send if `method` is undefined. If there is neither a method nor an error response, the stream
   * is reset.
   */
  readonly errorResponse: Uint8Array | undefined;
  /**
   * True if the request is not gRPC. The stream is reset with HTTP_1_1_REQUIRED, so that the client retries over
   * HTTP/1.1 (RFC 9113, section 7).
   */
  readonly isForHttp1?: boolean;
}

const malformedHead: RequestHead = {
  path: "",
  method: undefined,
  timeoutMs: undefined,
  headers: [],
  errorResponse: undefined,
};

class ServerConnection implements Http2ConnectionOwner {
  readonly http2: Http2Connection;
  readonly shared: ServerState;
  readonly calls = new Set<StreamCall>();
  readonly #onEnded: () => void;
  #lastHeaders: HeaderList | undefined;
  #lastHead: RequestHead = malformedHead;
  #silentTicks = 0;

  constructor(bytes: ByteDuplex, shared: ServerState, onEnded: () => void) {
    this.shared = shared;
    this.#onEnded = onEnded;
    const { clock, maxConcurrentCalls } = shared.options;
    this.http2 = new Http2Connection(
      bytes,
      {
        role: "server",
        defer: afterTick,
        monotonicMs: () => clock.monotonicMs(),
        ...(maxConcurrentCalls === undefined ? {} : { maxStreams: maxConcurrentCalls }),
      },
      this,
    );
  }

  opened(stream: Http2Stream, headers: HeaderList, isEnd: boolean): StreamOwner {
    if (headers !== this.#lastHeaders) {
      this.#lastHead = this.#parse(headers);
      this.#lastHeaders = headers;
    }
    const head = this.#lastHead;
    const { method } = head;
    if (method === undefined) {
      if (head.errorResponse === undefined)
        this.http2.reset(stream, head.isForHttp1 ? errorCode.http11Required : errorCode.protocolError);
      else this.http2.finish(stream, head.errorResponse);
      return discardingOwner;
    }
    const call =
      method.kind === "unary"
        ? new UnaryServerCall(this, stream, head, method)
        : new StreamCall(this, stream, head, method);
    call.begin();
    if (isEnd) call.data(noBytes, 0, 0, true);
    return call;
  }

  changed(): void {}

  ended(reason: string, isFault: boolean): void {
    this.#onEnded();
    if (isFault) this.shared.options.log.warn("closed a gRPC client's connection after an error", { reason });
  }

  /** Starts a graceful shutdown of the connection: sends GOAWAY and ends all streaming calls. */
  shutDownGracefully(): void {
    this.http2.closeGracefully("the server is shutting down");
    for (const call of [...this.calls]) call.stop();
  }

  /**
   * Runs one keepalive check. Silence is measured in ticks rather than elapsed time, so that a stall of this process is
   * not mistaken for client silence.
   */
  tick(): void {
    if (this.http2.takeActivityFlag()) {
      this.#silentTicks = 0;
      return;
    }
    this.#silentTicks++;
    if (this.#silentTicks >= deadAfterTicks) this.http2.end(errorCode.noError, "silent for too long");
    else if (!this.http2.hasPeerSettings) this.http2.end(errorCode.settingsTimeout, "no SETTINGS");
    else if (this.#silentTicks >= pingAfterTicks) this.http2.ping();
  }

  #parse(headers: HeaderList): RequestHead {
    if (headers === oversizedHeaders)
      return {
        ...malformedHead,
        errorResponse: trailersOnlyResponse(new GrpcError(grpcCodes.resourceExhausted, "The headers are too large")),
      };
    const head = readRequestHead(headers);
    if (head === undefined) return malformedHead;
    const { method: httpMethod, path } = head;
    let type = "";
    let timeoutMs: number | undefined;
    for (let at = head.firstRegularIndex; at < headers.length; at += 2) {
      const value = headers[at + 1] ?? "";
      if (headers[at] === "content-type") type = value;
      else if (headers[at] === "grpc-timeout") {
        timeoutMs = parseTimeout(value);
        if (timeoutMs === undefined)
          return {
            ...malformedHead,
            errorResponse: trailersOnlyResponse(
              new GrpcError(grpcCodes.internal, `"${value}" is not a valid grpc-timeout`),
            ),
          };
      }
    }
    const isGrpc = type === contentType || /^application\/grpc[+;]/.test(type);
    if (!isGrpc && this.shared.options.http1 !== undefined) return { ...malformedHead, path, isForHttp1: true };
    if (httpMethod !== "POST") return { ...malformedHead, path, errorResponse: httpErrorResponse(405) };
    if (!isGrpc) return { ...malformedHead, path, errorResponse: httpErrorResponse(415) };
    const method = this.shared.methods.get(path);
    return {
      path,
      method,
      timeoutMs,
      headers,
      errorResponse: method === undefined ? this.#unknownMethodResponse(path) : undefined,
    };
  }

  #unknownMethodResponse(path: string): Uint8Array {
    const [, service = "", method = ""] = path.split("/");
    const description = this.shared.services.has(service)
      ? `unknown method ${method} for service ${service}`
      : `unknown service ${service}`;
    return trailersOnlyResponse(new GrpcError(grpcCodes.unimplemented, description));
  }
}

const noBytes = new Uint8Array();

/** A call in progress on the server. */
abstract class ServerCall implements StreamOwner, CallWithDeadline {
  deadlineMs = 0;
  protected readonly connection: ServerConnection;
  protected readonly stream: Http2Stream;
  protected isEnded = false;
  protected readonly path: string;
  readonly #headers: HeaderList;
  readonly #timeoutMs: number | undefined;
  #reader: MessageReader | undefined;

  constructor(connection: ServerConnection, stream: Http2Stream, head: RequestHead) {
    this.connection = connection;
    this.stream = stream;
    this.path = head.path;
    this.#headers = head.headers;
    this.#timeoutMs = head.timeoutMs;
  }

  begin(): void {
    if (this.#timeoutMs === undefined) return;
    const { options, deadlines } = this.connection.shared;
    this.deadlineMs = options.clock.monotonicMs() + this.#timeoutMs;
    deadlines.watch(this);
  }

  header(name: string): string | undefined {
    const headers = this.#headers;
    for (let at = 0; at < headers.length; at += 2) if (headers[at] === name) return headers[at + 1];
    return undefined;
  }

  protected abstract message(message: Uint8Array): void;
  protected abstract halfClosed(): void;
  /** Called when the call ends before its handler has finished. */
  protected abstract cancelled(): void;
  protected abstract fail(error: GrpcError): void;

  data(bytes: Uint8Array, from: number, to: number, isEnd: boolean): void {
    if (this.isEnded) return;
    const { maxRequestBytes, budget } = this.connection.shared;
    try {
      if (
        (this.#reader === undefined || !this.#reader.hasPartialMessage) &&
        isOneMessage(bytes, from, to) &&
        to - from - prefixBytes <= maxRequestBytes
      )
        this.message(bytes.subarray(from + prefixBytes, to));
      else if (to > from) {
        this.#reader ??= new MessageReader(maxRequestBytes, budget);
        this.#reader.read(bytes, from, to, (message) => {
          this.message(message);
          return !this.isEnded;
        });
      }
      if (!isEnd || this.isEnded) return;
      if (this.#reader?.hasPartialMessage)
        throw new GrpcError(grpcCodes.internal, "The request ends in the middle of a message");
      this.halfClosed();
    } catch (error) {
      this.failUnexpected(error);
      this.notifyCancelled();
    }
  }

  /** Handles request trailers. gRPC does not define any, so only their end-of-stream flag is used. */
  headers(_headers: HeaderList, isEnd: boolean): void {
    if (isEnd) this.data(noBytes, 0, 0, true);
  }

  closed(): void {
    if (!this.isEnded) this.#cancel();
  }

  writable(): void {}

  expired(): void {
    if (this.isEnded) return;
    this.fail(new GrpcError(grpcCodes.deadlineExceeded, "The call's deadline was exceeded"));
    this.notifyCancelled();
  }

  protected failUnexpected(error: unknown): void {
    if (error instanceof GrpcError) {
      this.fail(error);
      return;
    }
    this.connection.shared.options.log.error("unexpected error in a gRPC call", {
      path: this.path,
      error: describeError(error),
    });
    this.fail(new GrpcError(grpcCodes.unknown, describeError(error)));
  }

  /** Marks the call as ended. Nothing is sent or delivered afterwards. */
  protected settle(): void {
    this.isEnded = true;
    this.#reader?.drop();
    if (this.#timeoutMs !== undefined) this.connection.shared.deadlines.unwatch(this);
  }

  #cancel(): void {
    this.settle();
    this.notifyCancelled();
  }

  protected notifyCancelled(): void {
    try {
      this.cancelled();
    } catch (error) {
      this.connection.shared.options.log.error("unexpected error while finishing a gRPC call", {
        path: this.path,
        error: describeError(error),
      });
    }
  }
}

class UnaryServerCall extends ServerCall implements UnaryCall {
  readonly #method: UnaryMethod;
  #request: Uint8Array | undefined;
  #isRunning = false;
  #cancelListener: (() => void) | undefined;

  constructor(connection: ServerConnection, stream: Http2Stream, head: RequestHead, method: UnaryMethod) {
    super(connection, stream, head);
    this.#method = method;
  }

  onCancel(listener: () => void): void {
    this.#cancelListener = listener;
  }

  protected override message(message: Uint8Array): void {
    if (this.#request !== undefined) throw new GrpcError(grpcCodes.internal, "The request has more than one message");
    this.#request = message;
  }

  protected override halfClosed(): void {
    const request = this.#request;
    if (request === undefined) throw new GrpcError(grpcCodes.internal, "The request has no message");
    const result = this.#method.handle(request, this);
    if (result instanceof Uint8Array) {
      this.#respond(result);
      return;
    }
    this.#isRunning = true;
    result.then(
      (message) => {
        if (this.#finishHandler()) this.#respond(message);
      },
      (error: unknown) => {
        if (this.#finishHandler()) this.failUnexpected(error);
      },
    );
  }

  #respond(message: Uint8Array): void {
    this.settle();
    this.connection.http2.respondUnary(this.stream, responseHeaders, message, okTrailers);
  }

  protected override fail(error: GrpcError): void {
    this.settle();
    this.connection.http2.finish(this.stream, trailersOnlyResponse(error));
  }

  protected override cancelled(): void {
    if (this.#isRunning) this.connection.http2.lingeringStreams++;
    this.#cancelListener?.();
  }

  /** Records that the handler has finished. Returns whether the call is still open and needs a response. */
  #finishHandler(): boolean {
    this.#isRunning = false;
    if (this.isEnded) this.connection.http2.lingeringStreams--;
    return !this.isEnded;
  }
}

class StreamCall extends ServerCall implements ServerStream {
  readonly #method: StreamMethod;
  #receiver: StreamReceiver | undefined;
  #hasSentHeaders = false;
  #drainWaiters: (() => void)[] = [];

  constructor(connection: ServerConnection, stream: Http2Stream, head: RequestHead, method: StreamMethod) {
    super(connection, stream, head);
    this.#method = method;
  }

  override begin(): void {
    super.begin();
    this.connection.calls.add(this);
    try {
      this.#receiver = this.#method.open(this);
    } catch (error) {
      this.failUnexpected(error);
    }
  }

  /** Ends the call because the server is shutting down. */
  stop(): void {
    if (this.isEnded) return;
    const { shutdownMessage = "The server is shutting down" } = this.connection.shared.options;
    this.fail(new GrpcError(grpcCodes.unavailable, shutdownMessage));
    this.notifyCancelled();
  }

  get queuedBytes(): number {
    return this.isEnded ? 0 : this.stream.queuedBytes;
  }

  send(message: Uint8Array): boolean {
    if (this.isEnded) return true;
    this.#sendHeaders();
    this.connection.http2.sendMessage(this.stream, message);
    return this.stream.queuedBytes <= highWaterBytes;
  }

  drained(): Promise<void> {
    if (this.isEnded || !this.stream.isBackpressured) return Promise.resolve();
    return new Promise((resolve) => this.#drainWaiters.push(resolve));
  }

  end(error?: GrpcError): void {
    if (this.isEnded) return;
    this.settle();
    const { http2 } = this.connection;
    if (error === undefined) this.#sendHeaders();
    http2.finish(
      this.stream,
      error === undefined ? okTrailers : this.#hasSentHeaders ? errorTrailers(error) : trailersOnlyResponse(error),
    );
  }

  override writable(): void {
    const waiters = this.#drainWaiters;
    this.#drainWaiters = [];
    for (const resolve of waiters) resolve();
  }

  protected override message(message: Uint8Array): void {
    this.#receiver?.message(message);
  }

  protected override halfClosed(): void {
    this.#receiver?.halfClosed();
  }

  protected override cancelled(): void {
    this.#receiver?.cancelled();
  }

  protected override fail(error: GrpcError): void {
    this.end(error);
  }

  protected override settle(): void {
    super.settle();
    this.connection.calls.delete(this);
    this.writable();
  }

  #sendHeaders(): void {
    if (this.#hasSentHeaders) return;
    this.#hasSentHeaders = true;
    this.connection.http2.sendHeaders(this.stream, responseHeaders);
  }
}
