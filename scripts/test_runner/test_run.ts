/** Runs the steps of one invocation of the runner, prints each in one piece, and collects their results. */
import { randomUUID } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { z } from "zod";
import { skipFailures } from "./allowed_skips.ts";
import type { Options } from "./options.ts";
import { type Result, run } from "./processes.ts";
import type { Progress } from "./progress.ts";
import { leavesOutSlowTests } from "./suites.ts";
import { counts, filesWithoutTests, type Outcome, stepOutcome, suiteOutcome, type Timing } from "./tally.ts";
import { type TestFile, type TestKind, unprivilegedTests, withoutSlowTests } from "./test_files.ts";
import { totalSeconds } from "./times.ts";

export const bun = process.execPath;
export const cores = Math.min(availableParallelism(), 8);
export const log = (line: string) => console.log(`== ${line} (at ${Math.round(process.uptime())} s)`);

/** Without these settings, a simulation spends a tenth of its time in the kernel, freeing and reallocating pages. */
const retainPages = ["MIMALLOC_PURGE_DELAY=-1", "MIMALLOC_ALLOW_THP=1", "MIMALLOC_ALLOW_LARGE_OS_PAGES=1"];
/**
 * In unit tests and simulations, JavaScriptCore's top JIT tier (FTL) costs more CPU time than it saves. The soak test
 * and the end-to-end tests run with it, as a release does.
 */
const withoutFtl = ["env", "BUN_JSC_useFTLJIT=0"];
/** A simulation allocates quickly and keeps little, so it needs a tenth less CPU time with fewer collections. */
const collectRarely = ["BUN_JSC_largeHeapSize=400000000", "BUN_GC_TIMER_DISABLE=1"];
export const simulationEnv = [...withoutFtl, ...retainPages, ...collectRarely];
const envByKind: Record<TestKind, readonly string[]> = { unit: withoutFtl, sim: simulationEnv, soak: [], e2e: [] };

const BunTimings = z.object({ files: z.record(z.string(), z.number()) });

export interface Step {
  readonly name: string;
  readonly command: readonly string[];
  /** The files of a run of `bun test`. Any other command passes or fails as a whole. */
  readonly files?: readonly TestFile[];
  /** The expected time, by which steps are ordered. */
  readonly seconds?: number;
}

export interface StepOptions {
  readonly idle?: boolean;
  /** Returns the command that runs the step's command on another host. */
  readonly enter?: ((command: readonly string[]) => readonly string[]) | undefined;
}

export const longestFirst = <T extends Step>(steps: readonly T[]): T[] =>
  steps.toSorted((a, b) => (b.seconds ?? 0) - (a.seconds ?? 0));

const progressKey = ({ name, command }: Step) => `${name}: ${command.join(" ")}`;

/** A real proxy's timers outlast its test by seconds, and one that fires during a simulation fails it. */
function proxyLast(paths: readonly string[]): string[] {
  const isOfProxy = (path: string) => path.startsWith("src/proxy/dataplane/");
  return [...paths.filter((path) => !isOfProxy(path)), ...paths.filter(isOfProxy)];
}

export class TestRun {
  readonly root: string;
  readonly options: Options;
  readonly outcomes: Outcome[] = [];
  /** The first failures of the files that were retried. */
  readonly retried: string[] = [];
  readonly timings: Timing[] = [];
  /** The seconds of each file whose step has passed. */
  readonly fileSeconds = new Map<string, number>();
  readonly #reportsDirectory: string;
  readonly #progress: Progress | undefined;

  /** A sandbox must be able to write to `reportsDirectory`. */
  constructor(root: string, options: Options, reportsDirectory: string, progress?: Progress) {
    this.#reportsDirectory = reportsDirectory;
    this.root = root;
    this.options = options;
    this.#progress = progress;
  }

