import { expect, test } from "bun:test";
import { ResolvedBases } from "./resolved_bases.ts";

const reference = (digit: string) => `docker.io/library/node:22@sha256:${digit.repeat(64)}`;

function digestOf(output: string, dockerfile = "FROM node:22") {
  const bases = new ResolvedBases();
  for (const piece of output.match(/.{1,7}/gs) ?? []) bases.readOutput(Buffer.from(piece));
  return bases.digest(dockerfile);
}

test("the digest changes with a base image, but not with the order of steps or their output", () => {
  const first = digestOf(`#4 [1/2] FROM ${reference("a")}\n`);
  expect(digestOf(`#7 resolve ${reference("a")} done\n#8 0.250 ${reference("b")}\n`)).toBe(first);
  expect(digestOf(`#4 [1/2] FROM ${reference("b")}\n`)).not.toBe(first);
});

test.each([
  ["ADD https://example.com/a /", false],
  ["add --chown=1 \\\n  git@example.com:a.git /a", false],
  ["ADD $URL /", false],
  ["ADD a.tar /\nRUN wget https://example.com", true],
])("the bases of %j are known: %p", (dockerfile, isKnown) => {
  expect(digestOf("", dockerfile) !== undefined).toBe(isKnown);
});
