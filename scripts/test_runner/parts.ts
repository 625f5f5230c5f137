/** Runs the parts that the command line names, and overlaps them where they cannot disturb each other. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { describeError } from "../../src/env/log.ts";
import { cacheDirectory } from "../cache_directory.ts";
import { affectedTests } from "./affected.ts";
import { skipFailures } from "./allowed_skips.ts";
import { changedSince, describeSource, repositoryAt } from "./git_changes.ts";
import { installedDockerSteps, runInLanes } from "./lanes.ts";
import { longParts, type Options, UsageError } from "./options.ts";
import { checkHost, refusalOf } from "./preflight.ts";
import { runTasks } from "./processes.ts";
import { Progress, progressVariable } from "./progress.ts";
import { isQuick } from "./quick_files.ts";
import { ciSeeds, fleet, longSeeds } from "./seeds.ts";
import { journeys, selectFiles } from "./suites.ts";
import { slowestSteps, summary, total } from "./tally.ts";
import { findTestFiles, type TestFile, type TestKind } from "./test_files.ts";
import { bun, cores, log, longestFirst, type Step, TestRun } from "./test_run.ts";
import { testVariablesIn } from "./test_variables.ts";
import { batchesOf, saveTimes } from "./times.ts";

const ofKind = (files: readonly TestFile[], kind: TestKind) => files.filter((file) => file.kind === kind);

/** Each process spends seconds on loading and compiling modules, so one process runs several files. */
const batchLimits = { unit: [20, 60], sim: [20, 120], soak: [1, 0], e2e: [1, 0] } as const;

function stepsOf(run: TestRun, files: readonly TestFile[], kind: TestKind, options = { quick: false }): Step[] {
  const [size, maxSeconds] = batchLimits[kind];
  return batchesOf(ofKind(files, kind), size, maxSeconds).map((batch) => run.stepFor(batch, options));
}

function filesSince(root: string, ref: string | undefined): TestFile[] {
  const files = findTestFiles(root);
  try {
    return ref === undefined ? files : affectedTests(files, changedSince(root, ref), repositoryAt(root));
  } catch (error) {
    throw new UsageError(`cannot list the changes since "${ref}": ${describeError(error).split("\nusage:")[0]}`);
  }
}

/** In the user's own cache, because after a run with sudo, only root may write to the clone's. */
const stateDirectory = (root: string): string => join(cacheDirectory, `tests-${Bun.hash(root).toString(16)}`);

/** Each combination of parts has its own file, so that a short run in between does not erase a long one's. */
function openProgress(root: string, { parts, isResume, isStrict }: Options): Progress | undefined {
  const ofReleaseCheck = process.env[progressVariable];
  delete process.env[progressVariable];
  const name = [...[...parts].sort(), ...(isStrict ? ["strict"] : [])].join("-");
  const path = ofReleaseCheck ?? join(stateDirectory(root), `progress-${name}.jsonl`);
  const variables = testVariablesIn(process.env).map((variable) => `${variable}=${process.env[variable]}`);
  const source = () => [describeSource(root), ...variables].join(" ");
  try {
    const progress = new Progress(path, source, isResume || ofReleaseCheck !== undefined);
    if (progress.earlierCount > 0)
      log(`resuming after the steps that have passed on this source: ${progress.earlierCount}`);
    else if (isResume) log("nothing to resume: no step of these parts has passed on this source");
    return progress;
  } catch (error) {
    if (isResume) throw new UsageError(`cannot resume: ${describeError(error)}`);
    if (existsSync(join(root, ".git"))) log(`this run cannot be resumed: ${describeError(error)}`);
    return undefined;
  }
}

function checkTasks(run: TestRun) {
  const installed = (path: string) => join(run.root, "node_modules", path);
  // Type checkers repeat part of each other's work, so more of them pay off only if cores are idle.
  const checkers = `${Math.ceil(cores / 2)}`;
  const buildInfo = ["--tsBuildInfoFile", join(stateDirectory(run.root), "types.tsbuildinfo")];
  return run.tasks([
    { name: "types", command: [installed(".bin/tsc"), "--noEmit", "--checkers", checkers, ...buildInfo] },
    { name: "format and lint", command: [installed(`@biomejs/cli-linux-${process.arch}/biome`), "check", "."] },
    { name: "import and style rules", command: [bun, "scripts/tidy.ts"] },
  ]);
}

const soak = (run: TestRun, files: readonly TestFile[]) => runTasks(run.tasks(stepsOf(run, files, "soak")), 1);

async function changed(run: TestRun, files: readonly TestFile[]): Promise<void> {
  const { since, isSerial } = run.options;
  const [unit, sim, e2e] = (["unit", "sim", "e2e"] as const).map((kind) => ofKind(files, kind).length);
  log(`the changes since ${since} can affect ${unit} unit, ${sim} simulator and ${e2e} end-to-end test files`);
  // Small batches, so that the files nearest to the change report first.
  const steps = batchesOf(ofKind(files, "unit"), 8, 20).map((batch) => run.stepFor(batch, { quick: true }));
  await runTasks([...run.tasks(steps), ...checkTasks(run)], isSerial ? 1 : 2 * cores);
  if (sim || e2e) log(`to run the other affected tests: sudo ./scripts/test.sh unit sim e2e --since=${since}`);
}

