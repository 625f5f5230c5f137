import { expect, test } from "bun:test";
import { filterAndSortRows } from "./table.ts";

const columns = ["Name", "Status", "Age"].map((name) => ({ name, priority: 0 }));
const row = (name: string, status: string, day: number) => ({
  cells: [name, status, ""],
  metadata: { name, namespace: "shop", creationTimestamp: `2026-01-0${day}T00:00:00Z` },
});
const rows = [row("web-10", "Running", 1), row("web-9", "Error", 3), row("db", "Running", 2)];
const matchingNames = (filter: string, column = 0, isDescending = false) =>
  filterAndSortRows(rows, columns, filter, { column, isDescending })
    .map(({ metadata }) => metadata.name)
    .join();

test('a row must match every filter term, and must not match a term that starts with "!"', () => {
  expect([matchingNames("shop WEB"), matchingNames("web !running"), matchingNames("!")]).toEqual([
    "web-9,web-10",
    "web-9",
    "db,web-9,web-10",
  ]);
});

test("the Age column is sorted by creation time, newest first", () => {
  expect([matchingNames("", 2), matchingNames("", 2, true), matchingNames("", 0, true)]).toEqual([
    "web-9,db,web-10",
    "web-10,db,web-9",
    "web-10,web-9,db",
  ]);
});
