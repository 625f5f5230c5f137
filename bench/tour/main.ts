/** Times an owner's daily operations, each beside its floor. The method is in bench/benchmarks.md. */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { pathForBuilds } from "../../scripts/docker_releases.ts";
import { installedCompose } from "../../test/e2e/support/docker_compose.ts";
import { builtExecutable } from "../namespaces.ts";
import { readCommandLine } from "../options.ts";
import { select } from "./operation.ts";
import { type CaseResult, markdownOf } from "./table.ts";

const usage = `Usage: bun run bench tour [OPTIONS]

Needs root, Debian, Docker, restic, Chromium, and micromamba to install Docker Compose.

Each number of apps is one case, on a new server. The other sizes take one number for each case, or one for all.

Options:
  --executable PATH    Wherry to measure (default: dist/wherry)
  --only NAME,...      Run only these operations, and those that they need
  --list               Print the names of the operations
  --apps N,...         Apps on the server, at least 2 (default: 5,50)
  --megabytes N,...    Size of the database's dump (default: 2 for each app)
  --files N,...        Small files that are saved and restored (default: 40 for each app)
  --log-lines N,...    Lines in an app's log (default: 400 for each app)
  --runs N             Most runs of an operation that changes nothing (default: 5)
  --json               Print JSON`;

const { values, count, usageError } = readCommandLine(usage, {
  executable: { type: "string", default: process.env.WHERRY_EXECUTABLE ?? builtExecutable },
  only: { type: "string" },
  list: { type: "boolean", default: false },
  apps: { type: "string", default: "5,50" },
  megabytes: { type: "string" },
  files: { type: "string" },
  "log-lines": { type: "string" },
  runs: { type: "string", default: "5" },
  json: { type: "boolean", default: false },
});

const caseCount = values.apps.split(",").length;

function numbersOf(name: "apps" | "megabytes" | "files" | "log-lines", least = 1): number[] {
  const texts = values[name]?.split(",") ?? [];
  if (!texts.every((text) => /^\d+$/.test(text) && Number(text) >= least))
    usageError(`--${name} "${values[name]}" must be whole numbers of at least ${least}, separated by commas`);
  if (texts.length > 1 && texts.length !== caseCount)
    usageError(`--${name} "${values[name]}" must have one number, or as many as --apps "${values.apps}"`);
  return texts.map(Number);
}

const [megabytes, files, logLines] = [numbersOf("megabytes"), numbersOf("files"), numbersOf("log-lines")];
const cases = numbersOf("apps", 2).map((apps, index) => ({
  apps,
  megabytes: megabytes[index] ?? megabytes[0] ?? 2 * apps,
  files: files[index] ?? files[0] ?? 40 * apps,
  logLines: logLines[index] ?? logLines[0] ?? 400 * apps,
}));
const runs = count("runs");

// The test hosts read this variable when their module is loaded.
process.env.WHERRY_EXECUTABLE = resolve(values.executable);
const { operations: all, runCase } = await import("./tour.ts");

const known = all.map(({ name }) => name);
if (values.list) {
  console.log(known.join("\n"));
  process.exit(0);
}
const names = values.only?.split(",") ?? known;
for (const name of names) if (!known.includes(name)) usageError(`--only: "${name}" is none of ${known.join(", ")}`);
if (!existsSync(values.executable)) usageError(`${values.executable} does not exist: run ./scripts/build.sh first`);
const compose = installedCompose() ?? usageError("Docker Compose cannot be installed");
process.env.PATH = pathForBuilds();

const operations = select(all, names);
const results: CaseResult[] = [];
for (const sizes of cases) results.push(await runCase({ sizes, operations, runs, compose }));
console.log(values.json ? JSON.stringify({ bench: "tour", cases: results }) : markdownOf(operations, results));
const hasFailed = results.some(({ outcomes }) => Object.values(outcomes).some((outcome) => "error" in outcome));
process.exit(hasFailed ? 1 : 0);
