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
import { bunWires } from "./http/transport/wire_bun.ts";
import type { HostNetwork } from "./nftables/host_network.ts";
import type { KernelView } from "./nftables/table.ts";
import { PrivatePorts } from "./private_ports.ts";
import { bunTcp } from "./relay/tcp_bun.ts";
import { until } from "./relay/tcp_contract.ts";
import { ThreadRelays } from "./relay/thread/thread_relays.ts";
import { bunUdp } from "./relay/udp_sockets.ts";

const address = "127.0.0.1";

/** Records the applied kernel views, and fails on demand. */
class RememberedNetwork implements HostNetwork {
  readonly views: KernelView[] = [];
  prepared = 0;
  restored = 0;
  removed = 0;
  failure: Error | undefined;

  forwards = true;

  async canForward(): Promise<boolean> {
    return this.forwards;
  }
  async prepare(): Promise<void> {
    this.prepared++;
  }
  async apply(view: KernelView): Promise<void> {
    if (this.failure) throw this.failure;
    this.views.push(view);
  }
  async restore(): Promise<readonly string[]> {
    this.restored++;
    if (this.failure) throw this.failure;
    return ["route"];
  }
  async remove(): Promise<void> {
    this.removed++;
  }
  /** The private port of a frontend such as "10.43.0.1 . tcp . 80". */
  port(frontend: string): number | undefined {
    const elements = [...(this.views.at(-1)?.parts.values() ?? [])].flat();
    const found = elements.find(({ setName, key }) => setName.endsWith("relays") && key === frontend);
    return found && Number(found.value);
  }
}

const entry = join(import.meta.dirname, "../../main.ts");

