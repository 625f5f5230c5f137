/** Compares a deploy from Git with `docker compose up --build`. The method is in bench/benchmarks.md. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { pathForBuilds } from "../../scripts/docker_releases.ts";
import { installedCompose } from "../../test/e2e/support/docker_compose.ts";
import { DockerInNamespace } from "../../test/e2e/support/docker_in_namespace.ts";
import { GitServer } from "../../test/e2e/support/git_server.ts";
import { executable } from "../../test/e2e/support/node_under_test.ts";
import { UserShell } from "../../test/e2e/support/user_shell.ts";
import { readCommandLine } from "../options.ts";
import {
  anonymousSize,
  bytesWritten,
  cpuSeconds,
  type Measurement,
  median,
  print,
  processesOf,
  proportionalSetSize,
} from "../stats.ts";
import { composeDeployer, type Deployer, wherryDeployer } from "./deployers.ts";
import { type DeployResult, measureDeploy } from "./measure.ts";
import { measureReadmeApp } from "./readme_app.ts";
import { stepNames, timelineOf } from "./timeline.ts";

const usage = `Usage: bun run bench deploy [OPTIONS]

Needs root, Debian, Docker, and micromamba to install Docker Compose.

Options:
  --runs N          Runs of each measurement (default: 3)
  --seconds N       Duration of the idle period and of the spinning build step (default: 3)
  --rest-seconds N  Idle time before memory is measured (default: 130)
  --megabytes N     Size of a cached layer that stands for the app's dependencies (default: 1)
  --quick           Skip the runs with a spinning build step
  --only PART       Measure only "push" (a small app from Git) or "readme" (the README's app)
  --json            Print JSON`;

const { values, count, usageError } = readCommandLine(usage, {
  runs: { type: "string", default: "3" },
  seconds: { type: "string", default: "3" },
  "rest-seconds": { type: "string", default: "130" },
  megabytes: { type: "string", default: "1" },
  quick: { type: "boolean", default: false },
  only: { type: "string" },
  json: { type: "boolean", default: false },
});
const [runs, seconds, restSeconds, megabytes] = [
  count("runs"),
  count("seconds"),
  count("rest-seconds"),
  count("megabytes"),
];
if (![undefined, "push", "readme"].includes(values.only)) usageError(`--only "${values.only}" must be push or readme`);
const composePath = installedCompose() ?? usageError("Docker Compose cannot be installed");
process.env.PATH = pathForBuilds();
const host = await DockerInNamespace.create(`wbenchd${process.pid.toString(36)}`);
const git = await GitServer.start({ networkNamespace: host.name });

const report = (title: string, results: readonly Measurement[]) => print(`deploy, ${title}`, results, values.json);
const sum = (numbers: readonly number[]) => numbers.reduce((total, value) => total + value, 0);

const memoryKinds = ["PSS", "anonymous", "anonymous, server only"] as const;

/** The memory of Wherry's processes, in MB. */
async function memoryAtRest(): Promise<Record<(typeof memoryKinds)[number], number>> {
  await Bun.sleep(restSeconds * 1000);
  const pids = processesOf(executable, host.directory);
  return {
    PSS: sum(pids.map(proportionalSetSize)) / 1e6,
    anonymous: sum(pids.map(anonymousSize)) / 1e6,
    "anonymous, server only": anonymousSize(host.pid) / 1e6,
  };
}

function usageNow(): { readonly cpuSeconds: number; readonly dockerBytes: number } {
  const dockerPid = Number(readFileSync(join(host.directory, "docker.pid"), "utf8"));
  return {
    cpuSeconds: sum(processesOf(executable, host.directory).map(cpuSeconds)),
    dockerBytes: bytesWritten(dockerPid),
  };
}

const tools = ["Wherry", "Compose"] as const;
type Tool = (typeof tools)[number];

