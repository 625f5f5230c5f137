import { afterEach, beforeEach, expect, test } from "bun:test";
import { until } from "../../../env/real/real.test_support.ts";
import { type Endpoint, HttpFixture, type TestRoute } from "./ingress_proxy.test_support.ts";
import {
  dataFrame,
  dial,
  headersFrame,
  http2ClientPreface,
  type Peer,
  pseudoHeaders,
  SteppedClock,
  startRawBackend,
  waitForBackendToReceive,
  waitForHttp2Outcome,
} from "./peers.test_support.ts";

const get = (headers = "") => `GET / HTTP/1.1\r\nHost: a\r\n${headers}\r\n`;
const post = (body: string) => `POST / HTTP/1.1\r\nHost: a\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
const upgrade = "Connection: upgrade\r\nUpgrade: websocket\r\n";
const switched = `HTTP/1.1 101 Switching Protocols\r\n${upgrade}\r\n`;
const ok = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
const retryLater = "retry-after: 5";

let fixture: HttpFixture;
let clock: SteppedClock;
let app: Endpoint;
let otherSite: Endpoint;
let bodies: string[];
beforeEach(() => {
  clock = new SteppedClock();
  fixture = new HttpFixture(undefined, clock);
  bodies = [];
  app = fixture.startBackend(async (request) => new Response(`served ${bodies.push(await request.text())}`));
  otherSite = fixture.startBackend(() => new Response("other"));
});
afterEach(() => fixture.close());

const apply = (route: TestRoute, heldServices: string[] = []) =>
  fixture.apply({ a: [route], b: [{ to: [otherSite] }] }, [], { heldServices });
const hold = (route: TestRoute = { to: [] }) => apply(route, ["a/0"]);
/** The proxy has read the earlier connections when it has served a later one. */
const visitOtherSite = () => dial(fixture).send("GET / HTTP/1.1\r\nHost: b\r\n\r\n").waitForText("other");

test("held requests reach only the new pod, once each, unless their client has left", async () => {
  const old = await startRawBackend(fixture);
  await hold({ to: [old] });
  const upload = "x".repeat(3 << 20);
  const clients = [get(), post("order"), post(upload)].map((request) => dial(fixture).send(request));
  const http2 = dial(fixture)
    .send(http2ClientPreface)
    .send(headersFrame(1, pseudoHeaders("POST", "/"), false));
  http2.send(dataFrame(1, "two", true));
  const leaver = dial(fixture).send(post("abandoned"));
  leaver.socket.end();
  await leaver.waitForClose();
  await hold();
  await visitOtherSite();
  await apply({ to: [app] });
  for (const client of clients) await client.waitForText("served");
  expect(await waitForHttp2Outcome(http2)).toBe("200 end");
  expect(bodies.sort()).toEqual(["", "order", "two", upload]);
  expect(old.connections).toEqual([]);
});

test("a Service is busy until its requests in flight end, and a WebSocket waits but never counts", async () => {
  const backend = await startRawBackend(fixture);
  await hold();
  const webSocket = dial(fixture).send(get(upgrade));
  await visitOtherSite();
  await apply({ to: [backend] });
  (await waitForBackendToReceive(backend)).send(switched);
  await webSocket.waitForText("101");
  const client = dial(fixture).send(post("order"));
  const inFlight = await waitForBackendToReceive(backend, "order", 1);
  await hold({ to: [backend] });
  expect(fixture.ingressProxy.status.busyServices).toEqual(["a/0"]);
  inFlight.send(ok);
  await client.waitForText("200");
  client.send(post("second"));
  await visitOtherSite();
  expect(fixture.ingressProxy.status.busyServices).toBeUndefined();
  expect(inFlight.received).not.toContain("second");
});

test("a held request must pass the new version's access rules", async () => {
  await hold();
  const client = dial(fixture).send(get());
  await visitOtherSite();
  await apply({ to: [app], filters: [{ type: "sources", allowed: ["192.0.2.0/24"] }] });
  await client.waitForText("403");
});

test("a held request counts once towards a rate limit", async () => {
  const filters = [{ type: "rateLimit", zone: "a", rates: [], connections: 1, exempt: [] }] as const;
  await hold({ to: [], filters });
  const client = dial(fixture).send(get());
  await visitOtherSite();
  await apply({ to: [app], filters });
  await client.waitForText("served 1");
  await client.send(get()).waitForText("served 2");
});

test("a hold ends after 30 s without the control plane, and does not start again", async () => {
  await hold();
  const client = dial(fixture).send(get());
  await visitOtherSite();
  clock.advance(29_900);
  await visitOtherSite();
  expect(client.received).toBe("");
  clock.advance(100);
  await client.waitForText(retryLater);
  await hold({ to: [app] });
  await dial(fixture).send(get()).waitForText("served");
});

test("the queue is released a few requests at a time, and slow ones do not block the rest", async () => {
  const backend = await startRawBackend(fixture);
  await hold();
  for (let count = 0; count < 20; count++) dial(fixture).send(get());
  await visitOtherSite();
  await apply({ to: [backend] });
  await waitForBackendToReceive(backend, "GET", 3);
  await visitOtherSite();
  expect(backend.connections).toHaveLength(4);
  clock.advance(1000);
  await waitForBackendToReceive(backend, "GET", 19);
});

test("an upload beyond the memory limit is rejected at once, and a client that leaves frees its room", async () => {
  fixture.settings = { maxBufferedBytes: 8 * 50_000 };
  await hold();
  const upload = () => dial(fixture).send(post("x".repeat(30_000)));
  const first = upload();
  await visitOtherSite();
  await upload().waitForText(retryLater);
  first.socket.end();
  await first.waitForClose();
  const third = upload();
  await visitOtherSite();
  await apply({ to: [app] });
  await third.waitForText("served 1");
});

test("10,000 clients of a held site leave the connections that another site needs", async () => {
  fixture.connectionBudget.limit = 10_000;
  await hold();
  const clients: Peer[] = [];
  while (clients.length < 10_000) {
    for (let count = 0; count < 250; count++) clients.push(dial(fixture).send(get()));
    await visitOtherSite();
  }
  const waiting = () => clients.filter(({ received }) => !received.includes(retryLater));
  await until(() => waiting().length === 1250, "the clients beyond the limit to be rejected");
  await until(() => fixture.connectionBudget.open < 1300, "their connections to close");
  expect(waiting().filter(({ isClosed, received }) => isClosed || received !== "")).toEqual([]);
}, 120_000);
