import { expect, test } from "bun:test";
import { gzipSync } from "node:zlib";
import { VirtualClock } from "../sim/clock.ts";
import type { ClientInit } from "./http.ts";
import type { Log, LogFields } from "./log.ts";
import { OutboundError, outboundClient, retryAfterMs } from "./outbound.ts";

type AttemptOutcome = Response | OutboundError | "hang";

const responseWith = (code: number, headers: Record<string, string> = {}) =>
  new Response("", { status: code, headers });
const refusedError = new OutboundError("refused", "ECONNREFUSED", "unsent");
const resetError = new OutboundError("reset", "ECONNRESET", "interrupted");

/**
 * Sends a request through a fake transport. Each attempt gets the next entry of `outcomes`, or status 200 if none is
 * left. The returned `result` is the final status code or error message.
 */
async function sendRequest(outcomes: AttemptOutcome[], init: ClientInit = {}) {
  const clock = new VirtualClock();
  const sent: { url: string; atMs: number; init: ClientInit }[] = [];
  const logged: (LogFields | undefined)[] = [];
  const ignore = () => undefined;
  const log: Log = {
    debug: ignore,
    info: ignore,
    error: ignore,
    warn: (_, fields) => logged.push(fields),
    with: () => log,
  };
  const client = outboundClient({
    clock,
    log,
    random: { fraction: () => 0 },
    async transport(url, init) {
      sent.push({ url, atMs: clock.monotonicMs(), init });
      const outcome = outcomes.shift() ?? responseWith(200);
      if (outcome === "hang") return new Promise((_, reject) => init.signal?.addEventListener("abort", reject));
      if (outcome instanceof OutboundError) throw outcome;
      return outcome;
    },
  });
  const pending = client.fetch("https://a.example/secret", init).then(({ status }) => status, String);
  const result = await clock.complete(pending, 3_600_000);
  return { result, sent, logged, attemptTimesMs: sent.map(({ atMs }) => atMs), elapsedMs: clock.monotonicMs() };
}

test("an idempotent request is attempted up to four times, with exponential back-off", async () => {
  expect(await sendRequest([refusedError, resetError, responseWith(500)])).toMatchObject({
    result: 200,
    attemptTimesMs: [0, 500, 1500, 3500],
    logged: [],
  });
  const failed = await sendRequest(
    [responseWith(503), responseWith(503), responseWith(503), responseWith(502), responseWith(200)],
    { method: "PUT" },
  );
  expect(failed).toMatchObject({
    result: 502,
    logged: [{ method: "PUT", host: "a.example", error: "HTTP status 502" }],
  });
  expect((await sendRequest([responseWith(404)])).attemptTimesMs).toEqual([0]);
  expect(
    (await sendRequest([new OutboundError("bad certificate", "CERT_HAS_EXPIRED", "permanent")])).attemptTimesMs,
  ).toEqual([0]);
});

test("a POST is resent only if the caller allows it and the server did not process it", async () => {
  expect((await sendRequest([refusedError], { method: "POST" })).attemptTimesMs).toEqual([0]);
  const init: ClientInit = { method: "POST", limits: { retry: "unprocessed" } };
  expect((await sendRequest([refusedError, responseWith(429), responseWith(503)], init)).result).toBe(200);
  for (const outcome of [resetError, responseWith(500), responseWith(502), responseWith(504)])
    expect((await sendRequest([outcome], init)).attemptTimesMs).toEqual([0]);
});

test("Retry-After is honoured unless the delay is too long", async () => {
  expect((await sendRequest([responseWith(429, { "retry-after": "7" })])).attemptTimesMs).toEqual([0, 7000]);
  expect(
    (await sendRequest([responseWith(503, { "retry-after": "Thu, 01 Jan 2026 00:00:09 GMT" })])).attemptTimesMs,
  ).toEqual([0, 9000]);
  expect(await sendRequest([responseWith(429, { "retry-after": "3600" })])).toMatchObject({
    result: 429,
    elapsedMs: 0,
  });
  expect((await sendRequest([responseWith(429, { "retry-after": "7" })], { limits: { totalMs: 5000 } })).result).toBe(
    429,
  );
  for (const value of ["-1", "1.5", "soon", ""])
    expect(retryAfterMs(new Headers({ "retry-after": value }), 0)).toBeUndefined();
});

test("a hanging call times out and is logged without its URL path", async () => {
  const { result, elapsedMs, logged } = await sendRequest(["hang"]);
  expect([result, elapsedMs]).toEqual(["OutboundError: a.example: timed out after 120 s", 120_000]);
  expect(logged).toEqual([{ method: "GET", host: "a.example", error: "a.example: timed out after 120 s" }]);
});

test("a response that exceeds the size limit is rejected, unless it is streamed", async () => {
  const large = () => [new Response("x".repeat(11))];
  expect((await sendRequest(large(), { limits: { maxBytes: 10 } })).result).toContain("longer than 10 bytes");
  expect((await sendRequest(large(), { limits: { maxBytes: 10, stream: true } })).result).toBe(200);
});

test("a redirect is not followed if it changes the method or drops TLS, and credentials are not sent to another origin", async () => {
  const post = { method: "POST", body: "x", headers: { "x-token": "t", "content-type": "text/plain" } };
  for (const code of [301, 302, 303])
    expect((await sendRequest([responseWith(code, { location: "/b" })], post)).result).toBe(code);
  const { sent } = await sendRequest(
    [responseWith(308, { location: "/b" }), responseWith(307, { location: "https://c.example/" })],
    post,
  );
  expect(
    sent.map(({ url, init }) => [url, init.method, init.body, [...new Headers(init.headers).keys()].join()]),
  ).toEqual([
    ["https://a.example/secret", "POST", "x", "content-type,x-token"],
    ["https://a.example/b", "POST", "x", "content-type,x-token"],
    ["https://c.example/", "POST", "x", "content-type"],
  ]);
  expect((await sendRequest([responseWith(301, { location: "/b" })])).result).toBe(200);
  expect((await sendRequest([responseWith(301, { location: "/b" })], { redirect: "manual" })).result).toBe(301);
  expect((await sendRequest([responseWith(301, { location: "http://a.example/" })])).result).toBe(301);
  const loop = Array.from({ length: 20 }, () => responseWith(302, { location: "/b" }));
  expect((await sendRequest(loop)).result).toContain("stopped after 10 redirects");
});

test("a gzip response is decompressed, and the size limit applies to the decompressed body", async () => {
  const text = "x".repeat(1000);
  const transport = async () => new Response(gzipSync(text), { headers: { "content-encoding": "gzip" } });
  const client = outboundClient({ transport, clock: new VirtualClock(), random: { fraction: () => 0 } });
  expect(await (await client.fetch("https://a.example/")).text()).toBe(text);
  await expect(client.fetch("https://a.example/", { limits: { maxBytes: 999 } })).rejects.toThrow("longer than 999");
});
