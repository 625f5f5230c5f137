import { describeError } from "../../../../env/log.ts";
import type { StreamEvents } from "../../relay/stream.ts";
import type { UpstreamEvents, UpstreamRequest, UpstreamRequestHead } from "../interfaces.ts";
import { BodyReader, type BodySink } from "../messages/body.ts";
import { chunkedBody, type Headers, parseResponseHead, type ResponseHead } from "../messages/head.ts";
import { HeadReader } from "../messages/head_reader.ts";
import { framingHeaderLine, headerLines, noHeaderCasing, writeChunk, writeLastChunk } from "../messages/serialize.ts";
import type { Wire } from "../transport/wire.ts";

export interface Http1ConnectionPool {
  /** Called when the connection is ready for another request. */
  connectionIdle(connection: Http1BackendConnection): void;
  /** Called when the connection can no longer be used. */
  connectionLost(connection: Http1BackendConnection): void;
}

/** These methods usually have a body, so Content-Length is sent even if it is 0. */
const bodyMethods: ReadonlySet<string> = new Set(["POST", "PUT", "PATCH"]);
/**
 * The capitalisation that nginx uses for header names. It applies to headers that the proxy adds and to headers that
 * arrived over HTTP/2.
 */
const defaultHeaderCasing = new Map(
  [
    "Connection",
    "Content-Length",
    "Transfer-Encoding",
    "Upgrade",
    "X-Forwarded-For",
    "X-Forwarded-Host",
    "X-Forwarded-Port",
    "X-Forwarded-Proto",
    "X-Forwarded-Scheme",
    "X-Original-Forwarded-For",
    "X-Original-Forwarded-Host",
    "X-Real-IP",
    "X-Request-ID",
    "X-Scheme",
  ].map((name) => [name.toLowerCase(), name]),
);
const empty = new Uint8Array();

/** An HTTP/1.1 connection to an endpoint, which has one request in flight at a time. */
export class Http1BackendConnection implements StreamEvents, UpstreamRequest, BodySink {
  /** The socket to the endpoint. */
  readonly wire: Wire;
  /** The monotonic time at which the connection became idle. Set by the pool. */
  idleSinceMs = 0;
  readonly #pool: Http1ConnectionPool;
  readonly #headReader = new HeadReader({ acceptsBareLf: true });
  readonly #bodyReader = new BodyReader();
  /** The event handler of the request in flight. */
  #events: UpstreamEvents | undefined;
  #method = "";
  #isChunked = false;
  #isRequestSent = false;
  #isKeepAlive = false;
  #isPaused = false;
  #mayUpgrade = false;
  /** True if the response has been read completely, but `responseEnded` has not been called yet. */
  #isResponseComplete = false;
  #trailers: Headers | undefined;
  #isClosed = false;
  /** The text and request method that `#lastHead` was parsed from. */
  #lastText = "";
  #lastMethod = "";
  /** Caches the last response head, because the next one is often identical. */
  #lastHead: ResponseHead | undefined;

