import { expect, test } from "bun:test";
import { wherry } from "./cluster.test_support.ts";
import {
  unsupportedKubectlCommands,
  unsupportedKubectlFlags,
  unsupportedKubectlGlobalFlags,
} from "./kubectl_exceptions.ts";

async function expectRejection(argv: readonly string[], message: RegExp): Promise<void> {
  const { code, err, requests } = await wherry(argv);
  expect({ argv, code, err, requests }).toEqual({ argv, code: 2, err: expect.stringMatching(message), requests: [] });
}

test("suggests kubectl for every unsupported kubectl command", async () => {
  for (const command of unsupportedKubectlCommands)
    await expectRejection(command.split(" "), /has no ".+" command; use kubectl/);
});

test("suggests kubectl for every unsupported kubectl flag", async () => {
  for (const [command, flags] of Object.entries(unsupportedKubectlFlags))
    for (const flag of flags.split(/[ ,]/).filter(Boolean))
      await expectRejection([...command.split(" "), flag, "x"], /has no -\S+ flag; use kubectl/);
});

test("suggests kubectl for an unsupported global flag, before or after the command", async () => {
  for (const flag of unsupportedKubectlGlobalFlags.split(/[ ,]/))
    for (const argv of [
      ["get", "pods", `${flag}=6`],
      [`${flag}=6`, "get", "pods"],
      [flag, "6", "get", "pods"],
    ])
      await expectRejection(argv, new RegExp(`has no ${flag} flag; use kubectl`));
});

test("does not suggest kubectl for other unknown flags, or for Wherry-only commands", async () => {
  await expectRejection(["get", "pods", "--boat"], /unknown option '--boat'/);
  await expectRejection(["status", "--cache-dir=x"], /unknown option/);
});
