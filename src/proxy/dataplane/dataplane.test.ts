import { afterEach, describe, expect, test } from "bun:test";
import net from "node:net";
import { join } from "node:path";
import { Forwarder } from "../../dns/forwarder.ts";
import { Resolver } from "../../dns/resolver.ts";
import type { Log } from "../../env/log.ts";
import { realClock } from "../../env/real/clock.ts";
import { realRandom } from "../../env/real/random.ts";
import { freePort } from "../../env/real/real.test_support.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { proxyState } from "../state.test_support.ts";
import type { EndpointAddress, Listener } from "../state.ts";
import { Dataplane, type DataplaneOptions } from "./dataplane.ts";
import { upstreamExchange } from "./dns/upstream.ts";
import { IngressProxy } from "./http/ingress_proxy.ts";
import { bunSocketProvider } from "./http/transport/wire_bun.ts";
import type { HostNetwork } from "./nftables/host_network.ts";
import type { TableSpec } from "./nftables/table.ts";
import { PrivatePorts } from "./private_ports.ts";
import { bunTcp } from "./relay/tcp_bun.ts";
import { until } from "./relay/tcp_contract.ts";
import { ThreadRelays } from "./relay/thread/thread_relays.ts";
import { bunUdp } from "./relay/udp_sockets.ts";

const address = "127.0.0.1";

/** A fake host network that records each applied set of nftables rules, and can be made to fail. */
class RecordingNetwork implements HostNetwork {
  readonly appliedTables: TableSpec[] = [];
  prepareCalls = 0;
  restoreCalls = 0;
  removeCalls = 0;
  failure: Error | undefined;

  supportsForwarding = true;

  async supportsKernelForwarding(): Promise<boolean> {
    return this.supportsForwarding;
  }
  async prepare(): Promise<void> {
    this.prepareCalls++;
  }
  async apply(view: TableSpec): Promise<void> {
    if (this.failure) throw this.failure;
    this.appliedTables.push(view);
  }
  async restore(): Promise<readonly string[]> {
    this.restoreCalls++;
    if (this.failure) throw this.failure;
    return ["route"];
  }
  async remove(): Promise<void> {
    this.removeCalls++;
  }
  /**
   * Returns the private port for a frontend such as "10.43.0.1 . tcp . 80". The userspace proxy listens on that port,
   * and nftables redirects the frontend's traffic to it.
   */
  privatePortOf(frontend: string): number | undefined {
    const elements = [...(this.appliedTables.at(-1)?.elementGroups.values() ?? [])].flat();
    const found = elements.find(({ setName, key }) => setName.endsWith("relays") && key === frontend);
    return found && Number(found.value);
  }
}

const workerEntryPoint = join(import.meta.dirname, "../../main.ts");