describe.each(["alone", "with its thread"])("the data plane, %s", (how) => {
  const cleanUps: (() => unknown)[] = [];
  afterEach(async () => {
    for (const cleanUp of cleanUps.splice(0)) await cleanUp();
  });

  async function backend(name: string): Promise<EndpointAddress> {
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

  function say(socket: net.Socket, text: string): Promise<string> {
    return new Promise((resolve, reject) => {
      socket.once("data", (answer) => resolve(String(answer)));
      socket.once("error", (error) => reject(error));
      socket.write(text);
    });
  }

  function dataplane(
    options: { ports?: PrivatePorts; clock?: VirtualClock; warnings?: string[]; entry?: string } = {},
  ) {
    const network = new RememberedNetwork();
    const note = (message: string) => void options.warnings?.push(message);
    const log: Log = { debug() {}, info() {}, warn: note, error: note, with: () => log };
    const forwarder = new Forwarder({
      exchange: upstreamExchange(bunUdp, bunTcp),
      clock: realClock,
      random: realRandom,
    });
    let thread: ThreadRelays | undefined;
    const startThread: DataplaneOptions["startThread"] = async (budget) => {
      const failed = (error: Error) => note(error.message);
      thread = await ThreadRelays.start({ entry: options.entry ?? entry, clock: realClock, budget, failed });
      return thread;
    };
    const under = new Dataplane({
      startThread: how === "alone" ? undefined : startThread,
      tcp: bunTcp,
      udp: bunUdp,
      network,
      resolver: new Resolver({ clock: realClock, forwarder, servers: () => [] }),
      ports: options.ports ?? new PrivatePorts(),
      loadHttp: async (budget) => {
        note("HTTP loaded");
        const accessLogPath = "/nowhere";
        const clock = options.clock ?? realClock;
        return new IngressProxy({
          lookup: async () => ({ addresses: [] }),
          wires: bunWires,
          clock,
          random: realRandom,
          log,
          budget,
          accessLogPath,
        });
      },
      clock: options.clock ?? realClock,
      log,
      privateAddress: address,
      maxConnections: 100,
      maxFlows: 100,
    });
    cleanUps.push(async () => {
      await under.stop({ removeRules: false });
      await under.abort();
      await thread?.end();
    });
    return { under, network };
  }

  let generation = 0;
  const stateOf = (...listeners: Listener[]) => proxyState({ generation: ++generation, listeners });
  const service = (n: number, endpoints: EndpointAddress[], protocol: "TCP" | "UDP" = "TCP"): Listener => ({
    key: `default/s-${n}:/${protocol}`,
    protocol,
    frontend: { type: "clusterIP", address: `10.43.0.${n}`, port: 80 },
    endpoints,
  });

  test("the kernel is told of a listener when its socket answers", async () => {
    const { under, network } = dataplane();
    await under.apply(stateOf(service(1, [await backend("a")])));
    expect(await say(await connect(network.port("10.43.0.1 . tcp . 80")), "x")).toBe("a x");
    expect(under.status).toMatchObject({ listeners: 1, connections: 1 });
  });

  test("an endpoint that left gets nothing new even when the kernel refuses the rest, and the error says why", async () => {
    const { under, network } = dataplane();
    const [a, b] = [await backend("a"), await backend("b")];
    await under.apply(stateOf(service(1, [a, b])));
    network.failure = new Error("nft: no space");
    await expect(under.apply(stateOf(service(1, [b]), service(2, [a])))).rejects.toThrow(
      "Cannot apply part of the state: kernel rules: nft: no space",
    );
    const port = network.port("10.43.0.1 . tcp . 80");
    for (let n = 0; n < 4; n++) expect(await say(await connect(port), "x")).toBe("b x");
    network.failure = undefined;
    await under.apply(stateOf(service(1, [b]), service(2, [a])));
    expect(await say(await connect(network.port("10.43.0.2 . tcp . 80")), "x")).toBe("a x");
  });

  test("HTTP is loaded with the first port that is asked for, and its connections count", async () => {
    const warnings: string[] = [];
    const { under } = dataplane({ warnings });
    await under.apply({ ...stateOf(), http: { listeners: [], certificates: [] } });
    expect([warnings, under.status.http]).toEqual([[], undefined]);
    const port = await freePort();
    const route = { key: "it", path: { type: "prefix", value: "/" }, backends: [] } as const;
    const hosts = [{ name: "", routes: [route] }];
    await under.apply({ ...stateOf(), http: { listeners: [{ port, address, tls: false, hosts }], certificates: [] } });
    expect([warnings, under.status.http]).toEqual([["HTTP loaded"], { listeners: [{ port, address }] }]);
    expect((await fetch(`http://${address}:${port}/`)).status).toBe(500);
    expect(under.status.connections).toBe(1);
    expect(under.httpMetrics.it?.requests).toBe(1);
  });

  test("callers of a port for HTTP are led past firewalls while the proxy has it, not those of another program", async () => {
    const clock = new VirtualClock();
    const { under, network } = dataplane({ clock });
    const other = net.createServer();
    await new Promise<void>((resolve) => other.listen(0, resolve));
    const taken = other.address();
    const port = typeof taken === "object" && taken !== null ? taken.port : 0;
    const http = (more: object) => ({ listeners: [{ port, tls: false, hosts: [], ...more }], certificates: [] });
    const led = () => [...(network.views.at(-1)?.parts.values() ?? [])].flat();
    await under.apply({ ...stateOf(), http: http({}) });
    expect(under.status.http?.listeners[0]?.problem).toContain("cannot listen");
    expect(led()).toEqual([]);
    await new Promise((resolve) => other.close(resolve));
    while (led().length === 0) {
      await clock.advance(5000);
      await new Promise((resolve) => setImmediate(resolve));
    }
    expect(led()).toEqual([{ setName: "node_relays", key: `tcp . ${port}`, value: String(port) }]);
    await under.apply({ ...stateOf(), http: http({ publicPort: 80 }) });
    expect(led()).toEqual([]);
  });

  test("a Service that is removed refuses new connections and keeps the old", async () => {
    const { under, network } = dataplane();
    await under.apply(stateOf(service(1, [await backend("a")])));
    const port = network.port("10.43.0.1 . tcp . 80");
    const kept = await connect(port);
    expect(await say(kept, "1")).toBe("a 1");
    await under.apply(stateOf());
    expect(network.port("10.43.0.1 . tcp . 80")).toBeUndefined();
    await expect(connect(port)).rejects.toThrow("ECONNREFUSED");
    expect(await say(kept, "2")).toBe("a 2");
    expect(under.status).toMatchObject({ listeners: 0, connections: 1 });
    under.abort();
    await until(() => under.status.connections === 0);
  });

  test("no request fails while endpoints are replaced and stop listening as soon as the state is acknowledged", async () => {
    const { under, network } = dataplane();
    const started = async (name: string) => {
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
    let current = await started("0");
    await under.apply(stateOf(service(1, [current])));
    const port = network.port("10.43.0.1 . tcp . 80");
    const outcomes = new Map<string, number>();
    let ending = false;
    const client = async () => {
      while (!ending) {
        const socket = net.connect(port ?? 0, address);
        const outcome = await new Promise<string>((resolve) => {
          let heard = "";
          socket.on("connect", () => socket.write("hello"));
          socket.on("data", (text) => {
            heard += text;
          });
          socket.on("error", (error) => resolve(error.message));
          socket.on("end", () => resolve(/^\d+ hello$/.test(heard) ? "answered" : `heard "${heard}"`));
        });
        outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1);
        socket.destroy();
      }
    };
    const clients = Array.from({ length: 16 }, client);
    for (let round = 1; round <= 8; round++) {
      const answered = outcomes.get("answered") ?? 0;
      await until(() => (outcomes.get("answered") ?? 0) > answered + 40 || outcomes.size > 1);
      const next = await started(String(round));
      await under.apply(stateOf(service(1, [next])));
      current.server.close();
      current = next;
    }
    ending = true;
    await Promise.all(clients);
    expect([...outcomes.keys()]).toEqual(["answered"]);
    expect(outcomes.get("answered")).toBeGreaterThan(100);
  }, 120_000);

  test("an endpoint that left is acknowledged 100 ms after it was chosen last, and at once when it was not", async () => {
    const clock = new VirtualClock();
    const { under, network } = dataplane({ clock });
    const [a, b] = [await backend("a"), await backend("b")];
    await under.apply(stateOf(service(1, [a])));
    await say(await connect(network.port("10.43.0.1 . tcp . 80")), "x");
    await clock.advance(30);
    let acknowledged = false;
    const applied = under.apply(stateOf(service(1, [b]))).then(() => {
      acknowledged = true;
    });
    await clock.advance(69);
    expect(acknowledged).toBe(false);
    await clock.advance(1);
    expect(acknowledged).toBe(true);
    await applied;
    await under.apply(stateOf(service(1, [a])));
  });

  test("a frontend comes back on its old private port, in the next process too", async () => {
    const ports = new PrivatePorts();
    const first = dataplane({ ports });
    await first.under.apply(stateOf(service(1, [await backend("a")], "UDP")));
    const port = first.network.port("10.43.0.1 . udp . 80");
    await first.under.apply(stateOf());
    await first.under.apply(stateOf(service(1, [await backend("b")], "UDP")));
    expect(first.network.port("10.43.0.1 . udp . 80")).toBe(port);
    await first.under.stop({ removeRules: false });
    const second = dataplane({ ports: new PrivatePorts(ports.entries()) });
    await second.under.apply(stateOf(service(1, [await backend("a")], "UDP")));
    expect(second.network.port("10.43.0.1 . udp . 80")).toBe(port);
  });

  test("a private port that another has meanwhile is replaced by a free one", async () => {
    const taken = await backend("stranger");
    const { under, network } = dataplane({ ports: new PrivatePorts([["10.43.0.1:80/TCP", taken.port]]) });
    await under.apply(stateOf(service(1, [await backend("a")])));
    const port = network.port("10.43.0.1 . tcp . 80");
    expect(port).not.toBe(taken.port);
    expect(await say(await connect(port), "x")).toBe("a x");
  });

  describe("where a Service asks for what only user space does", () => {
    const asking = (endpoints: EndpointAddress[], relay: Listener["relay"]): Listener => ({
      ...service(1, endpoints),
      ...(relay && { relay }),
    });

    test("connections go to the endpoint that has the fewest", async () => {
      const { under, network } = dataplane();
      const [a, b] = [await backend("a"), await backend("b")];
      await under.apply(stateOf(asking([a, b], { balance: "leastConnections" })));
      const port = network.port("10.43.0.1 . tcp . 80");
      const kept = [];
      for (let n = 0; n < 4; n++) {
        const socket = await connect(port);
        kept.push({ socket, name: (await say(socket, "x")).slice(0, 1) });
      }
      expect(kept.map(({ name }) => name).sort()).toEqual(["a", "a", "b", "b"]);
      for (const { socket } of kept.filter(({ name }) => name === "b")) socket.destroy();
      await until(() => under.status.connections === 2);
      for (let n = 0; n < 2; n++) expect(await say(await connect(port), "x")).toBe("b x");
    });

    test("endpoints hear first who calls, from when it is asked for, also on a socket that was there before", async () => {
      const { under, network } = dataplane();
      const a = await backend("a");
      await under.apply(stateOf(asking([a], {})));
      const port = network.port("10.43.0.1 . tcp . 80");
      expect(await say(await connect(port), "x")).toBe("a x");
      await under.apply(stateOf(asking([a], { proxyProtocol: 1 })));
      const direct = await connect(port);
      const heard = await say(direct, "x");
      expect(heard).toStartWith(`a PROXY TCP4 127.0.0.1 10.43.0.1 ${direct.localPort} 80\r\n`);
    });

    test("the kernel takes over from a socket that goes on for who was led there a moment ago", async () => {
      const clock = new VirtualClock();
      const { under, network } = dataplane({ clock });
      const away = { address: "10.42.0.5", port: 8080 };
      await under.apply(stateOf(asking([away], {})));
      const port = network.port("10.43.0.1 . tcp . 80");
      await under.apply(stateOf(asking([away], undefined)));
      expect(network.port("10.43.0.1 . tcp . 80")).toBeUndefined();
      (await connect(port)).destroy();
      await clock.advance(101);
      // The thread executes commands in order, so this also waits for the socket to close.
      await under.abort();
      await expect(connect(port)).rejects.toThrow("ECONNREFUSED");
    });

    test("a node port that begins to ask gets another socket, and its connections go on", async () => {
      const { under, network } = dataplane();
      const frontend = { type: "nodePort", port: 30080 } as const;
      const endpoints = [await backend("a")];
      const port = () => network.port("tcp . 30080");
      await under.apply(stateOf({ ...asking(endpoints, undefined), frontend }));
      const [before, kept] = [port(), await connect(port())];
      expect(await say(kept, "1")).toBe("a 1");
      await under.apply(stateOf({ ...asking(endpoints, {}), frontend }));
      expect(port()).not.toBe(before);
      expect([await say(await connect(port()), "2"), await say(kept, "3")]).toEqual(["a 2", "a 3"]);
      expect(under.status.connections).toBe(2);
    });

    test("an endpoint that was just chosen is acknowledged as gone 100 ms later", async () => {
      const { under, network } = dataplane();
      const [a, b] = [await backend("a"), await backend("b")];
      await under.apply(stateOf(asking([a], {})));
      const beforeMs = realClock.monotonicMs();
      await say(await connect(network.port("10.43.0.1 . tcp . 80")), "x");
      await under.apply(stateOf(asking([b], {})));
      expect(realClock.monotonicMs() - beforeMs).toBeGreaterThan(95);
      expect(await say(await connect(network.port("10.43.0.1 . tcp . 80")), "x")).toBe("b x");
    });

    test("the end cuts connections, also those of a Service that is gone, and no client takes that for a whole answer", async () => {
      const { under, network } = dataplane();
      await under.apply(stateOf(asking([await backend("a")], {})));
      const kept = await connect(network.port("10.43.0.1 . tcp . 80"));
      await say(kept, "x");
      await under.apply(stateOf());
      const cut = new Promise((resolve) => kept.on("error", resolve));
      await under.abort();
      expect(await cut).toMatchObject({ code: "ECONNRESET" });
      expect(under.status.connections).toBe(0);
    });

    if (how !== "alone")
      test("a thread that cannot start is told of once, and the Service is carried without", async () => {
        const warnings: string[] = [];
        const { under, network } = dataplane({ warnings, entry: "/no/such/file.ts" });
        const a = await backend("a");
        await under.apply(stateOf(asking([a], {}), { ...service(2, [a]), relay: {} }));
        expect(await say(await connect(network.port("10.43.0.2 . tcp . 80")), "x")).toBe("a x");
        expect(warnings).toEqual([expect.stringContaining("cannot start the userspace proxy's thread")]);
      });

    test("more connections than it wants are reset", async () => {
      const { under, network } = dataplane();
      await under.apply(stateOf(asking([await backend("a")], { maxConnections: 1 })));
      const port = network.port("10.43.0.1 . tcp . 80");
      const first = await connect(port);
      expect(await say(first, "x")).toBe("a x");
      await expect(connect(port).then((socket) => say(socket, "x"))).rejects.toThrow(/ECONNRESET|EPIPE/);
      expect(under.status).toMatchObject({ connections: 1, refusedConnections: 1 });
      first.destroy();
      await until(() => under.status.connections === 0);
      expect(await say(await connect(port), "x")).toBe("a x");
    });
  });

  test("where the kernel cannot lead callers to endpoints, private sockets do, and the log says what is missing", async () => {
    const warnings: string[] = [];
    const { under, network } = dataplane({ warnings });
    network.forwards = false;
    await under.apply(stateOf(service(1, [{ address: "10.42.0.5", port: 8080 }])));
    expect(network.port("10.43.0.1 . tcp . 80")).toBeGreaterThan(0);
    expect(warnings).toHaveLength(1);
    expect(warnings[0]).toContain("nftables 1.0");
  });

  test("a load balancer hears whether the node has endpoints, and no more when nobody asks for it", async () => {
    const { under, network } = dataplane();
    const check = (localEndpoints: number) => ({ port: 32000, namespace: "shop", name: "web", localEndpoints });
    const portOf = () => {
      const found = [...(network.views.at(-1)?.parts.values() ?? [])].flat().find(({ key }) => key === "tcp . 32000");
      return Number(found?.value);
    };
    for (const [count, status] of [
      [2, 200],
      [0, 503],
    ] as const) {
      await under.apply({ ...stateOf(), healthChecks: [check(count)] });
      const answer = await fetch(`http://${address}:${portOf()}/`);
      expect([answer.status, answer.headers.get("X-Load-Balancing-Endpoint-Weight")]).toEqual([status, String(count)]);
      expect(await answer.json()).toEqual({
        service: { namespace: "shop", name: "web" },
        localEndpoints: count,
        serviceProxyHealthy: true,
      });
    }
    await under.apply(stateOf());
    expect(portOf()).toBeNaN();
  });

  test("states are carried out one after the other, in the order in which they came", async () => {
    const { under, network } = dataplane();
    const endpoint = await backend("a");
    await Promise.all([1, 2, 3, 4].map((n) => under.apply(stateOf(service(n, [endpoint])))));
    const relays = network.views.map(({ parts }) => [...parts.values()].flat().map(({ key }) => key));
    expect(relays).toEqual([1, 2, 3, 4].map((n) => [`10.43.0.${n} . tcp . 80`]));
    expect(network.prepared).toBe(1);
    expect(under.status.listeners).toBe(1);
  });

  test("rules are looked after every 5 s, also after that has failed", async () => {
    const clock = new VirtualClock();
    const warnings: string[] = [];
    const { under, network } = dataplane({ clock, warnings });
    await under.apply(stateOf());
    await clock.advance(4900);
    expect(network.restored).toBe(0);
    network.failure = new Error("nft went away");
    await clock.advance(200);
    expect(network.restored).toBe(1);
    expect(warnings).toEqual(["cannot check the nftables rules: nft went away"]);
    await clock.advance(5000);
    expect(warnings).toHaveLength(1);
    network.failure = undefined;
    await clock.advance(5000);
    expect(network.restored).toBe(3);
    expect(warnings[1]).toBe("restored network configuration that another process had removed: route");
    under.disown();
    await clock.advance(15_000);
    expect(network.restored).toBe(3);
    expect(network.removed).toBe(0);
  });
});
