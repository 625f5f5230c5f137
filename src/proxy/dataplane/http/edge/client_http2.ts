import { InFlightMap } from "../../../../lib/in_flight_map.ts";
import {
  discardingOwner,
  type HeaderList,
  Http2Connection,
  type Http2ConnectionOwner,
  type Http2Stream,
  type StreamOwner,
} from "../../../../protocols/http2/connection.ts";
import { errorCode } from "../../../../protocols/http2/frames.ts";
import { encodeHeaderList } from "../../../../protocols/http2/hpack.ts";
import type { Client, ClientConnection, ClientEvents, ClientRequest, PublicListener } from "../interfaces.ts";
import { areValidHttp2Fields, type Headers } from "../messages/fields.ts";
import { noBody } from "../messages/head.ts";
import { maxHeadBytes } from "../messages/head_reader.ts";
import { type Http2RequestResult, readHttp2Request } from "../messages/request_http2.ts";
import { Http2WireAdapter } from "../transport/http2_wire_adapter.ts";
import type { ClientCa, PeerCertificate } from "../transport/wire.ts";
import type { ClientLink, HttpConnectionOwner } from "./client_link.ts";
import type { ClientOrigin } from "./trusted_proxy.ts";

/** The delay between the two GOAWAY frames of a graceful shutdown. The first frame tells the client to reconnect. */
const goawayGraceMs = 1000;
const limits = { maxStreams: 128, streamWindowBytes: 256 << 10, connectionWindowBytes: 1 << 20 };
const empty = new Uint8Array();

/** An HTTP/2 connection from a client to the proxy. */
export class Http2ClientConnection implements ClientConnection, Http2ConnectionOwner {
  /** The underlying TCP connection. `link.wire` is its socket. */
  readonly link: ClientLink;
  readonly owner: HttpConnectionOwner;
  readonly http2: Http2Connection;
  /** The active requests, by stream ID. A request is removed once its entire response has been sent. */
  readonly #requests = new InFlightMap<Http2Request>();
  /** When the connection last had a request. PINGs do not count. */
  #lastActiveMs: number;
  /** Whether a stream was opened since the last call of `checkTimeouts`. */
  #hasOpenedStream = false;
  #isDraining = false;
  /**
   * The last request's headers and their parsed form. They are cached because the next request often has identical
   * headers.
   */
  #lastHeaders: HeaderList | undefined;
  #lastEndsStream = false;
  #lastRequest: Http2RequestResult = "malformed";

  constructor(link: ClientLink, owner: HttpConnectionOwner) {
    this.link = link;
    this.owner = owner;
    const { clock } = link.sharedState;
    this.#lastActiveMs = clock.monotonicMs();
    const transport = new Http2WireAdapter(link.wire);
    const options = {
      ...limits,
      usesManualFlowControl: true,
      maxHeaderListBytes: maxHeadBytes,
      defer: owner.afterEvents,
      clock,
    };
    this.http2 = new Http2Connection(
      transport,
      { ...options, role: "server", monotonicMs: () => clock.monotonicMs() },
      this,
    );
    transport.attach(this.http2, () => {});
    link.wire.keepAlive();
  }

  get bufferedBytes(): number {
    return this.#requests.list().reduce((sum, request) => sum + request.bufferedBytes, 0);
  }

