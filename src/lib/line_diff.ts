/** A line-based diff. */

export interface DiffLine {
  readonly sign: "+" | "-" | " ";
  readonly text: string;
}

/** Limits the quadratic comparison. A larger difference is shown as one removal and one addition. */
const maxComparisons = 1_000_000;

/** Returns the changed lines, with `contextLines` unchanged ones around them. "…" stands for omitted lines between. */
export function lineDiff(from: readonly string[], to: readonly string[], contextLines: number): DiffLine[] {
  const shorter = Math.min(from.length, to.length);
  let head = 0;
  let tail = 0;
  while (head < shorter && from[head] === to[head]) head++;
  while (head + tail < shorter && from.at(-1 - tail) === to.at(-1 - tail)) tail++;
  const lines = [
    ...signed(" ", from.slice(0, head)),
    ...diff(from.slice(head, from.length - tail), to.slice(head, to.length - tail)),
    ...signed(" ", from.slice(from.length - tail)),
  ];
  const shown = [...lines.keys()].filter((at) =>
    lines.slice(Math.max(0, at - contextLines), at + contextLines + 1).some(({ sign }) => sign !== " "),
  );
  return shown.flatMap((at, index) => [
    ...signed(" ", contextLines > 0 && at - (shown[index - 1] ?? at) > 1 ? ["…"] : []),
    ...lines.slice(at, at + 1),
  ]);
}

const signed = (sign: DiffLine["sign"], texts: readonly string[]) => texts.map((text) => ({ sign, text }));

/** Uses the longest common subsequence. */
function diff(from: readonly string[], to: readonly string[]): DiffLine[] {
  if ((from.length + 1) * (to.length + 1) > maxComparisons) return [...signed("-", from), ...signed("+", to)];
  const width = to.length + 1;
  const lcsLengths = new Uint32Array((from.length + 1) * width);
  const lengthAt = (row: number, column: number) => lcsLengths[row * width + column] ?? 0;
  for (let row = from.length - 1; row >= 0; row--)
    for (let column = to.length - 1; column >= 0; column--)
      lcsLengths[row * width + column] =
        from[row] === to[column]
          ? lengthAt(row + 1, column + 1) + 1
          : Math.max(lengthAt(row + 1, column), lengthAt(row, column + 1));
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
