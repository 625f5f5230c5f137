/**
 * Checks the project's own rules, which are in scripts/tidy/. `bun scripts/tidy.ts [ROOT]` prints each violation as
 * FILE:LINE and exits with code 1 if there is any.
 */

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { checkClient } from "./tidy/client.ts";
import { checkConsoleFlags } from "./tidy/console_flags.ts";
import { checkDirectoryCycles } from "./tidy/directory_cycles.ts";
import { checkEarlierVersions } from "./tidy/earlier_versions.ts";
import { checkEffects } from "./tidy/effects.ts";
import { checkImports } from "./tidy/imports.ts";
import { checkLayout } from "./tidy/layout.ts";
import { checkLock } from "./tidy/lock_file.ts";
import { checkMessages } from "./tidy/messages.ts";
import { checkPackedCode } from "./tidy/packed_code.ts";
import { checkRegistered, checkStale } from "./tidy/registry.ts";
import { isTest, readSources, type SourceFile, type Violation } from "./tidy/source.ts";
import { checkComments, checkMarkdownWording, checkStringWording, checkTestTitles } from "./tidy/wording.ts";

export function check(files: readonly SourceFile[]): Violation[] {
  return [
    ...checkImports(files),
    ...checkDirectoryCycles(files),
    ...checkClient(files),
    ...files.flatMap(checkEffects),
    ...files.flatMap(checkMessages),
    ...files.flatMap(checkConsoleFlags),
    ...files.flatMap(checkPackedCode),
    ...files.flatMap(checkEarlierVersions),
    ...checkLayout(files),
    ...checkRegistered(files),
    ...files.filter(({ path }) => !isTest(path)).flatMap(checkStringWording),
  ].sort((a, b) => a.file.localeCompare(b.file) || a.line - b.line);
}

/** The rules of `check` apply only to src/, but comments and test titles are checked here too. */
const otherDirectories = ["bench", "packaging", "scripts", "test"];

export function checkProse(file: SourceFile): Violation[] {
  return [...checkComments(file), ...(isTest(file.path) ? checkTestTitles(file) : [])];
}

function markdownFiles(root: string): string[] {
  const below = (directory: string) =>
    readdirSync(join(root, directory), { recursive: true, encoding: "utf8" }).map((name) => join(directory, name));
  const paths = [...readdirSync(root), ...["docs", "src", ...otherDirectories].flatMap(below)];
  return paths.filter((path) => path.endsWith(".md") && !path.startsWith("test/fixtures/"));
}

if (import.meta.main) {
  const root = process.argv[2] ?? join(import.meta.dirname, "..");
  const read = (path: string) => readFileSync(join(root, path), "utf8");
  const files = readSources(root);
  const violations = [
    ...check(files),
    ...checkStale(files),
    ...[...files, ...otherDirectories.flatMap((directory) => readSources(root, directory))].flatMap(checkProse),
    ...markdownFiles(root).flatMap((path) => checkMarkdownWording(path, read(path))),
    ...checkLock(JSON.parse(read("package.json")), JSON.parse(read("package-lock.json"))),
  ];
  for (const { file, line, rule } of violations) console.error(`${file}:${line}: ${rule}`);
  console.error(`tidy: ${files.length} files, ${violations.length} violations`);
  process.exit(violations.length > 0 ? 1 : 0);
}
