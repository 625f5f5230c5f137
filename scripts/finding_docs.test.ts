import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { findingCatalog } from "../src/health/diagnosis/findings/finding_catalog.ts";
import { findingsPage, findingsPath } from "./finding_docs.ts";
import { readRepository } from "./markdown_links.ts";

test("docs/reference/findings.md is up to date: run bun scripts/finding_docs.ts", () => {
  expect(readFileSync(findingsPath, "utf8")).toBe(findingsPage());
});

// The type of a finding's ID ensures the reverse.
test("every ID in the catalog is listed once, and is used by the source", () => {
  const { files, read } = readRepository(join(import.meta.dirname, "../src"));
  const source = files
    .filter((file) => /(?<!\.test)\.ts$/.test(file))
    .map(read)
    .join("\n");
  const ids = Object.values(findingCatalog).flatMap((entries) => Object.keys(entries));
  expect(ids).toEqual([...new Set(ids)]);
  expect(ids.filter((id) => !source.includes(`"${id}"`))).toEqual([]);
});
