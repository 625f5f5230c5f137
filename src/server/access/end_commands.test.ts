import { expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { silentLog } from "../../store/log.test_support.ts";
import { endCommands } from "./end_commands.ts";

const hourMs = 3_600_000;

/** Revokes while the node skiff is down. */
async function revoke() {
  const clock = new VirtualClock();
  const stop = new AbortController();
  const skiff = { isUp: false, kills: 0 };
  const call = async (nodeName: string) => {
    if (nodeName === "skiff" && !skiff.isUp) throw new Error("no route");
    if (nodeName === "skiff") skiff.kills++;
    return { processes: 1 };
  };
  const items = ["boat", "skiff"].map((name) => ({ metadata: { name } }));
  const api = { admin: { list: async () => ({ items }) } };
  const context = { api, nodeRpc: { call }, clock, log: silentLog, stopSignal: stop.signal };
  const ended = await endCommands(context as unknown as Parameters<typeof endCommands>[0], { accountId: "ada" });
  expect(ended).toEqual({ processes: 1, unconfirmedNodes: ["skiff"] });
  return { clock, stop, skiff };
}

test.each([
  ["once, when it is back", 1, false, 1],
  ["not after a day", 25, false, 0],
  ["not after the server has stopped", 1, true, 0],
])("a node that missed a revocation is told %s", async (_, downHours, stops, kills) => {
  const { clock, stop, skiff } = await revoke();
  await clock.advance(downHours * hourMs);
  if (stops) stop.abort();
  skiff.isUp = true;
  await clock.advance(hourMs);
  expect(skiff.kills).toBe(kills);
});
