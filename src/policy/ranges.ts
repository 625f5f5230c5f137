/**
 * An inclusive range of IP addresses or ports. Ranges must be merged before use, because nft rejects overlaps in a set.
 */
export interface Range {
  readonly from: bigint;
  readonly to: bigint;
}

/** Merges overlapping and adjacent ranges, and sorts them. */
export function mergeRanges(ranges: readonly Range[]): Range[] {
  const result: Range[] = [];
  for (const range of [...ranges].sort((a, b) => (a.from < b.from ? -1 : a.from > b.from ? 1 : 0))) {
    const last = result.at(-1);
    if (last === undefined || range.from > last.to + 1n) result.push(range);
    else if (range.to > last.to) result[result.length - 1] = { from: last.from, to: range.to };
  }
  return result;
}

/** Returns the parts of `range` that are outside all of the excluded ranges. */
export function subtractRanges(range: Range, excludedRanges: readonly Range[]): Range[] {
  const result: Range[] = [];
  let { from } = range;
  for (const excluded of mergeRanges(excludedRanges)) {
    if (excluded.to < from || excluded.from > range.to) continue;
    if (excluded.from > from) result.push({ from, to: excluded.from - 1n });
    from = excluded.to + 1n;
  }
  if (from <= range.to) result.push({ from, to: range.to });
  return result;
}
