/** Filters and sorts a server-side Table, the format that kubectl also prints. The functions here are pure. */
import { ageOf } from "../../../lib/duration.ts";

export interface Column {
  readonly name: string;
  readonly priority: number;
}

export interface Row {
  readonly cells: readonly unknown[];
  readonly metadata: {
    readonly name: string;
    readonly namespace?: string;
    readonly uid?: string;
    readonly creationTimestamp?: string;
  };
}

export interface SortOrder {
  /** The index of the column to sort by. -1 is the Namespace column, which the console adds to the table. */
  readonly column: number;
  readonly isDescending: boolean;
}

interface RowIdentity {
  readonly metadata: { readonly [Key in "uid" | "namespace" | "name"]?: string | undefined };
}

/** Returns a row's key, which is its UID. Objects from metrics.k8s.io have no UID, so their key is "namespace/name". */
export const keyOfRow = ({ metadata }: RowIdentity) => metadata.uid ?? `${metadata.namespace}/${metadata.name}`;

/** A cell's text. Ages are computed in the browser, because the server sends a row only when its object changes. */
export function cellText(
  { cells, metadata }: Row,
  columns: readonly Column[],
  columnIndex: number,
  nowMs: number,
): string {
  if (columnIndex === -1) return metadata.namespace ?? "";
  if (columns[columnIndex]?.name !== "Age") return String(cells[columnIndex] ?? "");
  // `nowMs` is updated only every few seconds, so an object can be newer than `nowMs`. `Math.max` prevents a negative
  // age.
  return ageOf(metadata.creationTimestamp, Math.max(nowMs, Date.parse(metadata.creationTimestamp ?? "") || 0));
}

/** The collator is slow to construct, so it is created on first use rather than when the console loads. */
let cachedCollator: Intl.Collator | undefined;
const collator = () => (cachedCollator ??= new Intl.Collator("en", { numeric: true }));

/** The rows that contain every term of `filter`, and none of the terms that start with "!". */
export function filterAndSortRows(
  rows: readonly Row[],
  columns: readonly Column[],
  filter: string,
  order: SortOrder,
): Row[] {
  const terms = filter.toLowerCase().match(/!?[^\s!]\S*/g) ?? [];
  const matches = ({ cells, metadata }: Row) => {
    const text = `${metadata.namespace ?? ""} ${cells.join(" ")}`.toLowerCase();
    return terms.every((term) => (term.startsWith("!") ? !text.includes(term.slice(1)) : text.includes(term)));
  };
  const isAge = columns[order.column]?.name === "Age";
  // The Age column sorts by creation time, so its direction is reversed: a later time is a lower age.
  const sign = order.isDescending === isAge ? 1 : -1;
  const textOf = (row: Row) =>
    isAge ? (row.metadata.creationTimestamp ?? "") : cellText(row, columns, order.column, 0);
  return (terms.length === 0 ? [...rows] : rows.filter(matches)).sort(
    (a, b) => sign * collator().compare(textOf(a), textOf(b)) || collator().compare(a.metadata.name, b.metadata.name),
  );
}
