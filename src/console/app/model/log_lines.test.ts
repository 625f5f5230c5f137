import { expect, test } from "bun:test";
import { LogLines, parseTimestampedLine, withoutEscapes } from "./log_lines.ts";

test("the newest lines are kept, and can be searched", () => {
  const lines = new LogLines(100);
  for (let count = 0; count < 1000; count++) lines.add(count % 2 === 0 ? "a" : "b", `line ${count} of ${count % 3}`);
  const texts = (limit: number, search = "") => lines.newest(limit, search).map(({ text }) => text);
  expect(texts(2)).toEqual(["line 998 of 2", "line 999 of 0"]);
  expect(texts(2, "OF 1")).toEqual(["line 994 of 1", "line 997 of 1"]);
  expect(texts(1000).length).toBeLessThan(200);
  expect(lines.dropped + texts(1000).length).toBe(1000);
  expect(texts(5, "never written")).toEqual([]);
});

test("lines from several logs are sorted by time, regardless of their arrival order", () => {
  const lines = new LogLines(100);
  for (const [text, atMs] of [
    ["b", 2],
    ["d", 3],
    ["a", 1],
    ["c", 2],
  ] as const)
    lines.add("pod", text, atMs);
  expect(lines.newest(9, "").map(({ text }) => text)).toEqual(["a", "b", "c", "d"]);
  expect(parseTimestampedLine("2026-01-02T03:04:05.25Z  two spaces")).toEqual({
    time: "2026-01-02T03:04:05.250000000Z",
    text: " two spaces",
  });
  expect(parseTimestampedLine("unable to retrieve container logs")).toBeUndefined();
});

test("colours and control characters are removed from a log, and markup is kept as text", () => {
  expect(withoutEscapes("\x1b[1;31m<b>red</b>\x1b[0m\x07\r\n[1m\t10%\r20%")).toBe("<b>red</b>\n[1m\t10%\n20%");
});
