/** Runs Kubernetes' end-to-end suite against dist/wherry, by hand: `bun run kubernetes-conformance --help`. */
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { dockerdCommand } from "../../../scripts/docker_releases.ts";
import { capture } from "../../e2e/support/command.ts";
import { executable, stockKubectl } from "../../e2e/support/node_under_test.ts";
import { runEnclosed } from "./enclosure.ts";
import { buildImages } from "./images.ts";
import { knownFailureOf, readKnownFailures } from "./known_failures.ts";
import { type Options, parseOptions, UsageError, usage } from "./options.ts";
import type { Plan } from "./plan.ts";
import { buildPrograms, programPath, suiteDirectory, suiteVersion } from "./programs.ts";
import { literalPattern, parseReport, type TestResult } from "./report.ts";
import { summarize } from "./summary.ts";

const tools = ["go", "gcc", "docker", "debootstrap", "jq", "curl", "ip", "nft", "nsenter", "unshare"];
const reportsOf = (name: string): string => join(suiteDirectory, "reports", name);

function checkRequirements(): void {
  const missing = tools.filter((tool) => Bun.which(tool) === null);
  if (missing.length > 0)
    throw new UsageError(`Cannot find ${missing.join(", ")} on the PATH: install what is missing`);
  if (process.getuid?.() !== 0) throw new UsageError("Cannot create namespaces: run this as root");
  if (!existsSync(executable)) throw new UsageError(`Cannot find ${executable}: run ./scripts/build.sh first`);
}

function resultsOf(name: string): TestResult[] {
  const path = join(reportsOf(name), "report.json");
  if (!existsSync(path)) throw new UsageError(`The run "${name}" has no results: ${path} does not exist`);
  return parseReport(readFileSync(path, "utf8"));
}

function focusFlags({ focus, failedIn }: Options): string[] {
  if (failedIn === undefined) return focus === undefined ? [] : [`focus=${focus}`];
  const failures = resultsOf(failedIn).filter(({ outcome }) => outcome === "failed");
  if (failures.length === 0) throw new UsageError(`No test failed in the run "${failedIn}"`);
  return failures.map(({ name }) => `focus=${literalPattern(name)}$`);
}

/** Finds the names of the selected tests with a dry run, which needs no cluster. */
async function selectTests(filters: readonly string[]): Promise<string[]> {
  const directory = mkdtempSync(join(tmpdir(), "wherry-conformance-"));
  try {
    const report = join(directory, "report.json");
    const flags = ["dry-run", "no-color", "silence-skips", `json-report=${report}`, ...filters];
    const args = ["--net", programPath("e2e.test"), ...flags.map((flag) => `--ginkgo.${flag}`)];
    const { code, stdout, stderr } = await capture("unshare", args, { timeoutMs: 600_000 });
    if (code !== 0) throw new UsageError(`Cannot select the tests: ${(stdout + stderr).slice(0, 1000)}`);
    return parseReport(readFileSync(report, "utf8")).map(({ name }) => name);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

async function runOnNewCluster(name: string, plan: Plan): Promise<TestResult[]> {
  await buildImages();
  // The enclosure cannot download these.
  dockerdCommand("newest");
  await stockKubectl();

  const reports = reportsOf(name);
  rmSync(reports, { recursive: true, force: true });
  mkdirSync(reports, { recursive: true });
  writeFileSync(join(reports, "plan.json"), JSON.stringify(plan, null, 2));
  // The run uses a copy, so that you can build again meanwhile.
  copyFileSync(executable, join(reports, "wherry"));
  console.log(`Starting the cluster; the logs and reports are in ${reports}`);
  const code = await runEnclosed(join(import.meta.dirname, "run.ts"), [reports], reports);
  rmSync(join(reports, "wherry"));
  if (code !== 0) process.exitCode = 1;
  return resultsOf(name);
}

async function main(options: Options): Promise<void> {
  if (options.help) return console.log(usage);
  checkRequirements();
  const known = readKnownFailures();
  const filters = [`label-filter=${options.labelFilter}`, ...focusFlags(options)];
  await buildPrograms();
  const selected = await selectTests(filters);
  const isRun = (name: string) => knownFailureOf(name, known)?.run !== false;
  if (selected.length === 0) throw new UsageError("No test matches: check --focus and the sets with --list");
  if (options.list) return console.log(selected.map((name) => (isRun(name) ? name : `(not run) ${name}`)).join("\n"));
  if (!selected.some(isRun)) throw new UsageError("Every selected test is listed as not run in known_failures.yaml");

  const omitted = known.flatMap(({ run, tests }) => (run ? [] : tests));
  const overreach = omitted.find((part) => selected.some((name) => isRun(name) && name.includes(part)));
  if (overreach !== undefined)
    throw new UsageError(
      `"${overreach}" in known_failures.yaml would skip a test that must run: make it more specific`,
    );
  const skips = omitted.map((part) => `skip=${literalPattern(part)}`);
  const flags = [...filters, ...skips, `procs=${options.procs}`, `seed=${options.seed}`];
  const plan = { threeServers: options.threeServers, ginkgoFlags: flags.map((flag) => `--${flag}`) };
  const { isSuccess, text } = summarize(selected, await runOnNewCluster(options.name, plan), known);
  const summary = `Kubernetes ${suiteVersion}, seed ${options.seed}\n\n${text}\n`;
  writeFileSync(join(reportsOf(options.name), "summary.txt"), summary);
  process.stdout.write(summary);
  if (!isSuccess) process.exitCode = 1;
}

try {
  await main(parseOptions(process.argv.slice(2)));
} catch (error) {
  if (!(error instanceof UsageError)) throw error;
  console.error(error.message);
  process.exitCode = 2;
}
