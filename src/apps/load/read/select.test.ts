import { expect, test } from "bun:test";
import { selectInput } from "./select.ts";

const compose = "services: {web: {image: nginx}}";

function select(texts: Record<string, string>) {
  const files = new Map(Object.entries(texts).map(([path, text]) => [path, { bytes: Buffer.from(text) }]));
  return selectInput({ files, host: "shop.example.com" });
}

const besides: Record<string, string>[] = [
  { "docs/_config.yml": "title: Shop\ninclude: contributing.md\n" },
  { "examples/a/compose.yaml": compose, "examples/b/compose.yaml": compose },
];

for (const code of [{ "index.php": "<?php" }, { Dockerfile: "FROM nginx" }])
  test.each(besides)(`${Object.keys(code)} is deployed without a question beside %j`, (others) => {
    const { isDockerfileApp, ambiguity } = select({ ...code, ...others });
    expect({ isDockerfileApp, ambiguity }).toEqual({ isDockerfileApp: true, ambiguity: undefined });
  });

test("several Compose files need a choice if one is at the top, or if there is nothing else to deploy", () => {
  const several = "there are several Compose files";
  expect(() => select({ "index.php": "<?php", "a.yaml": compose, "b/c.yaml": compose })).toThrow(several);
  expect(() => select({ "a/compose.yaml": compose, "b/compose.yaml": compose })).toThrow(several);
});
