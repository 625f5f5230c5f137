/** The test runner behind `./scripts/test.sh`. See `usage` below. */
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { ensureDocker, installMissing, nodeDependencies } from "./docker.ts";
import { type DockerRelease, dockerdCommand, selectedRelease } from "./docker_releases.ts";
import { ensureGo } from "./kubernetes_api/go.ts";
import { affectedTests } from "./test_runner/affected.ts";
import { changedSince, repositoryAt } from "./test_runner/git_changes.ts";
import { type Result, run, runTasks } from "./test_runner/processes.ts";
import { isQuick } from "./test_runner/quick_files.ts";
import { counts, type Outcome, stepOutcome, suiteOutcome, summary, total } from "./test_runner/tally.ts";
import { findTestFiles, type TestFile, type TestKind, unprivilegedTests } from "./test_runner/test_files.ts";

const usage = `Usage: ./scripts/test.sh [PART...] [--since=REF] [--serial]

Without a PART, runs what CI runs: check, unit, sim and e2e. This needs root, and installs Docker and other Debian
packages if they are missing.

Parts:
  changed   Run check, and the unit tests that need neither root nor Docker and that your changes can affect
  quick     Run check, and the short unit and simulator tests that need neither root nor Docker
  check     Check types, formatting, lint and import rules
  unit      Run the unit and contract tests, including those that need root or Docker
  sim       Run the simulator tests, three fleet seeds and volume sequences 1 to 15
  e2e       Build the executable and run the end-to-end tests, except those of "release"
  release   Build the executable and run the end-to-end tests of installation and of whole user journeys
  long      Run the other fleet seeds up to 200, volume sequences 16 to 2000, and all failover scenarios

Options:
  --since=REF  Run only the test files that the changes since a commit or branch can affect, including uncommitted
               changes (default for "changed": HEAD)
  --serial     Run one unit or end-to-end test process at a time

Unit, property and fault-injection tests are never retried. At most two end-to-end files are retried in a run.
The last line is "N passed, N failed, N skipped". Skips, retries and failures are listed above it.`;

const ciParts = ["check", "unit", "sim", "e2e"];
const args = process.argv.slice(2);
if (args.includes("--help") || args.includes("-h")) {
  console.log(usage);
  process.exit(0);
}
const isSerial = args.includes("--serial");
const named = args.filter((arg) => arg !== "--serial" && !arg.startsWith("--since="));
const unknown = named.find((part) => ![...ciParts, "changed", "quick", "release", "long"].includes(part));
if (unknown !== undefined) {
  console.error(`error: unknown part "${unknown}"\n\n${usage}`);
  process.exit(2);
}
const parts = new Set(named.length === 0 ? ciParts : named);

const root = join(import.meta.dirname, "..");
const bun = process.execPath;
const allFiles = findTestFiles(root);
const since = args.find((arg) => arg.startsWith("--since="))?.slice(8) ?? (parts.has("changed") ? "HEAD" : undefined);
const files = since === undefined ? allFiles : affectedFiles(since);
const filesOf = (kind: TestKind) => files.filter((file) => file.kind === kind);
const cores = Math.min(availableParallelism(), 8);
const maxRetries = 2;
/** Loading the modules takes about a second for each process, so one process runs several files. */
const filesPerBatch = 20;
/** Without these settings, a simulation spends a tenth of its time in the kernel, freeing and reallocating pages. */
const retainPages = ["MIMALLOC_PURGE_DELAY=-1", "MIMALLOC_ALLOW_THP=1", "MIMALLOC_ALLOW_LARGE_OS_PAGES=1"];
/**
 * In unit tests and simulations, JavaScriptCore's top JIT tier (FTL) costs more CPU time than it saves. The soak test
 * and the end-to-end tests run with it, as a release does.
 */
const withoutFtl = ["env", "BUN_JSC_useFTLJIT=0"];
const simulationEnv = [...withoutFtl, ...retainPages];
const envByKind: Record<TestKind, readonly string[]> = { unit: withoutFtl, sim: simulationEnv, soak: [], e2e: [] };

const outcomes: Outcome[] = [];
const retried: string[] = [];
const log = (line: string) => console.log(`== ${line} (at ${Math.round(process.uptime())} s)`);

