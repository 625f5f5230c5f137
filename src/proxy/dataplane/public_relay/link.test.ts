import { afterEach, beforeEach, expect, spyOn, test } from "bun:test";
import net from "node:net";
import { controlServerName } from "../../../relay/protocol/messages.ts";
import { proxyState } from "../../state.test_support.ts";
import { address } from "../http/ingress_proxy.test_support.ts";
import { bunSocketProvider } from "../http/transport/wire_bun.ts";
import {
  echo,
  fastClock,
  newClusterKey,
  Peer,
  portOf,
  RelayFixture,
  type TestServer,
  until,
} from "./relay.test_support.ts";

let fixture: RelayFixture;
beforeEach(() => {
  fixture = new RelayFixture(bunSocketProvider, fastClock);
});
afterEach(() => fixture.close());

async function serveName(server: TestServer, name: string): Promise<TestServer> {
  const filters = [{ type: "answer", status: 200, body: name, contentType: "text/plain" }] as const;
  await server.http.apply({ "shop.test": [{ filters }] });
  return server;
}

const visit = async () => (await fixture.https("shop.test")).split("\r\n\r\n")[1];
const visitSeveral = async () => new Set(await Promise.all(Array.from({ length: 12 }, visit)));
const problemOf = async ({ client }: TestServer, pattern: RegExp) => {
  await until(() => pattern.test(client.status?.problem ?? ""));
  expect(client.status?.isConnected).toBe(false);
};

/** A router between a server and the relay. It can forget its connections without telling either side. */
async function startRouter() {
  let sockets: net.Socket[] = [];
  const router = {
    port: 0,
    isDown: false,
    /** The first bytes of each connection. */
    greetings: [] as Buffer[],
    forget() {
      for (const socket of sockets) socket.removeAllListeners("data").removeAllListeners("close").pause();
      sockets = [];
    },
  };
  const listener = await fixture.listen((inside) => {
    if (router.isDown) return;
    const outside = net.connect(fixture.ports.https, address).on("error", () => {});
    fixture.addCleanup(() => outside.destroy());
    inside.once("data", (chunk: Buffer) => router.greetings.push(chunk));
    inside.on("data", (chunk) => outside.write(chunk)).on("close", () => outside.destroy());
    outside.on("data", (chunk) => inside.write(chunk)).on("close", () => inside.end());
    sockets.push(inside, outside);
  });
  router.port = portOf(listener);
  return router;
}

test("servers share the visitors, and those of a silent server are served by another", async () => {
  await fixture.startRelay();
  const router = await startRouter();
  await serveName(await fixture.connectServer(), "n1");
  const second = await serveName(await fixture.connectServer({ server: "n2" }, router.port), "n2");
  await until(async () => (await visitSeveral()).size === 2);
  router.isDown = true;
  router.forget();
  expect(await visitSeveral()).toEqual(new Set(["n1"]));
  await problemOf(second, /stopped answering/);
});

test("a server on standby gets visitors only while it is alone", async () => {
  await fixture.startRelay();
  const starting = await serveName(await fixture.connectServer({ isStandby: true }), "n1");
  expect(await visit()).toBe("n1");
  await serveName(await fixture.connectServer({ server: "n2" }), "n2");
  expect(await visitSeveral()).toEqual(new Set(["n2"]));
  const { isStandby: _, ...ready } = starting.state;
  starting.client.apply(proxyState({ publicRelay: ready }));
  await until(async () => (await visitSeveral()).size === 2);
});

test("a visitor waits while the only server dials again, after a new address or the relay's restart", async () => {
  await fixture.startRelay();
  const router = await startRouter();
  await serveName(await fixture.connectServer({}, router.port), "n1");
  expect(await visit()).toBe("n1");
  router.forget();
  expect(await visit()).toBe("n1");
  await fixture.relay?.stop();
  await fixture.startRelay();
  expect(await visit()).toBe("n1");
});

test("a port's visitor goes to another server if the first cannot connect, and its bytes arrive once", async () => {
  await fixture.startRelay();
  const received: string[] = [];
  const port = await fixture.publishedPort((socket) =>
    echo(socket.on("data", (chunk) => received.push(String(chunk)))),
  );
  await fixture.connectServer({ ports: [{ ...port, target: { address, port: await fixture.freePort() } }] });
  await fixture.connectServer({ server: "n2", ports: [port] });
  await fixture.untilOpen(port.port);
  for (const text of ["a", "b", "c", "d"]) expect(await fixture.connect(port.port).echoes(text)).toBe(true);
  expect(received.join("")).toBe("abcd");
});

