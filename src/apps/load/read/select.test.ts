import { expect, test } from "bun:test";
import { selectInput } from "./select.ts";

const compose = "services: {web: {image: nginx}}";

function select(texts: Record<string, string>) {
  const files = new Map(Object.entries(texts).map(([path, text]) => [path, { bytes: Buffer.from(text) }]));
  return selectInput({ files, host: "shop.example.com" });
}

const besides: Record<string, string>[] = [
  { "docs/_config.yml": "title: Shop\ninclude: contributing.md\n" },
  { "examples/compose.yaml": compose },
  { "test/services.yml": compose },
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

test("a Compose file in a subdirectory is deployed if it is named, is alone, or is the app's already", () => {
  const file = { bytes: Buffer.from(compose) };
  const alone = new Map([["deploy/compose.yaml", file]]);
  const files = new Map([...alone, ["index.php", file]]);
  const inputs = [
    { files: alone },
    { files, paths: ["deploy/compose.yaml"] },
    { files, type: "compose" as const, isDockerfileApp: false },
  ];
  for (const input of inputs) expect(selectInput(input).paths).toEqual(["deploy/compose.yaml"]);
  expect(selectInput({ files })).toMatchObject({ isDockerfileApp: true, notes: [{ code: "SkippedFile" }] });
});
