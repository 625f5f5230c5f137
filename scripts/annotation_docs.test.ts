import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { annotationPage, pagePath } from "./annotation_docs.ts";

test("docs/kubernetes/reference/ingress-annotations.md is up to date: run bun scripts/annotation_docs.ts", () => {
  expect(readFileSync(pagePath, "utf8")).toBe(annotationPage());
});
