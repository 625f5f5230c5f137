import { expect, test } from "bun:test";
import type { AppDefinition } from "../model/settings/definition.ts";
import { editsOf, keptDomainNotes } from "./edits.ts";

type Texts = Record<string, string>;
const definition = (texts: Texts, settings: AppDefinition["settings"] = {}): AppDefinition => ({
  files: Object.entries(texts).map(([path, text]) => ({ path, text })),
  settings,
});
const linesOf = (before: AppDefinition, after: AppDefinition) =>
  editsOf(before, after).flatMap(({ path = "settings", action, lines }) => [
    `${path} ${action}`,
    ...lines.map(({ sign, text }) => sign + text),
  ]);

test("changed lines have context, and unchanged files are left out", () => {
  const before = definition({ "a.ini": "1\n2\n3\n4\n5\n6\n7\n8\n", same: "x", old: "x" });
  const after = definition({ "a.ini": "0\n2\n3\n4\n5\n6\n7\n9\n", same: "x", "b.ini": "x\n" });
  expect(linesOf(before, after).join("|")).toBe("a.ini changed|-1|+0| 2| 3| …| 6| 7|-8|+9|b.ini added|+x|old removed");
});

test.each<[string, string, string[]]>([
  [".env", "A=hunter2\n# hunter2", ["+A=***", "+***"]],
  ["web.conf", "A=hunter2", ["+A=***"]],
  ["db.txt", "hunter2", []],
  ["password.txt", "hunter2", []],
  ["tls.pem", "-----BEGIN PRIVATE KEY-----\nhunter2", []],
  ["app.yaml", "kind: Secret\ndata: {a: hunter2}", []],
  ["app.yaml", "DB_PASSWORD: hunter2", ["+DB_PASSWORD: ***"]],
  ["app.yaml", "- API_TOKEN=hunter2", ["+- API_TOKEN=***"]],
  ["app.yaml", 'env: { PGPASSWORD: "hunter2", A: b }', ["+env: { PGPASSWORD: ***, A: b }"]],
  ["app.yaml", "URL: postgres://shop:hunter2@db/shop", ["+URL: postgres://shop:***@db/shop"]],
  ["app.php", "define('DB_PASSWORD', 'hunter2');", ["+define('DB_PASSWORD', ***);"]],
  ["app.yaml", `PASSWORD: "\${DB}"`, [`+PASSWORD: "\${DB}"`]],
  ["app.yaml", "image: keycloak:26", ["+image: keycloak:26"]],
])("%s with %j shows no secret", (path, text, lines) => {
  const compose = {
    "compose.yaml": "services:\n  web:\n    env_file:\n      - web.conf\nsecrets:\n  db:\n    file: ./db.txt\n",
  };
  expect(linesOf(definition(compose), definition({ ...compose, [path]: text }))).toEqual([`${path} added`, ...lines]);
});

test("settings show variables and passwords by name, and no difference between entry points", () => {
  const before = definition({}, { host: "a.example", hostService: "web", variables: { A: "1", B: "2" } });
  const same = definition({}, { host: "web=a.example", tls: "auto", variables: { B: "2", A: "1" } });
  expect(linesOf(before, same)).toEqual([]);
  const changes = { variables: { A: "x\ny", B: "2" }, passwords: { "*": "ada:hash" }, databases: { postgres: "" } };
  expect(linesOf(before, definition({}, { ...same.settings, ...changes }))).toEqual([
    "settings changed",
    "-Variable: A=***",
    "+Password: ada:***",
    "+Variable: A=***",
    "+Database: postgres",
  ]);
});

test("a large change is cut short", () => {
  const numbers = (first: number) => Array.from({ length: 50_000 }, (_, at) => first + 2 * at).join("\n");
  expect(linesOf(definition({ a: numbers(0) }), definition({ a: numbers(1) }))).toHaveLength(202);
});

test("a removed domain that a variable still serves names the variable", () => {
  const variables = { SERVICE_URL_WEB: "https://a.test" };
  const before = definition({}, { host: "a.test", variables });
  const after = definition({}, { variables });
  expect(keptDomainNotes(before, after, ["a.test"])[0]?.text).toContain("because the variable SERVICE_URL_WEB sets it");
  expect([keptDomainNotes(before, after, []), keptDomainNotes(before, before, ["a.test"])]).toEqual([[], []]);
});

test("a domain that becomes the main one is named", () => {
  const before = definition({}, { host: "a.test", domains: { "b.test": "" } });
  const after = definition({}, { host: "b.test", domains: { "a.test": "" } });
  expect(linesOf(before, after)).toContain("+Main domain: b.test");
});
