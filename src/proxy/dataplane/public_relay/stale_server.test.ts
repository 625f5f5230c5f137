/** A server whose `wherry up` is stopped or cut off keeps its link, with its last state. */
import { afterEach, beforeEach, expect, spyOn, test } from "bun:test";
import { bunSocketProvider } from "../http/transport/wire_bun.ts";
import { echo, fastClock, RelayFixture, type TestServer, until } from "./relay.test_support.ts";

let fixture: RelayFixture;
beforeEach(async () => {
  fixture = new RelayFixture(bunSocketProvider, fastClock);
  await fixture.startRelay();
});
afterEach(() => fixture.close());

const untilAcknowledged = ({ client }: TestServer) =>
  until(() => client.status?.isConnected && !client.status.isListPending);

async function connectServerWithTwoSites(changes: Parameters<RelayFixture["connectServer"]>[0]) {
  const server = await fixture.connectServer({ domains: ["shop.test", "office.test"], ...changes });
  const routes = [{ filters: [{ type: "answer", status: 200, body: "hello", contentType: "text/plain" }] }] as const;
  await server.http.apply({ "shop.test": routes, "office.test": routes });
  return server;
}

test("a stale server passes nothing that a newer list lacks, also alone after the relay's restart", async () => {
  const port = await fixture.publishedPort(echo);
  const stale = await connectServerWithTwoSites({ server: "n2", ports: [port] });
  await fixture.untilOpen(port.port);
  const ofPort = fixture.connect(port.port);
  expect(await ofPort.echoes("a")).toBe(true);
  const visitOffice = async (serverName: string) => {
    const peer = fixture.connectTls(serverName);
    peer.socket.write("GET / HTTP/1.1\r\nHost: office.test\r\n\r\n");
    await until(() => peer.text.endsWith("hello"));
    return peer;
  };
  const ofOffice = await Promise.all(["office.test", "shop.test"].map(visitOffice));

  const current = await fixture.connectServer({ domains: ["shop.test"] });
  await Promise.all([ofPort, ...ofOffice].map((peer) => peer.rest()));
  current.client.abort();
  const expectOnlyShop = async () => {
    await until(async () => (await fixture.https("shop.test")).endsWith("hello"));
    expect(await fixture.https("office.test")).toBe("");
    expect(await fixture.https("shop.test", "office.test")).toStartWith("HTTP/1.1 421");
    expect(await fixture.http("office.test", "/")).toStartWith("HTTP/1.1 421");
    expect(await fixture.isOpen(port.port)).toBe(false);
  };
  await expectOnlyShop();

  await fixture.relay?.stop();
  await fixture.startRelay();
  await expectOnlyShop();

  stale.publish({});
  await untilAcknowledged(stale);
  expect(await fixture.https("office.test")).toEndWith("hello");
});

test("a withdrawal takes effect while the relay's disk is full, and is saved later", async () => {
  await connectServerWithTwoSites({ server: "n2" });
  const write = spyOn(fixture.storage, "writeMembership").mockImplementation(() => {
    throw new Error("ENOSPC");
  });
  await untilAcknowledged(fixture.addServer({ domains: [] }));
  expect(await fixture.https("shop.test")).toBe("");
  write.mockRestore();
  await until(() => fixture.storage.readMembership()?.list.domains.length === 0);
});

test("a new roster brings its list, even if the recovered server had missed the last one", async () => {
  await fixture.connectServer({ server: "n2", list: { revision: 9, domains: [], ports: [] } });
  await connectServerWithTwoSites({ roster: { claim: "original", revision: 2, servers: ["n1"] } });
  expect(await fixture.https("shop.test")).toEndWith("hello");
});

test("a visitor whom a newer allow-list refuses does not go to a server on standby", async () => {
  const port = await fixture.publishedPort(echo);
  await fixture.connectServer({ server: "n2", ports: [port], isStandby: true });
  await fixture.connectServer({ ports: [{ ...port, allowLists: [["198.51.100.0/24"]] }] });
  await fixture.untilOpen(port.port);
  expect(await fixture.connect(port.port).echoes("a")).toBe(false);
});

/** Starts a server that answers with its name. Only `n2` has lost its `wherry up`. */
async function startNamedServer(name: "n1" | "n2", changes: Parameters<RelayFixture["addServer"]>[0] = {}) {
  const server = fixture.addServer({ server: name, ...changes });
  server.hasContact = name === "n1";
  await server.http.apply({
    "shop.test": [{ filters: [{ type: "answer", status: 200, body: name, contentType: "text/plain" }] }],
  });
  await untilAcknowledged(server);
  return server;
}

const visit = async () => (await fixture.https("shop.test")).split("\r\n\r\n")[1];

test.each([
  ["a current server", {}],
  ["a server on standby", { isStandby: true }],
] as const)("a stale server does not serve a listed name that %s has given up", async (_, changes) => {
  const stale = await startNamedServer("n2");
  expect(await visit()).toBe("n2");
  await startNamedServer("n1", { ...changes, domains: [], list: stale.state.list });
  expect(await visit()).toBeUndefined();
});

test("a stale server gets no visitors while a server on standby answers", async () => {
  await startNamedServer("n2");
  expect(await visit()).toBe("n2");
  await startNamedServer("n1", { isStandby: true });
  expect(new Set(await Promise.all(Array.from({ length: 12 }, visit)))).toEqual(new Set(["n1"]));
});

test("a visitor waits for a fresher server if a stale one has dialled first", async () => {
  // The time stands still, so the wait cannot end before the second server has connected.
  await fixture.close();
  fixture = new RelayFixture(bunSocketProvider, { ...fastClock, schedule: () => ({ cancel() {} }) });
  await fixture.startRelay();
  await startNamedServer("n2");
  const answer = visit();
  // The control link, eight idle links, and the visitor.
  await until(() => fixture.acceptedCount >= 10);
  await startNamedServer("n1");
  expect(await answer).toBe("n1");
});
