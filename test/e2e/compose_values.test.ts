// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are the variables of Compose files
/**
 * Compares the environment that containers get with `docker-compose config`, on generated .env files, env_files and
 * YAML values. Uses conda-forge's docker-compose, and is skipped if that cannot be installed.
 */
import { afterAll, expect, test } from "bun:test";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as fc from "fast-check";
import { z } from "zod";
import { projectToObjects } from "../../src/apps/compose/objects.ts";
import { readProject } from "../../src/apps/compose/project/project.ts";
import { ComposeError } from "../../src/apps/compose/syntax/compose_error.ts";
import { installedCompose } from "./support/docker_compose.ts";

const compose = installedCompose();

const directory = await mkdtemp(join(tmpdir(), "wherry-compose-values-"));
afterAll(() => rm(directory, { recursive: true, force: true }));

type Files = Readonly<Record<string, string>>;
type Outcome = { readonly name: string; readonly environment: Readonly<Record<string, string>> } | "rejected";
const shell = { SET: "from the shell", EMPTY: "", A: "shell $B" };

const Config = z.object({
  name: z.string(),
  services: z.object({ app: z.object({ environment: z.record(z.string(), z.string().nullable()).default({}) }) }),
});
const Variable = z.object({
  name: z.string(),
  value: z.string().optional(),
  valueFrom: z.object({ secretKeyRef: z.object({ key: z.string() }) }).optional(),
});
const Pod = z.object({
  template: z.object({
    spec: z.object({
      containers: z.tuple([z.object({ env: z.array(Variable).default([]) })]),
    }),
  }),
});
/** Both tools print a dollar sign as "$$" where it would otherwise start a variable. */
const unescaped = (text: string) => text.replaceAll("$$", "$");

async function byCompose(files: Files): Promise<Outcome> {
  for (const [name, text] of Object.entries(files)) await writeFile(join(directory, name), text);
  const env = { ...shell, HOME: directory };
  const child = Bun.spawn([compose ?? "", "config", "--format", "json"], { cwd: directory, env, stderr: "ignore" });
  const output = await new Response(child.stdout).text();
  if ((await child.exited) !== 0) return "rejected";
  const { name, services } = Config.parse(JSON.parse(output));
  const set = Object.entries(services.app.environment).flatMap(([key, value]) =>
    value === null ? [] : [[key, unescaped(value)]],
  );
  return { name, environment: Object.fromEntries(set) };
}

async function byWherry(given: Files): Promise<Outcome> {
  const files = { readText: async (path: string) => given[path.slice(directory.length + 1)] };
  const source = { path: join(directory, "compose.yaml"), text: given["compose.yaml"] ?? "" };
  const directories = { read: async () => undefined, nodeName: async () => undefined };
  try {
    const project = await readProject([source], { environment: shell, profiles: [], files });
    const { objects, project: name } = await projectToObjects(project, { files, directories });
    const [{ env }] = Pod.parse(objects.find(({ kind }) => kind === "Deployment")?.spec).template.spec.containers;
    const data = z.record(z.string(), z.string()).parse(objects.find(({ kind }) => kind === "Secret")?.data ?? {});
    const textOf = ({ value = "", valueFrom }: z.infer<typeof Variable>) =>
      valueFrom ? Buffer.from(data[valueFrom.secretKeyRef.key] ?? "", "base64").toString() : unescaped(value);
    return { name, environment: Object.fromEntries(env.map((each) => [each.name, textOf(each)])) };
  } catch (error) {
    if (error instanceof ComposeError) return "rejected";
    throw error;
  }
}

const oneOf = (choices: string) => fc.constantFrom(...choices.split(" "));
const joined = (piece: fc.Arbitrary<string>, maxLength = 6) =>
  fc.array(piece, { maxLength, size: "max" }).map((pieces) => pieces.join(""));

const variable = oneOf("A B C D SET EMPTY UNSET constructor");
const literal = fc.oneof(
  oneOf("word 12 # = : , / . - ! % & * ( ) ` é 日本 😀 $$ $. $( $1"),
  fc.constantFrom(" ", " #", "\t"),
);
const { reference } = fc.letrec<{ reference: string }>((tie) => ({
  reference: fc.oneof(
    { maxDepth: 2 },
    variable.map((name) => `$${name}`),
    variable.map((name) => `\${${name}}`),
    fc
      .tuple(variable, oneOf(":- - :+ +"), joined(fc.oneof(oneOf("x - + : ? $$ {a:1}"), tie("reference")), 3))
      .map(([name, operator, other]) => `\${${name}${operator}${other}}`),
  ),
}));
const escaped = oneOf(String.raw`\n \t \r \a \b \f \v \\ \$ \" \' \d \. \c \x41 \u00e9 \0101`);
const piece = fc.oneof(literal, literal, reference, escaped);

