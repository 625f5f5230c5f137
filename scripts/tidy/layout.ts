/** Rules for file names, the size of directories and the list of kinds. */
import { basename, dirname } from "node:path";
import { isTest, lineAt, type SourceFile, type Violation } from "./source.ts";

const maxFilesPerDirectory = 50;

function checkName(file: string): Violation[] {
  if (!/^[a-z0-9_]+(\.test|\.test_support)?\.tsx?$/.test(basename(file)))
    return [{ file, line: 1, rule: "file names must be snake_case" }];
  if (/(^|_)(utils?|manager|helpers?)\.ts$/.test(basename(file)))
    return [{ file, line: 1, rule: "the file name is too generic: name the file after its subject" }];
  return [];
}

function checkDirectories(files: readonly SourceFile[]): Violation[] {
  return [...Map.groupBy(files, ({ path }) => dirname(path))]
    .filter(([, { length }]) => length > maxFilesPerDirectory)
    .map(([file, { length }]) => ({
      file,
      line: 1,
      rule: `the directory has ${length} files (the limit is ${maxFilesPerDirectory}): group them in subdirectories`,
    }));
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
  return [...files.flatMap(({ path }) => checkName(path)), ...checkDirectories(files), ...checkKindsListed(files)];
}
