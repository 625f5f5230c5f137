import { expect, test } from "bun:test";
import type { RunningCommand } from "../../command_runner.ts";
import { realCommandRunner } from "./command_runner.ts";

async function outputOf({ output }: RunningCommand): Promise<string> {
  return Buffer.concat(await Array.fromAsync(output)).toString();
}

async function* oars() {
  yield new TextEncoder().encode("oars");
}

test("a program gets its input, and gives its output, its errors and its code", async () => {
  const running = realCommandRunner.start("sh", ["-c", "cat; echo lost >&2; exit 3"], oars());
  expect(await outputOf(running)).toBe("oars");
  expect(await running.ended).toEqual({ code: 3, errors: "lost" });
});

test.each([
  ["with", oars],
  ["without", () => undefined],
])("one that is not installed is named to who reads its output and who waits for it, %s input", async (_, input) => {
  const running = realCommandRunner.start("no-such-oarlock", [], input());
  const words = "Cannot run no-such-oarlock: is it installed here?";
  await expect(outputOf(running)).rejects.toThrow(words);
  await expect(running.ended).rejects.toThrow(words);
});
