import { expect, test } from "bun:test";
import { databaseCommand, shellScripts } from "../../wherry_api/deploy/database_clients.ts";
import { execWith, markEnd, textOf, untilEndMark } from "./container.ts";
import { startProcess } from "./databases.test_support.ts";

const exec = execWith(async (command) => startProcess(command), new AbortController().signal);

test("a script's output is complete only if its end mark arrives, wherever the chunks end", async () => {
  const whole = Buffer.concat(await Array.fromAsync(exec(["sh", "-c", `printf 'rows\\0' && ${markEnd}`])));
  async function* chunks(length: number, size: number) {
    for (let at = 0; at < length; at += size) yield whole.subarray(at, Math.min(length, at + size));
  }
  for (const size of [1, 7, 100]) {
    expect(await textOf(untilEndMark(chunks(100, size)))).toBe("rows\0");
    for (const length of [0, 3, 5, 20])
      await expect(textOf(untilEndMark(chunks(length, size)))).rejects.toThrow("the end of its output was lost");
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
