import { expect, test } from "bun:test";
import type { RunningCommand } from "../../command_runner.ts";
import { realCommandRunner } from "./command_runner.ts";

async function outputOf({ output }: RunningCommand): Promise<string> {
  return Buffer.concat(await Array.fromAsync(output)).toString();
}

async function* sampleInput() {
  yield new TextEncoder().encode("oars");
}

test("the runner passes input to a command, and returns its output, standard error and exit code", async () => {
  const running = realCommandRunner.start("sh", ["-c", "cat; echo lost >&2; exit 3"], sampleInput());
  expect(await outputOf(running)).toBe("oars");
  expect(await running.exited).toEqual({ code: 3, stderr: "lost" });
});

test.each([
  ["with", sampleInput],
  ["without", () => undefined],
])("starting a missing command %s input reports that the command is not installed", async (_, input) => {
  const running = realCommandRunner.start("no-such-oarlock", [], input());
  const message = "Cannot run no-such-oarlock: is it installed here?";
  await expect(outputOf(running)).rejects.toThrow(message);
  await expect(running.exited).rejects.toThrow(message);
});
