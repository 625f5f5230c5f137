/**
 * Holds long-lived connections on every kind of listener in real time, which is the only way to detect a runtime's
 * default timeouts. CI runs it for 130 s, in parallel with other tests. `bun run soak` runs it for 15 minutes.
 */
import { afterAll, expect, test } from "bun:test";
import http2 from "node:http2";
import type net from "node:net";
import { realClock } from "../../src/env/real/clock.ts";
import { realHttpServer } from "../../src/env/real/http/server.ts";
import { pki } from "../../src/env/real/real.test_support.ts";
import { Balancer } from "../../src/proxy/balancer.ts";
import {
  address,
  HttpFixture,
  requestHttp2,
  silentLog,
} from "../../src/proxy/dataplane/http/ingress_proxy.test_support.ts";
import { dial, type Peer, startRawBackend } from "../../src/proxy/dataplane/http/peers.test_support.ts";
import { bunSocketProvider } from "../../src/proxy/dataplane/http/transport/wire_bun.ts";
import { nodeSocketProvider } from "../../src/proxy/dataplane/http/transport/wire_node.ts";
import { listenTcp } from "../../src/proxy/dataplane/relay/tcp.ts";
import { bunTcp } from "../../src/proxy/dataplane/relay/tcp_bun.ts";
import { nodeTcp } from "../../src/proxy/dataplane/relay/tcp_node.ts";

const seconds = Number(process.env.SOAK_SECONDS ?? 130);
const stepMs = 5000;
const steps = Math.ceil((seconds * 1000) / stepMs);
const shared = new HttpFixture();
afterAll(() => shared.close());

type Dial = () => Peer;

async function everyStep(work: (step: number) => unknown): Promise<void> {
  for (let step = 0; step < steps; step++) {
    await Bun.sleep(stepMs);
    await work(step);
  }
}

async function roundTrip(peer: Peer, text: string, reply = text): Promise<void> {
  peer.received = "";
  await peer.send(text).waitForText(reply);
}

const request = (path: string, headers = "") => `GET ${path} HTTP/1.1\r\nHost: a\r\n${headers}\r\n`;
const upgrade = "Connection: upgrade\r\nUpgrade: websocket\r\n";

/** The backend. Its behaviour depends on the path of the connection's first request. */
function application(peer: Peer): void {
  const { socket } = peer;
  socket.once("data", async () => {
    const path = peer.received.split(" ")[1];
    const respond = () => peer.send("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 4\r\n\r\ndone");
    if (path === "/socket") {
      peer.send(`HTTP/1.1 101 OK\r\n${upgrade}\r\n`);
      socket.pipe(socket);
    } else if (path === "/events") {
      peer.send("HTTP/1.1 200 OK\r\n\r\n");
      await everyStep(() => peer.send("data: x\n\n"));
      socket.end("done");
    } else if (path === "/report") await everyStep(() => {}).then(respond);
    else if (path === "/upload") socket.on("data", () => peer.received.endsWith("!") && respond());
    else respond();
  });
}

const http1Scenarios: Record<string, (peer: Peer) => Promise<void>> = {
  async "busy WebSocket"(peer) {
    await roundTrip(peer, request("/socket", upgrade), "\r\n\r\n");
    await everyStep((step) => roundTrip(peer, `message ${step}`));
  },
  async "idle WebSocket"(peer) {
    await roundTrip(peer, request("/socket", upgrade), "\r\n\r\n");
    await everyStep(() => {});
    await roundTrip(peer, "still here");
  },
  "keep-alive requests": (peer) => everyStep(() => roundTrip(peer, request("/"), "done")),
  "event stream": (peer) => awaitResponse(peer.send(request("/events"))),
  "slow report": (peer) => awaitResponse(peer.send(request("/report"))),
  async "slow upload"(peer) {
    peer.send(`POST /upload HTTP/1.1\r\nHost: a\r\nContent-Length: ${steps + 1}\r\n\r\n`);
    await everyStep(() => peer.send("x"));
    await peer.send("!").waitForText("done");
  },
};

async function awaitResponse(peer: Peer): Promise<void> {
  await everyStep(() => {});
  await peer.waitForText("done");
}

function http2Session(url: string): http2.ClientHttp2Session {
  const session = http2.connect(url, { rejectUnauthorized: false }).on("error", () => {});
  shared.addCleanup(() => session.destroy());
  return session;
}

const http2Scenarios: Record<string, (session: http2.ClientHttp2Session) => Promise<void>> = {
  "HTTP/2 requests": (session) =>
    everyStep(async () => expect((await requestHttp2(session, { ":authority": "a" })).text).toBe("done")),
  async "idle gRPC call"(session) {
    const stream = session.request({ ":method": "POST", ":authority": "grpc", "content-type": "application/grpc" });
    stream.on("error", () => {});
    await everyStep(() => {});
    stream.end("late message");
    expect(Buffer.concat(await stream.toArray()).toString()).toBe("late message");
  },
};

/** The scenarios by name. Each one rejects if its connection breaks. */
const scenarios = new Map<string, () => Promise<unknown>>();

