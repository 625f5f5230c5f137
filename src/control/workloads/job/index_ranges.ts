/**
 * A set of Job indexes, as sorted ranges that are neither overlapping nor adjacent. The Job status stores it as text,
 * such as "1,3-5,7".
 */
export type IndexRanges = readonly (readonly [first: number, last: number])[];

/** Parses text such as "1,3-5,7". Ignores malformed parts, and indexes that are not below `completions`. */
export function parseIndexes(text: string | undefined, completions: number): IndexRanges {
  const ranges: [number, number][] = [];
  for (const part of (text ?? "").split(",")) {
    const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(part) ?? [];
    if (first === undefined || Number(first) >= completions) continue;
    ranges.push([Number(first), Math.min(Number(last), completions - 1)]);
  }
  return mergeRanges(ranges);
}

/**
 * Formats the ranges for the Job status. Two consecutive indexes are written as "3,4", and three or more as a range.
 */
export function formatIndexes(ranges: IndexRanges): string {
  return ranges
    .map(([first, last]) => (first === last ? String(first) : `${first}${last === first + 1 ? "," : "-"}${last}`))
    .join(",");
}

export function countIndexes(ranges: IndexRanges): number {
  return ranges.reduce((sum, [first, last]) => sum + last - first + 1, 0);
}

export function hasIndex(ranges: IndexRanges, index: number): boolean {
  return ranges.some(([first, last]) => first <= index && index <= last);
}

export function withIndexes(ranges: IndexRanges, indexes: Iterable<number>): IndexRanges {
  return mergeRanges([...ranges, ...[...indexes].map((index): [number, number] => [index, index])]);
}

export function union(a: IndexRanges, b: IndexRanges): IndexRanges {
  return mergeRanges([...a, ...b]);
}

/** Counts the indexes that are in both `a` and `b`. */
export function countCommonIndexes(a: IndexRanges, b: IndexRanges): number {
  let shared = 0;
  for (const [first, last] of a)
    for (const [from, to] of b) shared += Math.max(0, Math.min(last, to) - Math.max(first, from) + 1);
  return shared;
}

/** The first `count` indexes below `completions` that are not taken. */
export function freeIndexes(taken: IndexRanges, completions: number, count: number): number[] {
  const free: number[] = [];
  let candidate = 0;
  for (const [first, last] of [...taken, [completions, completions] as const]) {
    for (; candidate < Math.min(first, completions) && free.length < count; candidate++) free.push(candidate);
    candidate = Math.max(candidate, last + 1);
  }
  return free;
}

function mergeRanges(ranges: readonly (readonly [number, number])[]): IndexRanges {
  const result: [number, number][] = [];
  for (const [first, last] of [...ranges].sort(([a], [b]) => a - b)) {
    const previous = result.at(-1);
    if (previous !== undefined && first <= previous[1] + 1) previous[1] = Math.max(previous[1], last);
    else result.push([first, last]);
  }
  return result;
}
