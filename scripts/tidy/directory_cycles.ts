/**
 * In src/apps/, imports between directories run one way, at every depth. Within a directory, each subdirectory counts
 * as a whole, and the directory's own files count as one more.
 */
import { dirname, join } from "node:path";
import { cycles } from "./imports.ts";
import { isTest, type SourceFile, type Violation } from "./source.ts";

const root = "src/apps/";

/** Returns the two parts of the files' common directory that have them. */
function partsOf(from: string, to: string): readonly [string, string] {
  const source = dirname(from).split("/");
  const target = dirname(to).split("/");
  let common = 0;
  while (common < source.length && source[common] === target[common]) common++;
  const partOf = (names: readonly string[]) =>
    `${names.slice(0, common + 1).join("/")}/${names.length === common ? "*.ts" : ""}`;
  return [partOf(source), partOf(target)];
}

export function checkDirectoryCycles(files: readonly SourceFile[]): Violation[] {
  /** For each part, the parts that it imports, each with one of the imports. */
  const imported = new Map<string, Map<string, string>>();
  for (const { path, imports } of files) {
    if (!path.startsWith(root) || isTest(path)) continue;
    for (const { specifier, line } of imports) {
      const target = join(dirname(path), specifier);
      if (!specifier.startsWith(".") || !target.startsWith(root) || dirname(target) === dirname(path)) continue;
      const [from, to] = partsOf(path, target);
      imported.set(from, (imported.get(from) ?? new Map<string, string>()).set(to, `${path}:${line}`));
    }
  }
  const graph = new Map([...imported].map(([from, targets]) => [from, [...targets.keys()]]));
  return cycles(graph).map((cycle) => {
    const examples = cycle.slice(1).map((to, at) => imported.get(cycle[at] ?? "")?.get(to));
    const rule = `directories import each other: ${cycle.join(" -> ")} (see ${examples.join(", ")}). Move what they share into the lower one`;
    return { file: cycle[0] ?? "", line: 1, rule };
  });
}
