import { afterEach, beforeAll, expect, spyOn, test } from "bun:test";
import { connect as connectHttp2 } from "node:http2";
import { connect as connectTls, type TLSSocket } from "node:tls";
import { WebSocket } from "ws";
import { defaultWindowBytes, frameType, maxWindowBytes, preface, setting } from "../../../protocols/http2/frames.ts";
import { encodeHeaders } from "../../../protocols/http2/hpack.ts";
import { frame, settingsPayload, uint32 } from "../../../protocols/http2/http2.test_support.ts";
import {
  abortResponse,
  type HttpHandler,
  type HttpListener,
  joinHeaderValues,
  type Peer,
  splitHeaderValues,
  type WebSocketAccept,
} from "../../http.ts";
import type { Log } from "../../log.ts";
import type { KeyPair } from "../../pki.ts";
import { realClock } from "../clock.ts";
import { realPki } from "../pki/pki.ts";
import { realRandom } from "../random.ts";
import { until } from "../real.test_support.ts";
import { realHttpClient } from "./client.ts";
import { realHttpServer } from "./server.ts";
import { realWebSocketClient } from "./websocket_client.ts";

const silentLog: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => silentLog };
const pki = realPki(realClock, realRandom);
let clusterCa: KeyPair;
let otherCa: KeyPair;
let serverKeyPair: KeyPair;
let clientKeyPair: KeyPair;
let listener: HttpListener | undefined;

const serverCertificateRequest = {
  commonName: "s",
  ipAddresses: ["127.0.0.1"],
  usages: ["server"],
  validDays: 1,
} as const;
const clientCertificateRequest = {
  commonName: "ann",
  organizations: ["devs", "ops"],
  usages: ["client"],
  validDays: 1,
} as const;

beforeAll(async () => {
  clusterCa = await pki.createCa("test-ca", 1);
  otherCa = await pki.createCa("other-ca", 1);
  serverKeyPair = await pki.issue(clusterCa, serverCertificateRequest);
  clientKeyPair = await pki.issue(clusterCa, clientCertificateRequest);
});
afterEach(async () => {
  await listener?.close(0);
  listener = undefined;
});

const rejectUpgrade: HttpHandler["upgrade"] = async () => new Response("no", { status: 403 });

async function startServer(handler: Partial<HttpHandler>): Promise<string> {
  listener = await realHttpServer(silentLog).listen(
    { address: "127.0.0.1", port: 0, tls: { ...serverKeyPair, clientCaPem: clusterCa.certificatePem } },
    { fetch: async () => new Response("ok"), upgrade: rejectUpgrade, ...handler },
  );
  return `https://127.0.0.1:${listener.port}`;
}

function peerEchoHandler(): Partial<HttpHandler> {
  return { fetch: async (_request: Request, peer: Peer) => Response.json(peer) };
}

test("a dual-stack listener serves IPv6 and IPv4, and reports IPv4 peers as IPv4", async () => {
  const handler = {
    fetch: async (_request: Request, peer: Peer) => new Response(peer.address),
    upgrade: rejectUpgrade,
  };
  listener = await realHttpServer(silentLog).listen({ address: "0.0.0.0", dualStack: true, port: 0 }, handler);
  const peerVia = async (host: string) => (await fetch(`http://${host}:${listener?.port}/`)).text();
  expect([await peerVia("127.0.0.1"), await peerVia("[::1]")]).toEqual(["127.0.0.1", "::1"]);
  const second = realHttpServer(silentLog).listen(
    { address: "0.0.0.0", dualStack: true, port: listener.port },
    handler,
  );
  await expect(second).rejects.toThrow(`Cannot listen on 0.0.0.0:${listener.port}`);
});

test("a listener that cannot bind its port starts no timer", async () => {
  const port = Number(new URL(await startServer({})).port);
  const timeouts = { firstRequestMs: 1000, idleMs: 1000, sweepMs: 1234 };
  const handler = { fetch: async () => new Response("ok"), upgrade: rejectUpgrade };
  const setIntervalSpy = spyOn(globalThis, "setInterval");
  try {
    const second = realHttpServer(silentLog, timeouts).listen({ address: "127.0.0.1", port }, handler);
    await expect(second).rejects.toThrow(`Cannot listen on 127.0.0.1:${port}`);
    expect(setIntervalSpy).not.toHaveBeenCalledWith(expect.any(Function), timeouts.sweepMs);
  } finally {
    setIntervalSpy.mockRestore();
  }
});

