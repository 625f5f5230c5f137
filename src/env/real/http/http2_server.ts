/** Serves requests with Wherry's HTTP/2 implementation, because node:http2 takes several times as long per request. */
import type { Duplex } from "node:stream";
import {
  discardingOwner,
  type HeaderList,
  Http2Connection,
  type Http2ConnectionOwner,
  type Http2Stream,
  oversizedHeaders,
  type StreamOwner,
} from "../../../protocols/http2/connection.ts";
import { errorCode } from "../../../protocols/http2/frames.ts";
import { encodeHeaderList, encodeHeaders } from "../../../protocols/http2/hpack.ts";
import { connectionHeaders, type RequestHead, readRequestHead } from "../../../protocols/http2/request_head.ts";
import { afterTick, SocketDuplex } from "../../../protocols/http2/socket_duplex.ts";
import { pipeBody } from "../../body_pump.ts";
import {
  addHeader,
  type HttpHandler,
  notifyWritten,
  type Peer,
  setReceivedBody,
  setResponseAborter,
} from "../../http.ts";
import { describeError, type Log } from "../../log.ts";
import { realClock } from "../clock.ts";
import { createChunkYielder, fitsInOneWrite, handleRequest, loggedPath, urlOf, writeChunkBytes } from "./messages.ts";

export interface Http2ServerOptions {
  readonly handler: HttpHandler;
  readonly peer: Peer;
  readonly log: Log;
  readonly maxHeaderBytes: number;
  /** Called with 1 when a request starts, and with -1 when its response is finished or aborted. */
  readonly onRequestCountChange: (change: 1 | -1) => void;
}

/** The limit on concurrent requests per connection, including watches, as in Kubernetes. */
const maxStreams = 250;
/** Flow-control windows, which limit the unread bytes of request bodies. */
const streamWindowBytes = 256 << 10;
const connectionWindowBytes = 1 << 20;
const noBytes = new Uint8Array();
/**
 * Small chunks of a request body are merged until they reach this size. For smaller chunks, the memory overhead of a
 * Uint8Array exceeds the size of its data.
 */
const maxMergedChunkBytes = 256;

/** Serves the requests of one connection until it ends. */
export class Http2Session implements Http2ConnectionOwner {
  readonly options: Http2ServerOptions;
  readonly http2: Http2Connection;

  constructor(socket: Duplex, options: Http2ServerOptions) {
    this.options = options;
    const transport = new SocketDuplex(socket, realClock);
    const limits = { maxStreams, streamWindowBytes, connectionWindowBytes, maxHeaderListBytes: options.maxHeaderBytes };
    this.http2 = new Http2Connection(
      transport,
      {
        role: "server",
        defer: afterTick,
        monotonicMs: realClock.monotonicMs,
        clock: realClock,
        usesManualFlowControl: true,
        maxTransportBytes: writeChunkBytes,
        ...limits,
      },
      this,
    );
    transport.pipeTo(this.http2);
  }

  /** Sends GOAWAY. The connection closes when the requests in flight have completed. */
  sendGoAway(reason: string): void {
    this.http2.closeGracefully(reason);
  }

  /**
   * Called when the client opens a stream. Returns the stream's owner, which is the object that receives its events.
   */
  onStreamOpened(stream: Http2Stream, headers: HeaderList, isEnd: boolean): StreamOwner {
    if (headers === oversizedHeaders) {
      this.http2.respond(stream, encodeHeaders([[":status", "431"]]), noBytes);
      return discardingOwner;
    }
    const head = readRequestHead(headers);
    const requestHeaders = head && regularHeaders(headers, head.firstRegularIndex);
    if (!head || !requestHeaders) {
      this.http2.reset(stream, errorCode.protocolError);
      return discardingOwner;
    }
    const exchange = new Exchange(this, stream, head, requestHeaders);
    void exchange.run(isEnd);
    return exchange;
  }

  /** Called when the number of available streams changes. A server ignores this, because it opens no streams. */
  onCapacityChanged(): void {}

  /** Called when the connection has closed. `isFault` means a protocol or internal error. */
  onClosed(reason: string, isFault: boolean): void {
    if (isFault) this.options.log.debug("closed a client's connection after an error", { reason });
  }
}

