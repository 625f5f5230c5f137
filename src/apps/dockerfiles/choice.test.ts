import { expect, test } from "bun:test";
import { textsOf } from "../../wherry_api/deploy/note.ts";
import { selectInput } from "../load/read/select.ts";
import { generateFor } from "../load/read/source_code.ts";
import type { DeployInput } from "../model/deploy_input.ts";
import { sourceTreeOf } from "./recipe/source_tree.ts";

type Files = Record<string, string>;
const treeOf = (files: Files) =>
  new Map(Object.entries(files).map(([path, text]) => [path, { bytes: Buffer.from(text) }]));

function generate(files: Files, settings: Partial<DeployInput> = {}) {
  const input = { ...settings, files: treeOf(files) };
  const { code } = selectInput(input);
  if (code === undefined) throw new Error("no source code was selected");
  return generateFor(input, code);
}

const php = { "composer.json": "{}", "public/index.php": "" };
const pom = (inner = "") => ({
  "pom.xml": `<project><parent><groupId>org.springframework.boot</groupId><artifactId>spring-boot-starter-parent</artifactId><version>3.5.0</version></parent>${inner}</project>`,
  "src/main/java/A.java": "",
});
const node = { "package.json": '{"scripts": {"start": "node a.js"}}' };
const manifest = "apiVersion: v1\nkind: Pod\n";

test.each<[string, Files]>([
  ["php", { ...php, ...node, "requirements.txt": "mkdocs", "index.html": "" }],
  ["php", { "index.php": "", "index.html": "" }],
  ["php", { "public_html/index.php": "", ...node }],
  ["php", { ...php, "config/services.yaml": "services:\n", "config/services_test.yaml": "services:\n" }],
  ["php", { ...php, "vendor/a/b/pod.yaml": manifest }],
  ["java", { ...pom(), ...node, "src/test/resources/pod.yaml": manifest }],
  ["java", { ...pom(), ".dockerignore": "*\n!target/*-runner\n!target/quarkus-app/*\n" }],
])("%s is the app, without a note on another language: %j", (language, files) => {
  const { detected, notes } = generate(files);
  expect(detected.language).toBe(language);
  expect(notes.map(({ code }) => code)).not.toContain("UnbuiltLanguage");
});

test("a deployed app keeps its language and its type", () => {
  const kept = (language: string, version: string, files: Files) =>
    generate(files, { detected: { language, version } }).detected.language;
  expect(kept("node", "24", { ...node, "web/index.php": "" })).toBe("node");
  expect(kept("static", "1", { "index.html": "", "composer.json": "{}" })).toBe("static");
  const files = treeOf({ ...php, "compose.yaml": "services: {db: {image: postgres, ports: ['5432:5432']}}" });
  expect(selectInput({ files, type: "compose" })).toEqual({ type: "compose", paths: ["compose.yaml"], notes: [] });
  expect(selectInput({ files: treeOf({ ...pom(), "k8s/pod.yaml": manifest }) }).type).toBe("manifests");
});

test.each([
  ["Sail", "services: {laravel.test: {build: ./vendor/laravel/sail, environment: {LARAVEL_SAIL: 1}}}"],
  ["Symfony and Spring", "services: {database: {image: postgres, ports: ['5432']}}"],
])("the Compose file of %s raises the question", (_, text) => {
  const files = treeOf({ ...php, ...node, "compose.yaml": text });
  expect(selectInput({ files }).ambiguity).toContain("Choose between composer.json and compose.yaml");
});

test("public/index.php chooses the directory above it", () => {
  const files = treeOf({ "site/public/index.php": "" });
  expect(selectInput({ files, paths: ["site/public/index.php"] }).code?.directory).toBe("site");
  expect(() => generate({ "web/index.php": "", "web/composer.json": "{}" })).toThrow("choose it with -f: web");
});

test("a Java app's driver decides the scheme, and a missing one is named", () => {
  const dependency = "<dependencies><dependency><artifactId>mysql-connector-j</artifactId></dependency></dependencies>";
  expect(generate(pom(dependency)).dockerfile).toContain("# Framework: spring mysql");
  const notesWith = (name: string) => textsOf(generate(pom(dependency), { databases: { [name]: "" } }).notes).join();
  expect(notesWith("postgres")).toContain("no driver for postgres");
  expect(notesWith("mariadb")).not.toContain("no driver");
});

test("PHP code in a volume is warned of, and Laravel's storage is not", () => {
  const files = { ...php, "storage/framework/views/a.php": "", "lib/db.php": "" };
  const codesWith = (path: string) => generate(files, { volumes: { [path]: "a" } }).notes.map(({ code }) => code);
  expect(codesWith("/app/lib")).toContain("CodeInVolume");
  expect(codesWith("/app/storage")).not.toContain("CodeInVolume");
});

test("the generator sees what the caller has kept, except credentials", () => {
  const files = { ".gitignore": "lib/\n", "lib/a.js": "", ".env": "", ".env.local": "", ".nvmrc": "" };
  const pathsOf = (more: Files, ignoredPaths?: string[]) =>
    sourceTreeOf({ files: treeOf({ ...files, ...more }), ignoredPaths }, ".").paths;
  expect(pathsOf({})).toEqual([".gitignore", ".nvmrc"]);
  expect(pathsOf({}, [".nvmrc"])).toEqual([".gitignore", "lib/a.js"]);
  const symfony = { "composer.json": '{"require": {"symfony/framework-bundle": "7"}}' };
  expect(pathsOf(symfony, []).filter((path) => path.includes("env"))).toEqual([".env"]);
});