function affectedFiles(ref: string): TestFile[] {
  try {
    return affectedTests(allFiles, changedSince(root, ref), repositoryAt(root));
  } catch (error) {
    console.error(`error: cannot list the changes since "${ref}": ${error instanceof Error ? error.message : error}`);
    process.exit(2);
  }
}

/** Prints a finished step in one piece. A short run prints a step's output only if the step failed. */
function report(name: string, result: Result, outcome: Outcome): Outcome {
  log(`${name}: ${counts(outcome)} in ${Math.round(result.seconds)} s`);
  const output = result.output.trimEnd();
  if (output !== "" && (outcome.failed.length > 0 || !(parts.has("quick") || parts.has("changed"))))
    console.log(output);
  return outcome;
}

async function step(name: string, command: readonly string[], { idle = false } = {}): Promise<boolean> {
  const result = await run(command, { cwd: root, idle });
  outcomes.push(report(name, result, stepOutcome(name, result)));
  return result.code === 0;
}

interface RunOptions {
  readonly idle?: boolean;
  readonly quick?: boolean;
  /** Runs the files in a network namespace, with a temporary daemon of this release. */
  readonly docker?: DockerRelease | undefined;
}

async function runFiles(batch: readonly TestFile[], options: RunOptions = {}): Promise<Outcome> {
  const { idle = false, quick = false, docker } = options;
  const paths = batch.map(({ path }) => path);
  const subject = paths.length === 1 ? `${paths[0]}` : `${paths.length} files from ${paths[0]}`;
  const name = docker === undefined ? subject : `${subject} on the ${docker} Docker`;
  const daemon = docker === undefined ? [] : [bun, "test/with_docker.ts", docker];
  const kind = batch[0]?.kind ?? "unit";
  // Long enough for a busy host; a test that hangs still fails.
  const timeout = ["--timeout", kind === "sim" ? "1800000" : "120000"];
  const filter = quick ? ["--pass-with-no-tests", "-t", unprivilegedTests] : [];
  const seeds = quick ? ["env", "SEEDS=1..4"] : [];
  const prefix = [...daemon, ...seeds, ...envByKind[kind]];
  const command = [...prefix, bun, "test", ...timeout, ...filter, ...paths.map((path) => `./${path}`)];
  const result = await run(command, { cwd: root, idle });
  return report(name, result, suiteOutcome(name, result));
}

/** The batches do not depend on timing, so a file always follows the same files in its process. */
function batchTasks(kind: TestKind, size: number, options: RunOptions = {}, all = filesOf(kind)) {
  return Array.from({ length: Math.ceil(all.length / size) }, (_, index) => async () => {
    outcomes.push(await runFiles(all.slice(index * size, (index + 1) * size), options));
  });
}

/** Type checkers repeat part of each other's work, so more of them pay off only if cores are idle. */
const typeCheckers = `${Math.ceil(cores / 2)}`;
const checkTasks = [
  () => step("types", [join(root, "node_modules/.bin/tsc"), "--noEmit", "--checkers", typeCheckers]),
  () => step("format and lint", [join(root, `node_modules/@biomejs/cli-linux-${process.arch}/biome`), "check", "."]),
  () => step("import and style rules", [bun, "scripts/tidy.ts"]),
];

/** A light seed starts 90 of its 100 workloads with one pod. A heavy seed takes about four times as long. */
const fleetLoads = { light: ["--small", "90", "--minutes", "0.5"], heavy: ["--small", "0", "--minutes", "2"] };

function fleetTask(load: keyof typeof fleetLoads, seeds: string, options: { idle?: boolean } = {}) {
  const flags = ["--fleet", "--workloads", "100", ...fleetLoads[load], "--seeds", seeds];
  const command = [...simulationEnv, bun, "scripts/simulate.ts", ...flags];
  return () => step(`simulated fleet, ${load} seeds ${seeds}`, command, options);
}

function sequencesTask(kind: "volume" | "deploy" | "tenant", seeds: string, options: { idle?: boolean } = {}) {
  const command = [...simulationEnv, bun, "scripts/simulate.ts", `--${kind}s`, "--seeds", seeds];
  return () => step(`simulated ${kind} sequences, seeds ${seeds}`, command, options);
}

const failoverScenarios = () =>
  step("all failover scenarios, with a power cut at each step of a conversion", [
    ...[...simulationEnv, "FAILOVER_TESTS=all"],
    ...[bun, "test", "./src/sim/scenarios/failover/"],
  ]);

