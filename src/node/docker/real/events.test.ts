import { expect, test } from "bun:test";
import { Readable } from "node:stream";
import { VirtualClock } from "../../../sim/clock.ts";
import type { InspectedContainer } from "../responses.ts";
import { withTrueOomFlag } from "./events.ts";

test.each([
  ["the kill of its main process", 137, 1, 0, true],
  ["an error right after the kill of a child", 1, 1, 0, true],
  ["an error long after the kill of a child", 3, 60, 0, false],
  ["SIGKILL long after the kill of a child", 137, 60, 0, false],
  ["a clean exit right after the kill of a child", 0, 1, 0, false],
  ["SIGKILL, if Docker has forgotten its events", 137, undefined, 3600, true],
  ["an error, if Docker has forgotten its events", 3, undefined, 3600, false],
])("whether memory is blamed for %s", async (_name, ExitCode, secondsAfterKill, secondsAgo, expected) => {
  const clock = new VirtualClock();
  const endMs = clock.now() - secondsAgo * 1000;
  const State = { Status: "exited", OOMKilled: true, ExitCode, FinishedAt: new Date(endMs).toISOString() };
  const killedAt = endMs / 1000 - (secondsAfterKill ?? Number.POSITIVE_INFINITY);
  const stream = async (_method: string, _path: string, { query }: { readonly query?: Record<string, unknown> }) =>
    Readable.from(killedAt >= Number(query?.since) ? [Buffer.from("{}\n")] : []);
  const inspected = await withTrueOomFlag({ clock, connection: { stream } }, { Id: "c", State } as InspectedContainer);
  expect(inspected.State.OOMKilled).toBe(expected);
});