test("only a client certificate signed by the client CA identifies the peer", async () => {
  const url = await startServer(peerEchoHandler());
  const caPem = clusterCa.certificatePem;
  const peerSeenWith = async (tls: object) => (await realHttpClient.fetch(url, { tls: { caPem, ...tls } })).json();
  expect(await peerSeenWith(clientKeyPair)).toMatchObject({
    certificate: { commonName: "ann", organizations: ["devs", "ops"] },
  });
  expect((await peerSeenWith({})).certificate).toBeUndefined();
  const forged = await pki.issue(otherCa, clientCertificateRequest);
  expect((await peerSeenWith(forged)).certificate).toBeUndefined();
});

test("a request body is received and the response is streamed, over HTTP/1.1 and HTTP/2", async () => {
  let finishResponse = () => {};
  const url = await startServer({
    async fetch(request) {
      const requestBody = await request.text();
      return new Response(
        new ReadableStream({
          async start(controller) {
            controller.enqueue(new TextEncoder().encode(requestBody));
            await new Promise<void>((resolve) => {
              finishResponse = resolve;
            });
            controller.enqueue(new TextEncoder().encode(" and done"));
            controller.close();
          },
        }),
      );
    },
  });
  const tls = { caPem: clusterCa.certificatePem };
  const response = await realHttpClient.fetch(url, { method: "POST", body: "hello", tls });
  const reader = response.body?.getReader();
  expect(new TextDecoder().decode((await reader?.read())?.value)).toBe("hello");
  finishResponse();
  expect(new TextDecoder().decode((await reader?.read())?.value)).toBe(" and done");

  const session = connectHttp2(url, { ca: clusterCa.certificatePem });
  const stream = session.request({ ":method": "POST", ":path": "/" });
  let text = "";
  stream.on("data", (chunk) => {
    text += String(chunk);
    if (text === "two") finishResponse();
  });
  const ended = new Promise((resolve) => stream.once("end", resolve));
  stream.end("two");
  await ended;
  session.close();
  expect(text).toBe("two and done");
});

test("repeated Impersonate-Group headers stay separate, even if a value contains a comma", async () => {
  const groups = ["clerks", "cn=night, o=shop"];
  const receivedGroups: (readonly string[])[] = [];
  const recordGroups = async (request: Request) => {
    receivedGroups.push(splitHeaderValues(request.headers.get("impersonate-group")));
    return new Response("ok");
  };
  const url = await startServer({ fetch: recordGroups, upgrade: recordGroups });
  const tls = { caPem: clusterCa.certificatePem };
  const headers = { "Impersonate-Group": joinHeaderValues(groups) };
  await realHttpClient.fetch(url, { headers, tls });
  await realHttpClient.fetch(url, { headers: { "impersonate-group": "cn=night, o=shop" }, tls });
  const open = (headerValue: string) =>
    realWebSocketClient.connect(url.replace("https", "wss"), {
      protocols: [],
      headers: { "impersonate-group": headerValue },
      tls,
    });
  await expect(open("cn=night, o=shop")).rejects.toThrow("the server responded with HTTP status 200");
  await expect(open(joinHeaderValues(groups))).rejects.toThrow("the server responded with HTTP status 200");
  const session = connectHttp2(url, { ca: clusterCa.certificatePem });
  const stream = session.request({ ":path": "/", "impersonate-group": groups });
  await new Promise((resolve) => stream.once("response", resolve));
  session.close();
  expect(receivedGroups).toEqual([groups, groups.slice(1), groups.slice(1), groups, groups]);
});

test("a client disconnect aborts the request and cancels the response body", async () => {
  const aborted = Promise.withResolvers<void>();
  const cancelled = Promise.withResolvers<void>();
  const url = await startServer({
    async fetch(request) {
      request.signal.addEventListener("abort", () => aborted.resolve());
      return new Response(
        new ReadableStream({
          start: (controller) => controller.enqueue(new Uint8Array([1])),
          cancel: () => cancelled.resolve(),
        }),
      );
    },
  });
  const disconnect = new AbortController();
  const tls = { caPem: clusterCa.certificatePem };
  const response = await realHttpClient.fetch(url, { signal: disconnect.signal, tls });
  const reader = response.body?.getReader();
  await reader?.read();
  disconnect.abort();
  await reader?.read().catch(() => undefined);
  await aborted.promise;
  await cancelled.promise;
});

