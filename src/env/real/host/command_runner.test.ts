import { expect, test } from "bun:test";
import type { RunningCommand } from "../../command_runner.ts";
import { realCommandRunner } from "./command_runner.ts";

async function outputOf({ output }: RunningCommand): Promise<string> {
  return Buffer.concat(await Array.fromAsync(output)).toString();
}

async function* sampleInput() {
  yield new TextEncoder().encode("oars");
}

test("a command reads its input and returns its output, standard error and exit code", async () => {
  const running = realCommandRunner.start("sh", ["-c", "cat; echo lost >&2; exit 3"], sampleInput());
  expect(await outputOf(running)).toBe("oars");
  expect(await running.ended).toEqual({ code: 3, errors: "lost" });
});

test.each([
  ["with", sampleInput],
  ["without", () => undefined],
])("reports that a command is not installed when it is started %s input", async (_, input) => {
  const running = realCommandRunner.start("no-such-oarlock", [], input());
  const message = "Cannot run no-such-oarlock: is it installed here?";
  await expect(outputOf(running)).rejects.toThrow(message);
  await expect(running.ended).rejects.toThrow(message);
});
