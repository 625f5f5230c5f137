import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import http2 from "node:http2";
import net from "node:net";
import tls from "node:tls";
import { realClock } from "../../../env/real/clock.ts";
import { freePort, until } from "../../../env/real/real.test_support.ts";
import { type HttpState, keptPortProblem } from "../../../ingress/http_state.ts";
import { createSelfSigned } from "../../../protocols/tls/self_signed.ts";
import { address, HttpFixture, requestHttp2 } from "./ingress_proxy.test_support.ts";

let fixture: HttpFixture;
beforeEach(() => {
  fixture = new HttpFixture();
});
afterEach(() => fixture.close());

const matchAllPaths = { type: "prefix", value: "/" } as const;

function stateFor(port: number, endpoint: { address: string; port: number }): HttpState {
  const backends = [{ key: "a:80", weight: 1, endpoints: [endpoint], protocol: "http" }] as const;
  const hosts = [{ name: "", routes: [{ key: "it", path: matchAllPaths, backends }] }];
  return { listeners: [{ port, address, tls: false, hosts }], certificates: [] };
}

describe("certificates", () => {
  const handshake = (servername: string, options: tls.ConnectionOptions = {}) =>
    new Promise<string>((resolve, reject) => {
      const socket = tls.connect({
        host: address,
        port: fixture.securePort,
        servername,
        rejectUnauthorized: false,
        ...options,
      });
      socket.on("error", reject);
      socket.on("secureConnect", () => {
        resolve(`${socket.getPeerCertificate().subject.CN} ${socket.getProtocol()}`);
        socket.destroy();
      });
    });
  const keyPair = (name: string, ...hosts: string[]) => ({ hosts, ...createSelfSigned(name, Date.now()) });

  test("are chosen by server name, with a self-signed fallback", async () => {
    const shop = keyPair("shop", "shop.example.com");
    const wildcard = keyPair("wild", "*.example.com");
    const broken = { ...keyPair("broken", "broken.example"), key: shop.key };
    await fixture.apply({ "": [] }, [broken, wildcard, shop]);
    expect(await handshake("shop.example.com")).toBe("shop TLSv1.3");
    expect(await handshake("SHOP.example.com", { maxVersion: "TLSv1.2" })).toBe("shop TLSv1.2");
    expect(await handshake("a.example.com")).toBe("wild TLSv1.3");
    for (const other of ["a.b.example.com", "example.com", "broken.example", ""])
      expect(await handshake(other)).toBe("wherry.invalid TLSv1.3");
    await expect(handshake("shop.example.com", { minVersion: "TLSv1.1", maxVersion: "TLSv1.1" })).rejects.toThrow();
  });

  test("are replaced without closing connections", async () => {
    const backend = fixture.startBackend(() => new Response("on"));
    await fixture.apply({ "": [{ to: [backend] }] }, [keyPair("old", "a.example")]);
    const session = http2.connect(`https://${address}:${fixture.securePort}`, {
      rejectUnauthorized: false,
      servername: "a.example",
    });
    fixture.addCleanup(() => session.destroy());
    expect((await requestHttp2(session, { ":path": "/" })).text).toBe("on");
    await fixture.apply({ "": [{ to: [backend] }] }, [keyPair("new", "a.example")]);
    expect(await handshake("a.example")).toBe("new TLSv1.3");
    expect((await requestHttp2(session, { ":path": "/" })).text).toBe("on");
  });
});

