import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realEditor } from "./editor.ts";

const originalTmpdir = process.env.TMPDIR;
let directory = "";
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "wherry-editor-"));
  process.env.TMPDIR = directory;
});
afterEach(() => {
  if (originalTmpdir === undefined) delete process.env.TMPDIR;
  else process.env.TMPDIR = originalTmpdir;
  rmSync(directory, { recursive: true });
});

test("the edited text is returned, and only the owner can read the file", async () => {
  const { text, path, remove } = await realEditor.edit("sed -i s/blue/green/", "colour: blue\n");
  expect([text, statSync(path).mode & 0o077, path.startsWith(directory)]).toEqual(["colour: green\n", 0, true]);
  await remove();
  expect(readdirSync(directory)).toEqual([]);
});

test("no temporary file is left if the editor fails or deletes the file", async () => {
  await expect(realEditor.edit("false", "a")).rejects.toThrow('there was a problem with the editor "false"');
  await expect(realEditor.edit("rm", "a")).rejects.toThrow("no such file");
  expect(readdirSync(directory)).toEqual([]);
});
