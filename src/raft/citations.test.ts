import { expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

/** A function needs no citation of the Raft thesis if it has at most this many lines after its first line. */
const maxTrivialLines = 2;
/** Matches the first line of a function, method or accessor as Biome formats it. */
const functionHeadPattern = /^(?:export )?(?:async )?function (\w+)|^ {2}(?:async )?(?:get )?(#?\w+)\((?:.*\{)?$/;

/** Returns the functions that cite no section of the Raft thesis in their comment or body. */
function uncitedFunctions(source: string): string[] {
  const lines = source.split("\n");
  return lines.flatMap((line, start) => {
    const name = functionHeadPattern.exec(line)?.slice(1).find(Boolean);
    if (name === undefined) return [];
    const indent = /^ */.exec(line)?.[0] ?? "";
    const end = lines.indexOf(`${indent}}`, start);
    let first = start;
    while (/^ *(\/?\*|\/\/)/.test(lines[first - 1] ?? "")) first--;
    const isTrivial = end - start <= maxTrivialLines;
    return isTrivial || lines.slice(first, end).some((text) => text.includes("§")) ? [] : [name];
  });
}

test("every non-trivial Raft function cites a section of the thesis", () => {
  const files = readdirSync(import.meta.dirname).filter((name) => /^\w+\.ts$/.test(name));
  expect(files).toContain("raft.ts");
  const missing = files.flatMap((name) =>
    uncitedFunctions(readFileSync(join(import.meta.dirname, name), "utf8")).map(
      (functionName) => `${name}: ${functionName}`,
    ),
  );
  expect(missing).toEqual([]);
  const uncited = "/** Votes. */\nfunction vote() {\n  a();\n  b();\n}\n  count(\n    a: number,\n  ) {\n  }";
  expect(uncitedFunctions(uncited)).toEqual(["vote", "count"]);
});