async function addIngressListeners(): Promise<void> {
  const app = await startRawBackend(shared, application);
  const grpc = http2.createServer().on("stream", (stream: http2.ServerHttp2Stream) => {
    stream.on("error", () => {}).respond();
    stream.pipe(stream);
  });
  await new Promise<void>((resolve) => grpc.listen(0, address, resolve));
  shared.addCleanup(() => void grpc.close());
  const grpcEndpoint = { address, port: (grpc.address() as net.AddressInfo).port };
  for (const [runtime, wires] of Object.entries({ Bun: bunSocketProvider, node: nodeSocketProvider }))
    for (const via of ["IPv4", "IPv6", "PROXY protocol"]) {
      const bench = new HttpFixture(wires);
      shared.addCleanup(() => bench.close());
      bench.isLoopbackOnly = via !== "IPv6";
      bench.settings = { proxyProtocolFrom: via === "PROXY protocol" ? [address] : [] };
      await bench.apply({ a: [{ to: [app] }], grpc: [{ to: [grpcEndpoint], protocol: "h2c" }] });
      for (const isSecure of [false, true]) {
        const listener = isSecure ? bench.securePort : bench.port;
        const port = via === "PROXY protocol" ? await loadBalancer(listener) : listener;
        const [host, inUrl] = via === "IPv6" ? ["::1", "[::1]"] : [address, address];
        const url = `${isSecure ? "https" : "http"}://${inUrl}:${port}`;
        const name = `Ingress, ${isSecure ? "TLS" : "plain"}, ${via}, ${runtime}`;
        for (const [scenario, work] of Object.entries(http1Scenarios))
          scenarios.set(`${name}: ${scenario}`, () => work(dial(bench, isSecure, { host, port })));
        for (const [scenario, work] of Object.entries(http2Scenarios))
          scenarios.set(`${name}: ${scenario}`, () => work(http2Session(url)));
      }
    }
}

async function loadBalancer(port: number): Promise<number> {
  const relay = await startRawBackend(shared, ({ socket }) => {
    const onward = dial(shared, false, { port }).send(`PROXY TCP4 192.0.2.7 ${address} 5 ${port}\r\n`);
    socket.pipe(onward.socket).pipe(socket);
  });
  return relay.port;
}

function addEchoScenarios(name: string, connect: Dial, start: (peer: Peer) => Promise<void> = async () => {}): void {
  scenarios.set(`${name}: busy`, async () => {
    const peer = connect();
    await start(peer);
    await everyStep((step) => roundTrip(peer, `message ${step}`));
  });
  scenarios.set(`${name}: idle`, async () => {
    const peer = connect();
    await start(peer);
    await everyStep(() => {});
    await roundTrip(peer, "still here");
  });
}

async function addServiceListeners(): Promise<void> {
  const balancer = new Balancer({ nowMs: () => realClock.monotonicMs() });
  balancer.setEndpoints([await startRawBackend(shared, ({ socket }) => socket.pipe(socket))]);
  for (const [runtime, sockets] of Object.entries({ Bun: bunTcp, node: nodeTcp })) {
    const listener = await listenTcp({
      sockets,
      clock: realClock,
      address,
      port: 0,
      balancer,
      budget: shared.connectionBudget,
    });
    shared.addCleanup(() => listener.stop());
    addEchoScenarios(`Service in user space, ${runtime}`, () => dial(shared, false, { port: listener.port }));
  }
}

async function addApiListener(): Promise<void> {
  const ca = await pki.createCa("soak", 1);
  const pair = await pki.issue(ca, { commonName: "api", usages: ["server"], validDays: 1 });
  const watch = () =>
    new ReadableStream({
      async start(controller) {
        controller.enqueue(Buffer.from("first event"));
        await everyStep(() => {});
        controller.enqueue(Buffer.from("done"));
        controller.close();
      },
    });
  const listening = await realHttpServer(silentLog).listen(
    { address: "0.0.0.0", dualStack: true, port: 0, tls: { ...pair, clientCaPem: ca.certificatePem } },
    {
      fetch: async ({ url }) => new Response(url.endsWith("/watch") ? watch() : "done"),
      upgrade: async () => new Response(null, { status: 403 }),
    },
  );
  shared.addCleanup(() => listening.close(0));
  const { port } = listening;
  for (const [host, inUrl] of [
    [address, address],
    ["::1", "[::1]"],
  ] as const) {
    const connect = () => dial(shared, true, { host, port });
    const session = () => http2Session(`https://${inUrl}:${port}`);
    scenarios.set(`API at ${host}: quiet watch`, () => awaitResponse(connect().send(request("/watch"))));
    scenarios.set(`API at ${host}: keep-alive requests`, async () =>
      http1Scenarios["keep-alive requests"]?.(connect()),
    );
    scenarios.set(`API at ${host}: HTTP/2 requests`, async () => http2Scenarios["HTTP/2 requests"]?.(session()));
    scenarios.set(`API at ${host}: quiet HTTP/2 watch`, async () =>
      expect((await requestHttp2(session(), { ":path": "/watch" })).text).toEndWith("done"),
    );
  }
}

test(
  `connections that are in use, or wait for a response, last for ${seconds} s on every kind of listener`,
  async () => {
    await Promise.all([addIngressListeners(), addServiceListeners(), addApiListener()]);
    const startMs = performance.now();
    const failures: string[] = [];
    const elapsed = () => Math.round((performance.now() - startMs) / 1000);
    await Promise.all(
      [...scenarios].map(([name, work]) =>
        work().catch((error) => failures.push(`${name}, after ${elapsed()} s: ${error}`)),
      ),
    );
    console.log(`${scenarios.size - failures.length} of ${scenarios.size} connections lasted ${elapsed()} s`);
    expect(failures).toEqual([]);
  },
  seconds * 2000 + 60_000,
);
