import { expect, test } from "bun:test";
import { fieldChanges } from "./field_diff.ts";

test("matches list items by name, and ignores server-managed fields", () => {
  const a = { name: "A", value: "1" };
  const b = { name: "B", value: "2" };
  const before = { metadata: { resourceVersion: "1" }, spec: { env: [b], paused: true }, status: { ready: 1 } };
  expect(fieldChanges(before, { metadata: { resourceVersion: "2" }, spec: { env: [a, b] } })).toEqual([
    { path: "spec.env[A].name", after: "A" },
    { path: "spec.env[A].value", after: "1" },
    { path: "spec.paused", before: "true" },
  ]);
});

test("shortens a multi-line value to the lines that differ", () => {
  const file = (line: string) => ({ data: { conf: ["1", "2", "3", line, "5", "6"].join("\n") } });
  expect(fieldChanges(file("old"), file("new"))).toEqual([
    { path: "data.conf", before: "…\n3\nold\n5\n…", after: "…\n3\nnew\n5\n…" },
  ]);
});
