import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";

const commandsOf = (markdown: string) =>
  [...markdown.matchAll(/^```sh\n(.*?)\n```$/gms)].flatMap(([, block = ""]) => block.split("\n"));
const read = (path: string) => readFileSync(join(import.meta.dirname, "..", path), "utf8");

test("the README's first screen has the commands that run and test Wherry", () => {
  const firstScreen = read("README.md").split("\n").slice(0, 24).join("\n");
  const commands = commandsOf(firstScreen).map((line) => line.replace(/ +#.*/, ""));
  expect(commands).toEqual(["sudo ./scripts/demo.sh", "sudo ./scripts/test.sh", "./scripts/test.sh quick"]);
});

test("the README's figures are the table with which the benchmarks begin", () => {
  const [, table = ""] = read("bench/benchmarks.md").split("\n\n");
  expect(table).toStartWith("| Measurement |");
  expect(read("README.md")).toContain(`\n\n${table}\n\n`);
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
