/** Finds every test file in the repository, and decides how each one is run. No file has to be registered. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

/**
 * - `e2e`: in a directory named `e2e`; needs root, Docker and the built executable.
 * - `sim`: in a directory named `sim`; runs in virtual time, so it needs only CPU and tolerates any load.
 * - `soak`: named `soak.test.ts`; spends nearly all of its time waiting.
 */
export type TestKind = "unit" | "sim" | "soak" | "e2e";

export interface TestFile {
  /** Relative to the repository's root. */
  readonly path: string;
  readonly kind: TestKind;
  readonly hasProperties: boolean;
  /** Has a test or a group with "(slow)" in its name, which CI leaves out. */
  readonly hasSlowTests: boolean;
  /** Has a test that needs root, Docker or Go, or reads SEEDS. The quick run leaves out those tests and most seeds. */
  readonly isCutByQuickRun: boolean;
  /** False for unit tests, and for any file that searches for counterexamples: a second run could hide one. */
  readonly mayRetry: boolean;
}

/** A pattern for `bun test -t` that excludes names containing "(needs root", "(needs Docker" or "(needs Go". */
export const unprivilegedTests = String.raw`^(?![\s\S]*\(needs (root|Docker|Go))`;
/** A pattern that excludes the slow tests. It can follow `unprivilegedTests`. */
export const withoutSlowTests = String.raw`^(?![\s\S]*\(slow\))`;

export function classify(path: string, source: string): TestFile {
  const segments = path.split("/");
  const kind =
    (["e2e", "sim"] as const).find((name) => segments.includes(name)) ??
    (segments.at(-1) === "soak.test.ts" ? "soak" : "unit");
  const hasProperties = /from "fast-check"/.test(source);
  return {
    path,
    kind,
    hasProperties,
    hasSlowTests: source.includes("(slow)"),
    isCutByQuickRun: /needs (root|Docker|Go)|\b(SEEDS|lastSeed)\b/.test(source),
    mayRetry: kind === "e2e" && !hasProperties && !/\brunFaults\b/.test(source),
  };
}

function walk(root: string, directory: string): string[] {
  return readdirSync(join(root, directory), { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name);
    if (!entry.isDirectory()) return /\.test\.tsx?$/.test(entry.name) ? [path] : [];
    const isGenerated = entry.name.startsWith(".") || entry.name === "node_modules" || ["dist", "tmp"].includes(path);
    return isGenerated ? [] : walk(root, path);
  });
}

export function findTestFiles(root: string): TestFile[] {
  return walk(root, ".")
    .sort()
    .map((path) => classify(path, readFileSync(join(root, path), "utf8")));
}
