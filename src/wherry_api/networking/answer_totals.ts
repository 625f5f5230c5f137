/** Sums the counts of path_answers.ts. It has its own file, because the proxy must not load zod. */
import type { AnswerCounts } from "./path_answers.ts";

export function totalsOf(counts: readonly AnswerCounts[]): Readonly<Record<"worked" | "failed" | "all", number>> {
  const totals = { worked: 0, failed: 0, all: 0 };
  for (const { worked, failed, unavailable } of counts) {
    totals.worked += worked;
    totals.failed += failed;
    totals.all += worked + failed + unavailable;
  }
  return totals;
}
