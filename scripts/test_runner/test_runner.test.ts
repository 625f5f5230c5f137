import { afterAll, expect, test } from "bun:test";
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { readConfigureGlobal } from "fast-check";
import { obstaclesOf } from "./preflight.ts";
import { run } from "./processes.ts";
import { isQuick, quickSimulations } from "./quick_files.ts";
import { slowestSteps, suiteOutcome, summary } from "./tally.ts";
import { classify, findTestFiles, unprivilegedTests, withoutSlowTests } from "./test_files.ts";
import { longestFirst } from "./test_run.ts";
import { batchesOf, totalSeconds } from "./times.ts";

const directory = mkdtempSync(join(tmpdir(), "wherry-test-runner-"));
afterAll(() => rmSync(directory, { recursive: true }));

async function outcomeOf(source: string, ...flags: string[]) {
  writeFileSync(join(directory, "a.test.ts"), `import { beforeAll, describe, test } from "bun:test";\n${source}`);
  const result = await run([process.execPath, "test", ...flags, "./a.test.ts"], { cwd: directory, idle: false });
  return suiteOutcome("batch", result);
}

test("the summary lists each reason to skip and each failure once, and ends with the counts", async () => {
  const outcome = await outcomeOf(`
    for (let i = 0; i < 30; i++) test("passes", () => {});
    test("breaks", () => { throw new Error("broken"); });
    describe.skip("a server (needs etcd)", () => { beforeAll(() => {}); test("starts", () => {}); test("stops", () => {}); });
    test.skip("forgotten", () => {});`);
  expect(summary(outcome, ["b.test.ts: flaky"]).split("\n")).toEqual([
    "SKIPPED: a.test.ts: a server (needs etcd): 2 tests",
    "SKIPPED: a.test.ts: forgotten (no reason given)",
    "RETRIED: b.test.ts: flaky",
    expect.stringMatching(/^FAILED: a.test.ts: breaks.*: line 4: error: broken$/),
    "30 passed, 1 failed, 3 skipped",
  ]);
});

test("a file that cannot be loaded, or that exits early, fails", async () => {
  expect((await outcomeOf('throw new Error("broken");')).failed).toHaveLength(1);
  expect((await outcomeOf('test("exits", () => process.exit(0));')).failed).toHaveLength(1);
});

test("a quick run leaves out the tests that need root or Docker, and their hooks", async () => {
  const needs = (what: string) => `describe("x (needs ${what})", () => {
    beforeAll(() => { throw new Error("ran"); });
    test("y", () => {});
  });`;
  const source = `${needs("root and nft")} ${needs("Docker")} test("z (needs etcd)", () => {});`;
  expect(await outcomeOf(source, "-t", unprivilegedTests)).toEqual({ passed: 1, failed: [], skipped: [], empty: [] });
});

test("CI leaves out slow tests and groups without counting a skip, also in a quick run", async () => {
  const source = `describe("x (slow)", () => { beforeAll(() => { throw new Error("ran"); }); test("y", () => {}); });
    test("z (slow)", () => { throw new Error("ran"); });
    test("a slow reader", () => {});
    test("w (needs root)", () => {});`;
  expect(await outcomeOf(source, "-t", withoutSlowTests)).toEqual({ passed: 2, failed: [], skipped: [], empty: [] });
  expect(await outcomeOf(source, "-t", unprivilegedTests + withoutSlowTests)).toMatchObject({ passed: 1, failed: [] });
});

test("the ten slowest steps are listed, the slowest first", () => {
  const lines = slowestSteps(Array.from({ length: 12 }, (_, at) => ({ name: `step ${at}`, seconds: at * 10.01 })));
  expect(lines.split("\n")).toHaveLength(11);
  expect(lines).toStartWith("Slowest steps:\n   110 s  step 11\n   100 s  step 10\n");
});

test("the quick run's list names files that exist, and a new file is in it unless it is a simulation", () => {
  expect(quickSimulations.filter((path) => !existsSync(join(import.meta.dirname, "../..", path)))).toEqual([]);
  expect(["src/a.test.ts", "src/sim/a.test.ts"].map((path) => isQuick(classify(path, "")))).toEqual([true, false]);
});

test("test files are found in any directory except generated ones", () => {
  const root = join(directory, "tree");
  const expected = [
    ["bench/store/a.test.ts", "unit"],
    ["src/sim/devices/a.test.ts", "sim"],
    ["test/e2e/a.test.ts", "e2e"],
    ["test/soak.test.ts", "soak"],
  ];
  const ignored = ["node_modules/x/a.test.ts", ".cache/a.test.ts", "dist/a.test.ts", "src/a.test_support.ts"];
  for (const path of [...expected.map(([path]) => `${path}`), ...ignored]) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), "");
  }
  expect(findTestFiles(root).map(({ path, kind }) => [path, kind])).toEqual(expected);
});

test("only end-to-end files that do not search for counterexamples may be retried", () => {
  const mayRetry = (source: string) => classify("e2e/a.test.ts", source).mayRetry;
  expect(["", 'import * as fc from "fast-check"', "runFaults"].map(mayRetry)).toEqual([true, false, false]);
  expect(classify("src/a.test.ts", "").mayRetry).toBe(false);
});

test("the test of real store faults is never retried", () => {
  const files = findTestFiles(join(import.meta.dirname, "..", ".."));
  expect(files.find(({ path }) => path === "test/e2e/store_faults.test.ts")?.mayRetry).toBe(false);
});

test("batches keep the files' order, a long file runs alone, and the longest batch starts first", () => {
  const times = { a: 1, b: 1, c: 1, d: 50, e: 4, f: 4, g: 4 };
  const files = Object.keys(times).map((path) => classify(path, ""));
  const steps = batchesOf(files, 2, 10, times).map((batch) => ({
    name: batch.map(({ path }) => path).join(""),
    command: [],
    seconds: totalSeconds(batch, times),
  }));
  expect(longestFirst(steps).map(({ name }) => name)).toEqual(["d", "ef", "g", "ab", "c"]);
});

test("each obstacle on the host is named with its value", () => {
  const fit = {
    isRoot: true,
    architecture: "x64",
    namespaceError: undefined,
    installedFiles: [],
    hasOtherRun: false,
    freeDiskBytes: 50e9,
    availableMemoryBytes: 8e9,
  };
  expect(obstaclesOf(fit)).toEqual([]);
  for (const [fact, text] of [
    [{ isRoot: false, namespaceError: "not permitted" }, "need root"],
    [{ architecture: "arm64" }, "this host is arm64"],
    [{ namespaceError: "not permitted" }, "namespaces (not permitted)"],
    [{ installedFiles: ["/etc/wherry/node"] }, "installed on this host (/etc/wherry/node)"],
    [{ hasOtherRun: true }, "another run"],
    [{ freeDiskBytes: 2e9 }, "2.0 GB free"],
    [{ availableMemoryBytes: 5e8 }, "0.5 GB of memory"],
  ] as const)
    expect(obstaclesOf({ ...fit, ...fact })).toEqual([expect.stringContaining(text)]);
});

test("property tests have a fixed seed", () => {
  expect(readConfigureGlobal().seed).toBe(1);
});