const soak = () => runTasks(batchTasks("soak", 1), 1);

async function changed(): Promise<void> {
  const [unit, sim, e2e] = (["unit", "sim", "e2e"] as const).map((kind) => filesOf(kind).length);
  log(`the changes since ${since} can affect ${unit} unit, ${sim} simulator and ${e2e} end-to-end test files`);
  // Small batches, so that the files nearest to the change report first.
  await runTasks([...batchTasks("unit", 8, { quick: true }), ...checkTasks], isSerial ? 1 : 2 * cores);
  if (sim || e2e) log(`to run the other affected tests: sudo ./scripts/test.sh --since=${since}`);
}

async function quick(): Promise<void> {
  log("quick run: leaves out the end-to-end tests, long simulations, and tests that need root or Docker");
  const tasks = [
    ...checkTasks,
    fleetTask("light", "1..1"),
    ...batchTasks("sim", 10, { quick: true }, filesOf("sim").filter(isQuick)),
    ...batchTasks("unit", filesPerBatch, { quick: true }, filesOf("unit").filter(isQuick)),
  ];
  // One process more than cores, because many unit tests wait for sockets and timers.
  await Promise.all([runTasks(tasks, isSerial ? 1 : cores + 1), soak()]);
}

/** Simulations use virtual time, so they can run at idle priority alongside the other tests. */
function simulate(): Promise<void> {
  if (filesOf("sim").length === 0) return Promise.resolve();
  const idle = { idle: true };
  const fleets = [fleetTask("light", "1..3", idle)];
  const regressions = "197,244,316,416,422,604,816";
  const sequences = [
    sequencesTask("volume", `1..15,${regressions}`, idle),
    sequencesTask("deploy", "1..4", idle),
    sequencesTask("tenant", "1..3", idle),
  ];
  return runTasks([...batchTasks("sim", 6, idle), ...fleets, ...sequences], 2);
}

interface EndToEndRun {
  readonly file: TestFile;
  readonly docker?: DockerRelease;
}

const runtimeContract = "src/node/docker/real/runtime.test.ts";
/** These files run a second time, on the host's own Docker with the classic image store: 20.10 on Debian 12. */
const installedDockerSuite = [runtimeContract, "test/e2e/crash.test.ts", "test/e2e/pod_details.test.ts"];

/** These files take too long for CI. They test the packages, or combine features that other files test one by one. */
const releaseSuite = [
  "application",
  "backup_guide",
  "console_journey",
  "deploy_sequences",
  "k3s_manifests",
  "packages",
  "push_journey",
  "shop",
  "systemd",
  "tutorial",
  "verdicts",
  "volume_sequences",
].map((name) => `test/e2e/${name}.test.ts`);

/** Together with the runs on the host's daemon, these cover both image stores. */
function otherDockerRuns(isHostDaemonNewest: boolean): EndToEndRun[] {
  if (selectedRelease() === "installed") {
    log("only the installed Docker is tested: WHERRY_TEST_DOCKER is set, or this host is not Debian");
    return [];
  }
  const runs = (docker: DockerRelease, paths: readonly string[]) =>
    paths.flatMap((path) => {
      const file = allFiles.find((candidate) => candidate.path === path);
      if (file === undefined) throw new Error(`Cannot find the test file ${path}`);
      return files.includes(file) ? { file, docker } : [];
    });
  return [...runs("installed", installedDockerSuite), ...runs("newest", isHostDaemonNewest ? [] : [runtimeContract])];
}