test("a command that a silent server may have run is not sent to another", async () => {
  await fixture.startRelay();
  const router = await startRouter();
  const received: string[] = [];
  const port = await fixture.publishedPort((socket) => socket.on("data", (chunk) => received.push(String(chunk))));
  await serveName(await fixture.connectServer({ ports: [port] }, router.port), "n1");
  await fixture.untilOpen(port.port);
  await visit();
  router.forget();
  const peer = fixture.connect(port.port);
  peer.socket.write("pay");
  await peer.rest();
  expect(await visit()).toBe("n1");
  expect(received).toEqual([]);
});

test("a retiring proxy serves until its successor is connected, and keeps its open connections", async () => {
  await fixture.startRelay();
  const ports = [await fixture.publishedPort(echo)];
  const old = await serveName(await fixture.connectServer({ ports }), "old");
  await fixture.untilOpen(ports[0]?.port ?? 0);
  const open = fixture.connect(ports[0]?.port ?? 0);
  expect(await open.echoes("before")).toBe(true);
  old.client.handOver();
  expect(await visit()).toBe("old");
  await serveName(await fixture.connectServer({ ports }), "new");
  expect(await visitSeveral()).toEqual(new Set(["new"]));
  old.client.stop();
  expect(await visitSeveral()).toEqual(new Set(["new"]));
  expect(await open.echoes("after")).toBe(true);
  open.socket.end();
  await until(() => old.http.connectionBudget.open === 0);
});

test("a removed server and a replaced cluster lose their connections, and stay refused after a restart", async () => {
  await fixture.startRelay();
  const port = await fixture.publishedPort(echo);
  const removed = await fixture.connectServer({ server: "n2", ports: [port] });
  await fixture.untilOpen(port.port);
  const ofRemoved = fixture.connect(port.port);
  expect(await ofRemoved.echoes("a")).toBe(true);
  const original = await fixture.connectServer({
    roster: { claim: "original", revision: 2, servers: ["n1"] },
    ports: [port],
  });
  await ofRemoved.rest();
  await problemOf(removed, /no longer lists it/);

  const ofOriginal = fixture.connect(port.port);
  expect(await ofOriginal.echoes("b")).toBe(true);
  const restored = await fixture.connectServer({ roster: { claim: "restored", revision: 1, servers: ["n1"] } });
  await ofOriginal.rest();
  await problemOf(original, /restored cluster has replaced it/);

  restored.client.abort();
  await fixture.relay?.stop();
  await fixture.startRelay();
  const roster = { claim: "original", revision: 9, servers: ["n1"] };
  await problemOf(fixture.addServer({ roster }), /restored cluster has replaced it/);
});

