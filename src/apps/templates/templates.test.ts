// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are Compose variables

import { expect, test } from "bun:test";
import { listAt } from "../../lib/record.ts";
import { hasOwnHealthCheck } from "../../wherry_api/deploy/added_health_checks.ts";
import { lookUpImage } from "../../wherry_api/deploy/database_table.ts";
import { readWithPlaceholders } from "../load/generated_values.ts";
import { readInput } from "../load/read/read.ts";
import { toFileTree } from "../model/settings/definition.ts";
import type { AppSettings } from "../model/settings/schema.ts";
import { commitInMemory } from "../sources/git/commit_in_memory.ts";
import { builtInTemplates, describeTemplate, type StoredTemplate } from "./catalog.ts";
import { loginOf } from "./login.ts";
import { readTemplates } from "./repository_files.ts";
import { matchingTemplates } from "./search.ts";

const stored = (text: string): StoredTemplate => ({ name: "app", files: [{ path: "compose.yaml", text }] });
const web = (...lines: string[]) =>
  ["services:", "  web:", "    image: web:1", ...lines.map((one) => `    ${one}`)].join("\n");
const inCommit = (files: Record<string, string>) =>
  readTemplates(commitInMemory({ id: "0", subject: "", author: "", time: "" }, files));

async function convert(template: StoredTemplate, settings: AppSettings = { host: "app.example.com" }) {
  const input = { ...settings, files: toFileTree(describeTemplate(template).files ?? []), project: "app" };
  const result = await readWithPlaceholders(
    (variables) => readInput({ ...input, variables }),
    settings.variables ?? {},
  );
  const objects = result.objects.map(({ object }) => object);
  const ingresses = objects.filter(({ kind }) => kind === "Ingress");
  const values = objects.flatMap(({ kind, data }) => (kind === "Secret" ? Object.values(data ?? {}) : []));
  return { ...result, objects, ingresses, values: values.map((value) => atob(String(value))) };
}

test.each(builtInTemplates.map((one) => [one.name, one] as const))(
  "%s needs only a domain, and has a login, health checks and no notes",
  async (_, template) => {
    const { files = [], ...described } = describeTemplate(template);
    expect(described).toMatchObject({ needsDomain: true, required: [], testedWith: expect.any(String) });
    const { problem, notes, objects, ingresses, variables } = await convert(template);
    expect([problem, notes]).toEqual([undefined, []]);
    expect(ingresses.flatMap((one) => listAt(one, "spec", "rules"))).toMatchObject([{ host: "app.example.com" }]);
    expect(JSON.stringify(objects)).not.toMatch(/LoadBalancer|hostPort|hostPath|imagePullPolicy":"Always/);
    const images = JSON.stringify(objects).match(/(?<="image":")[^"]+/g) ?? [];
    for (const image of images) expect(image).toMatch(lookUpImage(image).series ? /:\d+$/ : /:latest$/);
    for (const one of objects.filter(({ kind }) => kind === "Deployment"))
      expect(JSON.stringify(one)).toContain('"readinessProbe":{"exec"');
    const containers = objects.flatMap((one) => listAt(one, "spec", "template", "spec", "containers"));
    expect(containers.length).toBeGreaterThan(0);
    for (const container of containers as { name: string }[]) {
      expect([container.name, hasOwnHealthCheck(container)]).toEqual([container.name, true]);
      const edited = { ...container, startupProbe: { periodSeconds: 5 } };
      expect(hasOwnHealthCheck(edited)).toBe(false);
    }
    const generated = Object.fromEntries(variables.flatMap(({ name, generate }) => (generate ? [[name, "x"]] : [])));
    expect(loginOf(files[0]?.text ?? "", generated).at(-1)).toEqual(["Password", "x"]);
  },
);

test.each([
  ["", "[SERVICE_URL_WEB_3000]", 3000],
  ["", "\n      - SERVICE_URL_WEB_3000", 3000],
  ["# port: 8080", "\n      - SERVICE_FQDN_WEB", 8080],
  ["# port: 8080", '\n      - "SERVICE_URL_WEB_3000=/" # the site', 3000],
  ["# port: 8080", "\n      SERVICE_URL_WEB:", 8080],
])("the domain gets the service, the port and the variables of %j %j", async (header, environment, port) => {
  const other = "  admin:\n    image: admin:1\n    expose: [80]\n    environment: [URL=$SERVICE_URL_WEB]";
  const template = stored(`${header}\n${web("expose: [80, 443]", `environment: ${environment}`)}\n${other}`);
  const { domain, ingresses, values, variables } = await convert(template, { host: "a.example.com", tls: "internal" });
  expect(domain).toEqual({ service: "web", host: "a.example.com", port, tls: "internal" });
  expect(ingresses.map(({ metadata }) => metadata?.annotations?.["wherry.io/tls"])).toEqual(["internal"]);
  expect(values).toContain("https://a.example.com");
  expect(variables).toEqual([]);
});

test.each([
  "env_file: /etc/passwd",
  "env_file: ../.env",
  "extends: { file: /etc/compose.yaml, service: web }",
  "volumes: [/etc:/host]",
  "volumes: [../other:/host]",
])("a template cannot use %s", async (line) => {
  expect((await convert(stored(web(line)), {})).problem).toContain("outside the project's files");
});

