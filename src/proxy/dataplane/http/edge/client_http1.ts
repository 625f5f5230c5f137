import { Buffer } from "node:buffer";
import type { StreamEvents } from "../../relay/stream.ts";
import { errorPage } from "../error_pages.ts";
import type { Client, ClientConnection, ClientEvents, PublicListener, UpgradedConnection } from "../interfaces.ts";
import { BodyReader, type BodySink } from "../messages/body.ts";
import type { HeaderCasing, Headers } from "../messages/fields.ts";
import { BadMessage, chunkedBody, noBody, parseRequestHead, type RequestHead, untilClose } from "../messages/head.ts";
import { HeadReader } from "../messages/head_reader.ts";
import { framingHeaderLine, headerLines, writeChunk, writeLastChunk } from "../messages/serialize.ts";
import { statusText } from "../messages/status_text.ts";
import type { ClientCa, PeerCertificate, Wire } from "../transport/wire.ts";
import type { ClientLink, HttpConnectionOwner } from "./client_link.ts";
import type { ClientOrigin } from "./trusted_proxy.ts";

/** The first half of the HTTP/2 client preface (RFC 9113, 3.4). */
const http2Preface = "PRI * HTTP/2.0\r\n\r\n";
const noDeadline = Number.POSITIVE_INFINITY;
/** The idle timeout while the listener is draining, that is, while another proxy process takes over. */
const drainTimeoutMs = 5000;
/**
 * How long to read and discard input after the last response (lingering close). Closing a socket with unread input
 * resets the connection, and the client could lose the response.
 */
const lingerMs = 5000;
const maxLingerBytes = 4 << 20;
/**
 * How long to wait for the response to start after the client half-closes. Such a client may still be waiting for the
 * response, or may have disconnected.
 */
const halfCloseTimeoutMs = 10_000;
/** The limit on unsent response bytes. At this limit, the connection stops reading pipelined requests. */
const maxBacklogBytes = 128 << 10;
const empty = new Uint8Array();

/** An HTTP/1.1 connection from a client to the proxy. It serves one request at a time. */
export class Http1ClientConnection implements StreamEvents, Client, ClientConnection, BodySink {
  readonly version = "1.1";
  /** The underlying TCP connection, which enforces the per-client limits. */
  readonly #link: ClientLink;
  readonly #socket: Wire;
  readonly #owner: HttpConnectionOwner;
  /**
   * The time at which the connection times out, for example because it is idle or a request head is incomplete. A
   * request in flight has separate timeouts, which `#exchange` enforces.
   */
  #deadlineMs = noDeadline;
  readonly #headReader = new HeadReader();
  readonly #bodyReader = new BodyReader();
  #origin: ClientOrigin;
  /** Received bytes that cannot be processed yet, such as the next pipelined request. */
  #input: Uint8Array | undefined;
  #isInReadLoop = false;
  #isPaused = false;
  /** The request in flight. */
  #request: RequestHead | undefined;
  /** The object that forwards the current request to a backend and relays the response. */
  #exchange: ClientEvents | undefined;
  #isRequestComplete = false;
  #mustSendContinue = false;
  #hasResponseStarted = false;
  #isChunked = false;
  #isKeepAlive = false;
  #hasClientHalfClosed = false;
  /** If true, no more requests are accepted, and input is discarded. */
  #isClosing = false;
  /** True once the socket has closed, or another protocol has taken it over. */
  #isDetached = false;
  #discardedBytes = 0;
  #skipsLinger = false;
  /** Caches the last request head, because the next one is often identical. */
  #lastHeadText = "";
  #lastRequest: RequestHead | undefined;

  constructor(link: ClientLink, owner: HttpConnectionOwner) {
    this.#link = link;
    this.#socket = link.wire;
    this.#owner = owner;
    this.#origin = link.peer;
    this.#setTimeout(link.sharedState.settings.headerTimeoutMs);
    link.wire.events = this;
  }

