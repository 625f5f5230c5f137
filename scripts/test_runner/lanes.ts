/** Runs the unit and end-to-end files in lanes. Each lane has a sandbox, so any file can run beside any other. */
import { type DockerRelease, selectedRelease } from "../docker_releases.ts";
import { createSandbox, type Sandbox } from "./sandbox.ts";
import { usesRegistries } from "./suites.ts";
import type { Outcome } from "./tally.ts";
import type { TestFile } from "./test_files.ts";
import { onTestHost } from "./test_host.ts";
import { bun, log, type Step, type TestRun } from "./test_run.ts";

export interface LaneStep extends Step {
  /** Runs the step in a sandbox of its own, with this release. */
  readonly docker?: DockerRelease;
}

const maxRetries = 2;
/** These files run a second time, on the installed Docker with the classic image store: 20.10 on Debian 12. */
export const installedDockerSuite = {
  e2e: ["src/node/docker/real/runtime.test.ts", "test/e2e/crash.test.ts"],
  slow: ["test/e2e/pod_details.test.ts"],
};

export function installedDockerSteps(run: TestRun, files: readonly TestFile[]): LaneStep[] {
  const paths = (["e2e", "slow"] as const).flatMap((part) =>
    run.options.parts.has(part) ? installedDockerSuite[part] : [],
  );
  if (paths.length > 0 && selectedRelease() === "installed") {
    log("only the installed Docker is tested: WHERRY_TEST_DOCKER is set, or this host is not Debian");
    return [];
  }
  return files
    .filter(({ path }) => paths.includes(path))
    .map((file) => ({ ...run.stepFor([file]), name: `${file.path} on the installed Docker`, docker: "installed" }));
}

/** Takes steps from the queue until it is empty. A failed step may leave a node running, so it gets no successor. */
async function drain(run: TestRun, queue: LaneStep[], onDone: (step: LaneStep, outcome: Outcome) => void) {
  let current: { readonly release: DockerRelease; readonly sandbox: Sandbox } | undefined;
  const close = async () => {
    await current?.sandbox.destroy();
    current = undefined;
  };
  try {
    for (let step = queue.shift(); step !== undefined; step = queue.shift()) {
      const release = step.docker ?? selectedRelease();
      if (current?.release !== release) await close();
      current ??= { release, sandbox: await createSandbox(release) };
      const outcome = await run.attempt(step, { enter: current.sandbox.enter });
      onDone(step, outcome);
      if (outcome.failed.length > 0) await close();
    }
  } finally {
    await close();
  }
}

/** These steps start no node in the host's network, but keep the images that they build in its Docker. */
function runOnHost(run: TestRun, steps: readonly Step[]): Promise<void> {
  return onTestHost(async () => {
    run.outcomes.push(await run.attempt({ name: "test images", command: [bun, "scripts/test_images.ts"] }));
    for (const step of steps) run.finish(step, await run.attempt(step));
  });
}

export async function runInLanes(run: TestRun, steps: readonly LaneStep[], laneCount: number): Promise<void> {
  const isOnHost = ({ files = [] }: Step) => files.some(({ path }) => usesRegistries.includes(path));
  const queue = steps.filter((step) => !isOnHost(step));
  const retries: LaneStep[] = [];
  const finishOrRetry = (step: LaneStep, outcome: Outcome) => {
    const mayRetry = !run.options.isStrict && retries.length < maxRetries && step.files?.every((one) => one.mayRetry);
    if (outcome.failed.length === 0 || !mayRetry) return run.finish(step, outcome);
    retries.push(step);
    run.retried.push(...outcome.failed);
  };
  const lanes = Array.from({ length: laneCount }, async (_, index) => {
    await drain(run, queue, finishOrRetry);
    log(`lane ${index + 1} has ended`);
  });
  if (steps.some(isOnHost)) lanes.push(runOnHost(run, steps.filter(isOnHost)));
  const failure = (await Promise.allSettled(lanes)).find((lane) => lane.status === "rejected");
  if (failure !== undefined) throw failure.reason;
  if (retries.length > 0) log(`retrying ${retries.map(({ name }) => name).join(" and ")}`);
  // A pass at the second attempt is not recorded, so that a resumed run cannot hide the first failure.
  await drain(run, retries, (_, outcome) => run.outcomes.push(outcome));
}