  constructor(wire: Wire, pool: Http1ConnectionPool) {
    this.wire = wire;
    this.#pool = pool;
    wire.events = this;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  get bufferedBytes(): number {
    return this.wire.unwrittenBytes;
  }

  request(head: UpstreamRequestHead, events: UpstreamEvents, headerCasing = noHeaderCasing): UpstreamRequest {
    this.#events = events;
    this.#method = head.method;
    this.#isChunked = head.length === chunkedBody;
    this.#isRequestSent = false;
    this.#mayUpgrade = head.upgrade !== undefined;
    const lines = (headers: Headers) => headerLines(headers, headerCasing, defaultHeaderCasing);
    const host = `${headerCasing.get("host") ?? "Host"}: ${head.authority}\r\n`;
    const upgrade = head.upgrade === undefined ? "" : lines(["connection", "upgrade", "upgrade", head.upgrade]);
    const framingLine =
      head.length !== 0 || bodyMethods.has(head.method)
        ? framingHeaderLine(head.length, headerCasing, defaultHeaderCasing)
        : "";
    this.wire.writeText(
      `${head.method} ${head.target} HTTP/1.1\r\n${host}${lines(head.headers)}${upgrade}${framingLine}\r\n`,
    );
    return this;
  }

  // `UpstreamRequest` methods, which act on the request in flight.

  send(bytes: Uint8Array, from: number, to: number): boolean {
    if (this.#isClosed) return true;
    return this.#isChunked ? writeChunk(this.wire, bytes, from, to) : this.wire.write(bytes, from, to);
  }

  finish(trailers: Headers | undefined): void {
    if (this.#isClosed) return;
    if (this.#isChunked) writeLastChunk(this.wire, trailers);
    this.#isRequestSent = true;
  }

  setReadingResponse(shouldRead: boolean): void {
    if (this.#isPaused === !shouldRead) return;
    this.#isPaused = !shouldRead;
    if (shouldRead) this.wire.resume();
    else this.wire.pause();
  }

  cancel(): void {
    this.#events = undefined;
    this.#closeConnection();
  }

  /** Closes an idle connection. */
  close(): void {
    this.#closeConnection();
  }

  // Socket events.

  data(chunk: Uint8Array): void {
    try {
      this.#read(chunk);
    } catch (error) {
      this.#fail(describeError(error));
    }
  }

  drained(): void {
    this.#events?.upstreamWritable();
  }

  ended(): void {
    if (this.#bodyReader.finishOnClose()) {
      this.#isKeepAlive = false;
      this.bodyEnded(undefined);
      this.#finishResponse();
    } else this.#fail("the connection was closed before the response was complete");
  }

  closed(error: Error | undefined): void {
    this.#fail(error === undefined ? "the connection was closed" : describeError(error));
  }

  /**
   * Processes received bytes. Reads at most one response, because another request may reuse the connection as soon as
   * the response ends.
   */
  #read(chunk: Uint8Array): void {
    const events = this.#events;
    let at = 0;
    while (at < chunk.length && events !== undefined && this.#events === events && !this.#isResponseComplete) {
      if (this.#bodyReader.isReading) {
        at = this.#bodyReader.read(chunk, at, this);
        continue;
      }
      at = this.#headReader.read(chunk, at);
      const text = this.#headReader.take();
      if (text === undefined) return;
      const head = this.#parse(text);
      if (head.status === 101) {
        this.#switchProtocols(events, head, chunk, at);
        return;
      }
      if (head.status < 200) {
        events.informationalResponse(head.status, head.headers);
        continue;
      }
      this.#isKeepAlive = head.isKeepAlive;
      this.#bodyReader.begin(head.length);
      events.responseStarted(head.status, head.headers, head.length, head.spellings);
      if (head.length === 0) this.bodyEnded(undefined);
    }
    // Do not reuse the connection if the backend sent bytes after the response. They would be mistaken for the response
    // to the next request.
    if (at < chunk.length) this.#isKeepAlive = false;
    if (this.#isResponseComplete) this.#finishResponse();
    else if (at < chunk.length) this.#closeConnection();
  }

  #parse(text: string): ResponseHead {
    if (text === this.#lastText && this.#method === this.#lastMethod && this.#lastHead !== undefined)
      return this.#lastHead;
    this.#lastHead = parseResponseHead(text, this.#method);
    this.#lastText = text;
    this.#lastMethod = this.#method;
    return this.#lastHead;
  }

  #switchProtocols(events: UpstreamEvents, head: ResponseHead, chunk: Uint8Array, at: number): void {
    // After a protocol switch, bytes are relayed without routing or access control. So allow the switch only if the
    // client requested an upgrade and its request was sent in full.
    if (head.upgrade === undefined || !this.#mayUpgrade || !this.#isRequestSent) {
      this.#fail("it switched protocols without a matching request");
      return;
    }
    this.#events = undefined;
    this.#isClosed = true;
    this.#pool.connectionLost(this);
    const rest = at < chunk.length ? chunk.subarray(at) : empty;
    events.switchedProtocols(head.headers, head.upgrade, this.wire, rest, head.spellings);
  }

  bodyData(bytes: Uint8Array, from: number, to: number): void {
    this.#events?.responseData(bytes, from, to);
  }

  bodyEnded(trailers: Headers | undefined): void {
    this.#isResponseComplete = true;
    this.#trailers = trailers;
  }

  #finishResponse(): void {
    const events = this.#events;
    const trailers = this.#trailers;
    this.#isResponseComplete = false;
    this.#events = undefined;
    // Resume reading, which may have been paused for a slow client.
    this.setReadingResponse(true);
    // Return the connection to the pool before calling `responseEnded`, so that the client's next request can reuse the
    // connection. Close it instead if the backend responded before the request was sent in full.
    if (this.#isKeepAlive && this.#isRequestSent && !this.#isClosed && this.wire.unwrittenBytes === 0)
      this.#pool.connectionIdle(this);
    else this.#closeConnection();
    events?.responseEnded(trailers);
  }

  #closeConnection(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#pool.connectionLost(this);
    if (this.wire.unwrittenBytes > 0) this.wire.reset();
    else this.wire.close();
  }

  #fail(reason: string): void {
    const events = this.#events;
    this.#events = undefined;
    this.#closeConnection();
    // `true` means that the backend may have processed the request.
    events?.upstreamFailed(reason, true);
  }
}
