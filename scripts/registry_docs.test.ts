import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { referencePage, referencePath, securityModelPath, withSecurityTables } from "./registry_docs.ts";

test("the reference page is up to date: run bun scripts/registry_docs.ts", () => {
  expect(readFileSync(referencePath, "utf8")).toBe(referencePage());
});

test("the security model's tables are up to date: run bun scripts/registry_docs.ts", () => {
  const page = readFileSync(securityModelPath, "utf8");
  expect(page).toBe(withSecurityTables(page));
});
