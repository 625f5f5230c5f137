import { expect, test } from "bun:test";
import { type DatabaseFacts, databaseChoices } from "./database_api.ts";

test.each([
  ["its database has tables", ["shop", "other"], true, false],
  ["its database is missing", ["postgres"], false, true],
  ["its database is empty, and there is another", ["shop", "other"], false, true],
  ["the others are not the app's", ["shop", "postgres", "wherry_import_1", "shop_before_2027"], false, false],
])("whether the console offers a choice of database if %s", (_, databases, hasTables, isOffered) => {
  const facts = { database: "shop", databases, hasTables } as DatabaseFacts;
  expect(databaseChoices(facts)).toEqual(isOffered ? databases : undefined);
});