describe("listening ports", () => {
  test.each(["expires", "is released"])("takes another process's port only when its reservation %s", async (end) => {
    let skippedMs = 0;
    await fixture.close();
    fixture = new HttpFixture(undefined, {
      now: () => realClock.now(),
      monotonicMs: () => realClock.monotonicMs() + skippedMs,
      schedule: (delayMs, callback) => realClock.schedule(Math.min(delayMs, 1000), callback),
    });
    const takenPort = await freePort();
    const unusedPort = await freePort();
    const otherProcess = Bun.spawn([
      process.execPath,
      "-e",
      `require("net").createServer().listen({ port: ${takenPort}, host: "${address}", reusePort: true }, () => console.log("there"))`,
    ]);
    fixture.addCleanup(() => otherProcess.kill());
    await otherProcess.stdout.getReader().read();
    const backend = fixture.startBackend(() => new Response("served"));
    const listeners = [takenPort, unusedPort].flatMap((port) => stateFor(port, backend).listeners);
    await fixture.ingressProxy.apply({ listeners, certificates: [] }).opened;
    expect(fixture.ingressProxy.status.listeners).toEqual([
      {
        port: takenPort,
        address,
        problem: expect.stringMatching(
          new RegExp(`port ${takenPort} is in use by bun.* .process ${otherProcess.pid}.`),
        ),
      },
      { port: unusedPort, address },
    ]);
    expect(await (await fetch(`http://${address}:${unusedPort}/`)).text()).toBe("served");
    otherProcess.kill();
    await otherProcess.exited;
    const problemAfterApply = async (change: { unavailable?: string }) => {
      const changed = listeners.map((listener) =>
        listener.port === takenPort ? { ...listener, ...change } : listener,
      );
      await fixture.ingressProxy.apply({ listeners: changed, certificates: [] }).opened;
      return fixture.ingressProxy.status.listeners.find(({ port }) => port === takenPort)?.problem;
    };
    const kept = keptPortProblem(takenPort);
    expect(await problemAfterApply({})).toBe(kept);
    if (end === "expires") skippedMs = 30_000;
    else
      expect([await problemAfterApply({ unavailable: kept }), await problemAfterApply({})]).toEqual([kept, undefined]);
    await until(() => fixture.ingressProxy.status.listeners.every(({ problem }) => problem === undefined), "the port");
    expect(await (await fetch(`http://${address}:${takenPort}/`)).text()).toBe("served");
  });

  test("ignores sockets that use the same port on another address", async () => {
    const port = await freePort();
    const otherProcess = Bun.spawn([
      process.execPath,
      "-e",
      `require("net").createServer().listen({ port: ${port}, host: "127.0.0.2" }, () => console.log("there"))`,
    ]);
    fixture.addCleanup(() => otherProcess.kill());
    await otherProcess.stdout.getReader().read();
    const backend = fixture.startBackend(() => new Response("served"));
    const defaultListeners = stateFor(port, backend).listeners;
    const listeners = [
      ...defaultListeners,
      ...defaultListeners.map((listener) => ({ ...listener, address: "127.0.0.3" })),
    ];
    await fixture.ingressProxy.apply({ listeners, certificates: [] }).opened;
    expect(fixture.ingressProxy.status.listeners.map(({ problem }) => problem)).toEqual([undefined, undefined]);
    fixture.ingressProxy.handOver();
    // During a handover, the proxy polls for its successor's socket and then stops listening. Wait longer than the poll
    // interval, to check that the proxy does not mistake a socket on another address for its successor.
    await Bun.sleep(120);
    for (const host of [address, "127.0.0.3"])
      expect(await (await fetch(`http://${host}:${port}/`)).text()).toBe("served");
  });

  test("finishes in-flight requests on a removed port but refuses new clients", async () => {
    const release = Promise.withResolvers<void>();
    let hasArrived = false;
    const backend = fixture.startBackend(async () => {
      hasArrived = true;
      await release.promise;
      return new Response("slow");
    });
    const port = await freePort();
    await fixture.ingressProxy.apply(stateFor(port, backend)).opened;
    const pendingResponse = fetch(`http://${address}:${port}/`);
    await until(() => hasArrived, "the request");
    await fixture.ingressProxy.apply({ listeners: [], certificates: [] }).opened;
    const connectError = await new Promise((resolve) =>
      net.connect(port, address).on("error", resolve).on("connect", resolve),
    );
    expect(connectError).toBeInstanceOf(Error);
    release.resolve();
    expect(await (await pendingResponse).text()).toBe("slow");
  });
});

test("an HTTP/2 client that connects during a handover is disconnected once the new proxy listens", async () => {
  const successor = new HttpFixture();
  fixture.addCleanup(() => successor.close());
  const port = await freePort();
  const state = stateFor(
    port,
    fixture.startBackend(() => new Response("served")),
  );
  await fixture.ingressProxy.apply(state).opened;
  fixture.ingressProxy.handOver();
  const session = http2.connect(`http://${address}:${port}`).on("error", () => {});
  fixture.addCleanup(() => session.destroy());
  expect((await requestHttp2(session, { ":path": "/" })).text).toBe("served");
  await successor.ingressProxy.apply(state).opened;
  await until(() => fixture.connectionBudget.open === 0, "the client to disconnect");
}, 60_000);

test("no request fails while one proxy takes over from another", async () => {
  const successor = new HttpFixture();
  fixture.addCleanup(() => successor.close());
  const backend = fixture.startBackend(async (request) => new Response(await request.text()));
  const port = await freePort();
  const state = stateFor(port, backend);
  await fixture.ingressProxy.apply(state).opened;
  const stopClients = new AbortController();
  const failures: unknown[] = [];
  let successes = 0;
  /** Two clients use keep-alive, and two open a new connection for each request. All send requests continuously. */
  const clients = [true, true, false, false].map(async (keepalive) => {
    while (!stopClients.signal.aborted) {
      const response = await fetch(`http://${address}:${port}/`, { method: "POST", body: "x", keepalive }).catch(
        String,
      );
      if (response instanceof Response && (await response.text()) === "x") successes++;
      else failures.push(response);
    }
  });
  await until(() => successes > 100, "responses");
  // Hand over in both directions several times, because failures can occur only during the handover.
  let serving = fixture;
  let next = successor;
  for (let handover = 0; handover < 6; handover++) {
    serving.ingressProxy.handOver();
    await next.ingressProxy.apply(state).opened;
    const before = successes;
    await until(() => successes > before + 100 && serving.connectionBudget.open === 0, "the clients to move");
    serving.ingressProxy.stop();
    [serving, next] = [next, serving];
  }
  stopClients.abort();
  await Promise.all(clients);
  expect(failures).toEqual([]);
});