test("both ends need the right key, and a running relay follows `trust`", async () => {
  await fixture.startRelay();
  const other = newClusterKey();
  const stranger = fixture.addServer({ clusterKey: other.privateKey });
  await problemOf(stranger, /serves another cluster/);
  await problemOf(fixture.addServer({ relayKey: other.publicKey }), /does not have the relay's key/);
  const first = await fixture.connectServer({ roster: { claim: "original", revision: 5, servers: ["n1"] } });
  first.publish({ roster: { claim: "second", revision: 1, servers: ["n1"] } });
  await until(() => fixture.storage.readMembership()?.replacedClaims.includes("original"));

  fixture.storage.trust(other.publicKey);
  await problemOf(first, /serves another cluster/);
  await until(() => stranger.client.status?.isConnected);
  expect(() => fixture.storage.trust("not a key")).toThrow("not the base64 of an Ed25519 public key");
});

test("a replayed or altered greeting gets no link", async () => {
  await fixture.startRelay();
  const router = await startRouter();
  await serveName(await fixture.connectServer({}, router.port), "n1");
  await visit();
  const greeting = router.greetings.find((bytes) => bytes[0] === 0) ?? Buffer.alloc(0);
  const renumbered = Buffer.from(greeting).fill(1, 22, 23);
  for (const bytes of [greeting, renumbered]) {
    const peer = fixture.connect(fixture.ports.https);
    peer.socket.write(bytes);
    peer.socket.on("connect", () => setTimeout(() => peer.socket.write(Uint8Array.of(1)), 20));
    // A link would get an answer to the ping.
    expect(await peer.rest()).toBe("");
  }
});

test("a port that is taken on the relay is reported, and opens when it is free", async () => {
  await fixture.startRelay();
  const holder = await fixture.listen(() => {});
  const port = { ...(await fixture.publishedPort(echo)), port: portOf(holder) };
  const { client } = await fixture.connectServer({ ports: [port] });
  await until(() => client.status?.closedPorts.length === 1);
  expect(client.status?.closedPorts).toEqual([{ port: port.port, problem: expect.stringContaining("is in use") }]);
  holder.close();
  await until(() => client.status?.closedPorts.length === 0);
  expect(await fixture.connect(port.port).echoes("hello")).toBe(true);
});

test("one address cannot use up the connections or the buffers of the others", async () => {
  await fixture.startRelay({ maxConnectionsPerClient: 2, maxBufferedBytesPerClient: 100 });
  const port = await fixture.publishedPort((socket) =>
    socket
      .on("end", () => socket.end())
      .on("data", (chunk) => socket.write(String(chunk) === "download" ? Buffer.alloc(32 << 20) : chunk)),
  );
  const server = await fixture.connectServer({ ports: [port] });
  fixture.visitorAddress = "2001:db8:1::1";
  await fixture.untilOpen(port.port);
  const greet = async (visitorAddress: string) => {
    fixture.visitorAddress = visitorAddress;
    const peer = fixture.connect(port.port);
    return (await peer.echoes("a")) ? peer : undefined;
  };
  const stalled = await greet("2001:db8::1");
  expect(await greet("2001:db8::2")).toBeInstanceOf(Peer);
  expect(await greet("2001:db8::3")).toBeUndefined();
  const other = await greet("203.0.113.9");
  await until(() => server.http.connectionBudget.open === 3);
  stalled?.socket.pause().write("download");
  await until(() => server.http.connectionBudget.open === 2);
  expect(await other?.echoes("b")).toBe(true);
});

test("silent connections keep neither a server nor a visitor out, and are closed", async () => {
  await fixture.startRelay({ maxNewcomers: 20 });
  const silent = Array.from({ length: 40 }, () => fixture.connect(fixture.ports.https));
  await until(() => silent.filter(({ isClosed }) => isClosed).length >= 20);
  await serveName(await fixture.connectServer(), "n1");
  expect(await visit()).toBe("n1");
  await until(() => silent.every(({ isClosed }) => isClosed));
});

test("a visitor does not wait behind a flood from another address", async () => {
  await fixture.startRelay();
  const flood = Array.from({ length: 100 }, () => fixture.http("shop.test", "/"));
  await until(() => fixture.acceptedCount === 100);
  fixture.visitorAddress = "198.51.100.1";
  const other = fixture.http("shop.test", "/");
  await until(() => fixture.acceptedCount === 101);
  const accept = spyOn(fixture.addServer().http.ingressProxy, "acceptRelayed");
  for (const response of await Promise.all([other, ...flood])) expect(response).toStartWith("HTTP/1.1 308");
  const addresses = accept.mock.calls.map(([, , visitor]) => visitor.address);
  expect(addresses.slice(0, 8)).toContain("198.51.100.1");
});

test.each([
  ["a long line", "x".repeat(5000)],
  ["heartbeats", "\n".repeat(300)],
  [
    "an offer",
    `${JSON.stringify({ type: "offer", roster: { claim: "x", revision: 1, servers: [] }, list: { revision: 1, domains: [], ports: [] }, domains: [], ports: [] })}\n`,
  ],
])("a peer that sends %s instead of its proof is disconnected at once", async (_, text) => {
  // The time stands still, so no timeout can close the connection.
  await fixture.close();
  fixture = new RelayFixture(bunSocketProvider, { ...fastClock, schedule: () => ({ cancel() {} }) });
  await fixture.startRelay();
  const peer = fixture.connectTls(controlServerName);
  await until(() => peer.text.includes("challenge"));
  peer.socket.write(text);
  expect(await peer.rest()).not.toContain("welcome");
  expect(fixture.storage.readMembership()).toBeUndefined();
});
