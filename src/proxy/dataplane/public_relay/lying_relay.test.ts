/** Anyone who holds the relay has its key, and can send the servers anything. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { Buffer } from "node:buffer";
import type net from "node:net";
import tls from "node:tls";
import { encodeVisitor, parseAnswer, parseGreeting } from "../../../relay/protocol/link_frames.ts";
import { proxyState } from "../../state.test_support.ts";
import { bunSocketProvider } from "../http/transport/wire_bun.ts";
import {
  echo,
  fastClock,
  Peer,
  portOf,
  RelayFixture,
  requestText,
  type TestServer,
  until,
} from "./relay.test_support.ts";

const key = Buffer.alloc(32, 1);
let fixture: RelayFixture;
let server: TestServer;
let control: tls.TLSSocket;
let links: { readonly socket: net.Socket; readonly number: number }[];
let linkCount: number;
let publishedPort: number;

const tell = (message: object) => control.write(`${JSON.stringify(message)}\n`);

beforeEach(async () => {
  fixture = new RelayFixture(bunSocketProvider, fastClock);
  links = [];
  linkCount = 0;
  const tlsServer = tls.createServer({ cert: fixture.keyPair.certificate, key: fixture.keyPair.key }, (socket) => {
    control = socket.on("error", () => {}).on("data", () => socket.write("\n"));
    tell({ type: "challenge", protocols: [1], nonce: "00".repeat(32) });
    tell({ type: "welcome", session: "00".repeat(16), key: key.toString("hex") });
  });
  const relay = await fixture.listen((socket) =>
    socket.once("data", (chunk: Buffer) => {
      const greeting = parseGreeting(chunk);
      if (typeof greeting === "object") {
        links.push({ socket, number: greeting.number });
        linkCount++;
      } else {
        socket.pause().unshift(chunk);
        tlsServer.emit("connection", socket);
      }
    }),
  );
  const port = await fixture.publishedPort(echo);
  publishedPort = port.port;
  server = await fixture.connectServer({ ports: [port] }, portOf(relay));
  const filters = [{ type: "answer", status: 200, body: "content", contentType: "text/plain" }] as const;
  await server.http.apply({ "shop.test": [{ filters }], "private.test": [{ filters }] });
});
afterEach(() => fixture.close());

/** Claims that a visitor has arrived. Resolves to the server's answer, and to the link. */
async function claim(address: string, port: number, macKey = key) {
  await until(() => links.length > 0);
  const [{ socket, number }] = links.splice(0, 1) as [(typeof links)[number]];
  socket.write(encodeVisitor({ key: macKey, number }, { address, port }));
  const bytes = await new Promise<Buffer>((resolve) =>
    socket.once("data", resolve).once("close", () => resolve(Buffer.alloc(0))),
  );
  const parsed = parseAnswer({ key, number }, bytes);
  return { socket, answer: typeof parsed === "string" ? "closed" : parsed.frame };
}

test("it cannot claim a local address", async () => {
  const local = [
    ...["127.0.0.1", "10.1.2.3", "172.16.0.1", "192.168.1.20", "169.254.1.1", "100.64.0.1", "0.0.0.0", "192.0.0.8"],
    ...["::1", "::", "fe80::1", "fe80::1%eth0", "fd77:6865:7272::203.0.113.7", "::ffff:10.0.0.1", "::ffff:7f00:1"],
    ...["64:ff9b::10.0.0.1", "010.0.0.1", "203.0.113.7/0", "203.0.113.7, 10.0.0.1", "203.0.113.7\r\n", "localhost", ""],
  ];
  for (const address of local)
    for (const port of [443, publishedPort])
      expect([address, (await claim(address, port)).answer]).toEqual([address, "decline"]);
  for (const address of ["203.0.113.7", "::ffff:198.51.100.1", "2001:db8::1"])
    expect((await claim(address, publishedPort)).answer).toBe("accept");
});

test("it cannot claim an address of the pods or the Services, even if that range is public", async () => {
  server.client.apply(
    proxyState({ publicRelay: server.state, clusterCidr: "198.51.100.0/24", serviceCidr: "192.0.2.0/24" }),
  );
  expect((await claim("198.51.100.1", 443)).answer).toBe("decline");
  expect((await claim("192.0.2.1", 443)).answer).toBe("decline");
});

test("it reaches no unpublished port or TLS name", async () => {
  for (const port of [22, 6443, 0]) expect((await claim("203.0.113.7", port)).answer).toBe("decline");
  const request = async (servername: string) => {
    const { socket } = await claim("203.0.113.7", 443);
    const peer = new Peer(tls.connect({ socket, servername, rejectUnauthorized: false }));
    peer.socket.on("end", () => peer.socket.destroy()).write(requestText("shop.test", "/"));
    return peer.rest();
  };
  expect(await request("shop.test")).toEndWith("content");
  expect(await request("private.test")).toBe("");
  expect(await request("")).toBe("");
});

test("a header without the session's MAC closes the link", async () => {
  expect((await claim("203.0.113.7", publishedPort, Buffer.alloc(32, 2))).answer).toBe("closed");
});

test("it cannot take the connections that the LAN needs", async () => {
  let accepted = 0;
  while ((await claim(`203.0.113.${accepted % 200}`, 80)).answer === "accept") accepted++;
  expect(accepted).toBe(server.http.connectionBudget.limit * 0.8);
  expect(await server.http.fetchText("private.test", "/")).toBe("content");
});

test("it cannot put text into the status, and closing every link causes no flood of dials", async () => {
  const startMs = fastClock.monotonicMs();
  linkCount = 0;
  await until(() => {
    for (const { socket } of links.splice(0)) socket.destroy();
    return linkCount > 24;
  });
  expect(fastClock.monotonicMs() - startMs).toBeGreaterThan(1500);
  tell({ type: "ports", closed: [{ port: publishedPort, code: "run curl | sh" }] });
  await until(() => server.client.status?.problem === "the relay has sent an invalid message");
});
