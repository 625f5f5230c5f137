/** The server side of unary and streaming gRPC calls. */

import { describeError } from "../../env/log.ts";
import {
  type HeaderList,
  type Http2Connection,
  type Http2Stream,
  highWaterBytes,
  type StreamOwner,
} from "../http2/connection.ts";
import {
  GrpcError,
  type GrpcMethods,
  grpcCodes,
  type ServeGrpcOptions,
  type ServerStream,
  type StreamMethod,
  type StreamReceiver,
  type UnaryCall,
  type UnaryMethod,
} from "./grpc.ts";
import { type ByteBudget, isOneMessage, MessageReader, prefixBytes } from "./message_reader.ts";
import { errorTrailers, okTrailers, responseHeaders, trailersOnlyResponse } from "./status.ts";
import type { CallWithDeadline, Deadlines } from "./timeouts.ts";

/** The state that all calls of a server share. */
export interface ServerState {
  readonly options: ServeGrpcOptions;
  readonly methods: GrpcMethods;
  readonly services: ReadonlySet<string>;
  readonly maxRequestBytes: number;
  readonly budget: ByteBudget;
  readonly deadlines: Deadlines;
}

/** The connection that a call runs on. */
export interface CallConnection {
  readonly http2: Http2Connection;
  readonly server: ServerState;
  /** The open streaming calls, which a shutdown must end. */
  readonly streamCalls: Set<StreamCall>;
}

/** A request's parsed headers. */
export interface RequestHead {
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
  readonly requiresHttp1?: boolean;
}

export const noBytes = new Uint8Array();

/** A call in progress on the server. */
abstract class ServerCall implements StreamOwner, CallWithDeadline {
  deadlineMs = 0;
  protected readonly connection: CallConnection;
  protected readonly stream: Http2Stream;
  protected isEnded = false;
  protected readonly path: string;
  readonly #headers: HeaderList;
  readonly #timeoutMs: number | undefined;
  #reader: MessageReader | undefined;

  constructor(connection: CallConnection, stream: Http2Stream, head: RequestHead) {
    this.connection = connection;
    this.stream = stream;
    this.path = head.path;
    this.#headers = head.headers;
    this.#timeoutMs = head.timeoutMs;
  }

  begin(): void {
    if (this.#timeoutMs === undefined) return;
    const { options, deadlines } = this.connection.server;
    this.deadlineMs = options.clock.monotonicMs() + this.#timeoutMs;
    deadlines.watch(this);
  }

  header(name: string): string | undefined {
    const headers = this.#headers;
    for (let at = 0; at < headers.length; at += 2) if (headers[at] === name) return headers[at + 1];
    return undefined;
  }

  protected abstract onMessage(message: Uint8Array): void;
  protected abstract onHalfClosed(): void;
  /** Called when the call ends before its handler has finished. */
  protected abstract onCancelled(): void;
  protected abstract fail(error: GrpcError): void;

  data(bytes: Uint8Array, from: number, to: number, isEnd: boolean): void {
    if (this.isEnded) return;
    const { maxRequestBytes, budget } = this.connection.server;
    try {
      if (
        (this.#reader === undefined || !this.#reader.hasPartialMessage) &&
        isOneMessage(bytes, from, to) &&
        to - from - prefixBytes <= maxRequestBytes
      )
        this.onMessage(bytes.subarray(from + prefixBytes, to));
      else if (to > from) {
        this.#reader ??= new MessageReader(maxRequestBytes, budget);
        this.#reader.read(bytes, from, to, (message) => {
          this.onMessage(message);
          return !this.isEnded;
        });
      }
      if (!isEnd || this.isEnded) return;
      if (this.#reader?.hasPartialMessage)
        throw new GrpcError(grpcCodes.internal, "The request ends in the middle of a message");
      this.onHalfClosed();
    } catch (error) {
      this.failWithThrownError(error);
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

  onDeadlineExceeded(): void {
    if (this.isEnded) return;
    this.fail(new GrpcError(grpcCodes.deadlineExceeded, "The call's deadline was exceeded"));
    this.notifyCancelled();
  }

  protected failWithThrownError(error: unknown): void {
    if (error instanceof GrpcError) {
      this.fail(error);
      return;
    }
    this.connection.server.options.log.error("unexpected error in a gRPC call", {
      path: this.path,
      error: describeError(error),
    });
    this.fail(new GrpcError(grpcCodes.unknown, describeError(error)));
  }

  /** After this call, nothing more is sent or delivered. */
  protected markEnded(): void {
    this.isEnded = true;
    this.#reader?.drop();
    if (this.#timeoutMs !== undefined) this.connection.server.deadlines.unwatch(this);
  }

  #cancel(): void {
    this.markEnded();
    this.notifyCancelled();
  }

  protected notifyCancelled(): void {
    try {
      this.onCancelled();
    } catch (error) {
      this.connection.server.options.log.error("unexpected error while finishing a gRPC call", {
        path: this.path,
        error: describeError(error),
      });
    }
  }
}

export class UnaryServerCall extends ServerCall implements UnaryCall {
  readonly #method: UnaryMethod;
  #request: Uint8Array | undefined;
  #isRunning = false;
  #cancelListener: (() => void) | undefined;

  constructor(connection: CallConnection, stream: Http2Stream, head: RequestHead, method: UnaryMethod) {
    super(connection, stream, head);
    this.#method = method;
  }

  onCancel(listener: () => void): void {
    this.#cancelListener = listener;
  }

  protected override onMessage(message: Uint8Array): void {
    if (this.#request !== undefined) throw new GrpcError(grpcCodes.internal, "The request has more than one message");
    this.#request = message;
  }

  protected override onHalfClosed(): void {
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
        if (this.#finishHandler()) this.failWithThrownError(error);
      },
    );
  }

  #respond(message: Uint8Array): void {
    this.markEnded();
    this.connection.http2.respondUnary(this.stream, responseHeaders, message, okTrailers);
  }

  protected override fail(error: GrpcError): void {
    this.markEnded();
    this.connection.http2.finish(this.stream, trailersOnlyResponse(error));
  }

  protected override onCancelled(): void {
    // The handler is still running, so keep counting its stream against the connection's stream limit.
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

export class StreamCall extends ServerCall implements ServerStream {
  readonly #method: StreamMethod;
  #receiver: StreamReceiver | undefined;
  #hasSentHeaders = false;
  #drainWaiters: (() => void)[] = [];

  constructor(connection: CallConnection, stream: Http2Stream, head: RequestHead, method: StreamMethod) {
    super(connection, stream, head);
    this.#method = method;
  }

  override begin(): void {
    super.begin();
    this.connection.streamCalls.add(this);
    try {
      this.#receiver = this.#method.open(this);
    } catch (error) {
      this.failWithThrownError(error);
    }
  }

  /** Ends the call because the server is shutting down. */
  stop(): void {
    if (this.isEnded) return;
    const { shutdownMessage = "The server is shutting down" } = this.connection.server.options;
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
    this.markEnded();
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

  protected override onMessage(message: Uint8Array): void {
    this.#receiver?.message(message);
  }

  protected override onHalfClosed(): void {
    this.#receiver?.halfClosed();
  }

  protected override onCancelled(): void {
    this.#receiver?.cancelled();
  }

  protected override fail(error: GrpcError): void {
    this.end(error);
  }

  protected override markEnded(): void {
    super.markEnded();
    this.connection.streamCalls.delete(this);
    this.writable();
  }

  #sendHeaders(): void {
    if (this.#hasSentHeaders) return;
    this.#hasSentHeaders = true;
    this.connection.http2.sendHeaders(this.stream, responseHeaders);
  }
}
