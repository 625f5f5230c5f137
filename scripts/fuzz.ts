/**
 * Property and fuzz tests, run longer than in CI: `bun run fuzz [FACTOR] [PART-OF-A-PATH ...]`, ten times as long if nothing is said. A failure says its
 * seed and the smallest input that it was found with.
 */
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Glob } from "bun";

const root = join(import.meta.dirname, "..");
const [factor = "10", ...parts] = process.argv.slice(2);
const files = [...new Glob("{src,scripts}/**/*.test.ts").scanSync(root)]
  .filter((file) => readFileSync(join(root, file), "utf8").includes('from "fast-check"'))
  .filter((file) => parts.length === 0 || parts.some((part) => file.includes(part)))
  .sort();
const preload = join(import.meta.dirname, "fuzz_preload.ts");
const args = ["test", "--preload", preload, "--timeout", "3600000", ...files.map((file) => `./${file}`)];
const { status } = spawnSync(process.execPath, args, {
  cwd: root,
  stdio: "inherit",
  env: { ...process.env, FUZZ_FACTOR: factor },
});
process.exitCode = status ?? 1;
