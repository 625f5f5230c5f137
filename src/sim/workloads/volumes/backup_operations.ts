/** The operations of the randomized volume tests that write or read backups. */
import type { Model } from "./model.ts";
import type { Operation } from "./plan.ts";
import { claimNameOf, excludedDirectory, namespace } from "./shop.ts";
import { uninstallApp } from "./trash_operations.ts";
import { outputOf } from "./user.ts";

type OperationOf<Type> = Extract<Operation, { type: Type }>;

const dayMs = 86_400_000;

export async function backUp(model: Model, { withVolumes, interrupt }: OperationOf<"backup">): Promise<void> {
  const { cluster, backups, faults, violations, app, setup } = model;
  // Wait so that the backup gets a new name, because names have a resolution of one second.
  await cluster.sleep(1000);
  const wasRunning = await app.observe();
  const commandLine = `backup now --to ${cluster.destination} ${withVolumes ? "--volumes" : "--no-volumes"}`;
  if ((await model.runInterruptible(commandLine, interrupt)).code !== 0) return;
  if (!faults.isDestinationReadable)
    return violations.report("vanished-destination-accepted", `the destination is ${faults.destination}`);
  // The volumes and the database dump that `backup verify` found intact in the newest manual backup.
  const goodItems =
    (await backups.update()).findLast(({ scheduleNumber }) => scheduleNumber === undefined)?.goodItems ?? new Set();
  if (!withVolumes || !wasRunning) return;
  const missing = setup.volumes.filter((volume) => !goodItems.has(volume));
  if (missing.length > 0) violations.report("backup-not-saved", `verify finds no good data of ${missing.join(", ")}`);
  if (setup.hasDump && (!goodItems.has("dump") || faults.dump !== "works"))
    violations.report("dump-not-saved", `the backup succeeded, and the dump command ${faults.dump}`);
}

export async function changeSchedule(
  model: Model,
  { type: _, hour, ...retentionPolicy }: OperationOf<"schedule">,
): Promise<void> {
  const { cluster, user, backups } = model;
  await cluster.sleep(2000);
  const startedMs = cluster.nowMs();
  const retentionFlags = Object.entries(retentionPolicy).map(
    ([name, count]) => ` --keep${name === "keep" ? "" : `-${name}`} ${count}`,
  );
  const { code } = await user.runAndRecord(
    `backup schedule '0 ${hour} * * *' --to ${cluster.destination}${retentionFlags.join("")}`,
  );
  if (code !== 0) return;
  backups.setSchedule(retentionPolicy);
  await model.waitForScheduledBackup(startedMs);
}

export async function turnScheduleOff({ user, backups }: Model): Promise<void> {
  if ((await user.runAndRecord("backup schedule --off")).code === 0) backups.policy = undefined;
}

/**
 * Makes the wall clock jump ahead `times` times, by `days` days each. After each jump, the schedule takes a single
 * backup to catch up.
 */
export async function passDays(model: Model, { days, times }: OperationOf<"days">): Promise<void> {
  const { cluster, app, violations } = model;
  for (let jump = 1; jump <= times && !violations.hasFatalViolation; jump++) {
    await app.observe({ write: true });
    // Let the replica catch up first. Otherwise it would appear to lag behind by days.
    if (model.setup.servers > 1) await model.sleepWithoutWrites(15_000);
    cluster.simulated?.jumpClock(days * dayMs);
    await model.waitForScheduledBackup(cluster.nowMs());
    if (jump < times) await model.check();
  }
}

export async function backUpOtherCluster({ cluster, backups, faults, manifests }: Model): Promise<void> {
  if (faults.destination !== "mounted") return;
  await cluster.sleep(1000);
  await cluster.simulated?.backUpOtherCluster(manifests.all);
  await backups.ignoreNewArchives();
}

export async function restore(model: Model, { pick, only, interrupt }: OperationOf<"restore">): Promise<void> {
  const { cluster, backups, app, violations, setup, faults, isInstalled } = model;
  // If the application was deleted, choose only among complete backups.
  const choices = backups.all.filter((each) => (isInstalled ? each.exists : backups.isComplete(each)));
  // If `pick` is a number, count back that many backups from the newest. If it is "directory", use the newest backup,
  // and pass the backup directory to `wherry restore` instead of the backup's file.
  const backup = choices.at(pick === "directory" ? -1 : -1 - (pick % choices.length));
  if (backup === undefined || (!isInstalled && !model.isHealthy)) return;
  const isComplete = backups.isComplete(backup);
  // If the backup is incomplete, the restore may take the missing data from an earlier backup.
  const possibleSourceBackups = isComplete ? [backup] : backups.all.filter(({ timeMs }) => timeMs <= backup.timeMs);
  const expectedChange = app.allowVersions(possibleSourceBackups.flatMap(({ versions }) => versions));
  // When a volume is deleted, the model marks its last backup as pinned, which means that retention must not remove it.
  // This restore may bring the volume back, so that backup is now allowed to expire.
  backups.unpin(expectedChange.versions);
  const isNewest = backup === backups.all.findLast(({ exists }) => exists);
  const source = pick === "directory" && isNewest ? cluster.destination : backup.path;
  const volumeFlag = only !== undefined && isInstalled ? ` --volume ${claimNameOf(only)}` : "";
  const commandLine = `restore ${source} -n ${namespace}${volumeFlag} --in-place`;
  const mustSucceed = isComplete && source === backup.path && volumeFlag === "" && faults.isDestinationReadable;
  const wasHealthy = model.isHealthy && faults.taintedNode === undefined;
  const wasRunning = await app.observe();

  let result = await model.runInterruptible(commandLine, interrupt);
  if (!isInstalled && interrupt !== undefined) {
    await faults.bringUp();
    result = await model.runInterruptible(commandLine);
  }
  if (!isComplete && outputOf(result).includes("INCONSISTENT")) {
    violations.discardFromCurrentStep(["mixed-instants", "unexpected-data"]);
    app.skipDataChecks();
  }
  if (result.code !== 0) {
    if (mustSucceed && wasHealthy && interrupt === undefined)
      violations.report("backup-not-restorable", `wherry ${commandLine}: ${outputOf(result)}`);
    if (!isInstalled) await uninstallApp(model, "claims");
    return;
  }
  model.isInstalled = true;
  if (isComplete) app.expectApplied(expectedChange);
  if (!setup.hasExcludes || !wasRunning || outputOf(result).includes(excludedDirectory)) return;
  await model.untilAppRuns(5000);
  if (expectedChange.hadExcludedFile === false)
    violations.report("excluded-files-removed", `/${excludedDirectory} is gone`);
}