async function quick(run: TestRun, files: readonly TestFile[]): Promise<void> {
  log("quick run: leaves out the end-to-end tests, long simulations, and tests that need root or Docker");
  const steps = (["sim", "unit"] as const).flatMap((kind) =>
    stepsOf(run, files.filter(isQuick), kind, { quick: true }),
  );
  const tasks = [...checkTasks(run), ...run.tasks([fleet("light", "1..1"), ...longestFirst(steps)])];
  // One process more than cores, because many unit tests wait for sockets and timers.
  await Promise.all([runTasks(tasks, run.options.isSerial ? 1 : cores + 1), soak(run, files)]);
}

/** Simulations use virtual time, so they can run at idle priority alongside the other tests. */
async function simulate(run: TestRun, files: readonly TestFile[]): Promise<void> {
  if (ofKind(files, "sim").length === 0) return;
  // The seeds are the shortest steps.
  const steps = [...longestFirst(stepsOf(run, files, "sim")), ...(run.options.parts.has("sim") ? ciSeeds : [])];
  await runTasks(run.tasks(steps, { idle: true }), cores);
  log("the simulations have ended");
}

async function privilegedTests(run: TestRun, files: readonly TestFile[], checked: Promise<void>): Promise<void> {
  const selected = selectFiles(files, run.options.parts);
  const all = [
    ...stepsOf(run, selected, "unit"),
    ...stepsOf(run, selected, "e2e"),
    ...installedDockerSteps(run, files),
  ];
  const steps = longestFirst(run.remaining(all));
  if (steps.length === 0) return;
  const kinds = new Set(steps.flatMap(({ files = [] }) => files.map(({ kind }) => kind)));
  // A resumed run repeats these, because it cannot know that their results are still there.
  const isOnlyJourneys = selected.every(({ path }) => journeys.includes(path)) && !run.options.parts.has("e2e");
  const downloads = isOnlyJourneys ? ["journeys"] : [...kinds, ...(run.options.parts.has("slow") ? ["slow"] : [])];
  const preparations = [
    { name: "downloads", command: [bun, "scripts/test_runner/downloads.ts", ...downloads] },
    ...(kinds.has("e2e") ? [{ name: "build", command: ["./scripts/build.sh"] }] : []),
    ...(downloads.includes("e2e")
      ? [{ name: "build the clients", command: ["./scripts/build.sh", "--client", "all"] }]
      : []),
  ];
  for (const step of preparations) {
    const outcome = await run.attempt(step);
    run.outcomes.push(outcome);
    if (outcome.failed.length > 0) return log("the unit and end-to-end tests cannot run");
  }
  await checked;
  // One lane more than cores, because these tests spend much of their time waiting.
  await runInLanes(run, steps, run.options.isSerial ? 1 : cores + 1);
}

export async function runParts(root: string, options: Options): Promise<{ text: string; isSuccess: boolean }> {
  const { parts } = options;
  const needsRoot = (["journeys", "unit", "e2e", "slow", "release"] as const).some((part) => parts.has(part));
  const obstacles = needsRoot ? await checkHost({ keepsLock: true }) : [];
  if (obstacles.length > 0 && !options.isDefault) return { text: refusalOf(obstacles), isSuccess: false };
  const isPrivileged = needsRoot && obstacles.length === 0;
  const leftOut = obstacles.map((text) => `left out the journeys (${journeys.join(", ")}): ${text}\n`).join("");
  if (leftOut !== "") log(leftOut.trimEnd());
  // The demo advises exporting it, and no test may reach that node.
  delete process.env.KUBECONFIG;

  const files = filesSince(root, options.since);
  const run = new TestRun(root, options, stateDirectory(root), openProgress(root, options));
  const selected = selectFiles(files, parts);
  if (parts.has("changed")) await changed(run, files);
  if (parts.has("quick")) await quick(run, files);
  const checked = runTasks(parts.has("check") ? checkTasks(run) : [], cores);
  const privileged = (isPrivileged ? privilegedTests(run, files, checked) : checked).catch((error: unknown) => {
    run.outcomes.push({ passed: 0, failed: [describeError(error)], skipped: [], empty: [] });
  });
  await Promise.all([checked, privileged, simulate(run, selected), soak(run, selected)]);
  const longSteps = longParts.flatMap((part) => (parts.has(part) ? longSeeds[part] : []));
  await runTasks(run.tasks(longSteps), cores);
  if (options.savesTimes) saveTimes(run.fileSeconds, findTestFiles(root));

  if (run.outcomes.length === 0) log("no test file of these parts was selected");
  const outcome = total(run.outcomes);
  const failed = [...outcome.failed, ...(options.isStrict ? skipFailures(outcome.skipped) : [])];
  const text = `${run.timings.length > 0 ? slowestSteps(run.timings) : ""}\n${leftOut}${summary({ ...outcome, failed }, run.retried)}`;
  return { text, isSuccess: failed.length === 0 && outcome.passed > 0 };
}