  /** Starts a graceful shutdown. Requests that the client sent before it received the GOAWAY are still served. */
  drain(reason = "another server is taking over"): void {
    if (this.#isDraining) return;
    this.#isDraining = true;
    this.http2.announceShutdown(reason);
    this.link.sharedState.clock.schedule(goawayGraceMs, () => this.http2.closeGracefully(reason));
  }

  checkTimeouts(nowMs: number): void {
    const requests = this.#requests.list();
    const hasAnyStreamProgressed = requests.filter((request) => request.pollProgress()).length > 0;
    for (const request of requests) request.resetIfStalled(nowMs, hasAnyStreamProgressed);
    if (this.#hasOpenedStream || requests.length > 0 || this.link.wire.unwrittenBytes > 0) this.#lastActiveMs = nowMs;
    this.#hasOpenedStream = false;
    if (nowMs - this.#lastActiveMs >= this.link.sharedState.settings.idleTimeoutMs)
      this.http2.end(errorCode.noError, "idle");
  }

  onStreamOpened(stream: Http2Stream, headers: HeaderList, endsStream: boolean): StreamOwner {
    this.#hasOpenedStream = true;
    if (headers !== this.#lastHeaders || endsStream !== this.#lastEndsStream) {
      this.#lastRequest = readHttp2Request(headers, endsStream);
      this.#lastHeaders = headers;
      this.#lastEndsStream = endsStream;
    }
    const request = this.#lastRequest;
    if (request === "malformed") this.http2.reset(stream, errorCode.protocolError);
    else if (typeof request === "number") this.#reject(stream, request);
    else if (!this.link.trySetRequestCount(this.#requests.size + 1)) this.http2.reset(stream, errorCode.refusedStream);
    else {
      const http2Request = new Http2Request(this, stream, request);
      this.#requests.add(stream.id, http2Request);
      http2Request.begin(endsStream);
      return http2Request;
    }
    return discardingOwner;
  }

  /** Responds with an error status. The response has no body, so the client's flow-control window cannot block it. */
  #reject(stream: Http2Stream, status: number): void {
    this.http2.respond(stream, encodeHeaderList([":status", String(status), "content-length", "0"]), empty);
  }

  removeRequest(stream: Http2Stream): void {
    this.#requests.delete(stream.id);
    this.link.trySetRequestCount(this.#requests.size);
  }

  onCapacityChanged(): void {}

  onClosed(): void {}
}

/** Caches the last encoded header block, because the next response often has the same headers. */
let lastBlock: Uint8Array = empty;
let lastBlockHeaders: Headers | undefined;
let lastBlockStatus = 0;
let lastContentLength = 0;

function encodeResponseHeaders(status: number, headers: Headers, length: number): Uint8Array {
  if (headers === lastBlockHeaders && status === lastBlockStatus && length === lastContentLength) return lastBlock;
  const list = [":status", String(status), ...headers];
  if (length >= 0) list.push("content-length", String(length));
  lastBlock = encodeHeaderList(list);
  lastBlockHeaders = headers;
  lastBlockStatus = status;
  lastContentLength = length;
  return lastBlock;
}

/** One request on an HTTP/2 connection. */
class Http2Request implements StreamOwner, Client {
  readonly version = "2";
  readonly #connection: Http2ClientConnection;
  readonly #stream: Http2Stream;
  readonly #request: ClientRequest;
  readonly #origin: ClientOrigin;
  readonly #exchange: ClientEvents;
  #mustSendContinue: boolean;
  #isPaused = false;
  #receivedBytes = 0;
  #unacknowledgedBytes = 0;
  /** The response headers, held back so that they are sent together with the first part of the body. */
  #responseHead: Uint8Array | undefined;
  #responseLength = 0;
  #requestHeadBytes: number | undefined;
  /** The total number of response bytes queued on the stream. */
  #totalQueuedBytes = 0;
  /** The number of response bytes that had been sent at the last call of `pollProgress`. */
  #sentBytes = 0;
  #hasProgressed = false;
  #stalledSinceMs: number | undefined;

  constructor(connection: Http2ClientConnection, stream: Http2Stream, request: ClientRequest) {
    this.#connection = connection;
    this.#stream = stream;
    this.#request = request;
    this.#origin = connection.link.originOf(request);
    this.#mustSendContinue = request.expectsContinue;
    this.#exchange = connection.owner.createExchange(this, request, connection.link.relayed);
  }

  begin(endsStream: boolean): void {
    this.#stream.owner = this;
    // Http2Connection calls this once the response is sent or the stream is reset.
    this.#stream.onSent = () => this.#connection.removeRequest(this.#stream);
    if (endsStream) this.#exchange.requestEnded();
    this.#exchange.begin();
  }

  get publicListener(): PublicListener {
    return this.#origin.publicListener;
  }

  address(): string {
    return this.#origin.address;
  }

  peerCertificate(ca: ClientCa): PeerCertificate {
    const { wire } = this.#connection.link;
    const peer = wire.peerCertificate(ca);
    // If the trusted client CAs have changed since the handshake, make the client reconnect. It can then send the right
    // certificate in a new handshake.
    if (wire.isHandshakeOutdated) this.#connection.drain("the client CAs have changed");
    return peer;
  }

  get bufferedBytes(): number {
    this.#requestHeadBytes ??= this.#request.headers.reduce(
      (sum, text) => sum + text.length,
      this.#request.target.length,
    );
    return this.#requestHeadBytes + this.#stream.queuedBytes + this.#exchange.bufferedBytes;
  }

  bufferGrew(): void {
    this.#connection.link.reportBufferedBytes();
  }

  /** Returns whether the client has read part of the response since the last call. */
  pollProgress(): boolean {
    const sentBytes = this.#totalQueuedBytes - this.#stream.queuedBytes;
    this.#hasProgressed = sentBytes !== this.#sentBytes;
    this.#sentBytes = sentBytes;
    return this.#hasProgressed;
  }

  /**
   * Resets the stream if the client has stopped reading it. A stream does not count as stalled if it is only waiting
   * for other streams to be sent.
   */
  resetIfStalled(nowMs: number, hasAnyStreamProgressed: boolean): void {
    const { queuedBytes, sendWindow } = this.#stream;
    if (queuedBytes === 0 || this.#hasProgressed || (sendWindow > 0 && hasAnyStreamProgressed)) {
      this.#stalledSinceMs = undefined;
      return;
    }
    this.#stalledSinceMs ??= nowMs;
    const { bodyTimeoutMs, streamTimeoutMs } = this.#connection.link.sharedState.settings;
    if (nowMs - this.#stalledSinceMs >= (this.#exchange.isGrpc ? streamTimeoutMs : bodyTimeoutMs))
      this.#reset(errorCode.cancel);
  }

  // Reading the request.

  /** Receives the request's trailers. Http2Connection has already checked that they end the stream. */
  headers(trailers: HeaderList): void {
    if (areValidHttp2Fields(trailers, 0)) this.#endRequest();
    else this.#reset(errorCode.protocolError);
  }

  data(bytes: Uint8Array, from: number, to: number, endsStream: boolean): void {
    const { length } = this.#request;
    this.#receivedBytes += to - from;
    // Reject data beyond the Content-Length, because the backend would parse it as the next request.
    if (length >= 0 && this.#receivedBytes > length) {
      this.#reset(errorCode.protocolError);
      return;
    }
    if (to > from) {
      this.#unacknowledgedBytes += to - from;
      this.#exchange.requestData(bytes, from, to);
      if (!this.#isPaused) this.#acknowledgeData();
    }
    if (endsStream) this.#endRequest();
  }

  #endRequest(): void {
    if (this.#receivedBytes < this.#request.length) this.#reset(errorCode.protocolError);
    else this.#exchange.requestEnded();
  }

  #acknowledgeData(): void {
    const bytes = this.#unacknowledgedBytes;
    this.#unacknowledgedBytes = 0;
    if (bytes > 0) this.#connection.http2.markRead(this.#stream, bytes);
  }

  #reset(code: number): void {
    this.#connection.http2.reset(this.#stream, code);
    this.#exchange.clientDisconnected();
  }

  closeAfterResponse(): void {
    this.#connection.drain("too many requests are waiting");
  }

  setReadingBody(shouldRead: boolean): void {
    if (shouldRead && this.#mustSendContinue) {
      this.#mustSendContinue = false;
      this.#connection.http2.sendHeaders(this.#stream, encodeHeaderList([":status", "100"]));
    }
    this.#isPaused = !shouldRead;
    if (shouldRead) this.#acknowledgeData();
  }

  closed(): void {
    this.#exchange.clientDisconnected();
  }

  writable(): void {
    this.#exchange.clientWritable();
  }

  // Writing the response.

  sendInformational(status: number, headers: Headers): void {
    this.#connection.http2.sendHeaders(this.#stream, encodeHeaderList([":status", String(status), ...headers]));
  }

  startResponse(status: number, headers: Headers, length: number): void {
    const hasBody = this.#request.method !== "HEAD" && status !== 204 && status !== 304;
    const block = encodeResponseHeaders(status, headers, hasBody ? length : -1);
    if (length >= 0 || length === noBody) {
      this.#responseHead = block;
      this.#responseLength = Math.max(0, length);
    } else this.#connection.http2.sendHeaders(this.#stream, block);
  }

  send(bytes: Uint8Array, from: number, to: number): boolean {
    const { http2 } = this.#connection;
    const view = from === 0 && to === bytes.length ? bytes : bytes.subarray(from, to);
    const head = this.#responseHead;
    this.#totalQueuedBytes += view.length;
    if (head !== undefined) {
      this.#responseHead = undefined;
      if (view.length === this.#responseLength) {
        http2.respond(this.#stream, head, view);
        if (this.#stream.queuedBytes > 0) this.bufferGrew();
        return true;
      }
      http2.sendHeaders(this.#stream, head);
    }
    http2.send(this.#stream, view);
    return !this.#stream.isBackpressured;
  }

  finish(trailers: Headers | undefined): void {
    const { http2 } = this.#connection;
    const head = this.#responseHead;
    this.#responseHead = undefined;
    if (head !== undefined && trailers === undefined) http2.respond(this.#stream, head, empty);
    else {
      if (head !== undefined) http2.sendHeaders(this.#stream, head);
      http2.finish(this.#stream, trailers === undefined ? "end" : encodeHeaderList(trailers));
    }
  }

  abort(): void {
    this.#connection.http2.reset(this.#stream, errorCode.internalError);
  }

  tryRefuseStream(): boolean {
    this.#connection.http2.reset(this.#stream, errorCode.refusedStream);
    return true;
  }

  switchProtocols(): undefined {}
}
