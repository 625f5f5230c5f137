import { afterEach, beforeEach, expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import http2 from "node:http2";
import { join } from "node:path";
import { until } from "../../../env/real/real.test_support.ts";
import { address, type Endpoint, HttpFixture, requestHttp2, type TestRoute } from "./ingress_proxy.test_support.ts";
import {
  dial,
  headersFrame,
  http2ClientPreface,
  type Peer,
  pseudoHeaders,
  type RawBackend,
  SteppedClock,
  startRawBackend,
  waitForHttp2Outcome,
} from "./peers.test_support.ts";

const ok = "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\npaid";
const chunkedHead = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";
const syncedServices = ["shop", "clinic"].map((name) => ({ service: `${name}/web`, app: `${name}/${name}` }));

let fixture: HttpFixture;
let clock: SteppedClock;
let shop: RawBackend;
let plain: Endpoint;
let flushes: (PromiseWithResolvers<{ dataAgeMs?: number }> & { app: string })[];
beforeEach(async () => {
  clock = new SteppedClock();
  fixture = new HttpFixture(undefined, clock);
  flushes = [];
  fixture.flush = ({ app }) => {
    const flush = { ...Promise.withResolvers<{ dataAgeMs?: number }>(), app };
    flushes.push(flush);
    return flush.promise;
  };
  shop = await startRawBackend(fixture);
  plain = fixture.startBackend(() => new Response("served"));
  await apply();
});
afterEach(() => fixture.close());

const routeTo = (name: string, endpoint: Endpoint, protocol: "http" | "h2c" = "http"): TestRoute => ({
  key: `ingress/${name}/web/0`,
  app: name,
  backends: [{ key: `${name}/web:80`, weight: 1, protocol, endpoints: [endpoint] }],
});
const apply = (route: TestRoute = {}, heldServices: string[] = []) =>
  fixture.apply(
    { a: [{ ...routeTo("shop", shop), ...route }], clinic: [routeTo("clinic", plain)], blog: [routeTo("blog", plain)] },
    [],
    { syncedServices, heldServices },
  );
const send = (line = "POST / HTTP/1.1", host = "a") =>
  dial(fixture).send(`${line}\r\nHost: ${host}\r\nAccept-Encoding: gzip\r\nContent-Length: 0\r\n\r\n`);
/** The proxy has read the earlier bytes when it has served a later request. This app does not have the setting. */
const settle = () => send("POST / HTTP/1.1", "blog").waitForText("served");

/** Has the app take the next request, and answer it. Then lets the time pass for which a piece is kept. */
async function answer(text: string): Promise<Peer> {
  const find = () => shop.connections.find(({ received }) => received.includes("\r\n\r\n"));
  await until(() => find() !== undefined, "a request at the app");
  const connection = find() as Peer;
  connection.received = "";
  await sendOn(connection, text);
  return connection;
}
async function sendOn(connection: Peer, text: string): Promise<void> {
  connection.send(text);
  await settle();
  clock.advance(25);
  await settle();
}
async function confirm(index = flushes.length - 1, dataAgeMs = 3_600_000): Promise<void> {
  flushes[index]?.resolve({ dataAgeMs });
  await settle();
}
/** The shop's lines in the request log, and its counts. */
async function recorded() {
  await fixture.ingressProxy.flushLog();
  const directory = join(fixture.requestLogPath, "shop_shop");
  const log = readdirSync(directory).map((file) => readFileSync(join(directory, file), "utf8"));
  return { log: log.join(""), counts: fixture.ingressProxy.takeRequests().find(({ app }) => app === "shop") };
}

test.each([
  ["POST / HTTP/1.1", ok, "paid"],
  ["PUT / HTTP/1.0", `${chunkedHead}4\r\npaid\r\n0\r\n\r\n`, "\r\n\r\npaid"],
  ["PATCH / HTTP/1.1", `${chunkedHead}4\r\npaid\r\n0\r\nx-sum: 7\r\n\r\n`, "paid\r\n0\r\nx-sum: 7\r\n\r\n"],
  ["DELETE / HTTP/1.1", "HTTP/1.1 204 No Content\r\n\r\n", "204"],
  ["PURGE / HTTP/1.1", "HTTP/1.1 500 Oops\r\nContent-Length: 0\r\n\r\n", "500"],
])("the response to %s waits for one flush", async (line, response, expected) => {
  const client = send(line);
  await answer(response);
  expect([client.received, flushes.map(({ app }) => app)]).toEqual(["", ["shop/shop"]]);
  await confirm();
  await client.waitForText(expected);
  expect(flushes).toHaveLength(1);
});

test.each(["GET", "HEAD", "OPTIONS"])("the response to %s does not wait", async (method) => {
  const client = send(`${method} / HTTP/1.1`);
  await answer("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n");
  await client.waitForText("200 OK");
  expect(flushes).toEqual([]);
});

test("a flush that was asked for before the app answered releases nothing", async () => {
  const first = send();
  await answer(ok);
  const second = dial(fixture)
    .send(http2ClientPreface)
    .send(headersFrame(1, pseudoHeaders("POST", "/"), true));
  await answer(ok);
  await confirm(0);
  await first.waitForText("paid");
  expect(second.received).not.toContain("paid");
  await confirm(1);
  expect(await waitForHttp2Outcome(second)).toBe("200 end");
});

test.each([
  ["chunks", `${chunkedHead}4\r\nhead\r\n`, "4\r\nmore\r\n", "4\r\npaid\r\n0\r\n\r\n"],
  ["a known length", "HTTP/1.1 200 OK\r\nContent-Length: 12\r\n\r\nhead", "more", "paid"],
])("a stream with %s waits at its head, and again with its last piece", async (_, head, middle, end) => {
  const client = send();
  const app = await answer(head);
  expect(client.received).toBe("");
  await confirm();
  await client.waitForText("head");
  await sendOn(app, middle);
  await client.waitForText("more");
  await sendOn(app, end);
  expect(flushes).toHaveLength(2);
  expect(client.received).not.toContain("paid");
  await confirm();
  await client.waitForText(end);
});

test("a response that ends while its head waits needs a later flush", async () => {
  const client = send("POST / HTTP/1.0");
  const app = await answer("HTTP/1.1 200 OK\r\n\r\npaid");
  app.socket.end();
  await until(() => app.isClosed, "the proxy to see the end");
  clock.advance(25);
  await confirm(0);
  expect([client.received, client.isClosed]).toEqual(["", false]);
  await confirm(1);
  await client.waitForClose();
  expect(client.received).toEndWith("paid");
});

test("a large compressed response pauses the app while it waits, and arrives whole", async () => {
  await apply({ filters: [{ type: "compress", minBytes: 0, included: [], excluded: [], isDefault: true }] });
  const body = "0123456789".repeat(800_000);
  const response = fixture.request("a", "/", { method: "POST" });
  const app = await answer(`HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: ${body.length}\r\n\r\n`);
  await sendOn(app, body);
  expect(app.socket.writableLength).toBeGreaterThan(0);
  fixture.flush = async () => ({});
  await confirm();
  expect((await response).headers.get("content-encoding")).toBe("gzip");
  clock.advance(25);
  expect((await (await response).text()) === body).toBe(true);
});

test("an HTTP/2 app's whole body or empty response waits for the end of its stream", async () => {
  const streams: http2.ServerHttp2Stream[] = [];
  const server = http2.createServer().on("stream", (stream: http2.ServerHttp2Stream) => {
    stream.respond({ ":status": 200, "content-length": 4 }, { waitForTrailers: true });
    stream.on("wantTrailers", () => stream.sendTrailers({ "x-sum": "7" }));
    stream.write("paid", () => streams.push(stream));
  });
  await new Promise<void>((resolve) => server.listen(0, address, resolve));
  fixture.addCleanup(() => void server.close());
  await apply(routeTo("shop", { address, port: (server.address() as { port: number }).port }, "h2c"));
  const session = http2.connect(`http://${address}:${fixture.port}`);
  fixture.addCleanup(() => session.destroy());
  const response = requestHttp2(session, { ":method": "POST", ":authority": "a", ":path": "/" });
  await until(() => streams.length > 0, "the body");
  await settle();
  clock.advance(1000);
  expect(flushes).toEqual([]);
  streams[0]?.end();
  await until(() => flushes.length > 0, "a flush");
  await confirm();
  expect(await response).toMatchObject({ status: 200, text: "paid" });
});

test("without a flush the visitor gets 504 after 30 s, which is what is logged and counted", async () => {
  await apply({ readTimeoutMs: 1000 });
  const client = send("PUT / HTTP/1.1");
  await answer(ok);
  clock.advance(29_900);
  await settle();
  expect(client.received).toBe("");
  clock.advance(100);
  await client.waitForText("504");
  expect(client.received).not.toMatch(/paid|retry-after/);
  expect(shop.connections.map(({ received }) => received)).toEqual([""]);
  const { log, counts } = await recorded();
  expect(log).toMatch(/\b504\b/);
  expect(counts).toMatchObject({ requests: 1, serverErrors: 1 });
});

test("a confirmed response is counted when it goes out, with its wait", async () => {
  const client = send();
  await answer(ok);
  clock.advance(700);
  expect(fixture.ingressProxy.takeRequests().filter(({ app }) => app === "shop")).toEqual([]);
  await confirm();
  await client.waitForText("paid");
  const { log, counts } = await recorded();
  expect(log).toMatch(/\b200\b.*\b725/);
  expect(counts).toMatchObject({ requests: 1, serverErrors: 0 });
});

test("a stream is reset if its data has failed over before its end", async () => {
  const client = send();
  const app = await answer(`${chunkedHead}4\r\nhead\r\n`);
  await confirm();
  await sendOn(app, "0\r\n\r\n");
  await confirm(1, 10);
  await client.waitForClose();
  expect(client.received).toEndWith("head\r\n");
});

test("a request whose app dies during the wait gets 502, and is not sent again", async () => {
  const client = send("PUT / HTTP/1.1");
  (await answer(chunkedHead)).socket.destroy();
  await client.waitForText("502");
  expect(shop.connections).toHaveLength(1);
});

test("a held request's age counts from when it was forwarded, and a hold waits for its response", async () => {
  await apply({}, ["shop/web"]);
  const client = send();
  await settle();
  clock.advance(5000);
  await apply();
  await answer(ok);
  await apply({}, ["shop/web"]);
  expect(fixture.ingressProxy.status).toMatchObject({ busyServices: ["shop/web"], heldRequests: 1 });
  await confirm(0, 1000);
  await client.waitForText("paid");
  expect(fixture.ingressProxy.status.heldRequests).toBeUndefined();
});

test.each([
  ["number", { maxConnections: 16 }, ok],
  ["memory", { maxBufferedBytes: 8 * 15_000 }, `HTTP/1.1 200 OK\r\nContent-Length: 10000\r\n\r\n${"x".repeat(10_000)}`],
])("at the limit on %s, the app's next write is not sent, and no other request waits", async (_, settings, text) => {
  fixture.settings = settings;
  await apply();
  const leaver = send();
  send();
  await answer(text);
  await answer(text);
  await send().waitForText("retry-after: 5");
  expect(shop.connections.map(({ received }) => received).join("")).toBe("");
  const clinic = send("POST / HTTP/1.1", "clinic");
  await until(() => flushes.at(-1)?.app === "clinic/clinic", "the other app's flush");
  await confirm();
  await clinic.waitForText("served");
  leaver?.socket.resetAndDestroy();
  await settle();
  send();
  await answer(text);
});

test("requests that were already sent get 504 if their responses are far beyond the limit", async () => {
  fixture.settings = { maxBufferedBytes: 8 * 8000 };
  await apply();
  const clients = [send(), send()];
  await until(() => shop.connections.filter(({ received }) => received !== "").length === 2, "both requests");
  for (const _ of clients) await answer(`HTTP/1.1 200 OK\r\nContent-Length: 10000\r\n\r\n${"x".repeat(10_000)}`);
  await confirm();
  await until(() => clients.every(({ received }) => received !== ""), "both responses");
  expect(clients.map(({ received }) => received.slice(9, 12)).sort()).toEqual(["200", "504"]);
});
