import { expect, test } from "bun:test";
import { type DatabaseFacts, databaseChoices, describeUndumped } from "./database_api.ts";

test.each([
  ["its database is the only one", ["shop"], true, false],
  ["its database has tables, and there is another", ["shop", "other"], true, true],
  ["its database is missing", ["postgres"], false, true],
  ["its database is empty, and there is another", ["shop", "other"], false, true],
  ["the others are not the app's", ["shop", "postgres", "wherry_import_1", "shop_before_2027"], false, false],
])("whether the console offers a choice of database if %s", (_, databases, hasTables, isOffered) => {
  const facts = { database: "shop", databases, hasTables } as DatabaseFacts;
  expect(databaseChoices(facts)).toEqual(isOffered ? databases : undefined);
});

test("a dump names the databases that it leaves out, apart from those of PostgreSQL and of imports", () => {
  const describe = (...databases: string[]) => describeUndumped("db", { database: "shop", databases } as DatabaseFacts);
  expect(describe("shop", "postgres", "shop_before_2027")).toBeUndefined();
  expect(describe("shop", "postgres", "wiki")).toBe("this dump has only the database shop, and db also has wiki");
});
