import { expect, test } from "bun:test";
import { agreedResult } from "./agreed_result.ts";
import type { ProbeResult } from "./probe.ts";

/** 0 is a timeout. The last status repeats. */
async function ask(statuses: readonly number[], { previous = 0, takesMs = 1 } = {}) {
  let count = 0;
  const resultOf = (status = 0): ProbeResult => (status ? { outcome: "response", status } : { outcome: "timeout" });
  const send = async () => resultOf(statuses[Math.min(count++, statuses.length - 1)]);
  const clock = { monotonicMs: () => count * takesMs };
  const { status = 0 } = await agreedResult(clock, send, previous ? resultOf(previous) : undefined);
  return `${status} after ${count}`;
}

test.each([
  ["a first result", [200], {}, "200 after 4"],
  ["a stray error", [500, 200], { previous: 200 }, "200 after 6"],
  ["three errors in a row", [500, 502, 500, 200], { previous: 200 }, "200 after 10"],
  ["a stray success", [200, 500], { previous: 500 }, "500 after 6"],
  ["a lasting change", [403], { previous: 200 }, "403 after 4"],
  ["no change", [204], { previous: 200 }, "204 after 1"],
  ["a timeout", [0], { previous: 200 }, "0 after 1"],
  ["a timeout after one error", [500, 0], {}, "0 after 2"],
  ["a timeout after two answers", [200, 200, 0], {}, "0 after 3"],
  ["a timeout after three answers", [200, 200, 200, 0], {}, "200 after 4"],
  ["a slow app", [200], { takesMs: 4000 }, "200 after 2"],
])("%s gets as many requests as it needs", async (_, statuses, options, expected) => {
  expect(await ask(statuses, options)).toBe(expected);
});

test("answers that never agree end the series", async () => {
  expect(await ask(Array.from({ length: 99 }, (_, at) => (at % 2 ? 200 : 500)))).toEndWith("after 16");
});
