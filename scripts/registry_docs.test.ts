import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import {
  referencePage,
  referencePath,
  routesPage,
  routesPath,
  securityModelPath,
  withSecurityTables,
} from "./registry_docs.ts";

test("the reference pages are up to date: run bun scripts/registry_docs.ts", () => {
  expect(readFileSync(referencePath, "utf8")).toBe(referencePage());
  expect(readFileSync(routesPath, "utf8")).toBe(routesPage());
});

test("the security model's tables are up to date: run bun scripts/registry_docs.ts", () => {
  const page = readFileSync(securityModelPath, "utf8");
  expect(page).toBe(withSecurityTables(page));
});
