/** Tests the search for distinct lines together with the comparison that uses it. */
import { expect, test } from "bun:test";
import { incidentIds } from "../../wherry_api/cluster/incidents.ts";
import { type LogSearch, readNewLines } from "../diagnosis/period_logs.ts";
import { type Block, searchBlocks } from "./search.ts";

const minuteMs = 60_000;
const period = { startMs: 100 * minuteMs, endMs: 101 * minuteMs, downMs: 0, requests: 9, failures: 9 };
let blocksRead = 0;

/** The lines are a millisecond apart. */
function block(minute: number, lines: readonly string[], service = "web"): Block {
  const timesUs = Float64Array.from(lines, (_, at) => (minute * minuteMs + at) * 1000);
  return {
    header: {
      origin: { app: "shop", service, pod: `${service}-1` },
      timesBytes: 0,
      textBytes: 0,
      fromUs: timesUs[0] ?? 0,
      toUs: timesUs.at(-1) ?? 0,
    },
    position: minute,
    async read(use) {
      blocksRead++;
      return use({ text: `${lines.join("\n")}\n`, timesUs: () => timesUs });
    },
  };
}

async function explain(blocks: readonly Block[], { crashMinute = 0, isEarlierRelease = false, downMs = 0 } = {}) {
  const search: LogSearch = async ({ sinceMs = 0, untilMs = 0, limit = 0, ...query }) => {
    const { lines } = await searchBlocks([{ fromUs: 0, toUs: Number.MAX_SAFE_INTEGER, blocks: () => blocks }], {
      ...query,
      namespace: "shop",
      sinceUs: sinceMs * 1000,
      untilUs: untilMs * 1000,
      limit,
      starts: [],
      distinct: !isEarlierRelease,
    });
    return { lines: lines.map((one) => ({ ...one, atMs: one.atUs / 1000, node: "n1" })), gaps: [], followCursor: "" };
  };
  const crash = { id: incidentIds.crash, namespace: "shop", name: "web", text: "", isOutage: false };
  const { lines, uncompared } = await readNewLines(search, { ...period, downMs }, [
    { ...crash, startMs: crashMinute * minuteMs },
  ]);
  return { lines: lines.map(({ count, text }) => `${count} ${text}`), uncompared };
}

const start = (pid: number) => [`[${pid}] [INFO] Starting gunicorn 22.0`, "[Warning] could not raise the file limit"];
const noise = (from: number, count = 20) =>
  Array.from({ length: count }, (_, at) => from + at).flatMap((n) => [
    `{"ts":"2027-01-04T10:${n % 60}:00Z","id":"${Bun.hash(`${n}`).toString(16)}-9c1e","failed":0,"error":null}`,
    `10.42.0.${n % 255} - - [04/Jan/2027:10:00:00 +0000] "GET /errors/${n.toString(36)} HTTP/1.1" ${200 + n} 5`,
    `${n % 2 ? "Mon" : "Tue"} ERROR no avatar for u${n}@example.com from fe80::${n.toString(16)}`,
  ]);
const usual = [block(1, [...start(1), ...noise(0)]), block(99.9, noise(20))];

const python = ["Traceback (most recent call last):", '  File "a.py", line 3, in f', "    raise error(o)", "    ^^^^"];
const java = Array.from({ length: 60 }, (_, at) => `\tat com.shop.ErrorFilter${"x".repeat(at)}.run(A.java:1)`);
test.each([
  ["KeyError: 'quantity'", python, []],
  ["9 [Warning] Aborted connection 9 to db: 'unconnected' (Too many connections)", [], []],
  ["java.lang.IllegalStateException: the queue is gone", [], java],
  ["the licence has run out", [], []],
])("%p is the only new line among noise and a restart", async (cause, above, below) => {
  const blocks = [...usual, block(100, [...noise(40), ...above, cause, ...below, ...start(77), ...noise(60)])];
  expect((await explain(blocks)).lines).toEqual([`1 ${cause}`]);
  expect((await explain(blocks, { isEarlierRelease: true })).lines).toContain(`1 ${cause}`);
});

test("without an earlier log, that is said, and the last line before a crash leads the ordinary ones", async () => {
  const blocks = [block(100.2, ["listening", "ready", "ready"]), block(100.5, ["no such plan: gold"])];
  expect(await explain(blocks, { crashMinute: 100.5 })).toEqual({
    lines: ["1 no such plan: gold", "2 ready", "1 listening"],
    uncompared: ["web"],
  });
});

test("a trouble that has come before, or began shortly before the period, is still explained", async () => {
  for (const minute of [50, 99.9]) {
    const cause = (at: number) => block(at, ["KeyError: 'quantity'"]);
    const blocks = [...usual, cause(minute), cause(100), block(100.1, noise(40))];
    expect((await explain(blocks)).lines).toEqual(["1 KeyError: 'quantity'"]);
  }
});

test("a noisy service does not hide another", async () => {
  const errors = ["red", "green", "blue"].flatMap((name) => [`error: no ${name}`, `error: no ${name}`]);
  const { lines } = await explain([block(100, errors), block(100, ["fatal: disk full"], "db")]);
  expect(lines.slice(0, 2)).toEqual(["2 error: no red", "1 fatal: disk full"]);
});

test("a chatty log is read only in part, and still yields its cause and not its start", async () => {
  const chatter = Array.from({ length: 500 }, (_, at) => `${at} ${"served ".repeat(70)}`);
  const many = (minute: number, lines: string[]) => Array.from({ length: 1000 }, () => block(minute, lines));
  const blocks = [block(1, start(1)), ...many(99, chatter), block(100, start(2)), ...many(100.1, chatter)];
  blocksRead = 0;
  const { lines } = await explain([...blocks, ...many(100.9, ["KeyError: 'quantity'"])]);
  expect(lines).toEqual([expect.stringContaining("KeyError")]);
  expect(blocksRead).toBeLessThan(350);
});

test("ordinary lines that were joined, and an ordinary shutdown, are not new", async () => {
  const cache = "INFO cache refreshed";
  const order = "INFO stored order 12";
  const joined = [cache + order, order + cache, cache.slice(0, 9) + order];
  const shutdown = ["[1] [INFO] Handling signal: term", "[1] [ERROR] Worker (pid:7) was sent SIGTERM!"];
  const blocks = [block(1, [cache, order, "ready"]), block(100, [...joined, ...shutdown, "not ready"])];
  expect((await explain(blocks)).lines).toEqual(["1 not ready"]);
});

test("of the lines before an outage, only errors and the last one before a crash are listed", async () => {
  const blocks = [block(98.5, ["WARNING: Running pip as root", "fatal: no plan"]), block(99.9, ["bye"])];
  expect((await explain(blocks, { downMs: 1, crashMinute: 99.9 })).lines).toEqual(["1 fatal: no plan", "1 bye"]);
});

test("a torn entry is blamed on the full disk, if there was one", async () => {
  const gaps = [{ reason: "overrun", cause: "torn", message: "a full disk or a power cut" }] as const;
  const disk = { id: incidentIds.fullDisk, namespace: "", name: "", text: "it was full", isOutage: false, startMs: 0 };
  const found = await readNewLines(async () => ({ lines: [], gaps, followCursor: "" }), period, [disk]);
  expect(found.gaps).toMatchObject([{ message: "it was full" }]);
});
