/** Clients and backends that send and record raw bytes, and a clock that a test can move forward. */
import net from "node:net";
import tls from "node:tls";
import type { Clock, Timer } from "../../../env/clock.ts";
import { realClock } from "../../../env/real/clock.ts";
import { until } from "../../../env/real/real.test_support.ts";
import { flag, frameType, preface } from "../../../protocols/http2/frames.ts";
import { encodeHeaderList, HpackDecoder } from "../../../protocols/http2/hpack.ts";
import { frame } from "../../../protocols/http2/http2.test_support.ts";
import { address, type Endpoint, type HttpFixture } from "./ingress_proxy.test_support.ts";

/** A clock that advances only when the test moves it, so that a busy host cannot trigger a timeout. */
export class SteppedClock implements Clock {
  #nowMs = 0;
  readonly #timers = new Set<{ dueMs: number; callback: () => void }>();

  now = () => realClock.now();
  monotonicMs = () => this.#nowMs;

  schedule(delayMs: number, callback: () => void): Timer {
    const timer = { dueMs: this.#nowMs + delayMs, callback };
    this.#timers.add(timer);
    return { cancel: () => void this.#timers.delete(timer) };
  }

  advance(ms: number): void {
    const endMs = this.#nowMs + ms;
    for (;;) {
      const [next] = [...this.#timers].sort((a, b) => a.dueMs - b.dueMs);
      if (next === undefined || next.dueMs > endMs) break;
      this.#timers.delete(next);
      this.#nowMs = next.dueMs;
      next.callback();
    }
    this.#nowMs = endMs;
  }
}

/** One side of a connection, with everything that it has received. */
export class Peer {
  received = "";
  isClosed = false;
  readonly socket: net.Socket;

  constructor(socket: net.Socket) {
    this.socket = socket;
    const markClosed = () => {
      this.isClosed = true;
    };
    socket.on("data", (chunk: Buffer) => {
      this.received += chunk.toString("latin1");
    });
    socket.on("error", markClosed).on("end", markClosed).on("close", markClosed);
  }

  send(bytes: string | Uint8Array): this {
    this.socket.write(typeof bytes === "string" ? Buffer.from(bytes, "latin1") : bytes);
    return this;
  }

  waitForText(text: string): Promise<void> {
    return until(() => this.received.includes(text), JSON.stringify(text));
  }

  waitForClose(): Promise<void> {
    return until(() => this.isClosed, "the connection to close");
  }
}

export function dial(
  fixture: HttpFixture,
  isSecure = false,
  options: tls.ConnectionOptions & { localAddress?: string } = {},
): Peer {
  const target = { host: address, ...options, port: options.port ?? (isSecure ? fixture.securePort : fixture.port) };
  const socket = isSecure ? tls.connect({ rejectUnauthorized: false, ...target }) : net.connect(target);
  fixture.addCleanup(() => socket.destroy());
  return new Peer(socket.setNoDelay(true));
}

export interface RawBackend extends Endpoint {
  readonly connections: Peer[];
}

export async function startRawBackend(
  fixture: HttpFixture,
  serve: (peer: Peer) => void = () => {},
  host = address,
): Promise<RawBackend> {
  const connections: Peer[] = [];
  const server = net.createServer({ noDelay: true }, (socket) => {
    const peer = new Peer(socket);
    connections.push(peer);
    serve(peer);
  });
  await new Promise<void>((resolve) => server.listen(0, host, resolve));
  fixture.addCleanup(() => {
    for (const { socket } of connections) socket.destroy();
    server.close();
  });
  return { address: host, port: (server.address() as net.AddressInfo).port, connections };
}

/** Waits until the backend's connection at `index` has received `text`, and returns that connection. */
export async function waitForBackendToReceive(backend: RawBackend, text = "\r\n\r\n", index = 0): Promise<Peer> {
  await until(
    () => backend.connections[index]?.received.includes(text) === true,
    `${JSON.stringify(text)} at the backend`,
  );
  return backend.connections[index] as Peer;
}

export const http2ClientPreface = Buffer.concat([preface, frame(frameType.settings, 0, 0)]);

export const headersFrame = (stream: number, fields: readonly string[], isEnd: boolean): Buffer =>
  frame(frameType.headers, flag.endHeaders | (isEnd ? flag.endStream : 0), stream, encodeHeaderList(fields));

export const dataFrame = (stream: number, text: string, isEnd: boolean): Buffer =>
  frame(frameType.data, isEnd ? flag.endStream : 0, stream, Buffer.from(text, "latin1"));

export const pseudoHeaders = (method: string, path: string, host = "a"): string[] => [
  ":method",
  method,
  ":scheme",
  "http",
  ":path",
  path,
  ":authority",
  host,
];

/**
 * Summarizes the received frames by stream ID: the response statuses, followed by "end" or "reset CODE". A GOAWAY frame
 * appears as "goaway" on stream 0.
 */
function http2Outcomes(received: string): Record<number, string> {
  const bytes = Buffer.from(received, "latin1");
  const decoder = new HpackDecoder();
  const outcomes: Record<number, string> = {};
  for (let at = 0; at + 9 <= bytes.length;) {
    const end = at + 9 + bytes.readUIntBE(at, 3);
    if (end > bytes.length) break;
    const type = bytes[at + 3];
    const flags = bytes[at + 4] ?? 0;
    const stream = bytes.readUInt32BE(at + 5);
    const record = (text: string) => {
      outcomes[stream] = `${outcomes[stream] ?? ""} ${text}`.trim();
    };
    if (type === frameType.headers)
      decoder.decode(bytes, at + 9, end, { header: (name, value) => name === ":status" && record(value) });
    if ((type === frameType.headers || type === frameType.data) && flags & flag.endStream) record("end");
    if (type === frameType.rstStream) record(`reset ${bytes.readUInt32BE(at + 9)}`);
    if (type === frameType.goaway) record("goaway");
    at = end;
  }
  return outcomes;
}

export async function waitForHttp2Outcome(client: Peer, stream = 1): Promise<string> {
  await until(
    () => /end|reset|goaway/.test(http2Outcomes(client.received)[stream] ?? ""),
    `the end of stream ${stream}`,
  );
  return http2Outcomes(client.received)[stream] ?? "";
}
