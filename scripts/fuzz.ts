/**
 * Runs the property tests with random seeds and FACTOR times as many inputs as in CI (default: 10):
 * `bun run fuzz [FACTOR] [PART-OF-A-PATH ...]`. A failure prints its seed and the smallest failing input. To replay it,
 * run the same command with `FUZZ_SEED=N`.
 */
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { findTestFiles } from "./test_runner/test_files.ts";

const root = join(import.meta.dirname, "..");
const [factor = "10", ...parts] = process.argv.slice(2);
const files = findTestFiles(root)
  .filter(({ hasProperties }) => hasProperties)
  .filter(({ path }) => parts.length === 0 || parts.some((part) => path.includes(part)));
if (!(Number(factor) > 0) || files.length === 0) {
  const problem = files.length === 0 ? "no property test matches" : `FACTOR "${factor}" must be a positive number`;
  console.error(`error: ${problem}\n\nUsage: bun run fuzz [FACTOR] [PART-OF-A-PATH ...]`);
  process.exit(2);
}
const preload = join(import.meta.dirname, "test_runner", "fuzz_preload.ts");
const args = ["test", "--preload", preload, "--timeout", "3600000", ...files.map(({ path }) => `./${path}`)];
const { status } = spawnSync(process.execPath, args, {
  cwd: root,
  stdio: "inherit",
  env: { ...process.env, FUZZ_FACTOR: factor },
});
process.exitCode = status ?? 1;