  get publicListener(): PublicListener {
    return this.#origin.publicListener;
  }

  get bufferedBytes(): number {
    const ownBytes = this.#headReader.bufferedBytes + this.#lastHeadText.length + (this.#input?.length ?? 0);
    return ownBytes + (this.#exchange?.bufferedBytes ?? 0);
  }

  address(): string {
    return this.#origin.address;
  }

  peerCertificate(ca: ClientCa): PeerCertificate {
    const peer = this.#link.wire.peerCertificate(ca);
    // If the trusted client CAs have changed since the handshake, close the connection after this request. The client
    // can then send the right certificate in a new handshake.
    if (this.#link.wire.isHandshakeOutdated) this.#isKeepAlive = false;
    return peer;
  }

  /** Reports that `bufferedBytes` may have grown. */
  bufferGrew(): void {
    this.#link.reportBufferedBytes();
  }

  /**
   * Starts a graceful shutdown, during which at most one more request is served. An idle connection stays open briefly,
   * because a request may be in transit.
   */
  drain(): void {
    if (this.#request === undefined) this.#deadlineMs = Math.min(this.#deadlineMs, this.#nowMs() + drainTimeoutMs);
  }

  // Socket events.

  data(chunk: Uint8Array): void {
    if (this.#isClosing) {
      this.#discardInput(chunk.length);
      return;
    }
    this.#input = this.#input === undefined ? chunk : Buffer.concat([this.#input, chunk]);
    this.#read();
  }

  /** Called when the socket's write buffer has emptied. This is unrelated to `drain`. */
  drained(): void {
    if (this.#request !== undefined) this.#exchange?.clientWritable();
    else this.#readNextRequest();
  }

  ended(): void {
    this.#hasClientHalfClosed = true;
    if (this.#isClosing || (this.#request === undefined && this.#input === undefined)) this.#socket.close();
    else if (this.#request !== undefined) this.#afterHalfClose();
  }

  #afterHalfClose(): void {
    // A visitor who gives up on a held POST may submit it again, so it must not be delivered later.
    if (this.#isRequestComplete && !this.#exchange?.isHeld) {
      this.#socket.keepAlive();
      if (!this.#hasResponseStarted) this.#setTimeout(halfCloseTimeoutMs);
      return;
    }
    this.#abandonExchange();
    this.#close();
  }

  closed(): void {
    this.#isDetached = true;
    this.#isClosing = true;
    this.#input = undefined;
    this.#abandonExchange();
  }

  #abandonExchange(): void {
    const exchange = this.#exchange;
    this.#exchange = undefined;
    exchange?.clientDisconnected();
  }

  checkTimeouts(nowMs: number): void {
    if (nowMs < this.#deadlineMs || this.#isDetached) return;
    // Extend the deadline while the client is still reading the last response. This cannot go on forever, because
    // `ClientLink` resets the connection if the client stops reading.
    if (this.#request === undefined || this.#isClosing)
      if (this.#socket.unwrittenBytes > 0) {
        this.#setTimeout(lingerMs);
        return;
      }
    this.#deadlineMs = noDeadline;
    if (this.#isClosing) this.#socket.close();
    else if (this.#hasClientHalfClosed) this.#socket.reset();
    else if (this.#headReader.hasPartialHead) this.#reject(408);
    else this.#close();
  }

  #nowMs(): number {
    return this.#link.sharedState.clock.monotonicMs();
  }

  #setTimeout(ms: number): void {
    this.#deadlineMs = this.#nowMs() + ms;
  }

  // Reading the request.

  #read(): void {
    if (this.#isInReadLoop) return;
    this.#isInReadLoop = true;
    while (this.#input !== undefined && !this.#isClosing && this.#wantsInput) {
      const chunk = this.#input;
      this.#input = undefined;
      const at = this.#readPart(chunk);
      if (at < chunk.length && !this.#isClosing) this.#input = at === 0 ? chunk : chunk.subarray(at);
    }
    this.#isInReadLoop = false;
    if (this.#input === undefined || this.#isClosing) return;
    this.#setPaused(true);
    this.bufferGrew();
  }

  get #wantsInput(): boolean {
    return this.#request === undefined ? this.#socket.unwrittenBytes < maxBacklogBytes : !this.#isRequestComplete;
  }

  #readNextRequest(): void {
    if (this.#isClosing) return;
    this.#setPaused(false);
    this.#read();
    if (!this.#hasClientHalfClosed || this.#isInReadLoop || this.#isClosing) return;
    if (this.#request !== undefined) this.#afterHalfClose();
    else if (this.#input === undefined) this.#close();
  }

  /** Parses a request head or body data from `chunk`. Returns the number of bytes consumed. */
  #readPart(chunk: Uint8Array): number {
    try {
      if (this.#request !== undefined) return this.#bodyReader.read(chunk, 0, this);
      let at = 0;
      const wasPartial = this.#headReader.hasPartialHead;
      // Empty lines before a request are ignored (RFC 9112, 2.2).
      if (!wasPartial) while (chunk[at] === 13 || chunk[at] === 10) at++;
      if (at === chunk.length) return at;
      at = this.#headReader.read(chunk, at);
      const text = this.#headReader.take();
      if (text === http2Preface) {
        this.#detach();
        this.#owner.switchToHttp2(this.#link, Buffer.concat([Buffer.from(text), chunk.subarray(at)]));
        return chunk.length;
      }
      if (text !== undefined) this.#beginRequest(this.#parse(text));
      else if (!wasPartial) this.#setTimeout(this.#link.sharedState.settings.headerTimeoutMs);
      return at;
    } catch (error) {
      if (!(error instanceof BadMessage)) throw error;
      this.#reject(error.status);
      return chunk.length;
    }
  }

  #parse(text: string): RequestHead {
    if (text === this.#lastHeadText && this.#lastRequest !== undefined) return this.#lastRequest;
    this.#lastRequest = parseRequestHead(text);
    this.#lastHeadText = text;
    return this.#lastRequest;
  }

  #beginRequest(request: RequestHead): void {
    this.#request = request;
    this.#isKeepAlive = request.isKeepAlive;
    this.#isRequestComplete = request.length === 0;
    this.#mustSendContinue = request.expectsContinue && !this.#isRequestComplete;
    this.#deadlineMs = noDeadline;
    this.#origin = this.#link.originOf(request);
    this.#bodyReader.begin(request.length);
    const exchange = this.#owner.createExchange(this, request, this.#link.relayed);
    this.#exchange = exchange;
    if (this.#isRequestComplete) exchange.requestEnded();
    exchange.begin();
  }

  bodyData(bytes: Uint8Array, from: number, to: number): void {
    this.#exchange?.requestData(bytes, from, to);
  }

  bodyEnded(): void {
    this.#isRequestComplete = true;
    this.#exchange?.requestEnded();
  }

  setReadingBody(shouldRead: boolean): void {
    if (shouldRead && this.#mustSendContinue) {
      this.#mustSendContinue = false;
      this.#socket.writeText("HTTP/1.1 100 Continue\r\n\r\n");
    }
    this.#setPaused(!shouldRead);
  }

  #setPaused(isPaused: boolean): void {
    if (this.#isPaused === isPaused) return;
    this.#isPaused = isPaused;
    if (isPaused) this.#socket.pause();
    else this.#socket.resume();
  }

  // Writing the response.

  sendInformational(status: number, headers: Headers): void {
    if (this.#request?.isHttp10) return;
    this.#socket.writeText(`HTTP/1.1 ${status} ${statusText(status)}\r\n${headerLines(headers)}\r\n`);
  }

  startResponse(status: number, headers: Headers, bodyLength: number, headerCasing?: HeaderCasing): void {
    const length = bodyLength === noBody ? 0 : bodyLength;
    const isHttp10 = this.#request?.isHttp10 ?? false;
    const hasBody = this.#request?.method !== "HEAD" && status !== 204 && status !== 304;
    this.#hasResponseStarted = true;
    // Cancel the half-close timeout, because it only limits the wait for the response to start.
    this.#deadlineMs = noDeadline;
    this.#isChunked = hasBody && length < 0 && !isHttp10;
    if (!this.#isRequestComplete || this.#owner.isDraining || (hasBody && length < 0 && isHttp10))
      this.#isKeepAlive = false;
    const framing = hasBody
      ? framingHeaderLine(this.#isChunked ? chunkedBody : length < 0 ? untilClose : length, headerCasing)
      : "";
    const connection = this.#isKeepAlive ? (isHttp10 ? "connection: keep-alive\r\n" : "") : "connection: close\r\n";
    this.#socket.writeText(
      `HTTP/1.1 ${status} ${statusText(status)}\r\n${headerLines(headers, headerCasing)}${framing}${connection}\r\n`,
    );
  }

  send(bytes: Uint8Array, from: number, to: number): boolean {
    return this.#isChunked ? writeChunk(this.#socket, bytes, from, to) : this.#socket.write(bytes, from, to);
  }

  finish(trailers: Headers | undefined): void {
    if (this.#isChunked) writeLastChunk(this.#socket, trailers);
    this.#exchange = undefined;
    if (!this.#isKeepAlive) {
      this.#close();
      return;
    }
    this.#request = undefined;
    this.#hasResponseStarted = false;
    this.#setTimeout(this.#owner.isDraining ? drainTimeoutMs : this.#link.sharedState.settings.idleTimeoutMs);
    this.#readNextRequest();
  }

  abort(): void {
    this.#exchange = undefined;
    this.#isClosing = true;
    this.#socket.reset();
  }

  closeAfterResponse(): void {
    this.#isKeepAlive = false;
    this.#skipsLinger = this.#isRequestComplete;
  }

  /** Always returns false, because HTTP/1.1 has no equivalent of HTTP/2's REFUSED_STREAM. */
  tryRefuseStream(): boolean {
    return false;
  }

  switchProtocols(headers: Headers, upgrade: string, headerCasing: HeaderCasing): UpgradedConnection | undefined {
    if (this.#isClosing) return undefined;
    const lines = headerLines([...headers, "connection", "upgrade", "upgrade", upgrade], headerCasing);
    this.#socket.writeText(`HTTP/1.1 101 Switching Protocols\r\n${lines}\r\n`);
    const leftoverBytes = this.#input ?? empty;
    this.#detach();
    return { wire: this.#socket, leftoverBytes };
  }

  /** Stops handling the connection, so that another protocol can take it over. */
  #detach(): void {
    this.#isDetached = true;
    this.#isClosing = true;
    this.#input = undefined;
  }

  /** Responds with an error and closes, because nothing can be parsed after a malformed request. */
  #reject(status: number): void {
    this.#abandonExchange();
    if (!this.#hasResponseStarted) {
      this.#isKeepAlive = false;
      const { headers, body } = errorPage(status);
      const bytes = Buffer.from(body);
      this.startResponse(status, headers, bytes.length);
      this.#socket.write(bytes, 0, bytes.length);
    }
    this.#close();
  }

  /** Closes after pending writes. Further input is discarded for a while. */
  #close(): void {
    if (this.#isClosing) return;
    this.#isClosing = true;
    this.#input = undefined;
    this.#setPaused(false);
    if (this.#hasClientHalfClosed || this.#skipsLinger) {
      this.#socket.close();
      return;
    }
    this.#socket.finish();
    this.#setTimeout(lingerMs);
  }

  #discardInput(bytes: number): void {
    this.#discardedBytes += bytes;
    if (this.#discardedBytes > maxLingerBytes) this.#socket.reset();
  }
}
