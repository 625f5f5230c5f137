import { afterEach, expect, test } from "bun:test";
import { HttpFixture, type TestRoute } from "./ingress_proxy.test_support.ts";

let fixture: HttpFixture;
afterEach(() => fixture.close());

/**
 * Sends a request to a backend that fails `failures` times. Returns the status, and the bodies that the backend saw.
 */
async function sendToFlakyBackend(
  failures: number,
  route: TestRoute,
  init: RequestInit = {},
  fail = async () => new Response("", { status: 503 }),
) {
  const bodies: string[] = [];
  const backend = fixture.startBackend(async (request) =>
    bodies.push(await request.text()) > failures ? new Response() : fail(),
  );
  await fixture.apply({ "": [{ to: [backend], ...route }] });
  return [(await fixture.request("shop", "/", init)).status, ...bodies];
}
const policy = (attempts: number, codes = [503], backoffMs = 1) => ({ retryPolicy: { attempts, codes, backoffMs } });

test("resends a request and its body if the retry policy lists the response status, up to the retry limit", async () => {
  fixture = new HttpFixture();
  const post = { method: "POST", body: "order" };
  expect(await sendToFlakyBackend(2, policy(2), post)).toEqual([200, "order", "order", "order"]);
  expect(await sendToFlakyBackend(3, policy(1), post)).toEqual([503, "order", "order"]);
  expect(await sendToFlakyBackend(1, policy(0), post)).toEqual([503, "order"]);
  expect(await sendToFlakyBackend(1, policy(3, [500]), post)).toEqual([503, "order"]);
  // This body is too large to buffer, so it is sent only once. The result holds the status and one body.
  expect(await sendToFlakyBackend(1, policy(3), { method: "POST", body: "x".repeat(1 << 20) })).toHaveLength(2);
});

test("respects the request timeout, and does not retry a POST after a backend timeout", async () => {
  fixture = new HttpFixture();
  expect((await sendToFlakyBackend(1, { ...policy(3, [503], 60_000), requestTimeoutMs: 300 }))[0]).toBe(504);
  const hang = () => new Promise<Response>((resolve) => fixture.addCleanup(() => resolve(new Response())));
  const route = { ...policy(1), responseTimeoutMs: 500 };
  expect(await sendToFlakyBackend(1, route, {}, hang)).toEqual([200, "", ""]);
  expect(await sendToFlakyBackend(1, route, { method: "POST", body: "order" }, hang)).toEqual([504, "order"]);
});
