import { afterAll, expect, test } from "bun:test";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { removeStalePidFile } from "./docker.ts";

const directory = mkdtempSync(join(tmpdir(), "wherry-pid-"));
afterAll(() => rmSync(directory, { recursive: true }));
const ownName = readFileSync("/proc/self/comm", "utf8").trim();

test.each([
  ["is kept while the program runs", `${process.pid}\n`, ownName, true],
  ["is removed if another program has its number", `${process.pid}`, "dockerd", false],
  ["is removed if no process has its number", "99999999", "dockerd", false],
  ["is removed if it is empty", "", "dockerd", false],
])("a PID file %s", (_, content, program, isKept) => {
  const path = join(directory, "daemon.pid");
  writeFileSync(path, content);
  removeStalePidFile(path, program);
  expect(existsSync(path)).toBe(isKept);
});
