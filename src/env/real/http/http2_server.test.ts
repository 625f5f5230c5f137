import { afterEach, beforeAll, expect, test } from "bun:test";
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from "node:http2";
import { connect as connectTls, type TLSSocket } from "node:tls";
import { errorCode, FrameReader, flag, frameType, preface, readUint32 } from "../../../protocols/http2/frames.ts";
import { encodeHeaders } from "../../../protocols/http2/hpack.ts";
import { frame, settingsPayload } from "../../../protocols/http2/http2.test_support.ts";
import type { HttpHandler, HttpListener } from "../../http.ts";
import type { Log } from "../../log.ts";
import type { KeyPair } from "../../pki.ts";
import { realClock } from "../clock.ts";
import { realPki } from "../pki/pki.ts";
import { realRandom } from "../random.ts";
import { realHttpServer } from "./server.ts";

const silentLog: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => silentLog };
const pki = realPki(realClock, realRandom);
let ca: KeyPair;
let serverKeyPair: KeyPair;
let listener: HttpListener | undefined;
let session: ClientHttp2Session | undefined;

beforeAll(async () => {
  ca = await pki.createCa("test-ca", 1);
  serverKeyPair = await pki.issue(ca, {
    commonName: "s",
    ipAddresses: ["127.0.0.1"],
    usages: ["server"],
    validDays: 1,
  });
});
afterEach(async () => {
  session?.destroy();
  await listener?.close(0);
});

async function listen(fetch: HttpHandler["fetch"]): Promise<number> {
  const tls = { ...serverKeyPair, clientCaPem: ca.certificatePem };
  const handler = { fetch, upgrade: async () => new Response("no", { status: 403 }) };
  listener = await realHttpServer(silentLog).listen({ address: "127.0.0.1", port: 0, tls }, handler);
  return listener.port;
}

async function listenAndConnect(fetch: HttpHandler["fetch"]): Promise<ClientHttp2Session> {
  session = connect(`https://127.0.0.1:${await listen(fetch)}`, { ca: ca.certificatePem });
  return session;
}

/** Returns the response's status and body, or "reset" if the stream was reset. */
function responseOf(stream: ClientHttp2Stream): Promise<string> {
  return new Promise((resolve) => {
    let text = "";
    stream.on("response", (headers) => {
      text += `${headers[":status"]} `;
    });
    stream.on("data", (chunk: Buffer) => {
      text += chunk.toString();
    });
    stream.on("error", () => resolve("reset"));
    stream.on("end", () => resolve(text));
  });
}

const echo: HttpHandler["fetch"] = async (request) => new Response(await request.text());

test("empty, small and large request bodies arrive complete", async () => {
  const client = await listenAndConnect(
    async (request) => new Response(`${request.method} ${(await request.bytes()).length}`),
  );
  const responses = [0, 7, 3_000_000].map((size) => {
    const stream = client.request({ ":path": "/", ":method": "POST" });
    stream.end(Buffer.alloc(size));
    return responseOf(stream);
  });
  expect(await Promise.all(responses)).toEqual(["200 POST 0", "200 POST 7", "200 POST 3000000"]);
});

test("a request whose HEADERS frame ends the stream has an empty body, for any method", async () => {
  const client = await listenAndConnect(
    async (request) => new Response(`${request.method} ${(await request.bytes()).length}`),
  );
  const responses = ["DELETE", "POST", "GET"].map((method) =>
    responseOf(client.request({ ":path": "/", ":method": method }, { endStream: true })),
  );
  expect(await Promise.all(responses)).toEqual(["200 DELETE 0", "200 POST 0", "200 GET 0"]);
});

test("an unread request body blocks its sender, but not other streams on the connection", async () => {
  const mayRead = Promise.withResolvers<void>();
  const client = await listenAndConnect(async (request) => {
    if (request.method === "GET") return new Response("meanwhile");
    await mayRead.promise;
    return new Response(String((await request.bytes()).length));
  });
  const largeRequest = client.request({ ":path": "/", ":method": "POST" });
  const response = responseOf(largeRequest);
  let isSent = false;
  largeRequest.end(Buffer.alloc(2_000_000));
  largeRequest.once("finish", () => {
    isSent = true;
  });
  expect(await responseOf(client.request({ ":path": "/" }))).toBe("200 meanwhile");
  expect(isSent).toBe(false);
  mayRead.resolve();
  expect(await response).toBe("200 2000000");
});

test("if the server responds without reading the request body, the response is complete and the connection stays usable", async () => {
  const client = await listenAndConnect(async (request) =>
    request.method === "GET" ? new Response("still here") : new Response("no", { status: 403 }),
  );
  const rejectedRequest = client.request({ ":path": "/", ":method": "POST" });
  rejectedRequest.write(Buffer.alloc(1000));
  expect(await responseOf(rejectedRequest)).toBe("403 no");
  expect(await responseOf(client.request({ ":path": "/" }))).toBe("200 still here");
});

