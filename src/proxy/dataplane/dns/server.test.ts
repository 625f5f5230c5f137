import { afterEach, describe, expect, test } from "bun:test";
import { networkInterfaces } from "node:os";
import { type Answer, decode, encode, TRUNCATED_RESPONSE } from "dns-packet";
import { parseOverrideDirectives } from "../../../dns/corefile.ts";
import { queryOf } from "../../../dns/dns.test_support.ts";
import { type Exchange, Forwarder } from "../../../dns/forwarder.ts";
import { Resolver } from "../../../dns/resolver.ts";
import { frameMessage } from "../../../dns/tcp_framing.ts";
import { realClock } from "../../../env/real/clock.ts";
import { realRandom } from "../../../env/real/random.ts";
import { checkDnsState } from "../control/dns_validation.ts";
import type { Stream, StreamEvents, TcpSockets } from "../relay/stream.ts";
import { bunTcp } from "../relay/tcp_bun.ts";
import { nodeTcp } from "../relay/tcp_node.ts";
import { bunUdp, nodeUdp } from "../relay/udp_sockets.ts";
import { startDnsServer } from "./server.ts";
import { upstreamExchange } from "./upstream.ts";

const address = "127.0.0.1";
const clusterRecords = { domain: "cluster.local", addresses: ["10.43.0.10"], namespaces: [], services: [] };
const cleanups: (() => void)[] = [];
afterEach(() => {
  for (const cleanup of cleanups.splice(0)) cleanup();
});

async function serve(tcp: TcpSockets, exchange: Exchange, address = "127.0.0.1") {
  const forwarder = new Forwarder({ exchange, clock: realClock, random: realRandom });
  const resolver = new Resolver({ clock: realClock, forwarder, servers: () => ["192.0.2.53:53"] });
  resolver.setRecords(clusterRecords, []);
  const ports = { udp: 0, tcp: 0 };
  const server = await startDnsServer({ tcp, udp: bunUdp, clock: realClock, resolver, address, ports });
  cleanups.push(() => server.close());
  return server;
}

/** A fake upstream server that resolves every name to 3000 addresses. Over UDP, it sends only a truncated response. */
const largeUpstream: Exchange = async (_, query, transport) => {
  const { id = 0, questions = [] } = decode(Buffer.from(query));
  if (transport === "udp") return encode({ type: "response", id, flags: TRUNCATED_RESPONSE, questions });
  const answers = Array.from(
    { length: 3000 },
    (_, n): Answer => ({ name: "a", type: "A", data: `10.0.${n >> 8}.${n & 255}` }),
  );
  return encode({ type: "response", id, questions, answers });
};

const hasIpv6 = networkInterfaces().lo?.some((entry) => entry.address === "::1") === true;

describe.each([
  ["Bun's sockets", bunTcp],
  ["node:net", nodeTcp],
] as const)("over %s", (_, tcp) => {
  test("forwards a large response through two servers, truncated over UDP and complete over TCP", async () => {
    const exchange = upstreamExchange(bunUdp, tcp);
    const exchangeWith =
      (server: { udpPort: number; tcpPort: number }): Exchange =>
      (_, query, transport, signal) =>
        exchange(`${address}:${transport === "udp" ? server.udpPort : server.tcpPort}`, query, transport, signal);
    const send = exchangeWith(await serve(tcp, exchangeWith(await serve(tcp, largeUpstream))));
    const reply = async (transport: "udp" | "tcp") =>
      decode(Buffer.from(await send("", queryOf("a", "A"), transport, new AbortController().signal)));
    expect(await reply("udp")).toMatchObject({ flag_tc: true, answers: { length: 29 } });
    expect(await reply("tcp")).toMatchObject({ flag_tc: false, answers: { length: 3000 } });
  });

  test.skipIf(!hasIpv6)("asks a server that has an IPv6 address (needs IPv6 on loopback)", async () => {
    const { udpPort, tcpPort } = await serve(tcp, largeUpstream, "::1");
    const exchange = upstreamExchange(tcp === bunTcp ? bunUdp : nodeUdp, tcp);
    for (const [transport, port] of [
      ["udp", udpPort],
      ["tcp", tcpPort],
    ] as const) {
      const reply = await exchange(`::1:${port}`, queryOf("a", "A"), transport, new AbortController().signal);
      expect(decode(Buffer.from(reply)).answers).not.toBeEmpty();
    }
  });
});

test("applies backpressure to a client that pipelines queries without reading the responses", async () => {
  const client = { responses: 0, isFull: true, isPaused: false, isClosed: false };
  const stream: Stream = {
    write: () => ++client.responses > 0 && !client.isFull,
    pause: () => Object.assign(client, { isPaused: true }),
    resume: () => Object.assign(client, { isPaused: false }),
    close: () => Object.assign(client, { isClosed: true }),
    halfClose() {},
    enableKeepAlive() {},
    reset: () => events?.closed(undefined),
  };
  let events: StreamEvents | undefined;
  const listen: TcpSockets["listen"] = async (_address, _port, accept) => {
    events = accept(
      stream,
      () => address,
      () => 1,
    );
    return { port: 1, stop() {} };
  };
  await serve({ ...bunTcp, listen }, largeUpstream);
  const nextTick = () => new Promise((resolve) => setImmediate(resolve));
  events?.data(Buffer.concat(new Array(500).fill(frameMessage(queryOf("cluster.local", "SOA")))));
  events?.ended();
  await nextTick();
  expect(client).toMatchObject({ responses: 16, isPaused: true, isClosed: false });
  client.isFull = false;
  events?.drained();
  await nextTick();
  expect(client).toMatchObject({ responses: 500, isClosed: true });
});

test("DNS override rules survive a JSON round trip and are optional", () => {
  const { rules } = parseOverrideDirectives('template IN A lan {\nanswer "{{ .Name }} A 192.0.2.1"\n}');
  expect(checkDnsState(JSON.parse(JSON.stringify({ ...clusterRecords, rules })), "names").rules).toEqual(rules);
  expect(checkDnsState(clusterRecords, "names").rules).toBeUndefined();
});
