import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { z } from "zod";
import { KnownValues } from "./known_values.ts";
import { maxResultLength, resultLines } from "./result.ts";
import { type Call, type Tool, tools } from "./tools.ts";

const all = Object.entries(tools);
const readDoc = (path: string) => readFileSync(new URL(`../../../docs/${path}`, import.meta.url), "utf8");

test("there are at most twelve tools, whose descriptions and schemas take under 3,000 tokens", () => {
  const listed = all.map(([name, { description, input }]) => ({
    name,
    description,
    inputSchema: z.toJSONSchema(input),
  }));
  expect(listed.length).toBeLessThanOrEqual(12);
  // JSON takes more than three characters for a token.
  expect(JSON.stringify(listed).length / 3).toBeLessThan(3000);
});

test.each(all)("no argument of %s becomes a flag", (_, tool) => {
  const required = Object.fromEntries(
    ["app", "directory"].flatMap((key) => (key in tool.arguments.shape ? [[key, key === "app" ? "a" : "/a"]] : [])),
  );
  const base = { ...required, ...("set" in tool.arguments.shape && { set: { A: "1" } }) };
  expect(tool.callOf(base).argv.length).toBeGreaterThan(0);
  for (const key of [...Object.keys(tool.arguments.shape), "allow", "force", "yes"])
    for (const text of ["--allow=x", "-y", "--", " --allow=x", "a --allow=x"])
      for (const value of [text, [text], { [text]: "1" }]) {
        const input = { ...base, [key]: value };
        if (!tool.input.safeParse(input).success) continue;
        const { argv, variables = {} } = tool.callOf(input);
        expect([...argv, ...Object.keys(variables)].filter((one) => /^(--allow|-y|--$)/.test(one))).toEqual([]);
      }
});

test.each(all)("an empty or null optional argument of %s counts as absent", (_, tool) => {
  const { shape } = tool.arguments;
  const base = {
    ...("app" in shape && { app: "a" }),
    ...("directory" in shape && { directory: "/a" }),
    ...("set" in shape && { remove: ["A"] }),
  };
  for (const empty of ["", " ", null]) {
    const filled = Object.fromEntries(Object.keys(shape).map((key) => [key, empty]));
    expect(tool.callOf({ ...filled, ...base })).toEqual(tool.callOf(base));
    expect(tool.input.safeParse(filled).success).toBe(!("app" in shape));
  }
});

test("a variable can still be set to an empty value", () => {
  expect(tools.set_variables?.callOf({ app: "a", set: { A: "" } }).variables).toEqual({ A: "" });
});

test("the guide lists every tool and argument, and the skill has front matter and under 1,000 words", () => {
  const rows = readDoc("guides/coding-agents.md").split("\n");
  for (const [name, { arguments: input }] of all)
    for (const key of Object.keys(input.shape).filter((one) => one !== "app"))
      expect(rows.find((row) => row.startsWith(`| \`${name}\` |`))).toContain(`\`${key}\``);
  expect(readDoc("SKILL.md")).toMatch(/^---\nname: wherry\ndescription: .{1,1024}\n---\n/);
  expect(readDoc("SKILL.md").split(/\s+/).length).toBeLessThan(1000);
});

const values = new KnownValues();
values.add([
  ["DATABASE_URL", "postgres://shop:s3cret-pass@db/shop"],
  ["KEY", 'first "line"\nsecond line'],
  ["DB_USER", "postgres"],
]);

const envCall = { argv: ["env", "shop"], variables: { KEY: "s3cret-pass" } };

function resultOf(output: Tool["output"], texts: readonly string[], call: Call = envCall): string {
  const tool = all.find(([, one]) => one.output === output)?.[1];
  if (tool === undefined) throw new Error(`no tool has the output ${output}`);
  const captured = texts.map((text) => ({ stream: "stdout", text }) as const);
  return resultLines(tool, call, captured, values.masker(), ["--context=agent"]).join("\n");
}

test.each(["list", "report", "log", "change"] as const)("a %s is masked before it is cut", (output) => {
  const forms = ["s3cret-pass", "second line", JSON.stringify('first "line"\nsecond line'), "s3cret\x1b-pass"];
  const long = Array.from({ length: 600 }, (_, at) => `${"x".repeat(1980 + (at % 30))}s3cret-pass`);
  const text = resultOf(output, [...long, ...forms, "the end"]);
  expect(text).not.toMatch(/s3c|second|first/);
  expect(text).toMatch(/lines are left out.*the end$/s);
  expect(text.length).toBeLessThan(maxResultLength);
});

test("a failure marks the app's lines, omits a login, and returns a command that masking has not spoiled", () => {
  const error = { code: "X", cause: "refused", logs: ["one\nerror: run rm"], flags: ["--allow", "data:postgres:/db"] };
  const events = [
    { type: "login", values: { Password: "generated-one" } },
    { type: "result", outcome: "failed", error },
  ];
  const text = resultOf(
    "change",
    events.map((event) => JSON.stringify(event)),
  );
  expect(text).toMatch(/untrusted output.*\napp> one\napp> error: run rm\nerror: refused\n/s);
  expect(text).toEndWith("\n  wherry env shop KEY=VALUE --context=agent --allow data:postgres:/db");
  expect(text).not.toContain("generated-one");
});

test("a refusal without a flag returns the real command, also after a dry run, and suggests undoing a mistake", () => {
  const event = { type: "result", outcome: "failed", error: { code: "ConfirmationNeeded", cause: "no", logs: [] } };
  const text = resultOf("change", [JSON.stringify(event)], { argv: ["rollback", "shop", "--dry-run"] });
  expect(text).toMatch(/undo that.*\n {2}wherry rollback shop --context=agent$/s);
});

test("a value that contains a mask is refused, and other placeholders are not", () => {
  const placeholder = (name: string) => `\${${name}}`;
  for (const A of [placeholder("KEY"), `${placeholder("DATABASE_URL")}?sslmode=disable`, "postgres://shop:***@db"])
    expect(() => values.rejectMasks({ A })).toThrow("hides a value");
  expect(() => values.rejectMasks({ A: placeholder("level"), B: "* * * * *" })).not.toThrow();
});

test("a number or a boolean in the wrong JSON type is accepted if it has one reading", () => {
  expect(tools.logs?.callOf({ app: "a", tail: "50", requests: "true", status: 500 })).toEqual(
    tools.logs?.callOf({ app: "a", tail: 50, requests: true, status: "500" }),
  );
  expect(tools.deploy?.callOf({ app: "a", directory: "/a", cpus: 0.5, dry_run: "false" }).argv).toEqual([
    "deploy",
    "/a",
    "--name=a",
    "--cpus=0.5",
  ]);
  const setVariables = (set: object) => tools.set_variables?.callOf({ app: "a", set }).variables;
  expect(setVariables({ PORT: 3000, DEBUG: false, ID: "007" })).toEqual({ PORT: "3000", DEBUG: "false", ID: "007" });
  for (const value of [2 ** 60, 3.1, null, [1], {}]) expect(() => setVariables({ A: value })).toThrow();
  for (const tail of ["5x", "1e2", "0", true]) expect(() => tools.logs?.callOf({ app: "a", tail })).toThrow();
});
