import { expect, test } from "bun:test";
import { Readable } from "node:stream";
import { databaseCommand, shellScripts } from "../../wherry_api/deploy/database_clients.ts";
import { execWith, markEnd, textOf, untilEndMark } from "./container.ts";
import { startProcess } from "./databases.test_support.ts";

const exec = execWith(async (command) => startProcess(command), new AbortController().signal);

test("a script's output is complete only if its end mark arrives, wherever the chunks end", async () => {
  const rows = `${"x".repeat(300_000)}\0`;
  const whole = Buffer.concat([Buffer.from(rows), ...(await Array.fromAsync(exec(["sh", "-c", markEnd])))]);
  const read = (...ends: number[]) =>
    textOf(untilEndMark(Readable.from(ends.map((end, at) => whole.subarray(ends[at - 1] ?? 0, end)))));
  for (let end = rows.length - 2; end < rows.length + 22; end++) {
    expect(await read(end, whole.length)).toBe(rows);
    await expect(read(end)).rejects.toThrow("the end of its output was lost");
  }
});

test.each([
  ["", "from REDIS_PASSWORD"],
  ["$(ARGUMENT)", "from a Secret"],
  ["it's $1", "it's $1"],
])("Redis' shell takes %j in the server's command for the password %j", async (word, password) => {
  const script = shellScripts.redis.replace("redis-cli", "printenv");
  const variables = ["env", "REDIS_PASSWORD=from REDIS_PASSWORD", "ARGUMENT=from a Secret"];
  const command = databaseCommand("redis", undefined, script, word, "REDISCLI_AUTH");
  expect(await textOf(exec([...variables, ...command]))).toBe(`${password}\n`);
});
