import { expect, test } from "bun:test";
import type { Catalog } from "../../../wherry_api/deploy/database_catalog.ts";
import { breakingChanges } from "./changes.ts";

/** Each column is "DATABASE.TABLE.NAME TYPE", with a final "!" if it is required. */
function catalog(columns: readonly string[], account = "root"): Catalog {
  const parse = (text: string) => {
    const [, database = "", table = "", name = "", type = "", mark] =
      /^(\w+)\.(\w+)\.(\w+) (.*?)(!)?$/.exec(text) ?? [];
    return { database, table, name, type, isRequired: mark !== undefined };
  };
  return { account, columns: columns.map(parse) };
}

const id = "shop.orders.id integer!";
const item = "shop.orders.item text";

test.each([
  [[], "the table orders in db was dropped or renamed"],
  [["shop.sales.id integer!", "shop.sales.item text"], "the table orders in db was dropped or renamed"],
  [[id, "shop.orders.sku text"], "the column orders.item in db was dropped or renamed"],
  [[id, "shop.orders.item integer"], "the column orders.item in db has changed from text to integer"],
  [[id, `${item}!`], "the column orders.item in db is now required and has no default"],
  [[id, item, "shop.orders.tax integer!"], "the column orders.tax in db is now required and has no default"],
])("%j breaks the old version", (after, change) => {
  expect(breakingChanges("db", catalog([id, item]), catalog(after))).toEqual([change]);
});

test.each([
  [[id, item]],
  [[id, item, "shop.orders.note text"]],
  [[id, item, "shop.taxes.rate integer!", "other.orders.rate integer!"]],
  [["shop.orders.id integer", item]],
])("%j does not break the old version", (after) => {
  expect(breakingChanges("db", catalog([id, item]), catalog(after))).toEqual([]);
});

test.each([
  ["character varying(50)", "character varying(100)", false],
  ["character varying(50)", "character varying", false],
  ["character varying", "character varying(50)", true],
  ["varchar(100)", "varchar(50)", true],
  ["numeric(8,2)", "numeric(10,2)", false],
  ["numeric(8,2)", "numeric(10,0)", true],
  ["enum('a','b')", "enum('a','b','c')", false],
  ["enum('a','b')", "enum('a')", true],
  ["int(11)", "int", false],
  ["int(11)", "int(10) unsigned", true],
  ["character varying(50)", "character varying(50)[]", true],
  ["text", "longtext", false],
  ["longtext", "text", true],
  ["varchar(100)", "text", false],
  ["character varying(50)", "text", false],
  ["text", "character varying(50)", true],
  ["smallint(6)", "int(11)", false],
  ["integer", "bigint", true],
  ["vector(3)", "vector(4)", true],
])("a change from %s to %s is breaking: %p", (before, after, isBreaking) => {
  const changes = breakingChanges("db", catalog([`shop.t.c ${before}`]), catalog([`shop.t.c ${after}`]));
  expect(changes).toHaveLength(isBreaking ? 1 : 0);
});

test("a database that only another account could see is not taken to be dropped", () => {
  const before = catalog([id, "blog.posts.id integer"]);
  expect(breakingChanges("db", before, catalog([id], "app"))).toEqual([]);
  expect(breakingChanges("db", before, catalog([id]))).toEqual(["the table blog.posts in db was dropped or renamed"]);
});
