export interface TabStops {
  /** The minimum width of a column, including padding. */
  readonly minWidth: number;
  readonly padding: number;
}

/** The settings of kubectl's tables. */
export const kubectlTableTabStops: TabStops = { minWidth: 6, padding: 3 };
/** The settings of kubectl describe. */
export const kubectlDescribeTabStops: TabStops = { minWidth: 0, padding: 2 };

/**
 * Aligns tab-terminated cells, as Go's text/tabwriter does. A column spans consecutive lines that have a cell at that
 * index. The text after a line's last tab is not part of a column.
 */
export function alignTabs(text: string, { minWidth, padding }: TabStops): string {
  const lines = text.split("\n").map((line) => line.split("\t"));
  const widths: number[][] = lines.map(() => []);
  const measure = (column: number, from: number, to: number) => {
    for (let start = from; start < to; start++) {
      if (column >= (lines[start]?.length ?? 0) - 1) continue;
      let end = start;
      let width = minWidth;
      for (; end < to; end++) {
        const cells = lines[end] ?? [];
        if (column >= cells.length - 1) break;
        width = Math.max(width, [...(cells[column] ?? "")].length + padding);
      }
      for (let line = start; line < end; line++) widths[line]?.push(width);
      measure(column + 1, start, end);
      start = end - 1;
    }
  };
  measure(0, 0, lines.length);
  return lines
    .map((cells, line) =>
      cells
        .map((cell, column) =>
          column === cells.length - 1
            ? cell
            : cell + " ".repeat(Math.max(0, (widths[line]?.[column] ?? 0) - [...cell].length)),
        )
        .join(""),
    )
    .join("\n");
}