/** Stays LF in a CRLF file: Compose would keep the CR in the value, and we deliberately do not. */
const innerNewline = "\0";

const envValue = fc.oneof(
  joined(fc.oneof(piece, fc.constantFrom("x'", 'x"'))),
  ...["'", '"'].map((quote) =>
    fc
      .tuple(
        joined(fc.oneof(piece, piece, fc.constantFrom(innerNewline, quote === "'" ? '"' : "'"))),
        fc.constantFrom("", " ", " # c", "#c"),
      )
      .map(([text, after]) => `${quote}${text}${quote}${after}`),
  ),
);
const envName = fc.oneof(oneOf("A B C D"), oneOf("E F G H I J K a.b a-b 1x é export exported x[0]"));
const envLine = fc.oneof(
  {
    weight: 8,
    arbitrary: fc
      .tuple(
        fc.constantFrom("", "", "", "export ", "  ", "\t"),
        envName,
        fc.constantFrom("=", "=", "=", " = ", "=\t", ": "),
        envValue,
      )
      .filter(([, name, separator]) => name !== "export" || separator !== " = ")
      .map((parts) => parts.join("")),
  },
  { weight: 1, arbitrary: variable },
  { weight: 1, arbitrary: fc.constantFrom("", "  ", "# it's a comment", " #A=1") },
);
const rawLine = fc.oneof(
  fc.tuple(envName, joined(piece)).map((parts) => parts.join("=")),
  variable,
  fc.constant("# c"),
);

/** Encodes a file the way editors do: with or without a BOM, and with LF or CRLF. */
const saved = (text: fc.Arbitrary<string>) =>
  fc
    .tuple(fc.constantFrom("", "", "\uFEFF"), text, fc.constantFrom("\n", "\r\n"))
    .map(([bom, content, newline]) => bom + content.replaceAll("\n", newline).replaceAll(innerNewline, "\n"));
const fileOf = (line: fc.Arbitrary<string>, maxLength: number) =>
  saved(
    joined(
      line.map((text) => `${text}\n`),
      maxLength,
    ),
  );

const yamlValue = fc.oneof(
  fc.bigInt(-(2n ** 63n), 2n ** 64n - 1n).map(String),
  fc.double({ noNaN: true, noDefaultInfinity: true, min: -1e9, max: 1e9 }).map(String),
  fc.tuple(oneOf("0 1 9 -0 +1 . 0x 0o 0b"), joined(oneOf("0 0 1 7 8 _ . e f"), 5)).map((parts) => parts.join("")),
  oneOf("true True FALSE yes No on off y ~ null NULL 12:30 1.2.3 1e999 #fff a#b 1.10 0755"),
  joined(fc.oneof(literal, reference)).map((text) => `'${text}'`),
  joined(fc.oneof(literal, reference, oneOf(String.raw`\n \\ \" \u00e9`))).map((text) => `"${text}"`),
  fc.tuple(oneOf("| |- > >-"), reference).map(([style, text]) => `${style}\n        one ${text}\n        two`),
);
const composeFile = saved(
  fc
    .tuple(fc.array(yamlValue, { minLength: 25, maxLength: 25 }), fc.subarray(["A:", "C:", "E:", "D: own"]))
    .map(([values, extra]) =>
      [
        "name: fromfile\nservices:\n  app:\n    image: app",
        "    env_file: [first.env, second.env, {path: raw.env, format: raw}]\n    environment:",
        ...[...values.map((value, at) => `Y${at}: ${value}`), ...extra].map((line) => `      ${line}`),
        "",
      ].join("\n"),
    ),
);

test.skipIf(compose === null)(
  "generated files give the same environment as with Compose (needs Compose)",
  async () => {
    const files = fc.record({
      "compose.yaml": composeFile,
      ".env": fileOf(fc.oneof(envLine, envLine, fc.constant("COMPOSE_PROJECT_NAME=fromenv")), 6),
      "first.env": fileOf(envLine, 20),
      "second.env": fileOf(envLine, 8),
      "raw.env": fileOf(rawLine, 3),
    });
    let [accepted, total] = [0, 0];
    await fc.assert(
      fc.asyncProperty(files, async (given) => {
        const expected = await byCompose(given);
        expect(await byWherry(given)).toEqual(expected);
        total++;
        if (expected !== "rejected") accepted++;
      }),
      { seed: 21, numRuns: 25 },
    );
    expect(accepted).toBeGreaterThan(total / 2);
  },
  600_000,
);

test.skipIf(compose === null).each(['A="open', "A='open\\'", "A B=1", "A!=1", "A=${", "A=${UNSET:?why}", "A=${1}"])(
  "both reject the line %s (needs Compose)",
  async (line) => {
    const files = { "compose.yaml": "services: {app: {image: app}}", ".env": `${line}\n` };
    expect([await byCompose(files), await byWherry(files)]).toEqual(["rejected", "rejected"]);
  },
);