test("a stalled response can be aborted, and other HTTP/2 streams are not affected", async () => {
  const endlessResponses: { readonly response: Response; readonly cancelled: Promise<void> }[] = [];
  const url = await startServer({
    async fetch(request) {
      if (new URL(request.url).pathname !== "/endless") return new Response("ok");
      const { promise: cancelled, resolve } = Promise.withResolvers<void>();
      const body = new ReadableStream(
        { pull: (controller) => controller.enqueue(new Uint8Array(64 << 10)), cancel: () => resolve() },
        { highWaterMark: 0 },
      );
      const response = new Response(body);
      endlessResponses.push({ response, cancelled });
      return response;
    },
  });
  const abortLatestResponse = async () => {
    const latest = endlessResponses.pop();
    if (latest) abortResponse(latest.response);
    await latest?.cancelled;
  };
  const ca = clusterCa.certificatePem;
  const socket = connectTls({ host: "127.0.0.1", port: Number(new URL(url).port), ca, ALPNProtocols: ["http/1.1"] });
  const closed = new Promise((resolve) => socket.once("close", resolve));
  socket.on("error", () => undefined);
  socket.write("GET /endless HTTP/1.1\r\nhost: x\r\n\r\n");
  await new Promise((resolve) => socket.once("data", resolve));
  socket.pause();
  await abortLatestResponse();
  socket.resume();
  await closed;

  const session = connectHttp2(url, { ca });
  const stalled = session.request({ ":path": "/endless" });
  const code = new Promise((resolve) => stalled.once("close", () => resolve(stalled.rstCode)));
  stalled.on("error", () => undefined);
  await new Promise((resolve) => stalled.once("response", resolve));
  await abortLatestResponse();
  const other = session.request({ ":path": "/" });
  const status = await new Promise((resolve) => other.once("response", (headers) => resolve(headers[":status"])));
  stalled.resume();
  expect([status, await code]).toEqual([200, 8]);
  session.destroy();
});

test("responses with a Content-Length reuse a keep-alive connection", async () => {
  const url = await startServer({
    fetch: async () => new Response("all of it", { headers: { "content-length": "9" } }),
  });
  const port = Number(new URL(url).port);
  const socket = connectTls({ host: "127.0.0.1", port, ca: clusterCa.certificatePem, ALPNProtocols: ["http/1.1"] });
  await new Promise((resolve) => socket.once("secureConnect", resolve));
  let received = "";
  for (let request = 0; request < 3; request++) {
    received = "";
    const completed = new Promise<void>((resolve) => {
      const onData = (chunk: Buffer) => {
        received += String(chunk);
        if (!received.endsWith("all of it")) return;
        socket.off("data", onData);
        resolve();
      };
      socket.on("data", onData);
    });
    socket.write("GET / HTTP/1.1\r\nhost: x\r\n\r\n");
    await completed;
    expect(received).toStartWith("HTTP/1.1 200");
  }
  socket.destroy();
});

/** A handler that streams up to 200 MiB, and counts how much the server has pulled. */
function floodingHandler() {
  const produced = { mebibytes: 0 };
  const handler: Partial<HttpHandler> = {
    fetch: async () =>
      new Response(
        new ReadableStream({
          pull(controller) {
            produced.mebibytes++;
            controller.enqueue(new Uint8Array(1 << 20));
            if (produced.mebibytes === 200) controller.close();
          },
        }),
      ),
  };
  /** Resolves when the server has stopped pulling data from the response body. */
  const waitUntilStalled = async () => {
    for (let before = -1; produced.mebibytes !== before || produced.mebibytes === 0;) {
      before = produced.mebibytes;
      await new Promise((resolve) => realClock.schedule(100, () => resolve(undefined)));
    }
  };
  return { produced, handler, waitUntilStalled };
}

