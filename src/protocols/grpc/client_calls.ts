/** The client side of unary and streaming gRPC calls. */

import { Buffer } from "node:buffer";
import { describeError } from "../../env/log.ts";
import type { HeaderList, Http2Stream, StreamOwner } from "../http2/connection.ts";
import { errorCode } from "../http2/frames.ts";
import type { ClientConnection } from "./client_connection.ts";
import {
  type ClientReceiver,
  type ClientStream,
  GrpcCallError,
  type GrpcCode,
  GrpcError,
  grpcCodes,
  type OpenChannelOptions,
} from "./grpc.ts";
import { type ByteBudget, isOneMessage, MessageReader, prefixBytes } from "./message_reader.ts";
import { codeOfHttpStatus, contentType, grpcCodeOfRstStream, parseGrpcCode } from "./status.ts";
import { decodeMessage } from "./status_message.ts";
import type { CallWithDeadline, Deadlines } from "./timeouts.ts";

/** If a response declares at most this size, its whole buffer is allocated up front. */
const maxPreallocatedBytes = 16 << 20;

/** A call waiting to be sent. The channel either starts it on a connection or fails it. */
export interface Call {
  readonly isEnded: boolean;
  start(connection: ClientConnection): void;
  fail(error: GrpcCallError): void;
}

/** The settings and resources that all calls of a channel share. */
export interface ChannelResources {
  readonly options: OpenChannelOptions;
  readonly deadlines: Deadlines;
  readonly budget: ByteBudget;
  readonly maxResponseBytes: number;
}

/** The base class of unary and streaming calls. It parses the response from the HTTP/2 stream. */
abstract class BaseCall implements Call, StreamOwner {
  isEnded = false;
  protected readonly channel: ChannelResources;
  protected readonly path: string;
  protected connection: ClientConnection | undefined;
  protected stream: Http2Stream | undefined;
  #hasHeaders = false;
  #reader: MessageReader | undefined;

  constructor(channel: ChannelResources, path: string) {
    this.channel = channel;
    this.path = path;
  }

  abstract start(connection: ClientConnection): void;
  protected abstract message(message: Uint8Array): void;
  /** Called once when the call ends, after `markEnded`. */
  protected abstract onEnd(error: GrpcError | undefined): void;

  headers(headers: HeaderList, isEnd: boolean): void {
    if (this.isEnded || this.connection === undefined) return;
    if (isEnd) {
      // The HTTP/2 layer reuses the same array for repeated headers, so an array that was already validated is not
      // checked again.
      if (headers === this.connection.lastOkTrailers) this.#onServerEnd(undefined);
      else this.#onTrailers(headers);
    } else if (this.#hasHeaders) this.#failMalformed("it has duplicate headers");
    else if (headers === this.connection.lastValidHeaders) this.#hasHeaders = true;
    else this.#onResponseHeaders(headers);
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
      this.failAndCancel(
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
    const isUnavailable = this.connection?.http2.isClosed === true || !mayBeProcessed;
    this.#endAndNotify(
      new GrpcCallError(isUnavailable ? grpcCodes.unavailable : grpcCodeOfRstStream(code), reason, {
        sent: mayBeProcessed,
      }),
    );
  }

  writable(): void {}

  fail(error: GrpcCallError): void {
    if (!this.isEnded) this.#endAndNotify(error);
  }

  /** Fails the call and cancels its stream on the server. */
  protected failAndCancel(error: GrpcError): void {
    if (this.isEnded) return;
    const { connection, stream } = this;
    const { code, message } = error;
    this.#endAndNotify(new GrpcCallError(code, message, { sent: stream !== undefined, cause: error.cause }));
    if (connection !== undefined && stream !== undefined) connection.http2.reset(stream, errorCode.cancel);
  }

  /** Marks the call as ended and releases its resources. */
  protected markEnded(): void {
    this.isEnded = true;
    this.#reader?.drop();
  }

  #endAndNotify(error: GrpcError | undefined): void {
    this.markEnded();
    try {
      this.onEnd(error);
    } catch (thrown) {
      const { log } = this.channel.options;
      log.error("unexpected error while finishing a gRPC call", { path: this.path, error: describeError(thrown) });
    }
  }