test("a template does not see the environment of the process that reads it", async () => {
  const { objects, values } = await convert(stored(web("environment: [PATH, SEEN=$PATH]")), {});
  expect(JSON.stringify([objects, values])).not.toContain(process.env.PATH);
});

test("only the variables that the file demands are required", () => {
  const text = web("environment: ['A=${A:?the key}', 'B=$B', 'C=$${C:?}', 'D=${SERVICE_PASSWORD_D:?}']", "# ${E:?}");
  expect(describeTemplate(stored(text)).required).toEqual([{ name: "A", hint: "the key" }]);
});

test("a header gives only plain text and web links, and cannot rename the template", () => {
  const header = "# wherry-template: wordpress\n# slogan: a\u001b[2J\u202eb\n# documentation: javascript:alert(1)\n";
  const { description, documentation, files } = describeTemplate(stored(header + web()), "team");
  expect([description, documentation]).toEqual(["a[2Jb", undefined]);
  expect(files?.[0]?.text).toStartWith("# wherry-template: team/app\n");
});

test.each([
  [{ "templates/compose/bad.yaml": "text" }, "has no services"],
  [{ "templates/compose/bad.yaml": "\0" }, "not UTF-8"],
  [{ "templates/compose/B\u001bad.yaml": web() }, "its name"],
  [{ "templates/compose/bad.yaml": "->/etc/passwd" }, "symlink"],
  [{ "templates/bad/compose.yaml": web(), "templates/bad/.env": "->../../.env" }, "symlink"],
  [{ "templates/bad/compose.yaml": web(), "templates/bad/big": "x".repeat(200_000) }, "200 kB"],
  [{ "templates/bad/compose.yaml": web(), "templates/compose/bad.yml": web() }, "two templates"],
])("a broken template leaves the others usable (%#)", async (files, problem) => {
  const templates = await inCommit({
    ...files,
    "templates/compose/theirs.yaml": web(),
    "templates/compose/ignored.yaml": `# ignore: true\n${web()}`,
    "templates/ours/compose.yaml": web(),
    "templates/ours/conf/a": "1",
  });
  expect(templates.flatMap((one) => one.problem ?? [])).toEqual([expect.stringContaining(problem)]);
  expect(templates.flatMap(({ name, files: own }) => own.map(({ path }) => `${name}/${path}`))).toEqual([
    "theirs/compose.yaml",
    "ours/compose.yaml",
    "ours/conf/a",
  ]);
  expect(JSON.stringify(templates)).not.toContain("\\u001b");
});

test.each([
  [{}, "${DB-ghost}", "<ghost>"],
  [{}, "${DB:-${OTHER:-ghost}}", "<ghost>"],
  [{ DB: "" }, "${DB:-ghost}", "<ghost>"],
  [{ DB: "own" }, "${DB:-ghost}", "<own>"],
])("a template's default applies to a bare reference: %j %s", async (variables, reference, expected) => {
  const text = web(`command: ['<$DB>', '${reference}']`);
  const result = await convert(stored(text), { variables });
  expect(JSON.stringify([result.objects, result.values])).toContain(expected);
  expect(result.notes.join()).not.toContain("the variable");
  expect(result.variables.filter(({ isNeeded }) => isNeeded)).toEqual([]);
  const plain = await readInput({ files: toFileTree([{ path: "compose.yaml", text }]), project: "app" });
  expect(JSON.stringify(plain.objects)).toContain("<>");
});

test("a template's name is in lower case", async () => {
  expect(await inCommit({ "templates/compose/denoKV.yaml": web() })).toMatchObject([{ name: "denokv", files: [{}] }]);
});

test("only a template in Coolify's layout is read in its dialect", async () => {
  const text = web("volumes:", "  - /data:/data");
  const templates = await inCommit({ "templates/compose/theirs.yaml": text, "templates/ours/compose.yaml": text });
  expect(templates.map(({ files }) => files[0]?.text?.includes("./data"))).toEqual([true, false]);
});

test.each([
  [["environment:", "  - SERVICE_URL_WEB_80", "  - SERVICE_FQDN_WEB", "cap_drop:", "  - ALL"], []],
  [
    ["environment:", "  - SERVICE_URL_WEB", "  - SERVICE_URL_API", "  - A=${KEY:?} $SERVICE_FQDN_API"],
    ["KEY", "further domains"],
  ],
  [["environment:", "  - SERVICE_URL_WEB", "  - SERVICE_URL_MAIL", "volumes:", "  - /dev/urandom:/dev/random:ro"], []],
  [
    ["ports:", "  - 22:22", "cap_add:", "  - NET_ADMIN"],
    ["privileges on the server", "ports of the server"],
  ],
  [["volumes:", "  - /var/run/docker.sock:/var/run/docker.sock"], ["the server's Docker socket"]],
])("the list says what a deploy will ask for (%#)", (lines, needs) => {
  expect(describeTemplate(stored(web(...lines))).needs).toEqual(needs);
});

test("a search needs every word, and puts the template of that name first", () => {
  const items = ["blog", "wiki-runner", "wiki"].map((name) => ({
    ...describeTemplate({ name, files: [] }),
    description: "A small wiki",
  }));
  const found = (search: string) => matchingTemplates(items, search).map(({ name }) => name);
  expect([found(" Wiki small"), found("wiki large")]).toEqual([["wiki", "wiki-runner", "blog"], []]);
});