test("a slow reader applies backpressure over HTTP/1.1", async () => {
  const { produced, handler, waitUntilStalled } = floodingHandler();
  const url = await startServer(handler);
  const socket = connectTls({
    host: "127.0.0.1",
    port: Number(new URL(url).port),
    ca: clusterCa.certificatePem,
    ALPNProtocols: ["http/1.1"],
  });
  await new Promise((resolve) => socket.once("secureConnect", resolve));
  socket.pause();
  socket.write("GET / HTTP/1.1\r\nhost: x\r\n\r\n");
  await waitUntilStalled();
  expect(produced.mebibytes).toBeLessThan(100);
  socket.destroy();
});

test("a slow reader applies backpressure over HTTP/2", async () => {
  const { produced, handler, waitUntilStalled } = floodingHandler();
  const session = connectHttp2(await startServer(handler), { ca: clusterCa.certificatePem });
  // The stream is never read, so its flow-control window stays exhausted.
  const stream = session.request({ ":path": "/" });
  await new Promise((resolve) => stream.once("response", resolve));
  stream.pause();
  await waitUntilStalled();
  expect(produced.mebibytes).toBeLessThan(100);
  session.destroy();
});

test("new connections get a renewed certificate, and existing connections stay open", async () => {
  const url = await startServer({});
  const port = Number(new URL(url).port);
  const connect = () =>
    new Promise<ReturnType<typeof connectTls>>((resolve) => {
      const socket = connectTls({ host: "127.0.0.1", port, ca: clusterCa.certificatePem, ALPNProtocols: ["http/1.1"] });
      socket.once("secureConnect", () => resolve(socket));
    });
  const oldConnection = await connect();
  const renewed = await pki.issue(clusterCa, { ...serverCertificateRequest, commonName: "renewed" });
  listener?.replaceCertificate(renewed);
  const newConnection = await connect();
  expect(oldConnection.getPeerCertificate().subject.CN).toBe("s");
  expect(newConnection.getPeerCertificate().subject.CN).toBe("renewed");
  const responded = new Promise<string>((resolve) =>
    oldConnection.once("data", (chunk: Buffer) => resolve(String(chunk))),
  );
  oldConnection.write("GET / HTTP/1.1\r\nhost: x\r\n\r\n");
  expect(await responded).toStartWith("HTTP/1.1 200");
  oldConnection.destroy();
  newConnection.destroy();
});

test("a WebSocket with a slash in its subprotocol exchanges frames in both directions", async () => {
  const protocol = "SPDY/3.1+portforward.k8s.io";
  let hasServeReturned = false;
  const url = await startServer({
    upgrade: async (request) => ({
      protocol: request.headers.get("sec-websocket-protocol") ?? "",
      async serve(connection) {
        for await (const message of connection.messages) {
          await connection.send(message);
          if (message[0] === 9) connection.close(1000, "enough");
        }
        hasServeReturned = true;
      },
    }),
  });
  const port = new URL(url).port;
  const key = "dGhlIHNhbXBsZSBub25jZQ==";
  const socket = connectTls({ host: "127.0.0.1", port: Number(port), ca: clusterCa.certificatePem });
  const reply = new Promise<string>((resolve) => socket.once("data", (chunk: Buffer) => resolve(String(chunk))));
  socket.write(
    `GET / HTTP/1.1\r\nhost: x\r\nconnection: Upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\nsec-websocket-key: ${key}\r\nsec-websocket-protocol: ${protocol}\r\n\r\n`,
  );
  const head = await reply;
  expect(head).toStartWith("HTTP/1.1 101");
  expect(head.toLowerCase()).toContain(`sec-websocket-protocol: ${protocol.toLowerCase()}`);
  socket.destroy();

  hasServeReturned = false;
  const webSocket = new WebSocket(`wss://127.0.0.1:${port}/`, { ca: clusterCa.certificatePem });
  const received: number[] = [];
  const closed = new Promise<number>((resolve) => webSocket.once("close", resolve));
  webSocket.on("message", (data: Buffer) => received.push(...data));
  webSocket.once("open", () => {
    webSocket.send(new Uint8Array([1, 2]));
    webSocket.send(new Uint8Array([9]));
  });
  expect(await closed).toBe(1000);
  expect(received).toEqual([1, 2, 9]);
  expect(hasServeReturned).toBe(true);
});

