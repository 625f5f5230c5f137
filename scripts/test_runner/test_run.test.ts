import { afterEach, beforeEach, expect, spyOn, test } from "bun:test";
import { appendFileSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseOptions } from "./options.ts";
import { runTasks } from "./processes.ts";
import { Progress, progressVariable, runScenario } from "./progress.ts";
import { summary, total } from "./tally.ts";
import { classify } from "./test_files.ts";
import { TestRun } from "./test_run.ts";

let root: string;
let source: string;
let printed: ReturnType<typeof spyOn>;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "wherry-test-run-"));
  source = "abc";
  printed = spyOn(console, "log").mockImplementation(() => undefined);
});

afterEach(() => {
  printed.mockRestore();
  delete process.env[progressVariable];
  rmSync(root, { recursive: true });
});

/** Runs the steps a, b and c, of which b fails until the file "fixed" exists. Returns those that have run. */
async function runSteps(isResume: boolean, afterEachStep = () => {}) {
  const run = new TestRun(root, parseOptions([]), root, new Progress(join(root, "progress"), () => source, isResume));
  const steps = ["a", "b", "c"].map((name) => ({
    name,
    command: ["sh", "-c", `printf ${name} >>ran; [ ${name} != b ] || [ -e fixed ]`],
  }));
  writeFileSync(join(root, "ran"), "");
  for (const task of run.tasks(steps)) await task().then(afterEachStep);
  const { passed, failed } = total(run.outcomes);
  return { ran: readFileSync(join(root, "ran"), "utf8"), passed, failed };
}

test("a resumed run repeats only what has not passed, and counts everything", async () => {
  expect(await runSteps(false)).toEqual({ ran: "abc", passed: 2, failed: ["b"] });
  expect(await runSteps(true)).toEqual({ ran: "b", passed: 2, failed: ["b"] });
  writeFileSync(join(root, "fixed"), "");
  appendFileSync(join(root, "progress"), '\n{"source":"ab');
  expect(await runSteps(true)).toEqual({ ran: "b", passed: 3, failed: [] });
  expect(await runSteps(true)).toEqual({ ran: "", passed: 3, failed: [] });
  expect((await runSteps(false)).ran).toBe("abc");
});

test("no step counts for another source, also if the source changes during the run and back", async () => {
  await runSteps(false, () => {
    source = "def";
  });
  source = "abc";
  expect((await runSteps(true)).ran).toBe("bc");
  source = "def";
  expect((await runSteps(true)).ran).toBe("abc");
});

test.skipIf(!existsSync(join(import.meta.dirname, "../../.git")))(
  "a script of the release check repeats only the scenarios that have not passed (needs the git history)",
  async () => {
    const ran: string[] = [];
    const runAll = async () => {
      for (const name of ["good", "bad"])
        expect(await runScenario(name, async () => ran.push(name) > 0 && name === "good")).toBe(name === "good");
    };
    await runAll();
    process.env[progressVariable] = join(root, "progress");
    await runAll();
    await runAll();
    expect(ran).toEqual(["good", "bad", "good", "bad", "bad"]);
  },
);

test("a file that runs no test is reported, and each file's time is measured", async () => {
  const sources = {
    "mixed.test.ts": 'test("a (slow)", () => {}); test("b <c>", () => Bun.sleep(50));',
    "none.test.ts": "",
    "skipped.test.ts": 'test.skip("a (needs etcd)", () => {});',
    "slow.test.ts": 'describe("a (slow)", () => { test("b", () => {}); });',
  };
  const files = Object.entries(sources).map(([path, text]) => {
    writeFileSync(join(root, path), `import { describe, test } from "bun:test";\n${text}`);
    return classify(path, text);
  });
  const run = new TestRun(root, parseOptions([]), root);
  await runTasks(run.tasks([run.stepFor(files)]), 1);
  expect(summary(total(run.outcomes), []).split("\n")).toEqual([
    "SKIPPED: skipped.test.ts: a (needs etcd)",
    "RAN NO TEST: none.test.ts",
    "RAN NO TEST: skipped.test.ts",
    'RAN NO TEST: slow.test.ts (the part "slow" runs its slow tests)',
    "1 passed, 0 failed, 1 skipped",
  ]);
  expect(run.fileSeconds.get("mixed.test.ts")).toBeGreaterThanOrEqual(0.04);
});
