import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { llmsPath, llmsText } from "./llms_docs.ts";

test("llms.txt is up to date: run bun scripts/llms_docs.ts", () => {
  expect(readFileSync(llmsPath, "utf8")).toBe(llmsText());
});
