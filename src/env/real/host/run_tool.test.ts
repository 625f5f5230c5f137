import { expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { run, runOrThrow } from "./run_tool.ts";

test("a tool that hangs is killed, and the result reports the timeout", async () => {
  expect(await run("sleep", ["3600"], "", 50)).toMatchObject({
    code: -1,
    stderr: "killed by SIGKILL (the timeout is 0.05 s)",
  });
});

test("a tool can read its input by opening /dev/stdin", async () => {
  expect(await runOrThrow("sh", ["-c", "cat /dev/stdin"], "in")).toBe("in");
  expect(await runOrThrow("cat", [])).toBe("");
});

test.skipIf(!existsSync("/sbin/ldconfig"))(
  "a tool in sbin is found even if PATH omits sbin (needs /sbin/ldconfig)",
  async () => {
    const before = process.env.PATH;
    process.env.PATH = "/nowhere";
    try {
      expect(await runOrThrow("ldconfig", ["--version"])).toContain("ldconfig");
    } finally {
      process.env.PATH = before;
    }
  },
);

test("the error for a failed tool quotes the tool's input only if the input is short", async () => {
  await expect(runOrThrow("false", [], "add rule")).rejects.toThrow("with input:\nadd rule\n failed with exit code 1");
  await expect(runOrThrow("false", [], "add rule\n".repeat(1000))).rejects.toThrow(
    'Command "false" failed with exit code 1',
  );
});
