import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { skipFailures } from "./allowed_skips.ts";
import { installedDockerSuite } from "./lanes.ts";
import { parseOptions, rejectResumeInCi } from "./options.ts";
import { isQuick } from "./quick_files.ts";
import { longSeeds } from "./seeds.ts";
import { journeys, leavesOutSlowTests, releaseSuite, selectFiles, slowFiles, usesRegistries } from "./suites.ts";
import { findTestFiles } from "./test_files.ts";

const files = findTestFiles(join(import.meta.dirname, "..", ".."));
const ciParts = ["unit", "sim", "e2e"];
const pathsOf = (...args: string[]) => selectFiles(files, parseOptions(args).parts).map(({ path }) => path);

test("every test file runs completely in unit, sim, e2e, slow or release", () => {
  const complete = [ciParts, ["slow"], ["release"]].flatMap((args) => {
    const { parts } = parseOptions(args);
    return selectFiles(files, parts).filter((file) => !leavesOutSlowTests(file, parts));
  });
  expect(complete.map(({ path }) => path).sort()).toEqual(files.map(({ path }) => path));
});

test("the lists name files that exist", () => {
  const listed = [
    journeys,
    releaseSuite,
    usesRegistries,
    Object.keys(slowFiles),
    ...Object.values(installedDockerSuite),
  ].flat();
  expect(listed.filter((path) => !files.some((file) => file.path === path))).toEqual([]);
});

test("CI runs the counterpart of each slow file, and not the file itself", () => {
  const inCi = pathsOf(...ciParts);
  expect(Object.entries(slowFiles).filter(([slow, other]) => inCi.includes(slow) || !inCi.includes(other))).toEqual([]);
});

test("an unknown part or option is rejected, and long stands for its three parts", () => {
  expect(() => parseOptions(["units"])).toThrow('unknown part "units"');
  expect(() => parseOptions(["unit", "--strictly"])).toThrow('unknown option "--strictly"');
  expect([...parseOptions(["long", "--strict"]).parts]).toEqual(["long-fleet", "long-volumes", "long-deploys"]);
});

test("every file of CI runs in a sandbox", () => {
  expect(pathsOf(...ciParts).filter((path) => usesRegistries.includes(path))).toEqual([]);
});

test("CI never resumes", () => {
  expect(() => rejectResumeInCi(["all", "--resume"], { CI: "true" })).toThrow("not allowed in CI");
  expect(() => rejectResumeInCi(["--resume"], {})).not.toThrow();
});

test("CI runs the default parts, and then each file that those have not run completely", () => {
  const script = readFileSync(join(import.meta.dirname, "../../.ci/run"), "utf8");
  expect(script).toEndWith("\n./scripts/test.sh\nexec ./scripts/test.sh rest\n");
  const inQuickRun = files.filter((file) => file.kind === "soak" || (isQuick(file) && !file.isCutByQuickRun));
  const run = new Set([...inQuickRun.map(({ path }) => path), ...pathsOf(), ...pathsOf("rest")]);
  expect([...run].sort()).toEqual(pathsOf(...ciParts));
  expect(pathsOf("rest").filter((path) => journeys.includes(path))).toEqual([]);
});

test("only test files name a requirement, because the runner reads no other file to decide what is left", () => {
  const search = ["git", "grep", "-lE", "\\(needs (root|Docker|Go)", "--", "src/*.ts", "test/*.ts", ":!*.test.ts"];
  expect(`${Bun.spawnSync(search, { cwd: join(import.meta.dirname, "..", "..") }).stdout}`).toBe("");
});

test("the ranges of the long runs have each seed once", () => {
  const seeds = longSeeds["long-volumes"]
    .filter(({ command }) => command.includes("--volumes"))
    .flatMap(({ command }) => {
      const [first = 0, last = 0] = `${command.at(-1)}`.split("..").map(Number);
      return Array.from({ length: last - first + 1 }, (_, index) => first + index);
    });
  expect(seeds).toEqual(Array.from({ length: 1992 }, (_, index) => 9 + index));
});

test("a skip is allowed only if it is listed, and not in the part that must run the test", () => {
  const pebble = "src/control/ingress/acme/pebble.test.ts: issues certificates (needs Pebble in PEBBLE_DIR)";
  const other = "test/e2e/k3s_manifests.test.ts: Traefik gives the same responses (needs traefik)";
  expect(skipFailures([pebble, other])).toEqual([`skipped: ${other}`]);
  expect(skipFailures([pebble], "pebble")).toEqual([`skipped: ${pebble}`]);
});