  /** The step that runs files of one kind in one process. A quick one leaves out the tests that need root or Docker. */
  stepFor(files: readonly TestFile[], { quick = false } = {}): Step {
    const paths = files.map(({ path }) => path);
    const kind = files[0]?.kind ?? "unit";
    // Long enough for a busy host; a test that hangs still fails.
    const timeout = ["--timeout", kind === "sim" ? "1800000" : "120000"];
    const isPartial = files.some((file) => leavesOutSlowTests(file, this.options.parts));
    const pattern = (quick ? unprivilegedTests : "") + (isPartial ? withoutSlowTests : "");
    const filter = pattern === "" ? [] : ["--pass-with-no-tests", "-t", pattern];
    const prefix = [...(quick ? ["env", "SEEDS=1..4"] : []), ...envByKind[kind]];
    return {
      name: paths.length === 1 ? `${paths[0]}` : `${paths.length} files from ${paths[0]}`,
      command: [...prefix, bun, "test", ...timeout, ...filter, ...proxyLast(paths).map((path) => `./${path}`)],
      files,
      seconds: totalSeconds(files),
    };
  }

  /** Counts the steps that have passed in the run that this one resumes, and returns the others. */
  remaining<T extends Step>(steps: readonly T[]): T[] {
    return steps.filter((step) => {
      const earlier = this.#progress?.earlier(progressKey(step));
      if (earlier !== undefined) this.outcomes.push(earlier);
      return earlier === undefined;
    });
  }

  /** The tasks that run the remaining steps, and count them. */
  tasks(steps: readonly Step[], options: StepOptions = {}): (() => Promise<void>)[] {
    return this.remaining(steps).map((step) => async () => this.finish(step, await this.attempt(step, options)));
  }

  finish(step: Step, outcome: Outcome): void {
    this.outcomes.push(outcome);
    const hasUnlistedSkips = this.options.isStrict && skipFailures(outcome.skipped).length > 0;
    if (outcome.failed.length === 0 && !hasUnlistedSkips) this.#progress?.recordPass(progressKey(step), outcome);
  }

  /** Runs and prints a step, but does not count it, because the caller may retry it first. */
  async attempt({ name, command, files }: Step, options: StepOptions = {}): Promise<Outcome> {
    const { idle = false, enter = (same) => same } = options;
    if (files === undefined) {
      const result = await run(enter(command), { cwd: this.root, idle });
      return this.#report(name, result, stepOutcome(name, result), idle);
    }
    const directory = join(this.#reportsDirectory, randomUUID());
    const [junit, timings] = [join(directory, "junit.xml"), join(directory, "timings.json")];
    const reports = ["--reporter=junit", `--reporter-outfile=${junit}`, `--timings=${timings}`, "--update-timings"];
    mkdirSync(directory, { recursive: true });
    const result = await run(enter([...command, ...reports]), { cwd: this.root, idle });
    const [report, times] = [junit, timings].map((path) => (existsSync(path) ? readFileSync(path, "utf8") : undefined));
    rmSync(directory, { recursive: true });
    const outcome = suiteOutcome(name, result);
    if (outcome.failed.length > 0) return this.#report(name, result, outcome, idle);
    // A step at idle priority spends most of its time waiting for a CPU.
    const share = idle ? result.cpuSeconds / result.seconds : 1;
    for (const [path, ms] of Object.entries(times === undefined ? {} : BunTimings.parse(JSON.parse(times)).files))
      this.fileSeconds.set(path, (share * ms) / 1000);
    // A short run leaves out whole files by design, and `rest` then runs them.
    const empty = filesWithoutTests(
      files.filter((file) => !this.#isShort || !file.isCutByQuickRun),
      report ?? "",
    );
    return this.#report(name, result, { ...outcome, empty }, idle);
  }

  get #isShort(): boolean {
    return this.options.parts.has("quick") || this.options.parts.has("changed");
  }

  /** A short run prints a step's output only if the step failed. */
  #report(name: string, { output, seconds, cpuSeconds }: Result, outcome: Outcome, isIdle: boolean): Outcome {
    log(`${name}: ${counts(outcome)} in ${Math.round(seconds)} s, with ${Math.round(cpuSeconds)} s of CPU time`);
    this.timings.push(isIdle ? { name: `${name} (CPU time)`, seconds: cpuSeconds } : { name, seconds });
    if (output.trim() !== "" && (outcome.failed.length > 0 || !this.#isShort)) console.log(output.trimEnd());
    return outcome;
  }
}
