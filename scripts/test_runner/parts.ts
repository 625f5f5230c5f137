/** Runs the parts that the command line names, and overlaps them where they cannot disturb each other. */
import { join } from "node:path";
import { describeError } from "../../src/env/log.ts";
import { installMissing } from "../docker.ts";
import { ensureGo } from "../kubernetes_api/go.ts";
import { affectedTests } from "./affected.ts";
import { skipFailures } from "./allowed_skips.ts";
import { otherDockerRuns, runEndToEnd } from "./end_to_end.ts";
import { changedSince, repositoryAt } from "./git_changes.ts";
import { longParts, type Options, UsageError } from "./options.ts";
import { runTasks } from "./processes.ts";
import { isQuick } from "./quick_files.ts";
import { ciSeeds, fleet, longSeeds } from "./seeds.ts";
import { selectFiles } from "./suites.ts";
import { slowestSteps, summary, total } from "./tally.ts";
import { findTestFiles, type TestFile, type TestKind } from "./test_files.ts";
import { onTestHost } from "./test_host.ts";
import { bun, cores, log, type Step, TestRun } from "./test_run.ts";

/** Loading the modules takes about a second for each process, so one process runs several files. */
const filesPerBatch = 20;

const ofKind = (files: readonly TestFile[], kind: TestKind) => files.filter((file) => file.kind === kind);
const tasksOf = (run: TestRun, steps: readonly Step[], idle = false) =>
  steps.map((step) => () => run.step(step, { idle }));

function filesSince(root: string, ref: string | undefined): TestFile[] {
  const files = findTestFiles(root);
  try {
    return ref === undefined ? files : affectedTests(files, changedSince(root, ref), repositoryAt(root));
  } catch (error) {
    throw new UsageError(`cannot list the changes since "${ref}": ${describeError(error)}`);
  }
}

function checkTasks(run: TestRun) {
  const installed = (path: string) => join(run.root, "node_modules", path);
  // Type checkers repeat part of each other's work, so more of them pay off only if cores are idle.
  const checkers = `${Math.ceil(cores / 2)}`;
  return tasksOf(run, [
    { name: "types", command: [installed(".bin/tsc"), "--noEmit", "--checkers", checkers] },
    { name: "format and lint", command: [installed(`@biomejs/cli-linux-${process.arch}/biome`), "check", "."] },
    { name: "import and style rules", command: [bun, "scripts/tidy.ts"] },
  ]);
}

const soak = (run: TestRun, files: readonly TestFile[]) => runTasks(run.batchTasks(ofKind(files, "soak"), 1), 1);

async function changed(run: TestRun, files: readonly TestFile[]): Promise<void> {
  const { since, isSerial } = run.options;
  const [unit, sim, e2e] = (["unit", "sim", "e2e"] as const).map((kind) => ofKind(files, kind).length);
  log(`the changes since ${since} can affect ${unit} unit, ${sim} simulator and ${e2e} end-to-end test files`);
  // Small batches, so that the files nearest to the change report first.
  const tasks = [...run.batchTasks(ofKind(files, "unit"), 8, { quick: true }), ...checkTasks(run)];
  await runTasks(tasks, isSerial ? 1 : 2 * cores);
  if (sim || e2e) log(`to run the other affected tests: sudo ./scripts/test.sh --since=${since}`);
}

async function quick(run: TestRun, files: readonly TestFile[]): Promise<void> {
  log("quick run: leaves out the end-to-end tests, long simulations, and tests that need root or Docker");
  const tasks = [
    ...checkTasks(run),
    ...tasksOf(run, [fleet("light", "1..1")]),
    ...run.batchTasks(ofKind(files, "sim").filter(isQuick), 10, { quick: true }),
    ...run.batchTasks(ofKind(files, "unit").filter(isQuick), filesPerBatch, { quick: true }),
  ];
  // One process more than cores, because many unit tests wait for sockets and timers.
  await Promise.all([runTasks(tasks, run.options.isSerial ? 1 : cores + 1), soak(run, files)]);
}

/** Simulations use virtual time, so they can run at idle priority alongside the other tests. */
function simulate(run: TestRun, files: readonly TestFile[]): Promise<void> {
  const seeds = run.options.parts.has("sim") && files.length > 0 ? ciSeeds : [];
  return runTasks([...run.batchTasks(files, 6, { idle: true }), ...tasksOf(run, seeds, true)], 2);
}

function installChromium(): void {
  try {
    installMissing({ chromium: "chromium" }, log);
  } catch (error) {
    log(`the console's browser tests will be skipped: ${describeError(error)}`);
  }
}

async function privilegedTests(run: TestRun, files: readonly TestFile[], isHostDaemonNewest: boolean): Promise<void> {
  const { parts, isSerial } = run.options;
  const selected = selectFiles(files, parts);
  const unit = ofKind(selected, "unit");
  if (unit.length > 0 && !ensureGo()) log("the comparisons with Kubernetes' Go modules will be skipped: Go is missing");
  await run.step({ name: "test images", command: [bun, "scripts/test_images.ts"] });
  await runTasks(run.batchTasks(unit, filesPerBatch), isSerial ? 1 : cores);
  const runs = [
    ...ofKind(selected, "e2e").map((file) => ({ file })),
    ...otherDockerRuns(run, files, isHostDaemonNewest),
  ];
  if (runs.length === 0) return;
  installChromium();
  await runEndToEnd(run, runs);
}

export async function runParts(root: string, options: Options): Promise<{ text: string; isSuccess: boolean }> {
  const { parts } = options;
  const run = new TestRun(root, options);
  const files = filesSince(root, options.since);
  const selected = selectFiles(files, parts);
  if (parts.has("changed")) await changed(run, files);
  if (parts.has("quick")) await quick(run, files);
  const background = [simulate(run, ofKind(selected, "sim")), soak(run, selected)];
  if (parts.has("check")) await runTasks(checkTasks(run), cores);
  if ((["unit", "e2e", "slow", "release"] as const).some((part) => parts.has(part)))
    await onTestHost((isStartedHere) => privilegedTests(run, files, isStartedHere)).catch((error: unknown) => {
      run.outcomes.push({ passed: 0, failed: [describeError(error)], skipped: [] });
    });
  await Promise.all(background);
  const longSteps = longParts.flatMap((part) => (parts.has(part) ? longSeeds[part] : []));
  await runTasks(tasksOf(run, longSteps), 2);

  const { passed, failed, skipped } = total(run.outcomes);
  const outcome = { passed, skipped, failed: options.isStrict ? [...failed, ...skipFailures(skipped)] : failed };
  const text = `${slowestSteps(run.timings)}\n${summary(outcome, run.retried)}`;
  return { text, isSuccess: outcome.failed.length === 0 && passed > 0 };
}
