import { expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { join } from "node:path";

test("the size is undefined if the terminal reports 0 by 0, as a serial line does", () => {
  const reportedSize = (columns: number, rows: number) => {
    const PRINT_SIZE_SCRIPT = `import { realTerminal } from ${JSON.stringify(join(import.meta.dirname, "terminal.ts"))};
      console.log(JSON.stringify(realTerminal().size() ?? null));`;
    const line = `stty cols ${columns} rows ${rows}; "$BUN" -e "$PRINT_SIZE_SCRIPT"`;
    const env = { ...process.env, PRINT_SIZE_SCRIPT, BUN: process.execPath };
    return JSON.parse(spawnSync("script", ["-qec", line, "/dev/null"], { env, encoding: "utf8" }).stdout);
  };
  expect(reportedSize(90, 30)).toEqual({ columns: 90, rows: 30 });
  expect(reportedSize(0, 0)).toBeNull();
});
