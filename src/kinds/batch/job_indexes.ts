/**
 * The result of parsing an index list such as "1,3-5,7". For an invalid list, `problem` is Kubernetes' error message.
 */
export type ParsedIndexes =
  | { readonly total: number; readonly intervals: readonly (readonly [first: number, last: number])[] }
  | { readonly problem: string };

export function parseIndexes(text: string, completions: number): ParsedIndexes {
  const intervals: (readonly [number, number])[] = [];
  let total = 0;
  for (const part of text === "" ? [] : text.split(",")) {
    const bounds = part.split("-");
    if (bounds.length > 2)
      return {
        problem: `the fragment ${JSON.stringify(part)} violates the requirement that an index interval can have at most two parts separated by '-'`,
      };
    for (const bound of bounds) {
      if (!/^\+?\d+$/.test(bound))
        return { problem: `cannot convert string to integer for index: ${JSON.stringify(bound)}` };
      if (Number(bound) >= completions) return { problem: `too large index: ${JSON.stringify(bound)}` };
    }
    const first = Number(bounds[0]);
    const last = Number(bounds[1] ?? first);
    // Indexes must be strictly increasing. If the interval itself is out of order, as in "5-3", report its two ends.
    // Otherwise, compare its start with the end of the previous interval.
    const previousIndex = bounds.length === 2 && first >= last ? first : intervals.at(-1)?.[1];
    const currentIndex = previousIndex === first && bounds.length === 2 && first >= last ? last : first;
    if (previousIndex !== undefined && previousIndex >= currentIndex)
      return { problem: `non-increasing order, previous: ${previousIndex}, current: ${currentIndex}` };
    intervals.push([first, last]);
    total += last - first + 1;
  }
  return { total, intervals };
}

/** Returns the first index that appears in both lists, if any. */
export function firstCommonIndex(a: string, b: string, completions: number): number | undefined {
  const left = parseIndexes(a, completions);
  const right = parseIndexes(b, completions);
  if ("problem" in left || "problem" in right) return undefined;
  for (const [first, last] of left.intervals)
    for (const [from, to] of right.intervals) if (first <= to && from <= last) return Math.max(first, from);
  return undefined;
}
