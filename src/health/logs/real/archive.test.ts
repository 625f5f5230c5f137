import { expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import {
  appendFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  statfsSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { droppedRequestsLine, requestLine } from "../../../wherry_api/metrics/request_files.ts";
import { maxLineLength } from "../lines.ts";
import { TestNode, wholeQuery } from "./files.test_support.ts";
import { search } from "./searcher.ts";

const startUs = (Date.now() - 3_600_000) * 1000;
const range = (from: number, to: number) => Array.from({ length: to - from }, (_, at) => from + at);
const numbered = (from: number, to: number) => range(from, to).map((n) => [startUs + n * 1000, `${n}\n`] as const);
const numbers = (from: number, to: number) => range(from, to).map(String);
/** About 0.3 MB after compression. */
const noise = (part: number) =>
  range(0, 300).map((n) => [startUs + part * 1000 + n, `${part} ${randomBytes(1000).toString("hex")}\n`] as const);

test("numbered lines come back once each across rotations, removals and interrupted archivers", async () => {
  using node = new TestNode();
  let count = 0;
  for (const id of ["a", "b", "c"]) {
    const container = await node.container(id);
    for (let step = 0; step < 12; step++) {
      container.write(numbered(count, count + 10));
      count += 10;
      if (step % 2 === 1) container.rotate();
      if (step % 5 === 4) {
        // The archiver is killed before its commit: its blocks are written, and the last one only in part.
        const { directory } = node.paths;
        const saved = join(node.root, "saved");
        cpSync(directory, saved, { recursive: true });
        node.archive();
        for (const name of ["index.json", "spool"])
          cpSync(join(saved, name), join(directory, name), { recursive: true });
        rmSync(saved, { recursive: true });
        for (const name of readdirSync(join(directory, "archive")))
          appendFileSync(join(directory, "archive", name), "P*M");
      } else if (step % 3 === 0) node.archive();
      expect(await node.texts()).toEqual(numbers(0, count));
    }
    await container.remove();
    expect(await node.texts()).toEqual(numbers(0, count));
  }
  node.archive();
  expect(await node.search()).toMatchObject({ gaps: [], lines: numbers(0, count).map((text) => ({ text })) });
  expect(readdirSync(join(node.paths.directory, "spool"))).toEqual([]);
});

test("files that Docker has overwritten before they were seen are reported as a gap", async () => {
  using node = new TestNode();
  const container = await node.container("a");
  container.write(numbered(0, 10));
  node.archive();
  for (const part of range(1, 8)) {
    container.rotate();
    container.write(numbered(part * 10, part * 10 + 10));
  }
  const gaps = [{ reason: "overrun", fromMs: startUs / 1000 + 9, toMs: startUs / 1000 + 30 }];
  for (const _ of ["before it is archived", "afterwards"]) {
    expect(await node.search()).toMatchObject({ gaps });
    expect(await node.texts()).toEqual([...numbers(0, 10), ...numbers(30, 80)]);
    node.archive();
  }
  expect((await node.search({ sinceUs: startUs + 31_000 })).gaps).toEqual([]);
});

test("a torn entry is a gap, and the entry that is glued to it is found", async () => {
  using node = new TestNode();
  const container = await node.container("a");
  container.write([...numbered(0, 2), [startUs + 2000, "the start of a long line"]]);
  appendFileSync(container.path, '{"log":"its en');
  const later = await search({ ...node.paths, nowMs: Date.now() + 5000, query: wholeQuery });
  expect(later.gaps).toMatchObject([{ cause: "torn", fromMs: startUs / 1000 + 2 }]);
  container.write(numbered(50, 52));
  const gaps = [{ reason: "overrun", cause: "torn", fromMs: startUs / 1000 + 2, toMs: startUs / 1000 + 50 }];
  for (const _ of ["before it is archived", "afterwards"]) {
    expect(await node.texts()).toEqual(["0", "1", "the start of a long line", "50", "51"]);
    expect(await node.search({ gapsOnly: true })).toMatchObject({ gaps, lines: [] });
    node.archive();
  }
});

test("a file that Docker has compressed before it was archived is a gap", async () => {
  using node = new TestNode();
  const container = await node.container("a");
  container.write(numbered(0, 2));
  node.archive();
  container.write(numbered(2, 4));
  renameSync(container.path, `${container.path}.1.gz`);
  container.write(numbered(4, 6));
  node.archive();
  const gap = { cause: "compressed", fromMs: startUs / 1000 + 1, toMs: startUs / 1000 + 4 };
  expect((await node.search()).gaps).toMatchObject([gap]);
});

test("a full disk is a gap while it lasts and afterwards, also if it tears no entry", async () => {
  let isFull = true;
  using node = new TestNode({ isDiskFull: () => isFull });
  await node.container("a");
  node.writeRequests("1-1.log", "");
  const stop = new AbortController();
  const running = node.logs.run(stop.signal);
  const gaps = [{ cause: "diskFull", message: "the disk was full" }];
  for (const stream of ["output", "requests"] as const)
    expect((await node.logs.search({ ...wholeQuery, stream }, stop.signal)).gaps).toMatchObject(gaps);
  isFull = false;
  while (!existsSync(join(node.paths.directory, "index.json"))) await Bun.sleep(50);
  stop.abort();
  await running;
  expect((await node.search()).gaps).toMatchObject(gaps);
});

test("requests that the proxy has dropped on a full disk are named as that", async () => {
  using node = new TestNode();
  node.writeRequests("1-1.log", droppedRequestsLine(1000, 2000, true));
  expect((await node.search({ stream: "requests" })).gaps).toMatchObject([{ fromMs: 1000, cause: "diskFull" }]);
});

test("an owner may delete an app's files from the archive", async () => {
  using node = new TestNode();
  (await node.container("a")).write(numbered(0, 2));
  node.archive();
  rmSync(join(node.paths.directory, "archive", "shop_shop_output_1.zst"));
  for (const _ of ["before the archiver has noticed", "afterwards"]) {
    expect(await node.search()).toMatchObject({ lines: [], gaps: [{ reason: "limit" }] });
    node.archive();
  }
});

test("a noisy app loses its own oldest lines, and the search says so", async () => {
  using node = new TestNode();
  (await node.container("quiet", { namespace: "blog" })).write(numbered(0, 5));
  const noisy = await node.container("noisy");
  for (const part of range(10, 20)) {
    noisy.write(noise(part));
    expect(node.archive(1 << 20)).toBeLessThanOrEqual(1 << 20);
  }
  expect(await node.search({ namespace: "blog" })).toMatchObject({ gaps: [], lines: { length: 5 } });
  expect([...new Set((await node.texts()).map((text) => text.slice(0, 2)))]).toEqual(["17", "18", "19"]);
  expect((await node.search()).gaps).toMatchObject([{ reason: "limit", fromMs: startUs / 1000 + 10 }]);
  expect(node.archive(1 << 20, Date.now() + 7 * 86_400_000)).toBe(0);
  expect(readdirSync(join(node.paths.directory, "archive"))).toEqual([]);
});

test("binary output, escapes, markup and a line of 10 MB become harmless text", async () => {
  using node = new TestNode();
  const container = await node.container("a");
  const piece = [startUs + 2, "x".repeat(16_384)] as const;
  container.write([[startUs, "\x1b[31m<b>red</b>\x1b[0m\x1b]0;title\x07\r\n"]]);
  appendFileSync(container.path, "\0\0\0\0");
  container.write([[startUs + 1, "\0\x1bc\x9b2J\tend\n"], ...range(0, 300).map(() => piece)]);
  node.archive();
  container.write([[startUs + 3, "other\n", "stderr"], ...range(0, 340).map(() => piece), [startUs + 2, "\n"]]);
  container.write([
    [startUs + 4, "two "],
    [startUs + 4, "pieces\n"],
  ]);
  const long = `${"x".repeat(maxLineLength)} [truncated]`;
  expect(await node.texts()).toEqual(["<b>red</b>", "��c�2J\tend", long, "other", "two pieces"]);
});

test("text, patterns, periods and context select lines, also across blocks and pages", async () => {
  using node = new TestNode();
  const container = await node.container("a");
  (await node.container("b", { service: "db" })).write([[startUs + 9500, "Error (a.b)\n"]]);
  for (const from of [0, 10, 20]) {
    container.write(numbered(from, from + 10));
    if (from < 20) node.archive();
  }
  expect(await node.texts({ grep: "ERROR (a.b" })).toEqual(["Error (a.b)"]);
  expect([await node.texts({ regex: "^error" }), await node.texts({ regex: "(?i)^error" })]).toEqual([
    [],
    ["Error (a.b)"],
  ]);
  expect(await node.texts({ regex: "8\\s9" })).toEqual([]);
  expect(await node.texts({ services: ["web"], sinceUs: startUs + 8000, untilUs: startUs + 11_000 })).toEqual(
    numbers(8, 11),
  );
  for (const regex of ["^9(?!\\s)$", "^9\\s*$", "^[^0-8]$", "^9$|^$"])
    expect(await node.texts({ regex })).toEqual(["9"]);
  const around = { regex: "^(9|20)$", context: 2 };
  const marked = (await node.search(around)).lines.map(({ text, isContext }) => (isContext ? text : `[${text}]`));
  expect(marked.join(" ")).toBe("7 8 [9] 10 11 18 19 [20] 21 22");
  expect(await node.texts({ ...around, sinceUs: startUs + 10_000, limit: 3 })).toEqual(["10", "11", "18"]);
  expect(await node.search({ order: "newest", limit: 2 })).toMatchObject({
    hasMore: true,
    lines: [{ text: "28" }, {}],
  });
});

test("requests are filtered by status and counted by path, and their files are deleted once archived", async () => {
  using node = new TestNode();
  const atMs = Date.now() - 600_000;
  const line = (status: number, path: string) =>
    requestLine(atMs, "web", { status, method: "GET", host: "a.test", path, durationMs: 5, bytes: 500, client: "::1" });
  const old = node.writeRequests(`${atMs}-1.log`, line(200, "/") + line(500, "/pay") + line(404, "/x"));
  const open = node.writeRequests(
    `${Date.now()}-1.log`,
    droppedRequestsLine(atMs, atMs + 5) + droppedRequestsLine(atMs + 500, atMs + 505) + line(500, "/pay"),
  );
  node.archive();
  expect([existsSync(old), existsSync(open)]).toEqual([false, true]);
  appendFileSync(open, line(503, "/"));
  expect((await node.texts({ stream: "requests", status: "404,503" })).map((text) => text.slice(0, 3))).toEqual([
    "404",
    "503",
  ]);
  expect(await node.search({ stream: "requests", status: "5xx", groups: true })).toMatchObject({
    groups: [
      { path: "/pay", count: 2 },
      { path: "/", count: 1 },
    ],
    gaps: [{ reason: "overrun", fromMs: atMs, toMs: atMs + 505 }],
  });
  expect(await node.texts()).toEqual([]);
});

test("the node archives a noisy container by itself, and leaves a quiet one for later", async () => {
  using node = new TestNode();
  (await node.container("quiet", { namespace: "blog" })).write(numbered(0, 5));
  (await node.container("noisy")).write(noise(10));
  const stop = new AbortController();
  const running = node.logs.run(stop.signal);
  while (!existsSync(join(node.paths.directory, "index.json"))) await Bun.sleep(50);
  stop.abort();
  await running;
  expect(readdirSync(join(node.paths.directory, "archive"))).toEqual(["shop_shop_output_1.zst"]);
  // Docker's files are linked, so they survive `docker rm`.
  rmSync(join(node.root, "containers", "quiet"), { recursive: true });
  expect(await node.texts({ namespace: "blog" })).toEqual(numbers(0, 5));
});

test("a damaged file is reported, and the other lines are returned", async () => {
  using node = new TestNode();
  const container = await node.container("a");
  container.write(numbered(0, 10));
  node.archive();
  container.write(numbered(10, 12));
  writeFileSync(join(node.paths.directory, "archive", "shop_shop_output_1.zst"), Buffer.alloc(1000));
  expect(await node.search()).toMatchObject({ lines: { length: 2 }, gaps: [{ reason: "unreadable" }] });
});

test("a costly pattern is stopped, and other searches go on", async () => {
  using node = new TestNode({ searchTimeoutMs: 5000 });
  (await node.container("a")).write(range(0, 5000).map((n) => [startUs + n, `${"a".repeat(60)}!\n`]));
  const { signal } = new AbortController();
  // An exponential pattern would not do, because the runtime soon stops backtracking in one.
  const costly = node.logs.search({ ...wholeQuery, regex: "a*a*a*a*b" }, signal).catch(String);
  expect((await node.logs.search({ ...wholeQuery, limit: 1 }, signal)).lines).toHaveLength(1);
  expect(await costly).toContain("it took more than 5 s");
});

test("a shortage of disk space deletes the oldest lines, but not the last 16 MiB", async () => {
  using node = new TestNode();
  const container = await node.container("a");
  for (const part of range(10, 80)) container.write(noise(part));
  await node.logs.free(1 << 30);
  expect(node.archive() / 2 ** 20).toBeWithin(13, 16);
  expect((await node.search({ limit: 1 })).gaps).toMatchObject([{ reason: "limit" }]);
});

test.skipIf(process.getuid?.() !== 0)(
  "a log is copied from another file system, and a full disk costs only lines, with a gap (needs root)",
  async () => {
    using host = new TestNode();
    const directory = join(host.root, "small");
    mkdirSync(directory);
    execFileSync("mount", ["-t", "tmpfs", "-o", "size=1m", "tmpfs", directory]);
    using _ = { [Symbol.dispose]: () => void execFileSync("umount", [directory]) };
    using node = new TestNode({ directory });
    Object.assign(node.paths, { directory });
    const removed = await node.container("a");
    const noisy = await node.container("b", { namespace: "noisy" });
    removed.write(numbered(0, 10));
    await removed.remove();
    for (const part of range(10, 16)) noisy.write(noise(part));
    node.archive();
    expect(await node.texts()).toEqual(numbers(0, 10));
    expect((await node.search({ namespace: "noisy" })).gaps).toMatchObject([{ reason: "limit" }]);

    const unsaved = await node.container("c", { namespace: "export" });
    for (const part of range(10, 16)) unsaved.write(noise(part));
    await unsaved.remove();
    const query = { ...wholeQuery, namespace: "export" };
    expect((await node.logs.search(query, new AbortController().signal)).gaps).toMatchObject([{ reason: "limit" }]);
    await node.logs.free(0);
    expect((await node.search(query)).gaps).toMatchObject([{ reason: "limit", fromMs: 1 }]);
  },
);

test.skipIf(process.getuid?.() !== 0)("a quiet app's lines wait while the disk is full (needs root)", async () => {
  using host = new TestNode();
  const directory = join(host.root, "small");
  mkdirSync(directory);
  execFileSync("mount", ["-t", "tmpfs", "-o", "size=1m", "tmpfs", directory]);
  using _ = { [Symbol.dispose]: () => void execFileSync("umount", [directory]) };
  using node = new TestNode({}, directory);
  const quiet = await node.container("a");
  quiet.write(noise(10).slice(0, 100));
  await quiet.remove();
  const filler = join(directory, "filler");
  const { bavail, bsize } = statfsSync(directory);
  writeFileSync(filler, Buffer.alloc(bavail * bsize - 32_768));
  for (const _ of ["while it is full", "afterwards"]) {
    node.archive();
    expect(await node.search()).toMatchObject({ gaps: [], lines: { length: 100 } });
    rmSync(filler, { force: true });
  }
  expect(readdirSync(join(node.paths.directory, "spool"))).toEqual([]);
});

test("a container that an earlier release has registered is marked at the next start", async () => {
  using node = new TestNode();
  (await node.container("bare")).write(numbered(0, 1));
  expect(await node.texts({ hidesRuns: true })).toEqual([]);
  using restarted = new TestNode(node.paths);
  const origin = { namespace: "shop", app: "shop", service: "web", pod: "bare", createdAtMs: 1, isRun: false };
  await restarted.logs.add("bare", origin, node.root);
  expect(await node.texts({ hidesRuns: true })).toEqual(["0"]);
});
