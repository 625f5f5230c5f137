/** The report of the release check: Markdown that is also readable in a terminal. */
import { type Attempt, attemptsOf, hasPassed, logName, type Results } from "./plan.ts";

const maxFailuresShown = 5;

function duration(seconds: number): string {
  const minutes = Math.round(seconds / 60);
  if (seconds < 119.5) return `${Math.round(seconds)} s`;
  return minutes < 120 ? `${minutes} min` : `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
}

/** A pass after a failure on the same source is shown as such, because it may be a flaky test. */
function resultOf(attempts: readonly Attempt[]): string {
  const failed = attempts.filter(({ failures }) => failures.length > 0).length;
  if (attempts.length === 0) return "not run";
  if (attempts.at(-1)?.failures.length !== 0) return "FAILED";
  return failed === 0 ? "passed" : `passed, but failed in ${failed} of ${attempts.length} runs`;
}

function markdownTable(header: readonly string[], rows: readonly (readonly string[])[]): string[] {
  const widths = header.map((_, at) => Math.max(...[header, ...rows].map((row) => row[at]?.length ?? 0)));
  const line = (row: readonly string[]) => `| ${row.map((cell, at) => cell.padEnd(widths[at] ?? 0)).join(" | ")} |`;
  return [header, widths.map((width) => "-".repeat(width)), ...rows].map(line);
}

function failureLines(name: string, attempts: readonly Attempt[]): string[] {
  const failures = attempts.at(-1)?.failures ?? [];
  if (failures.length === 0) return [];
  const shown = failures.slice(0, maxFailuresShown).map((failure) => `- ${failure.split("\n")[0]}`);
  const more = failures.length > shown.length ? [`- and ${failures.length - shown.length} more`] : [];
  return [`${name} failed; its log is dist/release-check/${logName(name, attempts.length)}`, "", ...shown, ...more, ""];
}

/** Lists every part, also those that have not run, so that a partial check cannot be taken for a complete one. */
export function report(names: readonly string[], results: Results): string {
  const parts = names.map((name) => ({ name, attempts: attemptsOf(results, name) }));
  const rows = parts.map(({ name, attempts }) => {
    const last = attempts.at(-1);
    return [name, resultOf(attempts), last === undefined ? "" : duration(last.seconds)];
  });
  const finished = parts.flatMap(({ attempts }) => attempts.slice(-1));
  const passed = names.filter((name) => hasPassed(results, name)).length;
  const time = duration(finished.reduce((sum, { seconds }) => sum + seconds, 0));
  const counts = `${passed} passed, ${finished.length - passed} failed, ${names.length - finished.length} not run`;
  return [
    ...[`# Release check of ${results.source}`, ""],
    ...[...markdownTable(["Part", "Result", "Time"], rows), ""],
    ...parts.flatMap(({ name, attempts }) => failureLines(name, attempts)),
    `${counts}, in ${time}`,
  ].join("\n");
}
