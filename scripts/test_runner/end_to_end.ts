/** Builds the executable, and runs end-to-end files in lanes. */
import { type DockerRelease, selectedRelease } from "../docker_releases.ts";
import { longestFiles } from "./suites.ts";
import type { Outcome } from "./tally.ts";
import type { TestFile } from "./test_files.ts";
import { log, type TestRun } from "./test_run.ts";

export interface EndToEndRun {
  readonly file: TestFile;
  readonly docker?: DockerRelease;
}

const maxRetries = 2;
const runtimeContract = "src/node/docker/real/runtime.test.ts";
/** These files run a second time, on the host's own Docker with the classic image store: 20.10 on Debian 12. */
export const installedDockerSuite = {
  e2e: [runtimeContract, "test/e2e/crash.test.ts"],
  slow: ["test/e2e/pod_details.test.ts"],
};

/** Together with the runs on the host's daemon, these cover both image stores. */
export function otherDockerRuns(run: TestRun, files: readonly TestFile[], isHostDaemonNewest: boolean): EndToEndRun[] {
  if (selectedRelease() === "installed") {
    log("only the installed Docker is tested: WHERRY_TEST_DOCKER is set, or this host is not Debian");
    return [];
  }
  const runs = (part: "e2e" | "slow", docker: DockerRelease, paths: readonly string[]) =>
    files.filter(({ path }) => run.options.parts.has(part) && paths.includes(path)).map((file) => ({ file, docker }));
  return [
    ...runs("e2e", "installed", installedDockerSuite.e2e),
    ...runs("slow", "installed", installedDockerSuite.slow),
    ...runs("e2e", "newest", isHostDaemonNewest ? [] : [runtimeContract]),
  ];
}

/**
 * Only one node can use the host's network. Files that bring their own network and Docker run in a second lane. The
 * package test starts no node and spends minutes in npm, so it gets a third.
 */
function laneOf({ file: { path, isIsolated }, docker }: EndToEndRun) {
  if (path.endsWith("/packages.test.ts")) return "packages";
  return isIsolated || docker !== undefined ? "isolated" : "host";
}

export async function runEndToEnd(run: TestRun, runs: readonly EndToEndRun[]): Promise<void> {
  if (!(await run.step({ name: "build", command: ["./scripts/build.sh"] }))) return;
  const results = new Map<EndToEndRun, Outcome>();
  const runOne = async (one: EndToEndRun) => results.set(one, await run.runFiles([one.file], { docker: one.docker }));
  const drain = async (queue: EndToEndRun[] = []) => {
    for (let one = queue.shift(); one !== undefined; one = queue.shift()) {
      log(`starting ${one.file.path}`);
      await runOne(one);
    }
  };
  const isLong = ({ file }: EndToEndRun) => Number(longestFiles.includes(file.path));
  const ordered = runs.toSorted((a, b) => isLong(b) - isLong(a));
  const { host, isolated, packages } = Object.groupBy(ordered, (one) => (run.options.isSerial ? "host" : laneOf(one)));
  // The isolated files take the longest, so the host's lane shares them once it has finished.
  await Promise.all([drain(host).then(() => drain(isolated)), drain(isolated), drain(packages)]);
  const retriable = [...results].filter(([{ file }, { failed }]) => failed.length > 0 && file.mayRetry);
  for (const [index, [one, { failed }]] of retriable.slice(0, run.options.isStrict ? 0 : maxRetries).entries()) {
    log(`retry ${index + 1} of at most ${maxRetries}: ${one.file.path}`);
    run.retried.push(...failed);
    await runOne(one);
  }
  run.outcomes.push(...results.values());
}