test("a WebSocket with sendsText sends text frames", async () => {
  const upgrade = async (): Promise<WebSocketAccept> => ({
    protocol: "",
    sendsText: true,
    async serve(connection) {
      await connection.send(new TextEncoder().encode("ÄÖ"));
      connection.close(1000);
    },
  });
  const url = await startServer({ upgrade });
  const webSocket = new WebSocket(url.replace("https", "wss"), { ca: clusterCa.certificatePem });
  const frame = new Promise((resolve) =>
    webSocket.once("message", (data: Buffer, isBinary) => resolve([isBinary, String(data)])),
  );
  expect(await frame).toEqual([false, "ÄÖ"]);
});

test("a rejected upgrade gets an ordinary response", async () => {
  const url = await startServer({});
  const webSocket = new WebSocket(`wss://127.0.0.1:${new URL(url).port}/`, { ca: clusterCa.certificatePem });
  const errorMessage = await new Promise((resolve) => {
    webSocket.once("error", (error) => resolve(error.message));
  });
  expect(String(errorMessage)).toContain("403");
});

test("close aborts responses that outlast the grace period", async () => {
  const url = await startServer({
    fetch: async () =>
      new Response(new ReadableStream({ start: (controller) => controller.enqueue(new Uint8Array(1)) })),
  });
  const response = await realHttpClient.fetch(url, { tls: { caPem: clusterCa.certificatePem } });
  const reader = response.body?.getReader();
  await reader?.read();
  await listener?.close(20);
  listener = undefined;
  const ended = await reader?.read().then(
    ({ done }) => done,
    () => true,
  );
  expect(ended).toBe(true);
});

test("close lets a request in flight complete within the grace period", async () => {
  const handlerCalled = Promise.withResolvers<void>();
  const url = await startServer({
    fetch: () => {
      handlerCalled.resolve();
      return new Promise((resolve) => realClock.schedule(100, () => resolve(new Response("late"))));
    },
  });
  const tls = { caPem: clusterCa.certificatePem };
  const pending = realHttpClient.fetch(url, { tls });
  await handlerCalled.promise;
  const closing = listener?.close(5000);
  expect(await (await pending).text()).toBe("late");
  await closing;
  await expect(realHttpClient.fetch(url, { tls })).rejects.toThrow();
});

test("connections time out only while no request is in flight", async () => {
  const timeouts = { firstRequestMs: 40, idleMs: 40, sweepMs: 10 };
  let finishResponse = () => {};
  const handler: HttpHandler = {
    fetch: async (request) => {
      if (request.url.endsWith("/slow"))
        await new Promise<void>((resolve) => {
          finishResponse = resolve;
        });
      return new Response("ok");
    },
    upgrade: rejectUpgrade,
  };
  const tls = { ...serverKeyPair, clientCaPem: clusterCa.certificatePem };
  listener = await realHttpServer(silentLog, timeouts).listen({ address: "127.0.0.1", port: 0, tls }, handler);
  const { port } = listener;
  const sendAndReadAll = (requestText: string) => {
    const socket = connectTls({ host: "127.0.0.1", port, ca: clusterCa.certificatePem, ALPNProtocols: ["http/1.1"] });
    let received = "";
    socket.on("data", (chunk: Buffer) => {
      received += String(chunk);
    });
    socket.on("error", () => undefined);
    socket.once("secureConnect", () => socket.write(requestText));
    return new Promise<string>((resolve) => socket.once("close", () => resolve(received)));
  };
  const slow = sendAndReadAll("GET /slow HTTP/1.1\r\nhost: x\r\n\r\n");
  expect(await sendAndReadAll("GET / HTTP/1.1\r\nhost: x\r\nx-half: ")).toBe("");
  expect(await sendAndReadAll("GET / HTTP/1.1\r\nhost: x\r\n\r\n")).toStartWith("HTTP/1.1 200");
  finishResponse();
  expect(await slow).toStartWith("HTTP/1.1 200");

  // An HTTP/2 connection stays open while a request is in flight. Once it is idle, it gets GOAWAY and closes without an
  // error.
  const session = connectHttp2(`https://127.0.0.1:${port}`, { ca: clusterCa.certificatePem });
  const errors: Error[] = [];
  session.on("error", (error) => errors.push(error));
  let gotGoaway = false;
  session.once("goaway", () => {
    gotGoaway = true;
  });
  const closed = new Promise((resolve) => session.once("close", resolve));
  const stream = session.request({ ":path": "/slow" });
  const responded = new Promise((resolve) => stream.once("response", (headers) => resolve(headers[":status"])));
  stream.resume();
  stream.end();
  realClock.schedule(4 * (timeouts.firstRequestMs + timeouts.sweepMs), () => finishResponse());
  expect(await responded).toBe(200);
  await closed;
  expect([errors, gotGoaway]).toEqual([[], true]);
});