describe.each(["without a worker thread", "with a worker thread"])("the data plane, %s", (mode) => {
  const cleanUps: (() => unknown)[] = [];
  afterEach(async () => {
    for (const cleanUp of cleanUps.splice(0)) await cleanUp();
  });

  async function startEchoBackend(name: string): Promise<EndpointAddress> {
    const open = new Set<net.Socket>();
    const server = net.createServer((socket) => {
      open.add(socket);
      socket.on("error", () => {});
      socket.on("data", (text) => socket.write(`${name} ${text}`));
    });
    await new Promise<void>((resolve) => server.listen(0, address, resolve));
    cleanUps.push(() => {
      server.close();
      for (const socket of open) socket.destroy();
    });
    const bound = server.address();
    return { address, port: typeof bound === "object" && bound !== null ? bound.port : 0 };
  }

  async function connect(port: number | undefined): Promise<net.Socket> {
    const socket = net.connect(port ?? 0, address);
    cleanUps.push(() => socket.destroy());
    await new Promise<void>((resolve, reject) => {
      socket.once("connect", () => resolve());
      socket.once("error", reject);
    });
    return socket;
  }

  function roundTrip(socket: net.Socket, text: string): Promise<string> {
    return new Promise((resolve, reject) => {
      socket.once("data", (response) => resolve(String(response)));
      socket.once("error", (error) => reject(error));
      socket.write(text);
    });
  }

  function createDataplane(
    options: { ports?: PrivatePorts; clock?: VirtualClock; warnings?: string[]; entry?: string } = {},
  ) {
    const network = new RecordingNetwork();
    const recordWarning = (message: string) => void options.warnings?.push(message);
    const log: Log = { debug() {}, info() {}, warn: recordWarning, error: recordWarning, with: () => log };
    const forwarder = new Forwarder({
      exchange: upstreamExchange(bunUdp, bunTcp),
      clock: realClock,
      random: realRandom,
    });
    let thread: ThreadRelays | undefined;
    const startThread: DataplaneOptions["startThread"] = async (budget) => {
      const onFailure = (error: Error) => recordWarning(error.message);
      thread = await ThreadRelays.start({
        entry: options.entry ?? workerEntryPoint,
        clock: realClock,
        budget,
        onFailure,
      });
      return thread;
    };
    const proxy = new Dataplane({
      startThread: mode === "without a worker thread" ? undefined : startThread,
      tcp: bunTcp,
      udp: bunUdp,
      network,
      resolver: new Resolver({ clock: realClock, forwarder, servers: () => [] }),
      ports: options.ports ?? new PrivatePorts(),
      loadHttp: async (budget) => {
        recordWarning("HTTP loaded");
        const accessLogPath = "/nowhere";
        const clock = options.clock ?? realClock;
        return new IngressProxy({
          flush: async () => ({}),
          lookup: async () => ({ addresses: [] }),
          socketProvider: bunSocketProvider,
          clock,
          random: realRandom,
          log,
          budget,
          accessLogPath,
          requestLogPath: "/dev/null/requests",
        });
      },
      clock: options.clock ?? realClock,
      log,
      privateAddress: address,
      maxConnections: 100,
      maxFlows: 100,
    });
    cleanUps.push(async () => {
      await proxy.stop({ removeRules: false });
      await proxy.abort();
      await thread?.shutDown();
    });
    return { proxy, network };
  }

  let generation = 0;
  const stateOf = (...listeners: Listener[]) => proxyState({ generation: ++generation, listeners });
  const service = (n: number, endpoints: EndpointAddress[], protocol: "TCP" | "UDP" = "TCP"): Listener => ({
    key: `default/s-${n}:/${protocol}`,
    protocol,
    frontend: { type: "clusterIP", address: `10.43.0.${n}`, port: 80 },
    endpoints,
  });

  test("forwards a Service's traffic through the userspace proxy", async () => {
    const { proxy, network } = createDataplane();
    await proxy.apply(stateOf(service(1, [await startEchoBackend("a")])));
    expect(await roundTrip(await connect(network.privatePortOf("10.43.0.1 . tcp . 80")), "x")).toBe("a x");
    expect(proxy.status).toMatchObject({ listeners: 1, connections: 1 });
  });

  test("a removed endpoint gets no new connections even if updating nftables fails", async () => {
    const { proxy, network } = createDataplane();
    const a = await startEchoBackend("a");
    const b = await startEchoBackend("b");
    await proxy.apply(stateOf(service(1, [a, b])));
    network.failure = new Error("nft: no space");
    await expect(proxy.apply(stateOf(service(1, [b]), service(2, [a])))).rejects.toThrow(
      "Cannot apply part of the state: kernel rules: nft: no space",
    );
    const port = network.privatePortOf("10.43.0.1 . tcp . 80");
    for (let n = 0; n < 4; n++) expect(await roundTrip(await connect(port), "x")).toBe("b x");
    network.failure = undefined;
    await proxy.apply(stateOf(service(1, [b]), service(2, [a])));
    expect(await roundTrip(await connect(network.privatePortOf("10.43.0.2 . tcp . 80")), "x")).toBe("a x");
  });

  test("loads the ingress proxy when the first HTTP port is added", async () => {
    const warnings: string[] = [];
    const { proxy } = createDataplane({ warnings });
    await proxy.apply({ ...stateOf(), http: { listeners: [], certificates: [] } });
    expect([warnings, proxy.status.http]).toEqual([[], undefined]);
    const port = await freePort();
    const route = { key: "it", path: { type: "prefix", value: "/" }, backends: [] } as const;
    const hosts = [{ name: "", routes: [route] }];
    await proxy.apply({
      ...stateOf(),
      http: { listeners: [{ port, address, tls: false, hosts }], certificates: [] },
    });
    expect([warnings, proxy.status.http]).toEqual([["HTTP loaded"], { listeners: [{ port, address }] }]);
    expect((await fetch(`http://${address}:${port}/`)).status).toBe(500);
    expect(proxy.status.connections).toBe(1);
    expect(proxy.httpMetrics.it?.requests).toBe(1);
  });

  test("an HTTP port has a DNAT rule only while the proxy listens on it", async () => {
    const clock = new VirtualClock();
    const { proxy, network } = createDataplane({ clock });
    const portOccupant = net.createServer();
    await new Promise<void>((resolve) => portOccupant.listen(0, resolve));
    const occupantAddress = portOccupant.address();
    const port = typeof occupantAddress === "object" && occupantAddress !== null ? occupantAddress.port : 0;
    const http = (overrides: object) => ({
      listeners: [{ port, tls: false, hosts: [], ...overrides }],
      certificates: [],
    });
    const elements = () => [...(network.appliedTables.at(-1)?.elementGroups.values() ?? [])].flat();
    await proxy.apply({ ...stateOf(), http: http({}) });
    expect(proxy.status.http?.listeners[0]?.problem).toContain("cannot listen");
    expect(elements()).toEqual([]);
    await new Promise((resolve) => portOccupant.close(resolve));
    while (elements().length === 0) {
      await clock.advance(5000);
      await new Promise((resolve) => setImmediate(resolve));
    }
    expect(elements()).toEqual([{ setName: "node_relays", key: `tcp . ${port}`, value: String(port) }]);
    await proxy.apply({ ...stateOf(), http: http({ publicPort: 80 }) });
    expect(elements()).toEqual([]);
  });

  test("a removed Service refuses new connections, but existing connections stay open", async () => {
    const { proxy, network } = createDataplane();
    await proxy.apply(stateOf(service(1, [await startEchoBackend("a")])));
    const port = network.privatePortOf("10.43.0.1 . tcp . 80");
    const existing = await connect(port);
    expect(await roundTrip(existing, "1")).toBe("a 1");
    await proxy.apply(stateOf());
    expect(network.privatePortOf("10.43.0.1 . tcp . 80")).toBeUndefined();
    await expect(connect(port)).rejects.toThrow("ECONNREFUSED");
    expect(await roundTrip(existing, "2")).toBe("a 2");
    expect(proxy.status).toMatchObject({ listeners: 0, connections: 1 });
    proxy.abort();
    await until(() => proxy.status.connections === 0);
  });

  test("no request fails during a rolling replacement of endpoints", async () => {
    const { proxy, network } = createDataplane();
    const startBackend = async (name: string) => {
      const open = new Set<net.Socket>();
      const server = net.createServer((socket) => {
        open.add(socket);
        socket.on("data", (text) => socket.end(`${name} ${text}`));
        socket.on("error", () => {});
      });
      await new Promise<void>((resolve) => server.listen(0, address, resolve));
      cleanUps.push(() => server.close());
      const bound = server.address();
      return { server, address, port: typeof bound === "object" && bound !== null ? bound.port : 0 };
    };
    let current = await startBackend("0");
    await proxy.apply(stateOf(service(1, [current])));
    const port = network.privatePortOf("10.43.0.1 . tcp . 80");
    const outcomes = new Map<string, number>();
    let isDone = false;
    const client = async () => {
      while (!isDone) {
        const socket = net.connect(port ?? 0, address);
        const outcome = await new Promise<string>((resolve) => {
          let received = "";
          socket.on("connect", () => socket.write("hello"));
          socket.on("data", (text) => {
            received += text;
          });
          socket.on("error", (error) => resolve(error.message));
          socket.on("end", () => resolve(/^\d+ hello$/.test(received) ? "succeeded" : `received "${received}"`));
        });
        outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1);
        socket.destroy();
      }
    };
    const clients = Array.from({ length: 16 }, client);
    for (let round = 1; round <= 8; round++) {
      const succeeded = outcomes.get("succeeded") ?? 0;
      await until(() => (outcomes.get("succeeded") ?? 0) > succeeded + 40 || outcomes.size > 1);
      const next = await startBackend(String(round));
      await proxy.apply(stateOf(service(1, [next])));
      current.server.close();
      current = next;
    }
    isDone = true;
    await Promise.all(clients);
    expect([...outcomes.keys()]).toEqual(["succeeded"]);
    expect(outcomes.get("succeeded")).toBeGreaterThan(100);
  }, 120_000);

  test("does not acknowledge an endpoint's removal until 100 ms after the endpoint was last picked", async () => {
    const clock = new VirtualClock();
    const { proxy, network } = createDataplane({ clock });
    const a = await startEchoBackend("a");
    const b = await startEchoBackend("b");
    await proxy.apply(stateOf(service(1, [a])));
    await roundTrip(await connect(network.privatePortOf("10.43.0.1 . tcp . 80")), "x");
    await clock.advance(30);
    let acknowledged = false;
    const applied = proxy.apply(stateOf(service(1, [b]))).then(() => {
      acknowledged = true;
    });
    await clock.advance(69);
    expect(acknowledged).toBe(false);
    await clock.advance(1);
    expect(acknowledged).toBe(true);
    await applied;
    await proxy.apply(stateOf(service(1, [a])));
  });

  test("a frontend reuses its previous private port, even after a restart", async () => {
    const ports = new PrivatePorts();
    const first = createDataplane({ ports });
    await first.proxy.apply(stateOf(service(1, [await startEchoBackend("a")], "UDP")));
    const port = first.network.privatePortOf("10.43.0.1 . udp . 80");
    await first.proxy.apply(stateOf());
    await first.proxy.apply(stateOf(service(1, [await startEchoBackend("b")], "UDP")));
    expect(first.network.privatePortOf("10.43.0.1 . udp . 80")).toBe(port);
    await first.proxy.stop({ removeRules: false });
    const second = createDataplane({ ports: new PrivatePorts(ports.entries()) });
    await second.proxy.apply(stateOf(service(1, [await startEchoBackend("a")], "UDP")));
    expect(second.network.privatePortOf("10.43.0.1 . udp . 80")).toBe(port);
  });

  test("picks a free private port if the previous port is taken", async () => {
    const portOccupant = await startEchoBackend("stranger");
    const { proxy, network } = createDataplane({
      ports: new PrivatePorts([["10.43.0.1:80/TCP", portOccupant.port]]),
    });
    await proxy.apply(stateOf(service(1, [await startEchoBackend("a")])));
    const port = network.privatePortOf("10.43.0.1 . tcp . 80");
    expect(port).not.toBe(portOccupant.port);
    expect(await roundTrip(await connect(port), "x")).toBe("a x");
  });

  describe("a Service that uses the userspace proxy", () => {
    // Setting `relay`, even to `{}`, selects the userspace proxy. If `relay` is undefined, in-kernel forwarding is used
    // where possible.
    const serviceWithRelay = (endpoints: EndpointAddress[], relay: Listener["relay"]): Listener => ({
      ...service(1, endpoints),
      ...(relay && { relay }),
    });

    test("least-connections picks the endpoint with the fewest connections", async () => {
      const { proxy, network } = createDataplane();
      const a = await startEchoBackend("a");
      const b = await startEchoBackend("b");
      await proxy.apply(stateOf(serviceWithRelay([a, b], { balance: "leastConnections" })));
      const port = network.privatePortOf("10.43.0.1 . tcp . 80");
      const existing = [];
      for (let n = 0; n < 4; n++) {
        const socket = await connect(port);
        existing.push({ socket, name: (await roundTrip(socket, "x")).slice(0, 1) });
      }
      expect(existing.map(({ name }) => name).sort()).toEqual(["a", "a", "b", "b"]);
      for (const { socket } of existing.filter(({ name }) => name === "b")) socket.destroy();
      await until(() => proxy.status.connections === 2);
      for (let n = 0; n < 2; n++) expect(await roundTrip(await connect(port), "x")).toBe("b x");
    });

    test("enabling the PROXY protocol takes effect without reopening the listening socket", async () => {
      const { proxy, network } = createDataplane();
      const a = await startEchoBackend("a");
      await proxy.apply(stateOf(serviceWithRelay([a], {})));
      const port = network.privatePortOf("10.43.0.1 . tcp . 80");
      expect(await roundTrip(await connect(port), "x")).toBe("a x");
      await proxy.apply(stateOf(serviceWithRelay([a], { proxyProtocol: 1 })));
      const socket = await connect(port);
      const received = await roundTrip(socket, "x");
      expect(received).toStartWith(`a PROXY TCP4 127.0.0.1 10.43.0.1 ${socket.localPort} 80\r\n`);
    });

    test("after a switch to in-kernel forwarding, the listening socket stays open briefly", async () => {
      const clock = new VirtualClock();
      const { proxy, network } = createDataplane({ clock });
      const podEndpoint = { address: "10.42.0.5", port: 8080 };
      await proxy.apply(stateOf(serviceWithRelay([podEndpoint], {})));
      const port = network.privatePortOf("10.43.0.1 . tcp . 80");
      await proxy.apply(stateOf(serviceWithRelay([podEndpoint], undefined)));
      expect(network.privatePortOf("10.43.0.1 . tcp . 80")).toBeUndefined();
      // The endpoint does not exist, so the proxy may reset the connection before the client has seen it open.
      await connect(port).then(
        (socket) => socket.destroy(),
        (error) => expect(error.code).toBe("ECONNRESET"),
      );
      await clock.advance(101);
      // The worker thread executes commands in order, so the socket has closed by the time `abort` returns.
      await proxy.abort();
      await expect(connect(port)).rejects.toThrow("ECONNREFUSED");
    });

    test("existing connections survive when a NodePort switches to the userspace proxy", async () => {
      const { proxy, network } = createDataplane();
      const frontend = { type: "nodePort", port: 30080 } as const;
      const endpoints = [await startEchoBackend("a")];
      const port = () => network.privatePortOf("tcp . 30080");
      await proxy.apply(stateOf({ ...serviceWithRelay(endpoints, undefined), frontend }));
      const previousPort = port();
      const existing = await connect(port());
      expect(await roundTrip(existing, "1")).toBe("a 1");
      await proxy.apply(stateOf({ ...serviceWithRelay(endpoints, {}), frontend }));
      expect(port()).not.toBe(previousPort);
      expect([await roundTrip(await connect(port()), "2"), await roundTrip(existing, "3")]).toEqual(["a 2", "a 3"]);
      expect(proxy.status.connections).toBe(2);
    });

    test("acknowledges the removal of a recently picked endpoint after 100 ms", async () => {
      const { proxy, network } = createDataplane();
      const a = await startEchoBackend("a");
      const b = await startEchoBackend("b");
      await proxy.apply(stateOf(serviceWithRelay([a], {})));
      const beforeMs = realClock.monotonicMs();
      await roundTrip(await connect(network.privatePortOf("10.43.0.1 . tcp . 80")), "x");
      await proxy.apply(stateOf(serviceWithRelay([b], {})));
      expect(realClock.monotonicMs() - beforeMs).toBeGreaterThan(95);
      expect(await roundTrip(await connect(network.privatePortOf("10.43.0.1 . tcp . 80")), "x")).toBe("b x");
    });

    test("abort resets all connections, including those of a removed Service", async () => {
      const { proxy, network } = createDataplane();
      await proxy.apply(stateOf(serviceWithRelay([await startEchoBackend("a")], {})));
      const existing = await connect(network.privatePortOf("10.43.0.1 . tcp . 80"));
      await roundTrip(existing, "x");
      await proxy.apply(stateOf());
      const reset = new Promise((resolve) => existing.on("error", resolve));
      await proxy.abort();
      expect(await reset).toMatchObject({ code: "ECONNRESET" });
      expect(proxy.status.connections).toBe(0);
    });

    if (mode !== "without a worker thread")
      test("forwards on the main thread if the worker thread cannot start", async () => {
        const warnings: string[] = [];
        const { proxy, network } = createDataplane({ warnings, entry: "/no/such/file.ts" });
        const a = await startEchoBackend("a");
        await proxy.apply(stateOf(serviceWithRelay([a], {}), { ...service(2, [a]), relay: {} }));
        expect(await roundTrip(await connect(network.privatePortOf("10.43.0.2 . tcp . 80")), "x")).toBe("a x");
        expect(warnings).toEqual([expect.stringContaining("cannot start the userspace proxy's thread")]);
      });

    test("resets connections beyond maxConnections", async () => {
      const { proxy, network } = createDataplane();
      await proxy.apply(stateOf(serviceWithRelay([await startEchoBackend("a")], { maxConnections: 1 })));
      const port = network.privatePortOf("10.43.0.1 . tcp . 80");
      const first = await connect(port);
      expect(await roundTrip(first, "x")).toBe("a x");
      await expect(connect(port).then((socket) => roundTrip(socket, "x"))).rejects.toThrow(/ECONNRESET|EPIPE/);
      expect(proxy.status).toMatchObject({ connections: 1, refusedConnections: 1 });
      first.destroy();
      await until(() => proxy.status.connections === 0);
      expect(await roundTrip(await connect(port), "x")).toBe("a x");
    });
  });

  test("falls back to the userspace proxy if in-kernel forwarding is not supported", async () => {
    const warnings: string[] = [];
    const { proxy, network } = createDataplane({ warnings });
    network.supportsForwarding = false;
    await proxy.apply(stateOf(service(1, [{ address: "10.42.0.5", port: 8080 }])));
    expect(network.privatePortOf("10.43.0.1 . tcp . 80")).toBeGreaterThan(0);
    expect(warnings).toHaveLength(1);
    expect(warnings[0]).toContain("nftables 1.0");
  });

  test("the health check port reports the number of local endpoints", async () => {
    const { proxy, network } = createDataplane();
    const check = (localEndpoints: number) => ({ port: 32000, namespace: "shop", name: "web", localEndpoints });
    const portOf = () => {
      const found = [...(network.appliedTables.at(-1)?.elementGroups.values() ?? [])]
        .flat()
        .find(({ key }) => key === "tcp . 32000");
      return Number(found?.value);
    };
    for (const [count, status] of [
      [2, 200],
      [0, 503],
    ] as const) {
      await proxy.apply({ ...stateOf(), healthChecks: [check(count)] });
      const response = await fetch(`http://${address}:${portOf()}/`);
      expect([response.status, response.headers.get("X-Load-Balancing-Endpoint-Weight")]).toEqual([
        status,
        String(count),
      ]);
      expect(await response.json()).toEqual({
        service: { namespace: "shop", name: "web" },
        localEndpoints: count,
        serviceProxyHealthy: true,
      });
    }
    await proxy.apply(stateOf());
    expect(portOf()).toBeNaN();
  });

  test("applies states one at a time, in order", async () => {
    const { proxy, network } = createDataplane();
    const endpoint = await startEchoBackend("a");
    await Promise.all([1, 2, 3, 4].map((n) => proxy.apply(stateOf(service(n, [endpoint])))));
    const relays = network.appliedTables.map(({ elementGroups }) =>
      [...elementGroups.values()].flat().map(({ key }) => key),
    );
    expect(relays).toEqual([1, 2, 3, 4].map((n) => [`10.43.0.${n} . tcp . 80`]));
    expect(network.prepareCalls).toBe(1);
    expect(proxy.status.listeners).toBe(1);
  });

  test("checks the nftables rules every 5 s, even after a failed check", async () => {
    const clock = new VirtualClock();
    const warnings: string[] = [];
    const { proxy, network } = createDataplane({ clock, warnings });
    await proxy.apply(stateOf());
    await clock.advance(4900);
    expect(network.restoreCalls).toBe(0);
    network.failure = new Error("nft went away");
    await clock.advance(200);
    expect(network.restoreCalls).toBe(1);
    expect(warnings).toEqual(["cannot check the nftables rules: nft went away"]);
    await clock.advance(5000);
    expect(warnings).toHaveLength(1);
    network.failure = undefined;
    await clock.advance(5000);
    expect(network.restoreCalls).toBe(3);
    expect(warnings[1]).toBe("restored network configuration that another process had removed: route");
    proxy.stopMaintainingRules();
    await clock.advance(15_000);
    expect(network.restoreCalls).toBe(3);
    expect(network.removeCalls).toBe(0);
  });
});
