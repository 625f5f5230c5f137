/** Counts the results of a test run, and writes its summary. */
import { stripVTControlCharacters } from "node:util";
import type { Result } from "./processes.ts";
import type { TestFile } from "./test_files.ts";

export interface Outcome {
  readonly passed: number;
  /** One line for each failed test or step. */
  readonly failed: readonly string[];
  /** One line for each skipped test. By convention, its name gives the reason: "(needs etcd)". */
  readonly skipped: readonly string[];
  /** One line for each file that ran no test. */
  readonly empty: readonly string[];
}

/** A command that passes or fails as a whole. */
export function stepOutcome(name: string, { code }: Result): Outcome {
  return { passed: code === 0 ? 1 : 0, failed: code === 0 ? [] : [name], skipped: [], empty: [] };
}

/** A failure's message and line, for the summary, because a CI service may keep only the end of the output. */
function failureCause(printed: readonly string[], file: string): string {
  const message = printed.filter((line) => /^(\w*[eE]rror|Expected|Received)\b[^:]*: /.test(line)).slice(-3);
  const place = printed.findLast((line) => /^\s+at /.test(line) && line.includes(`${file}:`));
  const lineNumber = /:(\d+):\d+\)?$/.exec(place ?? "")?.[1];
  if (message.length === 0) return "";
  return `: ${lineNumber === undefined ? "" : `line ${lineNumber}: `}${message.join("; ").slice(0, 400)}`;
}

/** A run of `bun test`. A crash, or an error outside any test, counts as one failure. */
export function suiteOutcome(name: string, result: Pick<Result, "code" | "output">): Outcome {
  const { code } = result;
  const output = stripVTControlCharacters(result.output);
  const failed: string[] = [];
  const skipped: string[] = [];
  let file = "";
  /** What Bun has printed since the previous result. */
  let printed: string[] = [];
  for (const line of output.split("\n")) {
    // After this heading, Bun lists the same tests again.
    if (/^\d+ tests? (failed|skipped|todo):$/.test(line)) break;
    file = /^(?:::group::)?(\S+\.test\.tsx?):$/.exec(line)?.[1] ?? file;
    const [, status, test] = /^\((fail|skip|todo)\) (.*)/.exec(line) ?? [];
    if (status === "fail") failed.push(`${file}: ${test}${failureCause(printed, file)}`);
    else if (status !== undefined) skipped.push(`${file}: ${test}`);
    if (status !== undefined || line.startsWith("(pass) ")) printed = [];
    else printed.push(line);
  }
  const count = (word: string) => [...output.matchAll(new RegExp(`^ *(\\d+) ${word}$`, "gm"))].at(-1)?.[1];
  const passed = count("pass");
  // Some environment variables make Bun print other marks, or none. The skips must still be counted.
  while (skipped.length < Number(count("skip") ?? 0)) skipped.push(`${name}: a test that Bun did not name`);
  if (failed.length === 0 && code !== 0) failed.push(`${name}: bun test exited with ${code ?? "a signal"}`);
  // A test that calls process.exit(0) would otherwise hide every test after it.
  if (failed.length === 0 && passed === undefined) failed.push(`${name}: bun test exited before its summary`);
  // Bun reports the hooks of a skipped `describe` as unnamed tests.
  const named = skipped.filter((test) => !test.endsWith("(unnamed)"));
  return { passed: Number(passed ?? 0), failed, skipped: named, empty: [] };
}

/** Reads Bun's JUnit report, in which a test that has run has no `<skipped>` element. A filtered test has one. */
export function filesWithoutTests(files: readonly TestFile[], report: string): string[] {
  const ran = new Set(
    [...report.matchAll(/<testcase [^>]*file="([^"]+)"[^>]*>(?!\s*<skipped)/g)].map(([, path]) => path),
  );
  return files
    .filter(({ path }) => !ran.has(path))
    .map(({ path, hasSlowTests }) => `${path}${hasSlowTests ? ' (the part "slow" runs its slow tests)' : ""}`);
}

export function total(outcomes: readonly Outcome[]): Outcome {
  return {
    passed: outcomes.reduce((sum, { passed }) => sum + passed, 0),
    failed: outcomes.flatMap(({ failed }) => failed),
    skipped: outcomes.flatMap(({ skipped }) => skipped),
    empty: outcomes.flatMap(({ empty }) => empty),
  };
}

export function counts({ passed, failed, skipped }: Outcome): string {
  return `${passed} passed, ${failed.length} failed, ${skipped.length} skipped`;
}

/** Tests that are skipped with their whole group share one line, which ends at the group's reason. */
function skipLines(skipped: readonly string[]): string[] {
  const groups = Map.groupBy(skipped, (test) => /^.*\(needs [^)]*\)/.exec(test)?.[0] ?? `${test} (no reason given)`);
  return [...groups]
    .map(([name, tests]) => `SKIPPED: ${name}${tests.length > 1 ? `: ${tests.length} tests` : ""}`)
    .sort();
}

export interface Timing {
  readonly name: string;
  readonly seconds: number;
}

export function slowestSteps(timings: readonly Timing[]): string {
  const slowest = timings.toSorted((a, b) => b.seconds - a.seconds).slice(0, 10);
  const lines = slowest.map(({ name, seconds }) => `${seconds.toFixed(0).padStart(6)} s  ${name}`);
  return ["Slowest steps:", ...lines].join("\n");
}

/** The last lines of a run. `retried` lists the first failures of the files that were retried. */
export function summary(outcome: Outcome, retried: readonly string[]): string {
  return [
    ...skipLines(outcome.skipped),
    ...outcome.empty.map((file) => `RAN NO TEST: ${file}`).sort(),
    ...retried.map((test) => `RETRIED: ${test}`),
    ...outcome.failed.map((test) => `FAILED: ${test}`),
    counts(outcome),
  ].join("\n");
}