test("a 200 kB URL is accepted, and a URL over 1 MiB gets 431", async () => {
  const url = await startServer({ fetch: async (request) => new Response(String(request.url.length > 200_000)) });
  const tls = { caPem: clusterCa.certificatePem };
  expect(await (await realHttpClient.fetch(`${url}/?command=${"x".repeat(200_000)}`, { tls })).text()).toBe("true");
  expect((await realHttpClient.fetch(`${url}/?command=${"x".repeat(1_200_000)}`, { tls })).status).toBe(431);
});

test("reading an incomplete request body fails once the response is sent", async () => {
  const readOutcomes: string[] = [];
  const url = await startServer({
    async fetch(request) {
      request.text().then(
        () => readOutcomes.push("complete"),
        (error: Error) => readOutcomes.push(error.message),
      );
      return new Response("too late");
    },
  });
  const options = { host: "127.0.0.1", port: Number(new URL(url).port), ca: clusterCa.certificatePem };
  const socket = connectTls({ ...options, ALPNProtocols: ["http/1.1"] });
  socket.once("secureConnect", () => socket.write("POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 100\r\n\r\nhalf"));
  await new Promise((resolve) => socket.once("data", resolve));
  socket.destroy();
  await until(() => readOutcomes.length > 0, "the body read to settle");
  expect(readOutcomes).toEqual(["the response was sent before the request body had arrived"]);
});

test("an unread HTTP/1.1 request body applies backpressure without breaking the connection", async () => {
  const mayReadBody = Promise.withResolvers<void>();
  const url = await startServer({
    async fetch(request) {
      if (request.url.endsWith("/unread")) return new Response("no");
      await mayReadBody.promise;
      return new Response(String((await request.bytes()).length));
    },
  });
  const options = { host: "127.0.0.1", port: Number(new URL(url).port), ca: clusterCa.certificatePem };
  const socket = connectTls({ ...options, ALPNProtocols: ["http/1.1"] });
  await new Promise((resolve) => socket.once("secureConnect", resolve));
  let responseText = "";
  socket.on("data", (chunk: Buffer) => {
    responseText += chunk.toString();
  });
  const size = 50 << 20;
  const post = (path: string, length: number) =>
    `POST ${path} HTTP/1.1\r\nhost: x\r\ncontent-length: ${length}\r\n\r\n`;
  socket.write(post("/", size));
  let isSent = false;
  socket.write(Buffer.alloc(size), () => {
    isSent = true;
  });
  // Let time pass by sending 100 other requests. Without backpressure, the large upload would finish long before they
  // do.
  const tls = { caPem: clusterCa.certificatePem };
  for (let round = 0; round < 100; round++)
    await (await realHttpClient.fetch(`${url}/unread`, { method: "POST", body: "x".repeat(1 << 18), tls })).text();
  expect(isSent).toBe(false);
  mayReadBody.resolve();
  await until(() => responseText.includes(String(size)), "the response with the body length");
  for (const [path, reply] of [
    ["/unread", "no"],
    ["/", "200000"],
  ] as const) {
    socket.write(post(path, 200_000));
    socket.write(Buffer.alloc(200_000));
    await until(() => responseText.includes(`\r\n${reply}\r\n`), `the response to ${path}`);
  }
  socket.destroy();
});

test("an invalid Host header gets 400", async () => {
  const url = await startServer({});
  const socket = connectTls({ host: "127.0.0.1", port: Number(new URL(url).port), ca: clusterCa.certificatePem });
  socket.once("secureConnect", () => socket.write("GET / HTTP/1.1\r\nhost: a:99999\r\n\r\n"));
  const reply = await new Promise<Buffer>((resolve) => socket.once("data", resolve));
  socket.destroy();
  expect(String(reply)).toStartWith("HTTP/1.1 400");
});

