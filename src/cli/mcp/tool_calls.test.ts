import { afterEach, expect, mock, spyOn, test } from "bun:test";
import { realClock } from "../../env/real/clock.ts";
import type { Cli, CliEnv } from "../cli.ts";
import { KnownValues } from "./known_values.ts";
import { ToolCalls } from "./tool_calls.ts";
import { tools } from "./tools.ts";

afterEach(() => mock.restore());

/** A deploy runs until `finish` is called, and every other command ends at once. */
function session(deployMs = 0) {
  spyOn(KnownValues.prototype, "read").mockResolvedValue();
  spyOn(ToolCalls.prototype, "warnIfAdmin").mockResolvedValue();
  const deploy = Promise.withResolvers<void>();
  let nowMs = 0;
  const runCommandLine = async ([command]: readonly string[], { terminal }: CliEnv) => {
    if (command === "deploy") {
      await deploy.promise;
      nowMs += deployMs;
    }
    await terminal.write(command === "deploy" ? '{"type":"result","outcome":"deployed"}\n' : "the apps\n");
    return 0;
  };
  const clock = { ...realClock, monotonicMs: () => nowMs };
  const calls = new ToolCalls({ env: { clock }, runCommandLine } as unknown as Cli, { all: [], forPerson: [] });
  const call = async (name: string, input: object = {}) => {
    const tool = tools[name];
    return tool && (await calls.call(tool, tool.callOf(input), new AbortController().signal, () => {})).text;
  };
  const deploying = call("deploy", { app: "shop", directory: "/shop" });
  const finish = () => {
    deploy.resolve();
    return deploying;
  };
  return { call, finish };
}

const ended = "note: wherry deploy of shop has ended: its outcome is deployed\n\nthe apps";

test("results name a change that is still running, and then its outcome once", async () => {
  const { call, finish } = session();
  expect(await call("apps")).toStartWith("note: wherry deploy of shop is still running");
  expect(await finish()).not.toContain("note:");
  expect([await call("apps"), await call("apps")]).toEqual([ended, "the apps"]);
});

test.each([
  [299_000, "the apps"],
  [300_000, ended],
])("the outcome of a change that took %d ms is repeated only if the client may have given up", async (ms, next) => {
  const { call, finish } = session(ms);
  await finish();
  expect(await call("apps")).toBe(next);
});
