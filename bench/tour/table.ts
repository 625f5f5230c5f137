/** The tour's results, as one Markdown table. */
import type { Operation, Timing } from "./operation.ts";
import type { Sizes } from "./server.ts";

export type Outcome = Timing | { readonly error: string };

export interface CaseResult {
  readonly sizes: Sizes;
  /** By the operation's name. */
  readonly outcomes: Readonly<Record<string, Outcome>>;
}

const seconds = (value: number) => value.toFixed(value < 1 ? 2 : 1);

export function cellsOf(outcome: Outcome | undefined): string[] {
  if (outcome === undefined || "error" in outcome) return ["Failed", "", ""];
  return [seconds(outcome.seconds), seconds(outcome.floorSeconds), (outcome.seconds / outcome.floorSeconds).toFixed(1)];
}

function describeSizes({ apps, megabytes, files, logLines }: Sizes): string {
  const [dump, fileCount, lines] = [megabytes, files, logLines].map((count) => count.toLocaleString("en"));
  return `With ${apps} apps, the dump has ${dump} MB, an app has ${fileCount} small files, and the log has ${lines} lines.`;
}

export function markdownOf(operations: readonly Operation[], cases: readonly CaseResult[]): string {
  const line = (cells: readonly string[]) => `| ${cells.join(" | ")} |`;
  const columns = cases.flatMap(({ sizes }) => [`${sizes.apps} apps (s)`, "Floor (s)", "Ratio"]);
  const rows = operations.map(({ name, title, floor }) => {
    const floorTitle = floor.waitSeconds ? `${floor.title} + ${floor.waitSeconds} s` : floor.title;
    return line([title, floorTitle, ...cases.flatMap(({ outcomes }) => cellsOf(outcomes[name]))]);
  });
  const header = [line(["Operation", "Its floor", ...columns]), `|---|---|${"--:|".repeat(columns.length)}`];
  return [...header, ...rows, "", ...cases.map(({ sizes }) => describeSizes(sizes))].join("\n");
}