const protocols = ["h2", "http/1.1"] as const;

/** Sends a GET and returns the socket as soon as data arrives, without reading the data. */
async function getWithoutReading(url: string, protocol: (typeof protocols)[number]): Promise<TLSSocket> {
  const options = { host: "127.0.0.1", port: Number(new URL(url).port), ca: clusterCa.certificatePem };
  const socket = connectTls({ ...options, ALPNProtocols: [protocol] });
  await new Promise((resolve) => socket.once("secureConnect", resolve));
  if (protocol === "http/1.1") socket.write("GET / HTTP/1.1\r\nhost: x\r\n\r\n");
  else {
    // Use the largest windows, so that only the socket limits the server.
    const settingsFrame = frame(frameType.settings, 0, 0, settingsPayload([setting.initialWindowSize, maxWindowBytes]));
    const windowUpdateFrame = frame(frameType.windowUpdate, 0, 0, uint32(maxWindowBytes - defaultWindowBytes));
    const request = encodeHeaders([
      [":method", "GET"],
      [":scheme", "https"],
      [":path", "/"],
      [":authority", "x"],
    ]);
    socket.write(Buffer.concat([preface, settingsFrame, windowUpdateFrame, frame(frameType.headers, 5, 1, request)]));
  }
  await new Promise((resolve) => socket.once("readable", resolve));
  return socket;
}

test.each(protocols)("a long response over %s yields to the event loop between chunks", async (protocol) => {
  let chunksProduced = 0;
  const longBody = () =>
    new ReadableStream({
      pull: (controller) => (++chunksProduced > 500 ? controller.close() : controller.enqueue(new Uint8Array(65_536))),
    });
  const url = await startServer({ fetch: async () => new Response(longBody()) });
  const reader = await getWithoutReading(url, protocol);
  // Client and server share this process, so the client sees the first chunk only when the server yields.
  expect(chunksProduced).toBeLessThan(20);
  reader.destroy();
});

test.each(protocols)("unread response data is not copied for each stalled client, over %s", async (protocol) => {
  const chunk = new Uint8Array(16 << 20);
  const body = () => new ReadableStream({ pull: (controller) => controller.enqueue(chunk) }, { highWaterMark: 0 });
  const url = await startServer({ fetch: async () => new Response(body()) });
  const before = process.memoryUsage.rss();
  const readers = await Promise.all(Array.from({ length: 50 }, () => getWithoutReading(url, protocol)));
  // 50 copies of 16 MiB would take 800 MiB.
  expect((process.memoryUsage.rss() - before) >> 20).toBeLessThan(400);
  for (const reader of readers) reader.destroy();
});

test("the URL query is not logged, because it may contain an exec command with passwords", async () => {
  const lines: string[] = [];
  const log: Log = { ...silentLog, warn: (text, fields) => lines.push(`${text} ${JSON.stringify(fields)}`) };
  const tls = { ...serverKeyPair, clientCaPem: clusterCa.certificatePem };
  const failingHandler = {
    fetch: () => Promise.reject(new Error("a bug")),
    upgrade: () => Promise.reject(new Error("a bug")),
  };
  listener = await realHttpServer(log).listen({ address: "127.0.0.1", port: 0, tls }, failingHandler);
  const url = `https://127.0.0.1:${listener.port}/exec?command=sesame`;
  await realHttpClient.fetch(url, { tls: { caPem: clusterCa.certificatePem } }).catch(() => undefined);
  const session = connectHttp2(url, { ca: clusterCa.certificatePem });
  const stream = session.request({ ":path": "/exec?command=sesame" });
  await new Promise((resolve) => stream.once("error", resolve));
  session.destroy();
  const socket = new WebSocket(url.replace("https", "wss"), { ca: clusterCa.certificatePem });
  await new Promise((resolve) => socket.once("error", resolve));
  await until(() => lines.length === 3, "a log line for each request");
  expect(lines.join()).toContain("/exec");
  expect(lines.join()).not.toContain("sesame");
});