test("slow clients receive long responses intact, although buffers are reused", async () => {
  const uint32Count = 750_000;
  const content = (seed: number) => {
    const numbers = new Uint32Array(uint32Count);
    for (let at = 0; at < uint32Count; at++) numbers[at] = at * 2_654_435_761 + seed;
    return Buffer.from(numbers.buffer);
  };
  const port = await listen(async (request) => {
    const all = content(Number(new URL(request.url).pathname.slice(1)));
    let at = 0;
    return new Response(
      new ReadableStream({
        pull(controller) {
          if (at === all.length) return controller.close();
          controller.enqueue(Uint8Array.from(all.subarray(at, at + 65_536)));
          at = Math.min(all.length, at + 65_536);
        },
      }),
    );
  });
  const downloadAndVerify = async (connectionIndex: number) => {
    // Use very large flow-control windows, so that the server's socket buffer fills before a window does.
    const settings = { initialWindowSize: 2 ** 30 };
    const client = connect(`https://127.0.0.1:${port}`, { ca: ca.certificatePem, settings });
    await new Promise((resolve) => client.once("connect", resolve));
    client.setLocalWindowSize(2 ** 30);
    const responses = [0, 1, 2].map(async (streamIndex) => {
      const seed = connectionIndex * 3 + streamIndex;
      const chunks: Buffer[] = [];
      // Pause between chunks, so that the server has to queue data that the kernel does not accept.
      for await (const chunk of client.request({ ":path": `/${seed}` })) {
        chunks.push(chunk);
        if (chunks.length % 8 === 0) await new Promise((resolve) => setTimeout(resolve, connectionIndex));
      }
      return Buffer.concat(chunks).equals(content(seed));
    });
    const isIntact = await Promise.all(responses);
    client.destroy();
    return isIntact;
  };
  const results = await Promise.all([0, 1, 2, 3, 4].map(downloadAndVerify));
  expect(results.flat()).toEqual(Array.from({ length: 15 }, () => true));
});

test("a response body that fails resets only its own stream", async () => {
  const failingBody = () =>
    new ReadableStream({
      start: (controller) => controller.enqueue(new Uint8Array([65])),
      pull: (controller) => controller.error(new Error("the disk is gone")),
    });
  const client = await listenAndConnect(
    async (request) => new Response(request.url.endsWith("/broken") ? failingBody() : "well"),
  );
  expect(await responseOf(client.request({ ":path": "/broken" }))).toBe("reset");
  expect(await responseOf(client.request({ ":path": "/" }))).toBe("200 well");
});

/**
 * Sends raw frames that a client library would not send. Returns one event for each stream reset or response from the
 * server.
 */
async function sendFrames(port: number, ...frames: Uint8Array[]): Promise<string[]> {
  const socket = await new Promise<TLSSocket>((resolve) => {
    const options = { host: "127.0.0.1", port, ca: ca.certificatePem, ALPNProtocols: ["h2"] };
    const connected = connectTls(options, () => resolve(connected));
  });
  const streamEvents: string[] = [];
  const reader = new FrameReader();
  const pingAcked = new Promise<void>((resolve) =>
    socket.on("data", (chunk: Buffer) =>
      reader.read(chunk, {
        frame(type, flags, streamId, bytes, from) {
          if (type === frameType.rstStream) streamEvents.push(`${streamId} reset ${readUint32(bytes, from)}`);
          if (type === frameType.headers) streamEvents.push(`${streamId} answered`);
          if (type === frameType.ping && (flags & flag.ack) !== 0) resolve();
          return true;
        },
      }),
    ),
  );
  socket.write(Buffer.concat([preface, frame(frameType.settings, 0, 0, settingsPayload()), ...frames]));
  // Wait for the first event, then send a ping. Any further events arrive before the ping's ACK.
  await waitForFirstEvent(socket, streamEvents);
  socket.write(frame(frameType.ping, 0, 0, Buffer.alloc(8)));
  await pingAcked;
  socket.destroy();
  return streamEvents;
}

function waitForFirstEvent(socket: TLSSocket, streamEvents: readonly string[]): Promise<void> {
  return new Promise((resolve) => {
    const check = () => (streamEvents.length > 0 ? resolve() : socket.once("data", () => queueMicrotask(check)));
    check();
  });
}

const postHeaders = (...more: [string, string][]) =>
  encodeHeaders([[":method", "POST"], [":scheme", "https"], [":path", "/"], [":authority", "x"], ...more]);

test.each<[string, Uint8Array]>([
  ["has an incorrect Content-Length", postHeaders(["content-length", "5"])],
  ["has a connection-specific header", postHeaders(["transfer-encoding", "chunked"])],
  ["has a line break in a header value", postHeaders(["x-a", "b\r\nc: d"])],
])("resets a request that %s", async (_, headers) => {
  const port = await listen(echo);
  const frames = [
    frame(frameType.headers, flag.endHeaders, 1, headers),
    frame(frameType.data, 1, 1, Buffer.from("four")),
  ];
  expect(await sendFrames(port, ...frames)).toEqual([`1 reset ${errorCode.protocolError}`]);
});
