import { expect, test } from "bun:test";
import { packLogs, unpackLogs } from "./saved_logs.ts";

test("logs that do not fit lose their oldest lines, and the failed container is kept", () => {
  const logs = Array.from({ length: 60 }, (_, pod) => ({
    pod: `web-${pod}`,
    container: "web",
    hasFailed: pod === 0,
    lines: Array.from({ length: 200 }, (_, line) => `${line} ${Math.sin(pod * 200 + line)}`),
  }));
  const packed = Buffer.from(packLogs(logs, 20_000) ?? "", "base64");
  expect(packed.length).toBeLessThanOrEqual(20_000);
  expect(
    unpackLogs(packed)
      .find(({ hasFailed }) => hasFailed)
      ?.lines.at(-1),
  ).toStartWith("199 ");
  expect(packLogs(logs, 10)).toBeUndefined();
  expect(unpackLogs(packed.subarray(1))).toEqual([]);
});
