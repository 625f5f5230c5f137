/**
 * Injects bugs on purpose, to verify that the invariant checks of the randomized volume tests catch them.
 * scripts/test.ts runs the randomized tests themselves.
 */
import { beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import type { CommandResult } from "../../command_line.ts";
import { loadLazyModules } from "../../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import { generatePlan, type Operation, type Setup } from "./plan.ts";
import { backupsToKeep } from "./retention.ts";
import type { SimCluster } from "./sim_cluster.ts";
import { type Sabotage, shrinkPlan, simulatePlan } from "./simulate_plan.ts";
import type { ViolationName } from "./violations.ts";

setDefaultTimeout(simulationTimeoutMs);
beforeAll(loadLazyModules);

const simpleSetup: Setup = {
  servers: 1,
  kind: "StatefulSet",
  volumes: ["data"],
  storage: "local-path",
  maxLossSeconds: 60,
  hasDump: false,
  hasExcludes: false,
  isBusy: false,
  restic: "0.14.0",
};
const write: Operation = { type: "write" };
const backup: Operation = { type: "backup", withVolumes: true };
const restore: Operation = { type: "restore", pick: 0 };
const successResult: CommandResult = { code: 0, stdout: "", stderr: "" };

/** Intercepts the commands that match `pattern`. `replace` may call `run` to run the real command. */
function onCommand(
  pattern: RegExp,
  replace: (run: () => Promise<CommandResult>, cluster: SimCluster) => Promise<CommandResult>,
): Sabotage {
  return (cluster) => {
    const wherry = cluster.wherry.bind(cluster);
    cluster.wherry = (argv, options) =>
      pattern.test(argv.join(" ")) ? replace(() => wherry(argv, options), cluster) : wherry(argv, options);
  };
}

/** After each command that matches `command`, deletes the files that match `paths` on every node. */
function loseFiles(command: RegExp, paths: RegExp): Sabotage {
  return onCommand(command, async (run, { servers }) => {
    const result = await run();
    for (const { files } of servers)
      for (const path of files.files.keys()) if (paths.test(path)) files.files.delete(path);
    return result;
  });
}

function editOutput(command: RegExp, pattern: RegExp, replacement: string): Sabotage {
  return onCommand(command, async (run) => {
    const result = await run();
    return { ...result, stdout: result.stdout.replace(pattern, replacement) };
  });
}

/**
 * Deletes the oldest backup if there are at least two. It hooks into `get configmap`, because the simulation runs that
 * command to poll the backup schedule.
 */
const loseOldestArchive = onCommand(/^get configmap/, async (run, cluster) => {
  const [oldest, next] = (await cluster.destinationFiles()).filter((name) => name.endsWith(".age"));
  if (next !== undefined) await cluster.servers[0]?.hostDisk.remove(`${cluster.destination}/${oldest}`);
  return run();
});

/** Lets the application keep writing during a backup, so that its volumes are saved at different instants. */
const neverFreeze: Sabotage = ({ servers }) => {
  for (const node of servers) {
    node.freezer.isPaused = () => false;
    node.restic.commandMs = 1000;
  }
};

/**
 * Makes all container starts fail after a node restart. It hooks into `get namespace default`, because the simulation
 * runs that command after it restarts a node.
 */
const failContainerStarts = onCommand(/^get namespace default/, (run, { servers }) => {
  for (const { docker } of servers) docker.setFailureRate("start", 1);
  return run();
});

const oneDay: Operation = { type: "days", days: 1, times: 1 };
const faults: readonly [ViolationName, Partial<Setup>, readonly Operation[], Sabotage][] = [
  ["mixed-instants", { volumes: ["data", "wal"], isBusy: true }, [backup], neverFreeze],
  ["change-not-applied", {}, [backup, write, restore], onCommand(/--in-place/, async () => successResult)],
  ["unexpected-data", {}, [backup], loseFiles(/^backup now/, /state$/)],
  ["backup-not-saved", {}, [backup], onCommand(/^backup now/, async () => successResult)],
  ["backup-not-restorable", {}, [backup], onCommand(/^restore/, async () => ({ ...successResult, code: 1 }))],
  ["backup-has-wrong-data", {}, [backup], loseFiles(/^restore/, /probe.*state$/)],
  ["recent-backup-gone", {}, [{ type: "schedule", hour: 3, keep: 2 }, oneDay], loseOldestArchive],
  ["unmanaged-backup-gone", {}, [backup, { type: "schedule", hour: 3 }], loseOldestArchive],
  [
    "backup-age-too-low",
    {},
    [backup],
    editOutput(/^volume list/, /"lastGoodBackup": "2026/, '"lastGoodBackup": "2027'),
  ],
  ["replaced-data-gone", {}, [backup, write, restore], loseFiles(/--in-place/, /\.trash.*state$/)],
  ["deleted-data-not-listed", {}, [{ type: "delete", scope: "claims" }], loseFiles(/^undelete --list/, /state$/)],
  [
    "snapshot-gone",
    { storage: "replicated" },
    [{ type: "snapshot", volume: "data" }],
    loseFiles(/create/, /snapshots/),
  ],
  ["app-down", {}, [{ type: "down", node: "holder", outage: "power" }], failContainerStarts],
  [
    "copy-age-too-low",
    { servers: 3, storage: "replicated", isBusy: true },
    [
      { type: "wait", seconds: 5 },
      { type: "wait", seconds: 5 },
    ],
    editOutput(/^volume list/, /"copyAgeSeconds": \d+/, '"copyAgeSeconds": 0'),
  ],
];

test.each(faults)("an injected fault is reported as %s", async (name, setup, operations, sabotage) => {
  const { value } = await simulatePlan(1, { setup: { ...simpleSetup, ...setup }, operations }, sabotage);
  expect(value.violations.map((violation) => violation.name)).toContain(name);
});

test("the same seed produces the same trace", async () => {
  const plan = generatePlan(2);
  expect((await simulatePlan(2, plan)).hash).toBe((await simulatePlan(2, plan)).hash);
});

test("shrinking keeps only the operations needed to reproduce a violation", async () => {
  const plan = { setup: simpleSetup, operations: [write, backup, write] };
  const fakeBackupSuccess = onCommand(/^backup now/, async () => successResult);
  expect((await shrinkPlan(1, plan, "backup-not-saved", fakeBackupSuccess)).operations).toEqual([backup]);
});

test("backupsToKeep keeps the newest backups and the last backup of each period", () => {
  const days = ["01-04", "01-30", "03-01", "03-02", "03-03"];
  const backups = days.map((day) => ({ day, timeMs: Date.parse(`2026-${day}`) }));
  const kept = backupsToKeep(backups, { keep: 1, daily: 0, weekly: 2, monthly: 2 });
  expect(Object.fromEntries([...kept].map(([{ day }, reason]) => [day, reason]))).toEqual({
    "01-30": "periodic",
    "03-01": "periodic",
    "03-03": "recent",
  });
});