/** Alternates between the tools, so that other work on the host affects both alike. */
async function measureBoth(
  deployers: Readonly<Record<Tool, Deployer>>,
  spinSeconds: number,
  afterWherry?: (result: DeployResult) => Promise<unknown>,
): Promise<Record<Tool, DeployResult[]>> {
  const results: Record<Tool, DeployResult[]> = { Wherry: [], Compose: [] };
  for (let run = 0; run < runs; run++)
    for (const tool of tools) {
      const result = await measureDeploy(host.name, git, deployers[tool], spinSeconds);
      results[tool].push(result);
      if (tool === "Wherry") await afterWherry?.(result);
    }
  return results;
}

const medianOf = (results: readonly DeployResult[], field: keyof DeployResult) =>
  median(results.map((result) => result[field]));

function comparison(name: string, value: number, unit: string, baseName: string, base: number): Measurement {
  return { name, value, unit, against: `${baseName} ${base.toFixed(2)}, ratio ${(value / base).toFixed(2)}` };
}

async function measurePushes(shell: UserShell): Promise<void> {
  const Compose = await composeDeployer(shell, git, megabytes, composePath);
  await shell.run("wherry run baseline --image=busybox:1.36 --port=80 --expose -- httpd -f");
  const withoutSource = await memoryAtRest();
  await shell.run("wherry delete pod,service baseline --grace-period=1 --wait=false");
  const deployers = { Wherry: await wherryDeployer(shell, git, megabytes), Compose };

  const before = await memoryAtRest();
  const usageBefore = usageNow();
  const timelines: number[][] = [];
  const quick = await measureBoth(deployers, 0, async (result) => timelines.push(await timelineOf(shell, result)));
  const used = usageNow();
  const [own, other] = [medianOf(quick.Wherry, "seconds"), medianOf(quick.Compose, "seconds")];
  report("from push to the new page", [
    comparison("Wherry", own, "s", "Compose", other),
    { name: "longer than Compose", value: own - other, unit: "s", against: "aim 2" },
  ]);
  report(
    "Wherry's steps",
    stepNames.map((name, index) => ({ name, value: median(timelines.map((one) => one[index] ?? 0)), unit: "s" })),
  );
  report("cost of one run of both tools", [
    { name: "CPU time of Wherry's processes", value: (used.cpuSeconds - usageBefore.cpuSeconds) / runs, unit: "s" },
    {
      name: "written by the node's Docker",
      value: (used.dockerBytes - usageBefore.dockerBytes) / runs / 1e6,
      unit: "MB",
    },
  ]);

  const heavy = values.quick ? { Wherry: [], Compose: [] } : await measureBoth(deployers, seconds);
  const latencyOf = (tool: Tool) =>
    comparison(tool, medianOf(heavy[tool], "busyP99Ms"), "ms", "idle", medianOf(heavy[tool], "idleP99Ms"));
  if (!values.quick) report("the app's p99 latency during a build (aim: a ratio below 2)", tools.map(latencyOf));
  const failuresOf = (tool: Tool) => sum([...quick[tool], ...heavy[tool]].map(({ failedRequests }) => failedRequests));
  report(
    "failures in all runs",
    tools.map((tool) => ({ name: tool, value: failuresOf(tool), unit: "requests" })),
  );

  const after = await memoryAtRest();
  const memory = (name: string, base: typeof after) =>
    memoryKinds.map((kind) => comparison(kind, after[kind], "MB", name, base[kind]));
  report("memory at rest, against the time before these deploys (aim: 10 MB more)", memory("before", before));
  report("memory at rest, against a node that has never deployed", memory("before", withoutSource));
}

try {
  await host.startDocker();
  await host.importImage("busybox:1.36");
  const shell = await UserShell.at(host);
  await shell.startNode();
  await shell.run('mkdir -p ~/.docker/cli-plugins && ln -s "$(command -v docker-buildx)" ~/.docker/cli-plugins/');
  if (values.only !== "readme") await measurePushes(shell);
  if (values.only !== "push")
    report("one variable of the README's app", await measureReadmeApp(shell, composePath, runs));
} catch (error) {
  console.error(host.nodeLog().slice(-4000));
  throw error;
} finally {
  await git.destroy();
  await host.destroy();
}
process.exit(0);
