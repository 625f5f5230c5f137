import { expect, test } from "bun:test";
import { z } from "zod";
import { tryParseJson, tryParseJsonAs } from "./try_parse.ts";

test("missing or damaged JSON is undefined, even if the schema has a default", () => {
  for (const text of [undefined, "", "{"]) {
    expect(tryParseJson(text)).toBeUndefined();
    expect(tryParseJsonAs(z.number().default(1), text)).toBeUndefined();
  }
  expect(tryParseJson("null")).toBeNull();
});

test("only a value that matches the schema is returned", () => {
  expect(["2", '"2"'].map((text) => tryParseJsonAs(z.number(), text))).toEqual([2, undefined]);
});
