import { expect, test } from "bun:test";
import { checkEarlierVersions } from "./earlier_versions.ts";
import { blank } from "./source.ts";

const violationsIn = (text: string, path = "src/a.ts") =>
  checkEarlierVersions({ path, text, ...blank(text), imports: [] }).length;

test.each([
  ["// An earlier release omits it.", 1],
  ["/**\n * A server of an older\n * Wherry release omits it.\n */", 1],
  ["// Docker needs this. It is the legacy path.", 1],
  ["// Versions before 0.5.0 stored no code.\n// An earlier release is then assumed.", 0],
  ["// Kubernetes' legacy annotation.", 0],
  ["// Restores the app's earlier release.", 0],
  ['const url = "https://example.com/legacy";', 0],
])("%p has %d violations", (text, count) => {
  expect(violationsIn(text)).toBe(count);
  expect(violationsIn(text, "src/a.test.ts")).toBe(0);
});
