import { expect, test } from "bun:test";
import { readProject } from "../apps/compose/project/project.ts";
import { decodeExactly } from "../apps/model/api/text.ts";
import { decodeFile } from "../lib/user_files/decode.ts";
import { parseXmlRoot } from "../lib/xml/elements.ts";
import { parseYamlDocuments } from "../lib/yaml/documents.ts";
import { readUserText } from "./read_file.ts";

const web = "services:\n  web:\n    image: nginx\n";

function read(compose: string, others: Record<string, string> = {}) {
  const texts: Record<string, string> = { "compose.yaml": compose, ...others };
  const files = { readText: async (path: string) => texts[path.slice("/app/".length)] };
  return readProject([{ path: "/app/compose.yaml", text: compose }], { environment: {}, profiles: [], files });
}

test.each([
  ["one file", "services: {a: {extends: b}, b: {extends: a}}", {}, "a in /app/compose.yaml extends b in"],
  [
    "two files",
    "services: {web: {extends: {file: common.yaml, service: base}}}",
    { "common.yaml": "services: {base: {extends: {file: compose.yaml, service: web}}}" },
    "web in /app/compose.yaml extends base in /app/common.yaml extends web in /app/compose.yaml",
  ],
  ["a file that names itself", "services: {web: {extends: {file: compose.yaml, service: web}}}", {}, "web in"],
])("a cycle of extends in %s is listed", async (_, compose, others, cycle) => {
  await expect(read(compose, others)).rejects.toThrow(`is part of a cycle: ${cycle}`);
});

test("a service may extend its namesake in another file, and two services one base", async () => {
  const base = { file: "common.yaml", service: "web" };
  const compose = JSON.stringify({ services: { web: { extends: base }, worker: { extends: base } } });
  expect((await read(compose, { "common.yaml": web })).services.worker).toMatchObject({ image: "nginx" });
});

const nestings = {
  brackets: (depth: number) => `x-a: ${"[".repeat(depth)}${"]".repeat(depth)}\n`,
  dashes: (depth: number) => `x-a:\n${"- ".repeat(depth)}a\n`,
  indentation: (depth: number) => Array.from({ length: depth }, (_, at) => `${" ".repeat(at)}x-a:\n`).join(""),
};

test.each(Object.entries(nestings))("YAML that is nested by %s is read up to 100 levels", async (_, nest) => {
  const tooDeep = "it is nested more than 100 levels deep";
  expect(Object.keys((await read(web + nest(95))).services)).toEqual(["web"]);
  expect(await parseYamlDocuments(nest(95))).toEqual([{ value: expect.anything() }]);
  await expect(read(web + nest(2000))).rejects.toThrow(tooDeep);
  expect(await parseYamlDocuments(nest(2000))).toEqual([{ problem: tooDeep }]);
});

test("an alias that contains itself is nested too deeply", async () => {
  await expect(read(`${web}x-a: &a [*a]\n`)).rejects.toThrow("x-a: it is nested more than 100 levels deep");
});

test.each([101, 100_000])("XML with %d levels is refused", (depth) => {
  expect(() => parseXmlRoot("<a>".repeat(depth) + "</a>".repeat(depth))).toThrow("more than 100 levels deep");
});

test("variables that double each other are refused", async () => {
  const lines = Array.from({ length: 40 }, (_, at) => `A${at + 1}=$A${at}$A${at}`);
  const reading = read(web, { ".env": ["A0=12345678", ...lines].join("\n") });
  await expect(reading).rejects.toThrow("/app/.env: a value is larger than the limit of 16 MiB");
});

test("a configuration file may have 16 MiB, and no more", async () => {
  const diskWith = (size: number) => ({ readFile: async () => new Uint8Array(size).fill(35) });
  expect(await readUserText(diskWith(16 << 20), ".env")).toHaveLength(16 << 20);
  await expect(readUserText(diskWith((16 << 20) + 1), ".env")).rejects.toThrow(".env is larger than the limit");
});

test("a file gives the same text in each encoding that a byte order mark names", () => {
  const littleEndian = Buffer.from("\uFEFFa: é\n", "utf16le");
  for (const bytes of [Buffer.from("\uFEFFa: é\n"), littleEndian, Buffer.from(littleEndian).swap16()])
    expect([decodeFile(bytes), decodeExactly("a.yaml", bytes)]).toEqual(["a: é\n", "a: é\n"]);
});

test("YAML whose bytes are no text is refused, and a written replacement character is not", () => {
  expect(() => decodeExactly("a.yaml", Buffer.from("a: b", "utf16le"))).toThrow("a.yaml is UTF-16 or binary");
  expect(() => decodeExactly("a.yaml", Buffer.from("a:\n b: é", "latin1"))).toThrow("a.yaml, line 2: the text is not");
  expect(decodeExactly("a.yaml", Buffer.from("a: \uFFFD"))).toBe("a: \uFFFD");
});

test("a Compose file in Latin-1 is refused for a value, but not for a comment", async () => {
  const diskWith = (text: string) => ({ readFile: async () => Buffer.from(text, "latin1") });
  expect(await readUserText(diskWith("# Grüße\na: b # é\n"), "compose.yaml")).toContain("a: b");
  expect(await readUserText(diskWith('a: "b" # "é"\n'), "compose.yaml")).toContain('a: "b"');
  for (const value of ["Grüße", '"Room #3 café"', "'Room #3 café'"]) {
    const damaged = readUserText(diskWith(`a:\n  b: ${value}\n`), "compose.yaml");
    await expect(damaged).rejects.toThrow("compose.yaml, line 2: the text is not UTF-8");
  }
});

test.each([
  ["x-a:\n  b: 1\n  c: 2\n  b: 3\n", 'line 7, column 3: "b" is repeated'],
  ['x-a: [{ b: 1, "b": 2 }]\n', 'line 4, column 15: "b" is repeated'],
  ["services: {}\n", 'line 4, column 1: "services" is repeated'],
])("a key that a map has twice is refused in %j", async (text, problem) => {
  await expect(read(web + text)).rejects.toThrow(`Map keys must be unique at ${problem}`);
  expect(await parseYamlDocuments(web + text)).toEqual([{ problem: `Map keys must be unique at ${problem}` }]);
});

test("a map may have two merge keys, and the keys of another map", async () => {
  const text = `${web}x-a: &a { b: 1 }\nx-b: &b { b: 2, c: 3 }\nx-c: { <<: *a, <<: *b }\n`;
  expect(Object.keys((await read(text)).services)).toEqual(["web"]);
  expect(await parseYamlDocuments(text)).toMatchObject([{ value: { "x-c": { b: 1, c: 3 } } }]);
});
