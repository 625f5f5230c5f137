/** Decides which test files a change can affect. If in doubt, it includes a file. */
import { basename, dirname, join } from "node:path";
import type { TestFile } from "./test_files.ts";

export interface Repository {
  /** Every file that Git does not ignore, relative to the root. */
  readonly paths: readonly string[];
  read(path: string): string;
}

/** These files configure every test process. */
const globalFiles = /^(package(-lock)?\.json|bunfig\.toml|tsconfig\.json|scripts\/test_runner\/seed_preload\.ts)$/;
/** Whether a file is an input of the executable or its packages. Tests and their support files are not. */
const isShipped = (path: string) =>
  /^(src|bin|packaging|scripts)\/|^deno\.json$/.test(path) && !/\.test(_support)?\.|\.md$|^src\/sim\//.test(path);
const isModule = (path: string) => /\.tsx?$/.test(path);

const [ts, tsx] = [new Bun.Transpiler({ loader: "ts" }), new Bun.Transpiler({ loader: "tsx" })];

/** Type imports are left out, because they cannot change a test's result. The type check covers them. */
export function importsOf(path: string, text: string): string[] {
  try {
    const imports = (path.endsWith("x") ? tsx : ts).scanImports(text.replace(/^#!.*/, ""));
    return imports.filter(({ path: target }) => target.startsWith(".")).map((one) => join(dirname(path), one.path));
  } catch {
    // The type check reports the syntax error with its line.
    return [];
  }
}

/** The words by which a test refers to a file that it reads or starts: its name, its directories or its extension. */
function namesOf(path: string): string[] {
  if (isModule(path)) return [basename(path)];
  if (path.endsWith(".md")) return [basename(path), ".md"];
  // Skip module names such as "api", because they are too common to identify a data directory.
  return path.replace(/^(src\/((apps|data|health|cluster)\/)?)?[^/]+\//, "").split("/");
}

/** Maps each file to the modules that import it or, if there are none, to the test code that names it in a string. */
function usersByFile({ paths, read }: Repository, changed: readonly string[]): Map<string, string[]> {
  const modules = paths.filter(isModule).map((path) => ({ path, text: read(path) }));
  const users = new Map<string, string[]>();
  for (const { path, text } of modules)
    for (const target of importsOf(path, text)) users.set(target, [...(users.get(target) ?? []), path]);

  const testCode = modules.filter(({ path }) => !path.startsWith("src/") || !isShipped(path));
  const words = testCode.map(({ path, text }) => ({
    path,
    words: new Set(text.match(/(?<=["'`/])[\w.-]+(?=["'`/])/g)),
  }));
  for (const path of new Set([...modules.map((one) => one.path), ...changed])) {
    if (users.has(path) || /\.test\.tsx?$/.test(path)) continue;
    const names = namesOf(path);
    const naming = words.filter((one) => names.some((name) => one.words.has(name)));
    users.set(
      path,
      naming.map((one) => one.path),
    );
  }
  return users;
}

/** The affected files, those with the shortest chain of imports to a change first. */
export function affectedTests(
  tests: readonly TestFile[],
  changed: readonly string[],
  repository: Repository,
): TestFile[] {
  if (changed.some((path) => globalFiles.test(path))) return [...tests];
  const users = usersByFile(repository, changed);
  // A Set's iterator also visits the entries that are added meanwhile, so this is a breadth-first search.
  const reached = new Set(changed);
  for (const path of reached) for (const user of users.get(path) ?? []) reached.add(user);
  const affectsEndToEnd = (path: string) => isShipped(path) || path.startsWith("test/e2e/programs/");
  if (changed.some(affectsEndToEnd)) for (const { path, kind } of tests) if (kind === "e2e") reached.add(path);
  const byPath = new Map(tests.map((test) => [test.path, test]));
  return [...reached].flatMap((path) => byPath.get(path) ?? []);
}
