// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are the variables of compose files

import { describe, expect, test } from "bun:test";
import { textsOf } from "../../../wherry_api/deploy/note.ts";
import { parseEnvFile } from "../syntax/env_file.ts";
import { interpolate } from "../syntax/interpolation.ts";
import { shellSplit } from "../syntax/shell_split.ts";
import { readProject } from "./project.ts";

/** Reads a project from files in /app. Files whose names start with "compose" are merged in order. */
async function readTestProject(
  files: Readonly<Record<string, string>>,
  environment: Readonly<Record<string, string>> = {},
  profiles: readonly string[] = [],
) {
  const sources = Object.entries(files).filter(([name]) => name.startsWith("compose"));
  return readProject(
    sources.map(([name, text]) => ({ path: `/app/${name}`, text })),
    { environment, profiles, files: { readText: async (path) => files[path.replace("/app/", "")] } },
  );
}
const errorOf = (files: Readonly<Record<string, string>>) =>
  readTestProject(files).then(
    () => "no error",
    (error: unknown) => String(error),
  );

describe("several files are merged by the specification's rules", () => {
  const mergedService = async (one: string, other: string) => {
    const text = (service: string) => `services:\n  foo:\n${service.replace(/^/gm, "    ")}`;
    return (await readTestProject({ "compose.yaml": text(one), "compose.override.yaml": text(other) })).services.foo;
  };
  test("maps are merged by key, and lists are concatenated", async () => {
    const service = await mergedService("labels: {a: '1', b: '2'}\ndns: [1.1.1.1]", "labels: [b=3]\ndns: 8.8.8.8");
    expect(service).toMatchObject({ labels: { a: "1", b: "3" }, dns: ["1.1.1.1", "8.8.8.8"] });
  });
  test("a later command replaces the earlier one, even if it is written as a string", async () => {
    expect(await mergedService("command: [echo, foo]", "command: echo 'b a r'")).toMatchObject({
      command: ["echo", "b a r"],
    });
  });
  test("volumes are merged by target, and ports by the full mapping", async () => {
    const service = await mergedService(
      "volumes: [foo:/work]\nports: ['80:80']",
      "volumes: [bar:/work]\nports: ['80:80', '81:80']",
    );
    expect(service?.volumes).toEqual([{ type: "volume", source: "bar", target: "/work" }]);
    expect(service?.ports).toEqual([
      { target: 80, published: 80 },
      { target: 80, published: 81 },
    ]);
  });
  test("!reset removes a value, and !override replaces it", async () => {
    const base = "ports: ['8080:80']\nenvironment: {FOO: BAR, KEPT: yes}";
    expect(await mergedService(base, "ports: !reset []\nenvironment:\n  FOO: !reset null")).toEqual({
      environment: { KEPT: "yes" },
    });
    expect(await mergedService(base, "ports: !override\n  - '8443:443'")).toMatchObject({
      ports: [{ target: 443, published: 8443 }],
    });
  });
});

test("variables come from the shell, then from .env; defaults may be nested", async () => {
  const files = {
    ".env": "TAG=1.2\nNAME='a b'\n",
    "compose.yaml":
      'services: {web: {image: "shop:${TAG}", command: ["${NAME}", "${A:-${B-none}}", "$$HOME", "${C:+x}"]}}',
  };
  const { services, notes } = await readTestProject(files, { TAG: "2" });
  expect(services.web).toEqual({ image: "shop:2", command: ["a b", "none", "$HOME", ""] });
  expect(notes).toEqual([]);
  expect(textsOf((await readTestProject({ "compose.yaml": "services: {web: {image: $GONE}}" })).notes)).toEqual([
    "the variable GONE is not set, so an empty string is used",
  ]);
  expect(await errorOf({ "compose.yaml": "services: {web: {image: '${TAG:?set a tag}'}}" })).toContain(
    "services.web.image: the variable TAG is not set: set a tag",
  );
  const variables = { values: {}, onUnset: () => undefined };
  expect(() => interpolate("${A", variables, "here")).toThrow("has an unclosed");
});

test("extends and include resolve paths relative to the referenced file", async () => {
  const files = {
    "compose.yaml":
      "include: [db/compose.yaml]\nservices: {web: {extends: {file: common/base.yaml, service: base}, image: web}}",
    "db/compose.yaml": "services: {db: {image: db, volumes: ['./data:/data']}}",
    "common/base.yaml": "services: {base: {image: base, env_file: base.env, labels: {a: b}}}",
  };
  const { services } = await readTestProject({ ...files });
  expect(services.db?.volumes).toEqual([{ type: "bind", source: "/app/db/data", target: "/data" }]);
  expect(services.web).toEqual({ image: "web", env_file: [{ path: "/app/common/base.env" }], labels: { a: "b" } });
});