/** One request and its response. */
class Exchange implements StreamOwner {
  readonly #options: Http2ServerOptions;
  readonly #http2: Http2Connection;
  readonly #stream: Http2Stream;
  readonly #head: RequestHead;
  readonly #headers: Headers;
  readonly #body: IncomingBody;
  readonly #abort = new AbortController();
  /** Called when the stream becomes writable again or is closed. */
  #wake: (() => void) | undefined;

  constructor({ options, http2 }: Http2Session, stream: Http2Stream, head: RequestHead, headers: Headers) {
    this.#options = options;
    this.#http2 = http2;
    this.#stream = stream;
    this.#head = head;
    this.#headers = headers;
    this.#body = new IncomingBody((bytes) => http2.markRead(stream, bytes));
  }

  async run(isEnd: boolean): Promise<void> {
    const { handler, peer, log, onRequestCountChange } = this.#options;
    onRequestCountChange(1);
    try {
      // If the headers end the stream, no data callback follows, so end the body here.
      if (isEnd) this.data(noBytes, 0, 0, true);
      // A small body usually arrives in the same read as the headers. Wait one microtask for it.
      else await undefined;
      const response = await handleRequest(() => this.#createRequest(), handler, peer);
      try {
        await this.#respond(response);
      } finally {
        notifyWritten(response);
      }
    } catch (error) {
      log.warn("a response was aborted", { path: loggedPath(this.#head.path), error: describeError(error) });
      this.#http2.reset(this.#stream, errorCode.internalError);
    } finally {
      this.#body.end("The response was sent before the request body was read");
      onRequestCountChange(-1);
    }
  }

  #createRequest(): Request {
    const { method, path, authority } = this.#head;
    const url = urlOf(this.#headers.get("host") ?? authority, path);
    const init = { method, headers: this.#headers, signal: this.#abort.signal };
    if (method === "GET" || method === "HEAD") return new Request(url, init);
    const completeBody = this.#body.takeIfComplete();
    if (completeBody) {
      const request = new Request(url, completeBody.length === 0 ? init : { ...init, body: completeBody });
      setReceivedBody(request, completeBody);
      return request;
    }
    const streamingInit: RequestInit & { duplex: "half" } = { ...init, body: this.#body.stream(), duplex: "half" };
    return new Request(url, streamingInit);
  }

  async #respond(response: Response): Promise<void> {
    const http2 = this.#http2;
    const stream = this.#stream;
    const headers = encodeHeaderList(headersOf(response));
    if (this.#head.method === "HEAD" || stream.isClosed) {
      await response.body?.cancel();
      http2.respond(stream, headers, noBytes);
    } else if (fitsInOneWrite(response)) http2.respond(stream, headers, new Uint8Array(await response.arrayBuffer()));
    else if (response.body) {
      http2.sendHeaders(stream, headers);
      setResponseAborter(response, () => {
        http2.reset(stream, errorCode.cancel);
        this.closed();
      });
      await this.#streamBody(response.body);
    } else http2.respond(stream, headers, noBytes);
    if (!stream.isClosed)
      await new Promise<void>((resolve) => {
        stream.onSent = resolve;
      });
  }

  /** Streams the response body, with backpressure. */
  async #streamBody(body: ReadableStream<Uint8Array>): Promise<void> {
    const http2 = this.#http2;
    const stream = this.#stream;
    const yieldAfter = createChunkYielder();
    const { done, cancel } = pipeBody(body, (chunk) => {
      http2.send(stream, chunk);
      const pause = yieldAfter(chunk.length);
      if (!stream.isBackpressured || stream.isClosed) return pause;
      return new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    });
    // `onSent` also fires if the stream is aborted. In that case, stop reading the body.
    stream.onSent = cancel;
    await done;
    stream.onSent = undefined;
    http2.finish(stream, "end");
  }

  /** Trailers are ignored. */
  headers(_headers: HeaderList, isEnd: boolean): void {
    if (isEnd) this.data(noBytes, 0, 0, true);
  }

  data(bytes: Uint8Array, from: number, to: number, isEnd: boolean): void {
    if (to > from) this.#body.push(bytes.subarray(from, to));
    if (!isEnd) return;
    const declaredLength = this.#headers.get("content-length");
    if (declaredLength === null || Number(declaredLength) === this.#body.receivedBytes) this.#body.end();
    else {
      // Reject the request as malformed (RFC 9113, 8.1.1), because a proxy could disagree about where the body ends.
      this.#body.end(`The body has ${this.#body.receivedBytes} bytes, but its Content-Length is ${declaredLength}`);
      this.#http2.reset(this.#stream, errorCode.protocolError);
      this.closed();
    }
  }

  closed(): void {
    this.#body.end("The client disconnected");
    this.#abort.abort();
    this.writable();
  }

  writable(): void {
    this.#wake?.();
    this.#wake = undefined;
  }
}

/** Buffers the unread part of a request body. The flow-control windows limit its size. */
class IncomingBody {
  receivedBytes = 0;
  readonly #onRead: (bytes: number) => void;
  #chunks: Uint8Array[] = [];
  #isEnded = false;
  #failure: string | undefined;
  #wake: (() => void) | undefined;

  constructor(onRead: (bytes: number) => void) {
    this.#onRead = onRead;
  }

  push(chunk: Uint8Array): void {
    this.receivedBytes += chunk.length;
    if (this.#isEnded) this.#onRead(chunk.length);
    else this.#append(chunk);
    this.#wake?.();
  }

  /**
   * Adds a chunk, merging small chunks to save memory. Flow control counts only payload bytes, so a client that sends
   * one byte per frame could otherwise use far more memory than the window allows.
   */
  #append(chunk: Uint8Array): void {
    const last = this.#chunks.length - 1;
    const lastChunk = this.#chunks[last];
    if (lastChunk === undefined || lastChunk.length + chunk.length > maxMergedChunkBytes) this.#chunks.push(chunk);
    else this.#chunks[last] = Buffer.concat([lastChunk, chunk]);
  }

  /** Ends the body. `failure` says why it is incomplete. Later calls are ignored. */
  end(failure?: string): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#failure = failure;
    this.#wake?.();
  }

  /** Returns the body if it is complete and in a single chunk. */
  takeIfComplete(): Uint8Array<ArrayBuffer> | undefined {
    if (!this.#isEnded || this.#failure || this.#chunks.length > 1) return undefined;
    const [chunk = noBytes] = this.#chunks;
    this.#onRead(chunk.length);
    return new Uint8Array(chunk);
  }

  /**
   * Returns the body as a stream. It reads only on demand, so that the flow-control window reopens no faster than the
   * consumer reads.
   */
  stream(): ReadableStream<Uint8Array> {
    return new ReadableStream<Uint8Array>(
      {
        pull: async (controller) => {
          while (this.#chunks.length === 0 && !this.#isEnded)
            await new Promise<void>((resolve) => {
              this.#wake = resolve;
            });
          const chunk = this.#chunks.shift();
          if (this.#failure !== undefined) throw new Error(this.#failure);
          if (chunk === undefined) return controller.close();
          this.#onRead(chunk.length);
          controller.enqueue(chunk);
        },
        cancel: () => {
          for (const chunk of this.#chunks.splice(0)) this.#onRead(chunk.length);
          this.end();
        },
      },
      { highWaterMark: 0 },
    );
  }
}

/**
 * Collects the headers that follow the pseudo-headers. Returns undefined if a name or value contains invalid
 * characters.
 */
function regularHeaders(list: HeaderList, from: number): Headers | undefined {
  const headers = new Headers();
  try {
    for (let at = from; at < list.length; at += 2) addHeader(headers, list[at] ?? "", list[at + 1] ?? "");
  } catch {
    return undefined;
  }
  return headers;
}

let cachedDate = { seconds: 0, text: "" };

/** Returns a flat list of alternating names and values. */
function headersOf({ status, headers }: Response): string[] {
  const seconds = Math.floor(Date.now() / 1000);
  if (seconds !== cachedDate.seconds) cachedDate = { seconds, text: new Date(seconds * 1000).toUTCString() };
  const list = [":status", String(status)];
  headers.forEach((value, name) => {
    if (!connectionHeaders.has(name)) list.push(name, value);
  });
  if (!headers.has("date")) list.push("date", cachedDate.text);
  return list;
}
