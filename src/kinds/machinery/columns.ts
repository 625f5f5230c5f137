import { ageOf } from "../../lib/duration.ts";
import type { Column, KubeObject } from "../kind.ts";

export const nameColumn: Column<KubeObject> = {
  name: "Name",
  type: "string",
  format: "name",
  description: "The object's name, unique among its kind in its namespace.",
  cell: (object) => object.metadata.name,
};

export const ageColumn: Column<KubeObject> = {
  name: "Age",
  type: "string",
  description: "How long ago the API server created the object.",
  cell: (object, nowMs) => ageOf(object.metadata.creationTimestamp, nowMs),
};

/** The "Created At" column, for kinds that have no specific columns. */
export const creationColumn: Column<KubeObject> = {
  name: "Created At",
  type: "date",
  description: "When the API server created the object.",
  cell: (object) => object.metadata.creationTimestamp,
};

/** A column that only `-o wide` shows. */
export function wide<T>(column: Column<T>): Column<T> {
  return { ...column, priority: 1 };
}

/**
 * Joins the first three items and appends the number omitted, such as "a,b,c + 2 more...". Returns `emptyText` for an
 * empty list.
 */
export function truncatedList(items: readonly string[], emptyText: string): string {
  if (items.length === 0) return emptyText;
  const shown = items.slice(0, 3).join(",");
  return items.length > 3 ? `${shown} + ${items.length - 3} more...` : shown;
}
