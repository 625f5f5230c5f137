import { expect, test } from "bun:test";
import type { Terminal } from "../../env/terminal.ts";
import { acceptsHazards } from "./hazard_prompt.ts";

function commandWith(keys: string[], { isTerminal = true, asksAboutHazards = true } = {}) {
  const output: string[] = [];
  const write = async (text: string | Uint8Array) => void output.push(String(text));
  const terminal: Terminal = {
    write,
    writeError: write,
    inputIsTerminal: isTerminal,
    outputIsTerminal: true,
    size: () => undefined,
    onResize: () => () => {},
    setRaw: () => {},
    async *input() {
      yield Buffer.from(keys.shift() ?? "");
    },
  };
  const cli = { env: { terminal }, flags: { asksAboutHazards } };
  return {
    accepts: (...ids: string[]) =>
      acceptsHazards(
        cli,
        ids.map((id) => ({ id, text: id })),
      ),
    countQuestions: () => output.filter((text) => text.includes("[y/N]")).length,
  };
}

test.each([
  ["y\r", true],
  ["YES\n", true],
  ["n\x7fy\r", true],
  ["\r", false],
  ["yikes\r", false],
  ["y\x03", false],
  ["y", false],
])("the keys %j accept the hazards: %p", async (keys, expected) => {
  expect(await commandWith([keys]).accepts("a", "b")).toBe(expected);
});

test("a command asks once about its hazards, and again only about a new one", async () => {
  const { accepts, countQuestions } = commandWith(["y\r", "n\r"]);
  expect([await accepts("a", "b"), await accepts("b", "a"), countQuestions()]).toEqual([true, true, 1]);
  expect([await accepts("a", "c"), await accepts("c"), countQuestions()]).toEqual([false, false, 2]);
});

test.each([{ isTerminal: false }, { asksAboutHazards: false }])("nothing is asked with %j", async (options) => {
  const { accepts, countQuestions } = commandWith(["y\r"], options);
  expect([await accepts("a"), countQuestions()]).toEqual([false, 0]);
});
