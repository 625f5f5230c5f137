/** The edit distance from `a` to `b`: insertions, deletions, substitutions and transpositions. */
function distance(a: string, b: string): number {
  const rows: number[][] = [];
  for (let i = 0; i <= a.length; i++) {
    const row: number[] = [i];
    for (let j = 1; j <= b.length; j++) {
      const above = rows[i - 1];
      if (above === undefined) {
        row.push(j);
        continue;
      }
      let min = Math.min((above[j] ?? 0) + 1, (row[j - 1] ?? 0) + 1);
      min = Math.min(min, (above[j - 1] ?? 0) + (a[i - 1] === b[j - 1] ? 0 : 1));
      if (i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1])
        min = Math.min(min, (rows[i - 2]?.[j - 2] ?? 0) + 1);
      row.push(min);
    }
    rows.push(row);
  }
  return rows[a.length]?.[b.length] ?? 0;
}

/** The candidates that the user may have meant, closest first. Empty if none is close. */
export function suggestionsFor(input: string, candidates: Iterable<string>): string[] {
  const limit = Math.max(1, Math.min(3, Math.floor(input.length / 2)));
  return [...new Set(candidates)]
    .map((candidate) => ({ candidate, edits: distance(input.toLowerCase(), candidate.toLowerCase()) }))
    .filter(({ edits }) => edits <= limit)
    .sort((a, b) => a.edits - b.edits || a.candidate.localeCompare(b.candidate))
    .slice(0, 3)
    .map(({ candidate }) => candidate);
}
