import { expect, test } from "bun:test";
import { forConsole } from "./console_text.ts";

test.each([
  ["To move its data to the trash, add --replace", 'To move its data to the trash, select "Replace existing volumes"'],
  ["Add --in-place, or --new-name NAME to restore beside it", 'Select "In place", or "Beside it" to restore beside it'],
  ["or fork with --no-data", 'or fork with "Copy the data" cleared'],
  ["To keep a directory, add --volume PATH", "To keep a directory, add a volume at its path"],
  ["pass it with --env-file", "pass it under Variables"],
  ["Add one with --host, or deploy with --port 80", "Add one under Domains, or deploy with the port 80"],
  ["add --release-command 'migrate with --port 1'", "add the release command 'migrate with --port 1'"],
  ["To connect it, add -e DB_HOST-", "To connect it, remove the variable DB_HOST"],
  ["remove a saved one with --scale web-", "remove a saved one under Settings"],
  ["To stop the checks, use --no-probe", "To stop the checks, deploy with checks turned off"],
  ["The database of --with has no TLS", "The added database has no TLS"],
  ['Run "wherry stop shop", and add --partial', 'Run "wherry stop shop", and select "Allow missing data"'],
  ["cannot write: ENOTDIR: not a directory, mkdir '/a/b'", "cannot write: /a/b: not a directory"],
  ["Cannot create directory /a/b: ENOTDIR", "Cannot create directory /a/b: not a directory"],
  ["ENOSPC: no space left on device, write", "no space left on device"],
  ["connect ECONNREFUSED 192.0.2.1:9", "connection refused 192.0.2.1:9"],
])("%s is worded for the console", (text, expected) => {
  expect(forConsole(text)).toBe(expected);
  expect(forConsole(expected)).toBe(expected);
});

test.each([
  "To get it back, run: wherry undelete pvc data -n shop --replace",
  "the command uvicorn app --host 0.0.0.0 has failed",
  "web crashed\nLast log lines:\n  use --host to expose\n  ENOENT: no such file, open '/a'",
  "release | connect ECONNREFUSED, retry with --port 1",
  "start that node with --build-timeout",
  "set the variable EDITOR",
])("%j stays as it is", (text) => expect(forConsole(text)).toBe(text));
