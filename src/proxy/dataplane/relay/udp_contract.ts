import { afterEach, describe, expect, test } from "bun:test";
import dgram from "node:dgram";
import { realClock } from "../../../env/real/clock.ts";
import { VirtualClock } from "../../../sim/clock.ts";
import { Balancer } from "../../balancer.ts";
import type { EndpointAddress } from "../../state.ts";
import { until } from "./tcp_contract.ts";
import { type FlowBudget, listenUdp, type UdpListener } from "./udp.ts";
import type { UdpSockets } from "./udp_sockets.ts";

const address = "127.0.0.1";

/** Defines the tests that every `UdpSockets` implementation must pass. Clients and backends always use node:dgram. */
export function udpContract(name: string, sockets: UdpSockets): void {
  const cleanUps: (() => void)[] = [];
  afterEach(() => {
    for (const cleanUp of cleanUps.splice(0)) cleanUp();
  });

  function bindSocket(onMessage: (text: Buffer, from: dgram.RemoteInfo, socket: dgram.Socket) => void) {
    const socket = dgram.createSocket("udp4");
    socket.on("message", (text, from) => onMessage(text, from, socket));
    socket.on("error", () => {});
    let open = true;
    const close = () => {
      if (open) socket.close();
      open = false;
    };
    cleanUps.push(close);
    return new Promise<{ socket: dgram.Socket; port: number; close(): void }>((resolve) =>
      socket.bind(0, address, () => resolve({ socket, port: socket.address().port, close })),
    );
  }

  /** Starts a server that replies with `label` followed by the datagram, and records the source ports. */
  async function startEchoServer(label: string) {
    const sourcePorts = new Set<number>();
    const bound = await bindSocket((text, from, socket) => {
      sourcePorts.add(from.port);
      socket.send(Buffer.concat([Buffer.from(label), text]), from.port, from.address);
    });
    return { endpoint: { address, port: bound.port }, sourcePorts, close: bound.close };
  }

  async function createClient() {
    const waiting: ((text: Buffer) => void)[] = [];
    const replies: Buffer[] = [];
    const bound = await bindSocket((text) => {
      const next = waiting.shift();
      if (next) next(text);
      else replies.push(text);
    });
    return {
      ...bound,
      replies,
      send: (port: number, text: string | Uint8Array) => bound.socket.send(text, port, address),
      request: (port: number, text: string | Uint8Array) =>
        new Promise<string>((resolve) => {
          waiting.push((reply) => resolve(reply.toString()));
          bound.socket.send(text, port, address);
        }),
    };
  }

  async function startProxy(
    endpoints: readonly EndpointAddress[],
    options: { maxFlows?: number; clock?: VirtualClock; budget?: FlowBudget } = {},
  ) {
    const clock = options.clock ?? realClock;
    const balancer = new Balancer({ nowMs: () => clock.monotonicMs() });
    balancer.setEndpoints(endpoints);
    const { maxFlows = 100, budget = { limit: 100, openFlows: 0 } } = options;
    const listener: UdpListener = await listenUdp({ sockets, clock, address, port: 0, balancer, budget, maxFlows });
    cleanUps.push(() => listener.close());
    return { listener, balancer, port: listener.port };
  }

  describe(name, () => {
    test("each client gets its own replies from the proxy's address", async () => {
      const server = await startEchoServer("");
      const udpProxy = await startProxy([server.endpoint]);
      const clients = await Promise.all(Array.from({ length: 20 }, () => createClient()));
      const replies = await Promise.all(clients.map((sender, n) => sender.request(udpProxy.port, `I am ${n}`)));
      expect(replies).toEqual(clients.map((_, n) => `I am ${n}`));
      expect(udpProxy.listener.flowCount).toBe(20);
      expect(server.sourcePorts.size).toBe(20);
    });

    test("datagrams that arrive before the flow's socket is open are forwarded in order", async () => {
      const server = await startEchoServer("");
      const udpProxy = await startProxy([server.endpoint]);
      const sender = await createClient();
      for (let n = 0; n < 10; n++) sender.send(udpProxy.port, `${n}`);
      await until(() => sender.replies.length === 10);
      expect(sender.replies.map(String)).toEqual(Array.from({ length: 10 }, (_, n) => `${n}`));
      expect(server.sourcePorts.size).toBe(1);
    });

    test("forwards empty and 60,000-byte datagrams unchanged", async () => {
      const server = await startEchoServer("");
      const udpProxy = await startProxy([server.endpoint]);
      const sender = await createClient();
      expect(await sender.request(udpProxy.port, "")).toBe("");
      const big = "wherry".repeat(10_000);
      expect(await sender.request(udpProxy.port, big)).toBe(big);
    });

    test("a client keeps its endpoint, and new clients are distributed round robin", async () => {
      const a = await startEchoServer("a");
      const b = await startEchoServer("b");
      const udpProxy = await startProxy([a.endpoint, b.endpoint]);
      const sender = await createClient();
      const secondSender = await createClient();
      const first = await sender.request(udpProxy.port, "");
      expect(await secondSender.request(udpProxy.port, "")).not.toBe(first);
      for (let n = 0; n < 5; n++) expect(await sender.request(udpProxy.port, "")).toBe(first);
    });

    test("after its endpoint is removed, a client's next datagram goes to another endpoint", async () => {
      const a = await startEchoServer("a");
      const b = await startEchoServer("b");
      const udpProxy = await startProxy([a.endpoint]);
      const sender = await createClient();
      expect(await sender.request(udpProxy.port, "")).toBe("a");
      udpProxy.balancer.setEndpoints([b.endpoint]);
      udpProxy.listener.endpointsChanged();
      expect(await sender.request(udpProxy.port, "")).toBe("b");
    });

    test("a client moves to another endpoint after sending to a dead endpoint", async () => {
      const alive = await startEchoServer("alive");
      // Use a port below the ephemeral range. A freed ephemeral port could be assigned to the flow's own socket, which
      // would then send datagrams to itself.
      const dead = { ...alive.endpoint, port: 4 };
      const udpProxy = await startProxy([dead, alive.endpoint]);
      const sender = await createClient();
      let sent = 0;
      await until(() => {
        if (sender.replies.length === 0) {
          sender.send(udpProxy.port, " and well");
          sent++;
        }
        return sender.replies.length > 0;
      }, 20);
      expect(String(sender.replies[0])).toBe("alive and well");
      // Allow a few lost datagrams. The client's datagrams go to the dead endpoint until the proxy receives the ICMP
      // error for the first one.
      expect(sent).toBeLessThan(5);
    });

    test("a client that closed its socket does not affect the others", async () => {
      const pending: (() => void)[] = [];
      const slowServer = await bindSocket((text, from, socket) => {
        const reply = () => socket.send(text, from.port, from.address);
        if (String(text) === "later") pending.push(reply);
        else reply();
      });
      const udpProxy = await startProxy([{ address, port: slowServer.port }]);
      const closing = await createClient();
      const remaining = await createClient();
      for (let n = 0; n < 5; n++) closing.send(udpProxy.port, "later");
      await until(() => pending.length === 5);
      closing.close();
      for (const reply of pending) reply();
      for (let n = 0; n < 20; n++) expect(await remaining.request(udpProxy.port, `${n}`)).toBe(`${n}`);
    });

    test("without an endpoint, a datagram is dropped and no flow is created", async () => {
      const server = await startEchoServer("");
      const udpProxy = await startProxy([]);
      const sender = await createClient();
      sender.send(udpProxy.port, "first");
      udpProxy.balancer.setEndpoints([server.endpoint]);
      // There is a race: if the proxy reads "first" only after the endpoint was added, it forwards "first" instead of
      // dropping it. So wait only for the reply to "second".
      sender.send(udpProxy.port, "second");
      await until(() => sender.replies.some((reply) => String(reply) === "second"));
      expect(udpProxy.listener.flowCount).toBe(1);
    });

    test("a flow expires a minute after the last datagram in either direction", async () => {
      const clock = new VirtualClock();
      const server = await startEchoServer("");
      const udpProxy = await startProxy([server.endpoint], { clock });
      const idle = await createClient();
      const active = await createClient();
      await idle.request(udpProxy.port, "once");
      await active.request(udpProxy.port, "1");
      await clock.advance(45_000);
      await active.request(udpProxy.port, "2");
      await clock.advance(45_000);
      expect(udpProxy.listener.flowCount).toBe(1);
      await clock.advance(60_000);
      expect(udpProxy.listener.flowCount).toBe(0);
      expect(await idle.request(udpProxy.port, "again")).toBe("again");
    });

    test("listeners share a flow limit but evict only their own flows", async () => {
      const budget = { limit: 2, openFlows: 0 };
      const server = await startEchoServer("");
      const first = await startProxy([server.endpoint], { budget });
      const second = await startProxy([server.endpoint], { budget });
      const a = await createClient();
      const b = await createClient();
      const c = await createClient();
      await a.request(first.port, "1");
      await b.request(first.port, "1");
      await c.request(first.port, "1");
      expect([first.listener.flowCount, budget.openFlows]).toEqual([2, 2]);
      c.send(second.port, "dropped");
      await b.request(first.port, "2");
      expect(second.listener.flowCount).toBe(0);
      first.listener.close();
      expect(budget.openFlows).toBe(0);
      expect(await c.request(second.port, "served")).toBe("served");
    });

    test("at the limit, the flow that has been idle longest is evicted", async () => {
      const clock = new VirtualClock();
      const server = await startEchoServer("");
      const udpProxy = await startProxy([server.endpoint], { clock, maxFlows: 2 });
      const a = await createClient();
      const b = await createClient();
      const c = await createClient();
      await a.request(udpProxy.port, "1");
      await clock.advance(10);
      await b.request(udpProxy.port, "1");
      await clock.advance(10);
      await a.request(udpProxy.port, "2");
      await clock.advance(10);
      expect(await c.request(udpProxy.port, "1")).toBe("1");
      expect(udpProxy.listener.flowCount).toBe(2);
      // Client `a` keeps its flow, so the evicted one was that of `b`. A new flow is not told by a new source port,
      // because the kernel may pick that of an evicted flow again.
      const [portOfA] = server.sourcePorts;
      server.sourcePorts.clear();
      await a.request(udpProxy.port, "3");
      expect([...server.sourcePorts]).toEqual([portOfA ?? 0]);
      expect(await b.request(udpProxy.port, "2")).toBe("2");
      expect(udpProxy.listener.flowCount).toBe(2);
    });
  });
}