test("a profile enables its services, and depending on a disabled service is an error", async () => {
  const text = "services: {web: {image: a}, debug: {image: b, profiles: [tools]}}";
  expect(Object.keys((await readTestProject({ "compose.yaml": text })).services)).toEqual(["web"]);
  expect(Object.keys((await readTestProject({ "compose.yaml": text }, {}, ["tools"])).services)).toEqual([
    "web",
    "debug",
  ]);
  const withDependency = "services: {web: {image: a, depends_on: [debug]}, debug: {image: b, profiles: [tools]}}";
  expect(await errorOf({ "compose.yaml": withDependency })).toContain("enabled only with --profile tools");
});

test("an env file supports quotes, comments, escaped newlines and literal dollar signs", () => {
  const text = "# of the shop\nexport A=1 # one\nB=\"x\\ny\"\nC='$A #'\nD=p$%^w\nE=${A}2\nF\nG=\n";
  expect(parseEnvFile(text, "f", { F: "outer" })).toEqual({
    A: "1",
    B: "x\ny",
    C: "$A #",
    D: "p$%^w",
    E: "12",
    F: "outer",
    G: "",
  });
  expect(() => parseEnvFile("A=1\n= b\n", "x.env", {})).toThrow('x.env: "= b" is not of the form NAME=VALUE');
});

test("a command string is split with shell quoting rules", () => {
  expect(shellSplit(`sh -c "echo \\"a b\\"" 'it''s' a\\ b ''`)).toEqual(["sh", "-c", 'echo "a b"', "its", "a b", ""]);
});

test("CRLF and CR line endings are accepted", async () => {
  for (const end of ["\r\n", "\r"]) {
    const files = {
      ".env": ["# of the shop", "", "TAG=1", 'TWO="a', 'b"', ""].join(end),
      "compose.yaml": ["# the shop", "services:", "  web:", "    image: shop:$TAG", "    command: [$TWO]"].join(end),
    };
    expect((await readTestProject(files)).services.web).toEqual({ image: "shop:1", command: ["a\nb"] });
  }
});

test("an included file has its own .env, but the including project's variables take precedence", async () => {
  const { services } = await readTestProject({
    "compose.yaml": "include: [a/one.yaml, {path: a/two.yaml, env_file: other.env}]",
    ".env": "TAG=outer",
    "a/.env": "TAG=inner\nNAME=beside",
    "other.env": "NAME=named",
    "a/one.yaml": "services: {one: {image: $NAME-$TAG}}",
    "a/two.yaml": "services: {two: {image: $NAME-$TAG}}",
  });
  expect(services).toEqual({ one: { image: "beside-outer" }, two: { image: "named-outer" } });
});

test.each([
  [String.raw`A="^\d+\.\d+$"`, String.raw`^\d+\.\d+$`],
  [String.raw`A="pa\$word"`, "pa$word"],
  ["A=#fff", "#fff"],
  [String.raw`A='it\'s'`, "it's"],
  ['A=${SET:-{"a":1}}', "set"],
  ["A=$constructor", ""],
  ["\uFEFFA=1 # comment\r\n", "1"],
])("parses the .env line %s as %s", (line, value) => {
  expect(parseEnvFile(line, ".env", { SET: "set" })).toEqual({ A: value });
});

test("a non-UTF-8 env file is rejected, unless the invalid bytes are only in comments", () => {
  const read = (text: string, encoding: BufferEncoding) =>
    parseEnvFile(Buffer.from(text, encoding).toString(), ".env", {});
  expect(() => read("\uFEFFA=1", "utf16le")).toThrow(".env is UTF-16");
  expect(() => read("A=größe", "latin1")).toThrow("the value of A is not UTF-8");
  expect(read("# größe\nA=1", "latin1")).toEqual({ A: "1" });
});

test("unquoted numbers keep all their digits, and a note reports a number that YAML rewrites", async () => {
  const { services, notes } = await readTestProject({
    ".env": "PASSWORD=pa$word",
    "compose.yaml": `
x-shared: &shared {ID: 1234567890123456789, LONG: 123456789012345678901234, DAY: 2024-01-02, VERSION: 1.10}
services: {web: {environment: {<<: *shared}, secrets: [{source: s, mode: 0440}]}}`,
  });
  expect(services.web).toEqual({
    environment: { ID: "1234567890123456789", LONG: "123456789012345678901234", DAY: "2024-01-02", VERSION: "1.1" },
    secrets: [{ source: "s", mode: 0o440 }],
  });
  expect(textsOf(notes)).toEqual([
    "the variable word is not set, so an empty string is used",
    "services.web.environment.VERSION: YAML reads 1.10 as the number 1.1; quote it to keep it as written",
  ]);
});
