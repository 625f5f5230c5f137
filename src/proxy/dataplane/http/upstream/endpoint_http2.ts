import {
  type HeaderList,
  Http2Connection,
  type Http2ConnectionOwner,
  type Http2Stream,
  oversizedHeaders,
  type StreamOwner,
} from "../../../../protocols/http2/connection.ts";
import { errorCode } from "../../../../protocols/http2/frames.ts";
import { encodeHeaderList } from "../../../../protocols/http2/hpack.ts";
import type { UpstreamEvents, UpstreamRequest, UpstreamRequestHead } from "../interfaces.ts";
import {
  areValidHttp2Fields,
  type Headers,
  parseContentLength,
  trimmedValue,
  withoutFramingFields,
} from "../messages/fields.ts";
import { chunkedBody, noBody } from "../messages/head.ts";
import { maxHeadBytes } from "../messages/head_reader.ts";
import { Http2WireAdapter } from "../transport/http2_wire_adapter.ts";
import type { SocketProvider, Wire } from "../transport/wire.ts";

/**
 * Flow-control windows. The connection window is effectively unlimited, because otherwise a few slow clients could
 * exhaust it and stall all other streams.
 */
const limits = { streamWindowBytes: 256 << 10, connectionWindowBytes: 1 << 30 };

/** An HTTP/2 connection to an endpoint, which multiplexes requests. */
export class Http2BackendConnection implements Http2ConnectionOwner {
  /** When the connection was last picked for a request, in monotonic time. */
  lastUsedMs = 0;
  readonly http2: Http2Connection;
  readonly #onUnusable: (connection: Http2BackendConnection) => void;

  readonly #scheme: string;

  constructor(
    wire: Wire,
    scheme: "http" | "https",
    { afterEvents }: SocketProvider,
    monotonicMs: () => number,
    onUnusable: (connection: Http2BackendConnection) => void,
  ) {
    this.#onUnusable = onUnusable;
    this.#scheme = scheme;
    const adapter = new Http2WireAdapter(wire);
    const options = {
      ...limits,
      usesManualFlowControl: true,
      maxHeaderListBytes: maxHeadBytes,
      defer: afterEvents,
      monotonicMs,
    };
    this.http2 = new Http2Connection(adapter, { ...options, role: "client" }, this);
    adapter.attach(this.http2, () => onUnusable(this));
    wire.keepAlive();
  }

  /** Whether the connection can take another request. */
  get canAcceptRequest(): boolean {
    return this.http2.acceptsStreams && this.http2.hasStreamCapacity;
  }

  request(head: UpstreamRequestHead, events: UpstreamEvents): UpstreamRequest {
    return new Http2UpstreamRequest(this.http2, this.#scheme, head, events);
  }

  /** Closes the connection after the requests in flight have finished. */
  drain(): void {
    this.http2.closeGracefully("not needed any more");
  }

  /** Called if the backend opens a stream, which only clients may do. */
  onStreamOpened(): StreamOwner {
    throw new Error("a server opened a stream");
  }

  /** Called when the connection's capacity for new streams changes. */
  onCapacityChanged(): void {
    if (!this.http2.acceptsStreams) this.#onUnusable(this);
  }

  onClosed(): void {
    this.#onUnusable(this);
  }
}

class Http2UpstreamRequest implements StreamOwner, UpstreamRequest {
  readonly #http2: Http2Connection;
  readonly #stream: Http2Stream;
  readonly #events: UpstreamEvents;
  readonly #method: string;
  #hasResponse = false;
  /** The response bytes still expected according to Content-Length. Undefined if there is no such header. */
  #remainingBytes: number | undefined;
  #isPaused = false;
  #unacknowledgedBytes = 0;
  #isFinished = false;

  constructor(http2: Http2Connection, scheme: string, head: UpstreamRequestHead, events: UpstreamEvents) {
    this.#http2 = http2;
    this.#events = events;
    this.#method = head.method;
    const list = [":method", head.method, ":scheme", scheme, ":path", head.target, ":authority", head.authority];
    for (const text of head.headers) list.push(text);
    if (head.length > 0) list.push("content-length", String(head.length));
    list.push("te", "trailers");
    this.#stream = http2.open(this, encodeHeaderList(list));
  }

  get bufferedBytes(): number {
    return this.#stream.queuedBytes;
  }

  send(bytes: Uint8Array, from: number, to: number): boolean {
    this.#http2.send(this.#stream, from === 0 && to === bytes.length ? bytes : bytes.subarray(from, to));
    return !this.#stream.isBackpressured;
  }

  finish(trailers: Headers | undefined): void {
    this.#http2.finish(this.#stream, trailers === undefined ? "end" : encodeHeaderList(trailers));
  }