async function endToEnd(isHostDaemonNewest: boolean): Promise<void> {
  try {
    installMissing({ chromium: "chromium" }, log);
  } catch (error) {
    log(`the console's browser tests will be skipped: ${error instanceof Error ? error.message : error}`);
  }
  if (!(await step("build", ["./scripts/build.sh"]))) return;
  const results = new Map<EndToEndRun, Outcome>();
  const runOne = async (one: EndToEndRun) => results.set(one, await runFiles([one.file], { docker: one.docker }));
  const drain = async (queue: EndToEndRun[] = []) => {
    for (let one = queue.shift(); one !== undefined; one = queue.shift()) {
      log(`starting ${one.file.path}`);
      await runOne(one);
    }
  };
  // Only one node can use the host's network. Files that bring their own network and Docker run in a second lane.
  // The package test starts no node and spends minutes in npm, so it gets a third.
  const laneOf = ({ file: { path, isIsolated }, docker }: EndToEndRun) => {
    if (isSerial) return "host";
    if (path.endsWith("/packages.test.ts")) return "packages";
    return isIsolated || docker !== undefined ? "isolated" : "host";
  };
  const selected = filesOf("e2e").filter(({ path }) => parts.has(releaseSuite.includes(path) ? "release" : "e2e"));
  if (!parts.has("release")) log(`left for "./scripts/test.sh release": ${releaseSuite.join(", ")}`);
  const runs = [
    ...selected.map((file) => ({ file })),
    ...(parts.has("e2e") ? otherDockerRuns(isHostDaemonNewest) : []),
  ];
  const { host, isolated, packages } = Object.groupBy(runs, laneOf);
  // The isolated files take the longest, so the host's lane shares them once it has finished.
  await Promise.all([drain(host).then(() => drain(isolated)), drain(isolated), drain(packages)]);
  const retriable = [...results].filter(([{ file }, { failed }]) => failed.length > 0 && file.mayRetry);
  for (const [index, [one, { failed }]] of retriable.slice(0, maxRetries).entries()) {
    log(`retry ${index + 1} of at most ${maxRetries}: ${one.file.path}`);
    retried.push(...failed);
    await runOne(one);
  }
  outcomes.push(...results.values());
}

const testPrograms = {
  ...nodeDependencies,
  "/usr/include/fcntl.h": "libc6-dev",
  "/usr/aarch64-linux-gnu/include/fcntl.h": "libc6-dev-arm64-cross",
  btrfs: "btrfs-progs",
  conntrack: "conntrack",
  curl: "curl",
  etcd: "etcd-server",
  etcdctl: "etcd-client",
  gcc: "gcc",
  git: "git",
  h2load: "nghttp2-client",
  lego: "lego",
  nginx: "nginx",
  openssl: "openssl",
  restic: "restic",
  script: "bsdutils",
  unzip: "unzip",
};

async function privilegedTests(): Promise<void> {
  // A separate data root keeps the newest release from migrating the installed Docker's data.
  const newest = () => [...dockerdCommand("newest"), "--data-root=/var/lib/wherry-test-docker"];
  const dockerDaemon = await ensureDocker(log, selectedRelease() === "newest" ? newest : undefined);
  if (!dockerDaemon.startedHere) log("tests on the host's network use the Docker daemon that is already running");
  try {
    installMissing(testPrograms, log);
    if (parts.has("unit") && !ensureGo())
      log("the comparisons with Kubernetes' Go modules will be skipped: Go is missing");
    await step("test images", [bun, "scripts/test_images.ts"]);
    if (parts.has("unit")) await runTasks(batchTasks("unit", filesPerBatch), isSerial ? 1 : cores);
    if (parts.has("e2e") || parts.has("release")) await endToEnd(dockerDaemon.startedHere);
  } finally {
    await dockerDaemon.stop();
  }
}

if (parts.has("changed")) await changed();
if (parts.has("quick")) await quick();
const background = [...(parts.has("sim") ? [simulate()] : []), ...(parts.has("unit") ? [soak()] : [])];
if (parts.has("check")) await runTasks(checkTasks, cores);
if (parts.has("unit") || parts.has("e2e") || parts.has("release"))
  await privilegedTests().catch((error: unknown) => {
    outcomes.push({ passed: 0, failed: [error instanceof Error ? error.message : String(error)], skipped: [] });
  });
await Promise.all(background);
if (parts.has("long")) {
  const fleets = [fleetTask("heavy", "8..10"), fleetTask("light", "4..105"), fleetTask("light", "106..200")];
  const volumes = [sequencesTask("volume", "16..1000"), sequencesTask("volume", "1001..2000")];
  const others = [sequencesTask("deploy", "5..300"), sequencesTask("tenant", "4..100"), failoverScenarios];
  await runTasks([...fleets, ...volumes, ...others], 2);
}

const outcome = total(outcomes);
const code = outcome.failed.length === 0 && outcome.passed > 0 ? 0 : 1;
// Exit only when a slow reader of the pipe has received everything.
process.stdout.write(`${summary(outcome, retried)}\n`, () => process.exit(code));
