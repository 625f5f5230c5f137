/** Judges the results of a run by the list of known failures. */
import { type KnownFailure, knownFailureOf } from "./known_failures.ts";
import type { TestResult } from "./report.ts";

export interface Summary {
  readonly isSuccess: boolean;
  readonly text: string;
}

const firstLine = (message: string): string => (message.trim().split("\n")[0] ?? "").slice(0, 200);

function section(title: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : [`${title}:`, ...lines.map((line) => `  ${line}`), ""];
}

function countBy<T>(items: readonly T[], describe: (item: T) => string): string[] {
  return [...Map.groupBy(items, describe)].map(([text, { length }]) => `${length} ${text}`);
}

/** `selected` has the names of all tests of the run, including those that are listed as not to be run. */
export function summarize(
  selected: readonly string[],
  results: readonly TestResult[],
  known: readonly KnownFailure[],
): Summary {
  const entryOf = (name: string) => knownFailureOf(name, known);
  const having = (outcome: TestResult["outcome"]) => results.filter((result) => result.outcome === outcome);
  const [passed, failed, skipped] = [having("passed"), having("failed"), having("skipped")];
  const reported = new Set(results.map(({ name }) => name));
  const notRun = selected.filter((name) => !reported.has(name));

  // Conformance requires every test to pass, so a skip there is a failure.
  const unlisted = [...failed, ...skipped.filter(({ name }) => name.includes("[Conformance]"))]
    .filter(({ name }) => entryOf(name) === undefined)
    .map(({ name, message }) => `${name}\n    ${firstLine(message)}`);
  const fixed = passed.map(({ name }) => name).filter((name) => entryOf(name) !== undefined);
  const missing = notRun.filter((name) => entryOf(name)?.run !== false);
  const reasons = (names: readonly string[]) =>
    countBy(
      names.flatMap((name) => entryOf(name) ?? []),
      ({ cause, reason }) => `(${cause}) ${reason}`,
    );
  const skips = countBy(skipped, ({ message }) => firstLine(message));
  const lines = [
    ...section("Skipped by the suite", skips),
    ...section("Listed, and not run", reasons(notRun.filter((name) => !missing.includes(name)))),
    ...section("Listed, and failed", reasons(failed.map(({ name }) => name))),
    ...section("FAILED, and not listed in known_failures.yaml", unlisted),
    ...section("PASSED, but listed in known_failures.yaml", fixed),
    ...section("NOT RUN, because the suite stopped early", missing.length > 0 ? [`${missing.length} tests`] : []),
    `${selected.length} selected: ${passed.length} passed, ${failed.length} failed, ${skipped.length} skipped, ${notRun.length} not run`,
  ];
  return { isSuccess: unlisted.length + fixed.length + missing.length === 0, text: lines.join("\n") };
}
