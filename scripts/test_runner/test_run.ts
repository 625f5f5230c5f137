/** Runs the steps of one invocation of the runner, prints each in one piece, and collects their results. */
import { availableParallelism } from "node:os";
import type { DockerRelease } from "../docker_releases.ts";
import type { Options } from "./options.ts";
import { type Result, run } from "./processes.ts";
import { leavesOutSlowTests } from "./suites.ts";
import { counts, type Outcome, stepOutcome, suiteOutcome, type Timing } from "./tally.ts";
import { type TestFile, type TestKind, unprivilegedTests, withoutSlowTests } from "./test_files.ts";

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
export const simulationEnv = [...withoutFtl, ...retainPages];
const envByKind: Record<TestKind, readonly string[]> = { unit: withoutFtl, sim: simulationEnv, soak: [], e2e: [] };

export interface Step {
  readonly name: string;
  readonly command: readonly string[];
}

export interface FileOptions {
  readonly idle?: boolean;
  readonly quick?: boolean;
  /** Runs the files in a network namespace, with a temporary daemon of this release. */
  readonly docker?: DockerRelease | undefined;
}

export class TestRun {
  readonly root: string;
  readonly options: Options;
  readonly outcomes: Outcome[] = [];
  /** The first failures of the files that were retried. */
  readonly retried: string[] = [];
  readonly timings: Timing[] = [];

  constructor(root: string, options: Options) {
    this.root = root;
    this.options = options;
  }

  /** Resolves to whether the step has passed. */
  async step({ name, command }: Step, { idle = false } = {}): Promise<boolean> {
    const result = await run(command, { cwd: this.root, idle });
    this.outcomes.push(this.#report(name, result, stepOutcome(name, result), idle));
    return result.code === 0;
  }

  /** Runs files of one kind in one process. The caller records the outcome, because it may retry them first. */
  async runFiles(batch: readonly TestFile[], options: FileOptions = {}): Promise<Outcome> {
    const { idle = false, quick = false, docker } = options;
    const paths = batch.map(({ path }) => path);
    const subject = paths.length === 1 ? `${paths[0]}` : `${paths.length} files from ${paths[0]}`;
    const name = docker === undefined ? subject : `${subject} on the ${docker} Docker`;
    const daemon = docker === undefined ? [] : [bun, "test/with_docker.ts", docker];
    const kind = batch[0]?.kind ?? "unit";
    // Long enough for a busy host; a test that hangs still fails.
    const timeout = ["--timeout", kind === "sim" ? "1800000" : "120000"];
    const isPartial = batch.some((file) => leavesOutSlowTests(file, this.options.parts));
    const pattern = (quick ? unprivilegedTests : "") + (isPartial ? withoutSlowTests : "");
    const filter = pattern === "" ? [] : ["--pass-with-no-tests", "-t", pattern];
    const seeds = quick ? ["env", "SEEDS=1..4"] : [];
    const prefix = [...daemon, ...seeds, ...envByKind[kind]];
    const command = [...prefix, bun, "test", ...timeout, ...filter, ...paths.map((path) => `./${path}`)];
    const result = await run(command, { cwd: this.root, idle });
    return this.#report(name, result, suiteOutcome(name, result), idle);
  }

  /** The batches do not depend on timing, so a file always follows the same files in its process. */
  batchTasks(files: readonly TestFile[], size: number, options: FileOptions = {}): (() => Promise<void>)[] {
    return Array.from({ length: Math.ceil(files.length / size) }, (_, index) => async () => {
      this.outcomes.push(await this.runFiles(files.slice(index * size, (index + 1) * size), options));
    });
  }

  /** A short run prints a step's output only if the step failed. */
  #report(name: string, { output, seconds }: Result, outcome: Outcome, isIdle: boolean): Outcome {
    log(`${name}: ${counts(outcome)} in ${Math.round(seconds)} s`);
    this.timings.push({ name: isIdle ? `${name}, at idle priority` : name, seconds });
    const isShort = this.options.parts.has("quick") || this.options.parts.has("changed");
    if (output.trim() !== "" && (outcome.failed.length > 0 || !isShort)) console.log(output.trimEnd());
    return outcome;
  }
}
