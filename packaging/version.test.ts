import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { version } from "../src/server/version.ts";

test.each(["package.json", "package-lock.json"])("%s has the executable's version", (file) => {
  expect(JSON.parse(readFileSync(join(import.meta.dirname, "..", file), "utf8")).version).toBe(version);
});