  setReadingResponse(shouldRead: boolean): void {
    this.#isPaused = !shouldRead;
    if (shouldRead) this.#acknowledgeData();
  }

  cancel(): void {
    this.#isFinished = true;
    this.#http2.reset(this.#stream, errorCode.cancel);
  }

  headers(list: HeaderList, isEnd: boolean): void {
    if (this.#isFinished) return;
    if (this.#hasResponse) {
      if (!isEnd || list === oversizedHeaders || !areValidHttp2Fields(list, 0)) this.#fail("invalid trailers");
      else this.#end(withoutFramingFields(list));
      return;
    }
    const response = readHttp2Response(list, this.#method, isEnd);
    if (response === undefined) {
      this.#fail("a malformed response");
      return;
    }
    const { status, headers, length } = response;
    if (status < 200) {
      this.#events.informationalResponse(status, headers);
      return;
    }
    this.#hasResponse = true;
    this.#remainingBytes = length >= 0 ? length : undefined;
    this.#events.responseStarted(status, headers, length);
    if (isEnd && !this.#isFinished) this.#end(undefined);
  }

  data(bytes: Uint8Array, from: number, to: number, isEnd: boolean): void {
    if (this.#isFinished) return;
    if (!this.#hasResponse) {
      this.#fail("a body before its headers");
      return;
    }
    if (this.#remainingBytes !== undefined) {
      this.#remainingBytes -= to - from;
      // Reject bytes beyond Content-Length, because a client that uses HTTP/1.1 would read them as the next response.
      if (this.#remainingBytes < 0) {
        this.#fail("a body that is longer than its Content-Length");
        return;
      }
    }
    if (to > from) {
      this.#unacknowledgedBytes += to - from;
      this.#events.responseData(bytes, from, to);
      if (!this.#isPaused) this.#acknowledgeData();
    }
    if (isEnd && !this.#isFinished) this.#end(undefined);
  }

  /** Returns flow-control credit for the received bytes, so that the backend can send more. */
  #acknowledgeData(): void {
    const bytes = this.#unacknowledgedBytes;
    this.#unacknowledgedBytes = 0;
    if (bytes > 0) this.#http2.markRead(this.#stream, bytes);
  }

  #end(trailers: Headers | undefined): void {
    if (this.#remainingBytes) {
      this.#fail("a body that is shorter than its Content-Length");
      return;
    }
    this.#isFinished = true;
    // The backend may respond before it has read the entire request. In that case, stop sending the request.
    if (!this.#stream.localEnded) this.#http2.reset(this.#stream, errorCode.cancel);
    this.#events.responseEnded(trailers);
  }

  #fail(reason: string): void {
    this.#isFinished = true;
    this.#http2.reset(this.#stream, errorCode.protocolError);
    // `true` means that the backend may have processed the request.
    this.#events.upstreamFailed(reason, true);
  }

  closed(_code: number, reason: string, mayBeProcessed: boolean): void {
    if (this.#isFinished) return;
    this.#isFinished = true;
    this.#events.upstreamFailed(reason, mayBeProcessed);
  }

  writable(): void {
    if (!this.#isFinished) this.#events.upstreamWritable();
  }
}

interface Http2Response {
  readonly status: number;
  readonly headers: Headers;
  /** The body length in bytes, or one of the negative constants `noBody` and `chunkedBody` (unknown length). */
  readonly length: number;
}

/** Parses a response's header list. Returns undefined if the response is malformed. */
function readHttp2Response(list: HeaderList, method: string, isEnd: boolean): Http2Response | undefined {
  if (list === oversizedHeaders || list[0] !== ":status" || !/^[1-9]\d\d$/.test(list[1] ?? "")) return undefined;
  const status = Number(list[1]);
  if (status === 101 || (status < 200 && isEnd) || !areValidHttp2Fields(list, 2)) return undefined;
  let contentLength: number | undefined;
  for (let at = 2; at < list.length; at += 2) {
    if (list[at] !== "content-length") continue;
    if (contentLength !== undefined) return undefined;
    contentLength = parseContentLength(list[at + 1] ?? "");
    if (contentLength === undefined) return undefined;
  }
  const headers = withoutFramingFields(list.slice(2).map((text) => trimmedValue(text)));
  if (method === "HEAD" || status === 304)
    return {
      status,
      headers: contentLength === undefined ? headers : [...headers, "content-length", String(contentLength)],
      length: 0,
    };
  if (status === 204) return { status, headers, length: 0 };
  if (isEnd && contentLength) return undefined;
  return { status, headers, length: contentLength ?? (isEnd ? noBody : chunkedBody) };
}