  /** Ends the call after the server has ended the stream. If the client is still sending, the stream is reset. */
  #onServerEnd(error: GrpcError | undefined): void {
    if (error === undefined && this.#reader?.hasPartialMessage === true) {
      this.#failMalformed("it ends in the middle of a message");
      return;
    }
    const { connection, stream } = this;
    this.#endAndNotify(error);
    if (connection !== undefined && stream !== undefined && !stream.localEnded)
      connection.http2.reset(stream, errorCode.noError);
  }

  #failMalformed(description: string): void {
    this.failAndCancel(
      new GrpcError(grpcCodes.internal, `The server's response to ${this.path} is malformed: ${description}`),
    );
  }

  #onResponseHeaders(headers: HeaderList): void {
    const status = headerValue(headers, ":status");
    if (status?.startsWith("1")) return;
    const type = headerValue(headers, "content-type");
    if (status !== "200" || !type?.startsWith(contentType)) {
      this.failAndCancel(notGrpcError(this.path, status, type));
      return;
    }
    if (this.connection !== undefined) this.connection.lastValidHeaders = headers;
    this.#hasHeaders = true;
  }

  #onTrailers(headers: HeaderList): void {
    const status = headerValue(headers, "grpc-status");
    if (status === undefined) {
      this.#onServerEnd(notGrpcError(this.path, headerValue(headers, ":status"), headerValue(headers, "content-type")));
      return;
    }
    if (status === "0") {
      if (this.connection !== undefined) this.connection.lastOkTrailers = headers;
      this.#onServerEnd(undefined);
      return;
    }
    const code: GrpcCode = parseGrpcCode(status);
    const message = Buffer.from(decodeMessage(headerValue(headers, "grpc-message") ?? "")).toString();
    this.#onServerEnd(new GrpcCallError(code, message, { sent: true }));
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

export class UnaryCall extends BaseCall implements CallWithDeadline {
  readonly deadlineMs: number;
  readonly #request: Uint8Array;
  readonly #timeoutMs: number | undefined;
  readonly #resolve: (response: Uint8Array) => void;
  readonly #reject: (error: GrpcError) => void;
  #response: Uint8Array | undefined;

  constructor(
    channel: ChannelResources,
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

  override start(connection: ClientConnection): void {
    this.connection = connection;
    this.stream = connection.http2.request(this, connection.headerBlock(this.path, this.#timeoutMs), this.#request);
    connection.startKeepAlive();
  }

  onDeadlineExceeded(): void {
    this.failAndCancel(
      new GrpcError(grpcCodes.deadlineExceeded, `No response to ${this.path} within ${this.#timeoutMs} ms`),
    );
  }

  protected override message(message: Uint8Array): void {
    if (this.#response !== undefined) throw new GrpcError(grpcCodes.internal, "The response has more than one message");
    this.#response = message;
  }

  protected override markEnded(): void {
    super.markEnded();
    if (this.#timeoutMs !== undefined) this.channel.deadlines.unwatch(this);
  }

  protected override onEnd(error: GrpcError | undefined): void {
    if (error !== undefined) this.#reject(error);
    else if (this.#response !== undefined) this.#resolve(this.#response);
    else this.#reject(new GrpcCallError(grpcCodes.internal, `The response to ${this.path} is empty`, { sent: true }));
  }
}

export class StreamCall extends BaseCall implements ClientStream {
  readonly #receiver: ClientReceiver;
  /** Messages queued before there was a connection. */
  #queuedMessages: Uint8Array[] = [];
  #isHalfClosed = false;

  constructor(channel: ChannelResources, path: string, receiver: ClientReceiver) {
    super(channel, path);
    this.#receiver = receiver;
  }

  override start(connection: ClientConnection): void {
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
    this.failAndCancel(new GrpcError(grpcCodes.cancelled, "The call was cancelled"));
  }

  protected override message(message: Uint8Array): void {
    this.#receiver.message(message);
  }

  protected override onEnd(error: GrpcError | undefined): void {
    this.#receiver.ended(error);
  }
}
