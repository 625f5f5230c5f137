import { expect, test } from "bun:test";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realDiffTool } from "./diff_tool.ts";

test("compare runs the tool on two temporary directories and returns its exit code", async () => {
  const originalTmpDir = process.env.TMPDIR;
  const directory = mkdtempSync(join(tmpdir(), "wherry-comparer-"));
  process.env.TMPDIR = directory;
  try {
    const live = new Map([["a", "old\n"]]);
    const merged = new Map([
      ["a", "new\n"],
      ["b", "fresh\n"],
    ]);
    const out = join(directory, "out");
    const toolCommand = `sh -c 'cat "$0"/* "$1"/* > ${out}; exit 1'`;
    expect(await realDiffTool.compare(toolCommand, live, merged)).toBe(1);
    expect(readFileSync(out, "utf8")).toBe("old\nnew\nfresh\n");
    expect(await realDiffTool.compare("diff -rq >/dev/null", live, live)).toBe(0);
    expect(readdirSync(directory)).toEqual(["out"]);
  } finally {
    if (originalTmpDir === undefined) delete process.env.TMPDIR;
    else process.env.TMPDIR = originalTmpDir;
    rmSync(directory, { recursive: true });
  }
});
