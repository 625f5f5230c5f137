import { expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { scripts } from "../../../package.json";
import { importsOf } from "../affected.ts";
import { allowedSkips } from "../allowed_skips.ts";
import { parseOptions } from "../options.ts";
import { runCheck } from "./check.ts";
import { releaseParts } from "./parts.ts";
import { type Attempt, failuresOf, parseCheckOptions, type Results } from "./plan.ts";
import { report } from "./table.ts";
import { checkEnvironment } from "./tools.ts";

const root = join(import.meta.dirname, "..", "..", "..");
const names = ["first", "second", "third"];
const passed: Attempt = { seconds: 5, failures: [] };
const failed: Attempt = { seconds: 600, failures: ["a test"] };

/** A working tree with its saved results. */
class Checkout {
  source = "abc";
  saved: Results | undefined;
  stopped: string | undefined;

  /** Returns the logs of the parts that have run. */
  async check(args: readonly string[], outcome: (name: string) => Attempt | undefined = () => passed) {
    const logs: string[] = [];
    const { stopped } = await runCheck(parseCheckOptions(args, names), {
      source: () => this.source,
      load: () => this.saved,
      save: (results) => {
        this.saved = results;
      },
      runPart: async (name, logName) => {
        logs.push(logName);
        return outcome(name);
      },
    });
    this.stopped = stopped;
    return logs;
  }
}

test("a failed part runs once, the others still run, and --resume repeats only that part, with a new log", async () => {
  const checkout = new Checkout();
  const logs = await checkout.check([], (name) => (name === "second" ? failed : passed));
  expect(logs).toEqual(["first.log", "second.log", "third.log"]);
  expect(await checkout.check(["--resume"])).toEqual(["second.2.log"]);
  expect(await checkout.check(["--resume"])).toEqual([]);
  expect(await checkout.check(["--only=third,first"])).toEqual(["first.2.log", "third.2.log"]);
});

test("--resume repeats a part that has passed and then failed", async () => {
  const checkout = new Checkout();
  await checkout.check([]);
  await checkout.check(["--only=first"], () => failed);
  expect(await checkout.check(["--resume"])).toEqual(["first.3.log"]);
});

test("no result counts for another source, also if the source changes during a part", async () => {
  const checkout = new Checkout();
  await checkout.check([]);
  checkout.source = "def";
  const logs = await checkout.check(["--resume"], (name) => {
    if (name === "second") checkout.source = "ghi";
    return passed;
  });
  expect(logs).toEqual(["first.log", "second.log"]);
  expect(checkout.stopped).toContain("the source changed during second");
  expect(checkout.saved).toEqual({ source: "def", attempts: { first: [passed] } });
});

test("an interrupted part has no result, and --resume begins with it", async () => {
  const checkout = new Checkout();
  expect(await checkout.check([], (name) => (name === "second" ? undefined : passed))).toHaveLength(2);
  expect(await checkout.check(["--resume"])).toEqual(["second.log", "third.log"]);
});

test.each([
  ["--only=frist", 'unknown part "frist" in --only: choose from first, second, third'],
  ["--only=", 'unknown part ""'],
  ["--since=main", 'not "--since=main"'],
  ["first", 'not "first"'],
])("%s is rejected", (arg, message) => {
  expect(() => parseCheckOptions([arg], names)).toThrow(message);
});

test("the table has every part, and shows failures, earlier failures and parts that have not run", () => {
  const many = { seconds: 7500, failures: ["a\nstack", "b", "c", "d", "e", "f"] };
  const attempts = { first: [passed], second: [failed, { ...passed, seconds: 200 }], third: [failed, many] };
  expect(report([...names, "fourth"], { source: "abc", attempts })).toBe(`# Release check of abc

| Part   | Result                            | Time      |
| ------ | --------------------------------- | --------- |
| first  | passed                            | 5 s       |
| second | passed, but failed in 1 of 2 runs | 3 min     |
| third  | FAILED                            | 2 h 5 min |
| fourth | not run                           |           |

third failed; its log is dist/release-check/third.2.log

- a
- b
- c
- d
- e
- and 1 more

2 passed, 1 failed, 1 not run, in 2 h 8 min`);
});

test("a part fails if it skips its own tests or runs none, although Bun exits with 0", () => {
  const failures = (name: string, output: string) => failuresOf({ name, isBunTest: true }, { code: 0, output });
  const output = "test/e2e/upgrade.test.ts:\n(skip) the slower cases (needs UPGRADE_TEST=full) > a\n 3 pass\n 1 skip\n";
  expect(failures("upgrade-8bff029", output)).toEqual([]);
  expect(failures("upgrade-2295afa", output)).toEqual([expect.stringMatching(/^skipped: .*slower cases/)]);
  expect(failures("pebble", " 0 pass\n")).toEqual(["no test has run"]);
});

test("a script is judged by its exit code, and its own lines name the failures", () => {
  const failures = (code: number, output: string) => failuresOf({ name: "x", isBunTest: false }, { code, output });
  expect(failures(0, "ok gitea: deploy\n")).toEqual([]);
  expect(failures(1, "FAILED gitea: update\nFAILED: a.test.ts: b\n")).toEqual(["gitea: update", "a.test.ts: b"]);
  expect(failures(2, "")).toEqual(["exited with 2"]);
});

test("each part runs files, a package script or a part of the runner that exists", () => {
  for (const { command } of releaseParts) {
    const [, second, third = ""] = command;
    if (second === "run") expect(Object.keys(scripts)).toContain(third);
    else if (second === "scripts/test.ts") expect(parseOptions(command.slice(2)).isStrict).toBe(true);
    else expect(command.filter((arg) => arg.startsWith("./") && !existsSync(join(root, arg)))).toEqual([]);
  }
});

test("a package script that opens a browser has a part that installs it", () => {
  const opensBrowser = (entry: string) => {
    const reached = new Set([entry]);
    for (const path of reached)
      if (path.startsWith("test/") && path.endsWith(".ts"))
        for (const target of importsOf(path, readFileSync(join(root, path), "utf8"))) reached.add(target);
    return reached.has("test/e2e/support/browser_host.ts");
  };
  const parts = releaseParts.filter(({ command }) => command[1] === "run");
  const installing = parts.filter(({ tools }) => tools.includes("chromium")).map(({ command }) => command[2]);
  const opening = Object.entries(scripts)
    .filter(([name]) => parts.some(({ command }) => command[2] === name))
    .filter(([, command]) => opensBrowser(command.replace("bun ", "")));
  expect(new Set(installing)).toEqual(new Set(opening.map(([name]) => name)));
});

test("every allowed skip names a part that exists, and the manual names every part", () => {
  const known = releaseParts.map(({ name }) => name);
  expect(known).toEqual(expect.arrayContaining(allowedSkips.flatMap(({ runsIn }) => runsIn ?? [])));
  const manual = readFileSync(join(root, "test/README.md"), "utf8");
  expect(known.filter((name) => !manual.includes(`\`${name.replace(/^upgrade-.*/, "upgrade-COMMIT")}\``))).toEqual([]);
});

test("the check rejects variables that would narrow a part, and names them all", () => {
  const harmless = { PATH: "/bin", VERBOSE: "1", WHERRY_CACHE: "/cache" };
  expect(() => checkEnvironment(harmless)).not.toThrow();
  const narrowing = { ONLY: "cli", NO_LOAD: "1", WHERRY_EXECUTABLE: "/old", WHERRY_TEST_DOCKER: "installed" };
  expect(() => checkEnvironment({ ...harmless, ...narrowing })).toThrow(`unset ${Object.keys(narrowing).join(" ")}`);
});
