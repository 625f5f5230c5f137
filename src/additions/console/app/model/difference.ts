/** A line-based diff of two values as YAML. The functions here are pure. */
import { yamlOf } from "./manifest.ts";

export interface DiffLine {
  readonly sign: "+" | "-" | " ";
  readonly text: string;
}

/** The diff, with `contextLines` unchanged lines before and after each change. */
export function yamlDiff(from: unknown, to: unknown, contextLines = 2): DiffLine[] {
  const lines = diff(yamlLines(from), yamlLines(to));
  const isNearChange = (index: number) =>
    lines.slice(Math.max(0, index - contextLines), index + contextLines + 1).some(({ sign }) => sign !== " ");
  return lines.filter((_, index) => isNearChange(index));
}

const yamlLines = (value: unknown) =>
  yamlOf(value ?? null)
    .trimEnd()
    .split("\n");

/**
 * Computes a diff with the longest-common-subsequence algorithm. Its quadratic time is acceptable, because the inputs
 * are pod templates of a few hundred lines.
 */
function diff(from: readonly string[], to: readonly string[]): DiffLine[] {
  const lcsLengths = Array.from({ length: from.length + 1 }, () => new Uint32Array(to.length + 1));
  const lengthAt = (row: number, column: number) => lcsLengths[row]?.[column] ?? 0;
  for (let row = from.length - 1; row >= 0; row--)
    for (let column = to.length - 1; column >= 0; column--) {
      const rowLengths = lcsLengths[row];
      if (rowLengths === undefined) continue;
      rowLengths[column] =
        from[row] === to[column]
          ? lengthAt(row + 1, column + 1) + 1
          : Math.max(lengthAt(row + 1, column), lengthAt(row, column + 1));
    }
  const lines: DiffLine[] = [];
  let row = 0;
  let column = 0;
  while (row < from.length || column < to.length) {
    if (row < from.length && from[row] === to[column]) {
      lines.push({ sign: " ", text: from[row] ?? "" });
      row++;
      column++;
    } else if (row < from.length && (column === to.length || lengthAt(row + 1, column) >= lengthAt(row, column + 1)))
      lines.push({ sign: "-", text: from[row++] ?? "" });
    else lines.push({ sign: "+", text: to[column++] ?? "" });
  }
  return lines;
}
