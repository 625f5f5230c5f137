import { expect, test } from "bun:test";
import { appendFileSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realClock } from "../../../env/real/clock.ts";
import type { RuntimeLogOptions } from "../../container/runtime.ts";
import { canReadLogFiles, readLogFiles } from "./log_files.ts";

const entry = (log: string, second = 1, stream = "stdout") =>
  `${JSON.stringify({ log, stream, time: `2026-01-01T00:00:0${second}.5Z` })}\n`;

function setUp() {
  const directory = mkdtempSync(join(tmpdir(), "wherry-log-files-"));
  const path = join(directory, "a-json.log");
  const open = (options: Partial<RuntimeLogOptions> = {}, exited?: Promise<void>) =>
    readLogFiles(
      path,
      { follow: false, timestamps: false, stdout: true, stderr: true, ...options },
      { clock: realClock, exited, signal: new AbortController().signal },
    );
  const textOf = async (chunks: ReturnType<typeof open>) =>
    Buffer.concat((await Array.fromAsync(chunks)).map(({ bytes }) => bytes)).toString();
  const read = (options?: Partial<RuntimeLogOptions>) => textOf(open(options));
  return { path, open, textOf, read, [Symbol.dispose]: () => rmSync(directory, { recursive: true }) };
}

test("an entry that is torn at any byte hides no other line", async () => {
  const torn = entry('{"log":"é"}\n');
  for (let length = 1; length < torn.length; length++) {
    using log = setUp();
    appendFileSync(log.path, `${entry("a\n")}${torn.slice(0, length)}${entry("b\n")}\0\0${entry("c\n")}{"lo`);
    expect(await log.read()).toBe(length === torn.length - 1 ? 'a\n{"log":"é"}\nb\nc\n' : "a\nb\nc\n");
  }
});

test("the tail, a time and a stream select lines across files, and a long line has one timestamp", async () => {
  using log = setUp();
  const numbers = Array.from({ length: 10_000 }, (_, n) => `${n}\n`);
  appendFileSync(`${log.path}.1`, numbers.map((line) => entry(line)).join(""));
  appendFileSync(log.path, entry("long ", 2) + entry("line\n", 2) + entry("error\n", 3, "stderr"));
  for (const count of [0, 1, 6000, 10_000, 10_001])
    expect(await log.read({ tailLines: count + 3, stderr: false })).toBe(
      `${numbers.slice(Math.max(0, 10_000 - count)).join("")}long line\n`,
    );
  expect([await log.read({ tailLines: 0 }), await log.read({ tailLines: 1 })]).toEqual(["", "error\n"]);
  expect(await log.read({ since: Date.parse("2026-01-01T00:00:02Z") / 1000, timestamps: true })).toBe(
    "2026-01-01T00:00:02.500000000Z long line\n2026-01-01T00:00:03.500000000Z error\n",
  );
  expect(canReadLogFiles(log.path)).toBe(true);
  appendFileSync(`${log.path}.1.gz`, "");
  expect(canReadLogFiles(log.path)).toBe(false);
});

test("a follower goes on through a torn entry and rotations, and gets the last lines at the exit", async () => {
  using log = setUp();
  appendFileSync(log.path, `${entry("a\n")}{"log":"to`);
  const exit = Promise.withResolvers<void>();
  const chunks = log.open({ follow: true }, exit.promise);
  expect(String((await chunks.next()).value.bytes)).toBe("a\n");
  appendFileSync(log.path, entry("b\n"));
  renameSync(log.path, `${log.path}.2`);
  appendFileSync(`${log.path}.1`, entry("c\n"));
  appendFileSync(log.path, entry("d\n"));
  exit.resolve();
  expect(await log.textOf(chunks)).toBe("b\nc\nd\n");
});
