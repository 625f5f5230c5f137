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
import { areValidHttp2Fields, type Headers, lengthOf, trimmedValue, withoutFraming } from "../messages/fields.ts";
import { chunkedBody, noBody } from "../messages/head.ts";
import { maxHeadBytes } from "../messages/head_reader.ts";
import type { Wire, Wires } from "../transport/wire.ts";
import { WireBytes } from "../transport/wire_bytes.ts";

/** Only streams are limited: a full connection window would let a few slow clients stall all others. */
const limits = { streamWindowBytes: 256 << 10, connectionWindowBytes: 1 << 30 };

/** An HTTP/2 connection to an endpoint, which multiplexes requests. */
export class Http2Endpoint implements Http2ConnectionOwner {
  /** When it last had a request, on its owner's clock. */
  usedMs = 0;
  readonly http2: Http2Connection;
  readonly #lost: (connection: Http2Endpoint) => void;

  readonly #scheme: string;

  constructor(
    wire: Wire,
    scheme: "http" | "https",
    { afterEvents }: Wires,
    monotonicMs: () => number,
    lost: (connection: Http2Endpoint) => void,
  ) {
    this.#lost = lost;
    this.#scheme = scheme;
    const bytes = new WireBytes(wire);
    const options = { ...limits, isPaced: true, maxHeaderListBytes: maxHeadBytes, defer: afterEvents, monotonicMs };
    this.http2 = new Http2Connection(bytes, { ...options, role: "client" }, this);
    bytes.feed(this.http2, () => lost(this));
    wire.keepAlive();
  }

  get canTake(): boolean {
    return this.http2.takesStreams && this.http2.hasRoom;
  }

  ask(head: UpstreamRequestHead, events: UpstreamEvents): UpstreamRequest {
    return new Http2Call(this.http2, this.#scheme, head, events);
  }

  /** Closes the connection after the requests in flight have finished. */
  leave(): void {
    this.http2.leave("not needed any more");
  }

  opened(): StreamOwner {
    throw new Error("a server opened a stream");
  }

  changed(): void {
    if (!this.http2.takesStreams) this.#lost(this);
  }

  ended(): void {
    this.#lost(this);
  }
}

class Http2Call implements StreamOwner, UpstreamRequest {
  readonly #http2: Http2Connection;
  readonly #stream: Http2Stream;
  readonly #events: UpstreamEvents;
  readonly #method: string;
  #isAnswered = false;
  /** The response bytes still expected according to Content-Length. Undefined if there is no such header. */
  #owedBytes: number | undefined;
  #isPaused = false;
  #unreadBytes = 0;
  #isOver = false;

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
    return this.#stream.waitingBytes;
  }

  send(bytes: Uint8Array, from: number, to: number): boolean {
    this.#http2.send(this.#stream, from === 0 && to === bytes.length ? bytes : bytes.subarray(from, to));
    return !this.#stream.wasHigh;
  }

  finish(trailers: Headers | undefined): void {
    this.#http2.finish(this.#stream, trailers === undefined ? "end" : encodeHeaderList(trailers));
  }

  readAnswer(isWanted: boolean): void {
    this.#isPaused = !isWanted;
    if (isWanted) this.#read();
  }

  cancel(): void {
    this.#isOver = true;
    this.#http2.reset(this.#stream, errorCode.cancel);
  }

  headers(list: HeaderList, isEnd: boolean): void {
    if (this.#isOver) return;
    if (this.#isAnswered) {
      if (!isEnd || list === oversizedHeaders || !areValidHttp2Fields(list, 0)) this.#break("invalid trailers");
      else this.#end(withoutFraming(list));
      return;
    }
    const answer = readHttp2Answer(list, this.#method, isEnd);
    if (answer === undefined) {
      this.#break("a malformed response");
      return;
    }
    const { status, headers, length } = answer;
    if (status < 200) {
      this.#events.informed(status, headers);
      return;
    }
    this.#isAnswered = true;
    this.#owedBytes = length >= 0 ? length : undefined;
    this.#events.answered(status, headers, length);
    if (isEnd && !this.#isOver) this.#end(undefined);
  }

  data(bytes: Uint8Array, from: number, to: number, isEnd: boolean): void {
    if (this.#isOver) return;
    if (!this.#isAnswered) {
      this.#break("a body before its headers");
      return;
    }
    if (this.#owedBytes !== undefined) {
      this.#owedBytes -= to - from;
      // An HTTP/1.1 client would read the excess as the next response.
      if (this.#owedBytes < 0) {
        this.#break("a body that is longer than its Content-Length");
        return;
      }
    }
    if (to > from) {
      this.#unreadBytes += to - from;
      this.#events.answerData(bytes, from, to);
      if (!this.#isPaused) this.#read();
    }
    if (isEnd && !this.#isOver) this.#end(undefined);
  }

  #read(): void {
    const bytes = this.#unreadBytes;
    this.#unreadBytes = 0;
    if (bytes > 0) this.#http2.hasRead(this.#stream, bytes);
  }

  #end(trailers: Headers | undefined): void {
    if (this.#owedBytes) {
      this.#break("a body that is shorter than its Content-Length");
      return;
    }
    this.#isOver = true;
    // The backend may respond before it has read the whole request. The rest is then not needed.
    if (!this.#stream.localEnded) this.#http2.reset(this.#stream, errorCode.cancel);
    this.#events.answerEnded(trailers);
  }

  #break(reason: string): void {
    this.#isOver = true;
    this.#http2.reset(this.#stream, errorCode.protocolError);
    this.#events.callFailed(reason, true);
  }

  closed(_code: number, reason: string, wasSeen: boolean): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#events.callFailed(reason, wasSeen);
  }

  writable(): void {
    if (!this.#isOver) this.#events.callWritable();
  }
}

interface Http2Answer {
  readonly status: number;
  readonly headers: Headers;
  readonly length: number;
}

/** Returns undefined if the response is malformed. */
function readHttp2Answer(list: HeaderList, method: string, isEnd: boolean): Http2Answer | undefined {
  if (list === oversizedHeaders || list[0] !== ":status" || !/^[1-9]\d\d$/.test(list[1] ?? "")) return undefined;
  const status = Number(list[1]);
  if (status === 101 || (status < 200 && isEnd) || !areValidHttp2Fields(list, 2)) return undefined;
  let declared: number | undefined;
  for (let at = 2; at < list.length; at += 2) {
    if (list[at] !== "content-length") continue;
    if (declared !== undefined) return undefined;
    declared = lengthOf(list[at + 1] ?? "");
    if (declared === undefined) return undefined;
  }
  const headers = withoutFraming(list.slice(2).map((text) => trimmedValue(text)));
  if (method === "HEAD" || status === 304)
    return {
      status,
      headers: declared === undefined ? headers : [...headers, "content-length", String(declared)],
      length: 0,
    };
  if (status === 204) return { status, headers, length: 0 };
  if (isEnd && declared) return undefined;
  return { status, headers, length: declared ?? (isEnd ? noBody : chunkedBody) };
}
