import { expect, test } from "bun:test";
import { nodeKind } from "../kinds/core/node.ts";
import { storedObject } from "../kinds/machinery/validation.test_support.ts";
import { SteppedClock } from "./dataplane/http/peers.test_support.ts";
import { createHealthHandler, type ProxyHealth } from "./health.ts";

const nodeWithTaint = (key: string) => storedObject(nodeKind, { spec: { taints: [{ key, effect: "NoSchedule" }] } });

test.each<[string, Partial<ProxyHealth>, number, number]>([
  ["current rules", {}, 200, 200],
  ["no rules yet", { updatedAtMs: undefined }, 503, 503],
  ["rules that cannot be applied", { isFailing: true }, 503, 503],
  ["a deleted Node", { node: undefined }, 503, 200],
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
