import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";

const commandsOf = (markdown: string) =>
  [...markdown.matchAll(/^```sh\n(.*?)\n```$/gms)].flatMap(([, block = ""]) => block.split("\n"));
const read = (path: string) => readFileSync(join(import.meta.dirname, "..", path), "utf8");

test("the README's first screen has the commands that run and test Wherry", () => {
  const firstScreen = read("README.md").split("\n").slice(0, 24).join("\n");
  expect(commandsOf(firstScreen).map((line) => line.split(" ")[1])).toEqual(["./scripts/demo.sh", "./scripts/test.sh"]);
});

test("the README installs with commands of the manual", () => {
  const commands = commandsOf(
    read("README.md")
      .split(/^## /m)
      .find((section) => section.startsWith("Install it")) ?? "",
  );
  expect(commands).not.toEqual([]);
  const pages = ["docs/tutorials/first-site.md", "docs/guides/remote-access.md"];
  expect(pages.map(read).flatMap(commandsOf)).toEqual(expect.arrayContaining(commands));
});
