/** Rules for file names, the size of directories and the list of kinds. */
import { basename, dirname } from "node:path";
import { isTest, lineAt, moduleDirectoryOf, type SourceFile, type Violation } from "./source.ts";

/** A directory must fit on one screen. Tests count too. */
const maxFilesIn = (directory: string): number => (directory.startsWith("src/apps/") ? 35 : 50);

function checkName(file: string): Violation[] {
  if (!/^[a-z0-9_]+(\.test|\.test_support)?\.tsx?$/.test(basename(file)))
    return [{ file, line: 1, rule: "file names must be snake_case" }];
  if (/(^|_)(utils?|manager|helpers?)\.ts$/.test(basename(file)))
    return [{ file, line: 1, rule: "the file name is too generic: name the file after its subject" }];
  return [];
}

function checkDirectories(files: readonly SourceFile[]): Violation[] {
  return [...Map.groupBy(files, ({ path }) => dirname(path))]
    .filter(([directory, { length }]) => length > maxFilesIn(directory))
    .map(([file, { length }]) => ({
      file,
      line: 1,
      rule: `the directory has ${length} files (the limit is ${maxFilesIn(file)}): group them in subdirectories`,
    }));
}

/** The import rules know a module only by its name. */
function checkModuleNames(files: readonly SourceFile[]): Violation[] {
  const directories = new Set(files.flatMap(({ path }) => moduleDirectoryOf(path) ?? []));
  return [...Map.groupBy(directories, (directory) => basename(directory)).values()].flatMap(([first, ...others]) =>
    others.map((file) => ({ file, line: 1, rule: `the module has the same name as ${first}: rename one` })),
  );
}

function checkKindsListed(files: readonly SourceFile[]): Violation[] {
  const all = files.find(({ path }) => path === "src/kinds/all.ts");
  if (all === undefined) return [];
  return files
    .filter(({ path }) => path.startsWith("src/kinds/") && !isTest(path) && path !== "src/kinds/kind.ts")
    .flatMap(({ path: file, bare }) =>
      [...bare.matchAll(/export const (\w+Kind)\b[^=]*= defineKind\b/g)]
        .filter(([, kind]) => !new RegExp(`\\b${kind}\\b`).test(all.bare))
        .map(({ 1: kind, index }) => ({ file, line: lineAt(bare, index), rule: `${kind} is not in src/kinds/all.ts` })),
    );
}

export function checkLayout(files: readonly SourceFile[]): Violation[] {
  return [
    ...files.flatMap(({ path }) => checkName(path)),
    ...checkDirectories(files),
    ...checkModuleNames(files),
    ...checkKindsListed(files),
  ];
}
