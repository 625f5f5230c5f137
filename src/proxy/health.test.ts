import { expect, test } from "bun:test";
import { once } from "node:events";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import type { Log } from "../env/log.ts";
import { realHttpServer } from "../env/real/http/server.ts";
import { nodeKind } from "../kinds/core/node.ts";
import { storedObject } from "../kinds/machinery/validation.test_support.ts";
import { shutdownAnnotation } from "../kinds/storage/replicated.ts";
import { SteppedClock } from "./dataplane/http/peers.test_support.ts";
import { createHealthHandler, type ProxyHealth, proxyHeaderLength } from "./health.ts";

const nodeWithTaint = (key: string) => storedObject(nodeKind, { spec: { taints: [{ key, effect: "NoSchedule" }] } });

test.each<[string, Partial<ProxyHealth>, number, number]>([
  ["current rules", {}, 200, 200],
  ["no rules yet", { updatedAtMs: undefined }, 503, 503],
  ["rules that cannot be applied", { isFailing: true }, 503, 503],
  ["a deleted Node", { node: undefined }, 503, 200],
  [
    "a Node that is shutting down",
    { node: storedObject(nodeKind, { metadata: { annotations: { [shutdownAnnotation]: "true" } } }) },
    503,
    200,
  ],
  ["a Node that is being removed", { node: nodeWithTaint("ToBeDeletedByClusterAutoscaler") }, 503, 200],
])("the health port with %s", async (_, changes, healthz, livez) => {
  const health = { updatedAtMs: 0, isFailing: false, node: nodeWithTaint("other"), ...changes };
  const handler = createHealthHandler(
    () => health,
    async () => {},
    Object.assign(new SteppedClock(), { now: () => 1000 }),
  );
  const get = (path: string) => handler.fetch(new Request(`http://node${path}`), { address: "192.0.2.9" });
  const responses = await Promise.all(["/healthz", "/livez", "/readyz", "/"].map(get));
  expect(responses.map(({ status }) => status)).toEqual([healthz, livez, healthz, 404]);
  expect(await responses[0]?.json()).toMatchObject({ currentTime: "1970-01-01T00:00:01Z", healthy: livez === 200 });
});

test.each<[string, () => Promise<unknown>]>([
  ["fails", () => Promise.reject(new Error("no leader"))],
  ["hangs", () => new Promise(() => {})],
])("only /readyz fails if a read from the quorum %s, and it passes again afterwards", async (_, failure) => {
  const clock = new SteppedClock();
  let confirmQuorum = failure;
  const health = { updatedAtMs: 0, isFailing: false, node: nodeWithTaint("other") };
  const handler = createHealthHandler(
    () => health,
    () => confirmQuorum(),
    clock,
  );
  const statusOf = async (path: string) =>
    (await handler.fetch(new Request(`http://node${path}`), { address: "192.0.2.9" })).status;
  const statuses = Promise.all(["/readyz", "/readyz", "/healthz"].map(statusOf));
  clock.advance(2000);
  expect(await statuses).toEqual([503, 503, 200]);
  confirmQuorum = async () => {};
  expect(await statusOf("/readyz")).toBe(200);
});

const binary = (hex: string) => `\r\n\r\n\0\r\nQUIT\n${Buffer.from(hex, "hex").toString("latin1")}`;

test.each([
  ["no PROXY header", "", 200],
  ["a text header", "PROXY TCP4 192.0.2.1 192.0.2.2 40000 10256\r\n", 200],
  ["a text header without addresses", "PROXY UNKNOWN\r\n", 200],
  ["a binary header", binary("2111000cc0000201c00002029c402810"), 200],
  ["a binary header without addresses", binary("20000000"), 200],
  ["a broken header", "PROXY nonsense\r\n", 400],
])("a check with %s is answered, however it is split", async (_, header, status) => {
  const log: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => log };
  const respond = async () => new Response("ok");
  const options = { address: "127.0.0.1", port: 0, prefixLength: proxyHeaderLength };
  const listener = await realHttpServer(log).listen(options, { fetch: respond, upgrade: respond });
  const bytes = Buffer.from(`${header}GET /readyz HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n`, "latin1");
  try {
    for (const at of [3, header.length, header.length + 5, bytes.length]) {
      const socket = connect(listener.port, "127.0.0.1").setNoDelay();
      await once(socket, "connect");
      const response = text(socket);
      socket.write(bytes.subarray(0, at));
      // The server reads the first part while another connection makes a round trip.
      await (await fetch(`http://127.0.0.1:${listener.port}/`)).text();
      if (socket.writable && at < bytes.length) socket.write(bytes.subarray(at));
      expect(await response).toStartWith(`HTTP/1.1 ${status}`);
    }
  } finally {
    await listener.close(0);
  }
});
