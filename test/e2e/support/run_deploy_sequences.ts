/**
 * Runs generated deploy sequences on a test host, several at a time, and prints a line for each.
 * deploy_sequences.test.ts starts this program in the host's network namespace, with `Options` as JSON. It exits with 1
 * if a sequence fails.
 */

import { generatePlan } from "../../../src/sim/workloads/deploys/plan.ts";
import { type ProjectSettings, portCount } from "../../../src/sim/workloads/deploys/project.ts";
import { runSequence } from "../../../src/sim/workloads/deploys/sequence.ts";
import { describeResult } from "../../../src/sim/workloads/sequences.ts";
import { composeProjectLabel } from "../../../src/wherry_api/storage/image_volumes.ts";
import { capture } from "./command.ts";
import { RealDeployCluster } from "./deploy_cluster.ts";

export interface Options {
  readonly directory: string;
  readonly baseImage: string;
  /** The path of Docker Compose, or null to run without the comparison. */
  readonly compose: string | null;
  readonly seeds: readonly number[];
  readonly concurrency: number;
}

const { directory, baseImage, compose, seeds, concurrency }: Options = JSON.parse(process.argv[2] ?? "");
const cluster = await RealDeployCluster.connect(directory, baseImage);

const serve = "mkdir -p /www; echo $$PROJECT/$$SERVICE >/www/index.html; exec httpd -f -h /www";
const scripts = { serves: serve, succeeds: "true", slow: "true", fails: "false" };

/** Each sequence has its own ports, because a node holds a port for minutes after Docker has released it. */
function settingsOf(seed: number, isReference: boolean): ProjectSettings {
  const name = `${isReference ? "compose" : "wherry"}${seed}`;
  // Creating a network for each project would cost Docker more than the containers do.
  const network = isReference ? { network_mode: "bridge" } : {};
  return {
    project: `shop-${name}`,
    suffix: `-${name}`,
    firstPort: 10_000 + (2 * (seed % 1500) + Number(isReference)) * portCount,
    commandFields: (behaviour) => ({ command: ["sh", "-c", scripts[behaviour]], stop_grace_period: "0s", ...network }),
  };
}

function composeRunnerOf(seed: number, program: string) {
  const settings = settingsOf(seed, true);
  const cwd = cluster.directoryOf({ host: "node", project: settings.project });
  const run = async (argv: readonly string[]) => {
    const result = await capture(program, argv, { cwd, timeoutMs: 300_000 });
    return { ...result, code: result.code ?? 137 };
  };
  return { settings, run };
}

/** Frees the node for later sequences. A project that `apply` has created is in the namespace "default". */
async function cleanUp(
  { project }: ProjectSettings,
  composeRunner: ReturnType<typeof composeRunnerOf> | undefined,
): Promise<void> {
  const wherry = (...argv: string[]) => cluster.wherry({ host: "laptop", project }, argv, 300_000);
  const removeProject = async () => {
    await wherry("source", "remove", project);
    await wherry(
      "delete",
      "deployments,jobs,services,ingresses",
      "-A",
      "-l",
      `${composeProjectLabel}=${project}`,
      "--no-wait",
    );
    await wherry("delete", "namespace", project, "--no-wait");
  };
  const removeCopy = () => composeRunner?.run(["down", "--remove-orphans", "--volumes"]).catch(() => undefined);
  await Promise.all([removeProject(), removeCopy()]);
}

const queue = [...seeds];
const failed: number[] = [];
const startedMs = performance.now();
const secondsSince = (ms: number) => ((performance.now() - ms) / 1000).toFixed(1);

async function work(): Promise<void> {
  for (let seed = queue.shift(); seed !== undefined; seed = queue.shift()) {
    const sinceMs = performance.now();
    const [settings, composeRunner] = [
      settingsOf(seed, false),
      compose === null ? undefined : composeRunnerOf(seed, compose),
    ];
    const plan = generatePlan(seed, { isRealCluster: true, deploys: 2 + (seed % 2) });
    const result = await runSequence(cluster, settings, plan, composeRunner).catch((error: unknown) => ({
      transcript: [],
      violations: [{ name: "crash", step: 0, message: error instanceof Error ? `${error.stack}` : String(error) }],
    }));
    await cleanUp(settings, composeRunner);
    const names = result.violations.map(({ name }) => name);
    if (names.length > 0) failed.push(seed);
    if (names.length > 0 || seeds.length === 1) console.log(describeResult(result));
    const count = (pattern: RegExp) => result.transcript.filter((line) => pattern.test(line)).length;
    const counts = `commands=${count(/^\d+\. (?!edit)/)} compose=${count(/^ +\$ docker compose/)}`;
    console.log(`seed ${seed}: ${names.join(", ") || "ok"} ${counts} (${secondsSince(sinceMs)} s)`);
  }
}

try {
  await Promise.all(Array.from({ length: concurrency }, work));
} finally {
  await cluster.close();
}
const failures = failed.length > 0 ? `: ${failed.join(", ")}` : "";
console.log(
  `${seeds.length - failed.length} passed in ${secondsSince(startedMs)} s, ${failed.length} failed${failures}`,
);
process.exit(failed.length > 0 ? 1 : 0);
