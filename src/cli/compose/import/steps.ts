/**
 * Performs, finishes or reverts `wherry compose import`, which moves a project from Docker Compose to Wherry.
 * ../DESIGN.md describes whether Docker or Wherry has the current data in each phase.
 */
import { describeError } from "../../../env/log.ts";
import { isConflict } from "../../../kinds/meta/status_error.ts";
import type { Cli } from "../../cli.ts";
import { findServices, listOneOffContainers } from "../containers.ts";
import { type ComposeDeployment, deployServices, ensureNamespace } from "../deployment.ts";
import { dockerContainers, projectContainers, runProgram, startContainer } from "../docker_project.ts";
import type { ImportRecord, ImportRecordStore } from "../import_record.ts";
import { reportStep } from "../lifecycle.ts";
import { LogPrinter } from "../log_lines.ts";
import { composeContext } from "../progress.ts";
import { awaitWorkloads, startTimeoutMs } from "../readiness.ts";
import { performRemoval, removeOneOffContainers } from "../take_down.ts";
import type { TargetProject } from "../target.ts";
import type { ImportPlan, PlanOptions } from "./plan.ts";
import { createVolumes, discardVolumes, fillVolume } from "./volume_copy.ts";

export interface ImportOptions extends PlanOptions {
  /** The timeout of `docker stop`. */
  readonly stopSeconds: number | undefined;
  readonly waitMs: number | undefined;
  readonly signal: AbortSignal;
}

/** A service without a health check counts as working once it has run for this long. */
const stableMs = 5000;

/** Performs the import. If a step fails, the original project is started again. */
export async function performImport(
  originalCli: Cli,
  store: ImportRecordStore,
  plan: ImportPlan,
  options: ImportOptions,
) {
  // Ignore output errors, so that the services are started again even if the terminal has been closed.
  const cli: Cli = { ...originalCli, warn: (line) => originalCli.warn(line).catch(() => undefined) };
  const { deployment, containers } = plan;
  const { target } = deployment;
  const { signal, stopSeconds } = options;
  let record: ImportRecord = {
    version: 1,
    phase: "copying",
    containers: containers.map(({ id, name, restart, isRunning, startedAt }) => ({
      id,
      name,
      isRunning,
      startedAt,
      // If an earlier import set the restart policy to "no", keep the original policy from that import's record.
      restart:
        (restart === "no" && options.previousRecord?.containers.find((candidate) => candidate.id === id)?.restart) ||
        restart,
    })),
    claims: plan.claims.map(({ metadata }) => metadata?.name ?? ""),
    copies: plan.copies.length,
    // The workloads that must become healthy for the import to succeed.
    expected: [...plan.healthyWorkloads],
  };
  await ensureNamespace(cli, deployment);
  await store.write(record);
  try {
    for (const { image, imageId } of plan.tags)
      await runProgram(cli, `tag ${image}`, "docker", "tag", "--", imageId, image);
    const volumes = await createVolumes(cli, plan, options.host);
    for (const { id, name } of containers.toReversed()) {
      signal.throwIfAborted();
      await runProgram(
        cli,
        `stop ${name}`,
        "docker",
        "stop",
        ...(stopSeconds === undefined ? [] : ["-t", `${stopSeconds}`]),
        id,
      );
      await reportStep(cli, "Container", name, "Stopped");
    }
    const stoppedContainers = await projectContainers(cli, target.name);
    for (const { id, name } of stoppedContainers.filter(({ exitCode }) => exitCode === 137))
      if (containers.some((candidate) => candidate.id === id && candidate.isRunning))
        await cli.warn(`note: ${name} did not shut down in time and was killed, so its data is as after a crash`);
    for (const volume of volumes) {
      signal.throwIfAborted();
      await fillVolume(cli, volume);
      await reportStep(cli, "Volume", volume.plannedCopy.volume, "Copied");
    }
    // Disable restarts only after the copy. If the power fails during the copy, the containers then still have their
    // original restart policies, so Docker can restart them.
    for (const { id, name } of containers)
      await runProgram(cli, `update ${name}`, "docker", "update", "--restart=no", id);
    const startedAt = (id: string) => stoppedContainers.find((candidate) => candidate.id === id)?.startedAt ?? "";
    const recordAfterCopy = {
      ...record,
      containers: record.containers.map((candidate) => ({ ...candidate, startedAt: startedAt(candidate.id) })),
    };
    const restartedNames = await containersStartedSinceCopy(cli, target, recordAfterCopy);
    if (restartedNames.length > 0) throw new Error(`${restartedNames.join(", ")} started during the copy`);
    signal.throwIfAborted();
    await store.write({ ...recordAfterCopy, phase: "starting" });
    record = { ...recordAfterCopy, phase: "starting" };
    await startServices(cli, deployment, record, options);
    for (const { dockerVolume, plannedCopy } of volumes)
      if (dockerVolume !== undefined && (await dockerContainers(cli, `volume=${dockerVolume}`)).length === 0)
        throw new Error(
          `no pod has mounted the copy of ${plannedCopy.volume}. Check that the node uses this Docker daemon, and that the image has a VOLUME there`,
        );
  } catch (error) {
    await cli.warn(`error: ${signal.aborted ? "the import was interrupted" : describeError(error)}`);
    if (record.phase === "starting") await printLastLogLines(cli, target);
    await revertImport(cli, store, target, record).catch((cause: unknown) => {
      throw new Error(
        `cannot undo the import: ${describeError(cause)}. To try again, run: wherry compose import --cancel ${target.name}`,
      );
    });
    const trashHint =
      record.phase === "starting" ? ". What was written under Wherry is in the trash: see wherry undelete --list" : "";
    throw new Error(`the import failed, and ${target.name} is back under Docker Compose${trashHint}`);
  }
  await store.write({ ...record, phase: "done" });
}

/** Prints the last log lines, because the pods and their logs are about to be removed. */
async function printLastLogLines(cli: Cli, target: TargetProject): Promise<void> {
  const options = { hasPrefix: true, hasColor: false, hasTimestamps: false, tail: 10 };
  await findServices(cli, target, [])
    .then((services) => new LogPrinter({ ...cli, print: cli.warn }, target, services, options).printAll())
    .catch(() => undefined);
}

/** Returns the names of the original containers that have run since their volumes were copied. */
export async function containersStartedSinceCopy(
  cli: Cli,
  target: TargetProject,
  record: ImportRecord,
): Promise<string[]> {
  const isUnchanged = (id: string, startedAt: string) =>
    record.containers.some((candidate) => candidate.id === id && candidate.startedAt === startedAt);
  const startedContainers = (await projectContainers(cli, target.name)).filter(
    ({ id, isRunning, startedAt }) =>
      isRunning || (record.containers.some((candidate) => candidate.id === id) && !isUnchanged(id, startedAt)),
  );
  return startedContainers.map(({ name }) => name);
}

export async function startServices(
  cli: Cli,
  deployment: ComposeDeployment,
  { expected }: ImportRecord,
  { signal, allow, waitMs = startTimeoutMs }: ImportOptions,
): Promise<void> {
  if (!(await deployServices(cli, deployment, { signal, allow, isQuiet: true })).isOk)
    throw new Error("a service did not start");
  await awaitWorkloads(cli, deployment.target, expected, {
    state: "healthy",
    stableMs,
    toleratesUnhealthy: true,
    timeoutMs: waitMs,
    signal,
  });
}

/** Removes what the import created, and puts the original containers back as they were. */
export async function revertImport(
  cli: Cli,
  store: ImportRecordStore,
  target: TargetProject,
  record: ImportRecord,
): Promise<void> {
  // Save the "reverting" phase. If the import was still copying, a failed write is ignored: there are no pods to remove
  // yet, so the Docker containers can be restarted even while the cluster is down. A conflict is never ignored, because
  // it means that another command has changed the record.
  const mayHavePods = record.phase !== "copying";
  await store.write({ ...record, phase: "reverting" }).catch((error: unknown) => {
    if (mayHavePods || isConflict(error)) throw error;
  });
  // Also remove the pods of `compose run`: they may write to the bind mounts, and they block the removal of the copied
  // volumes.
  if (mayHavePods) await removeOneOffContainers(cli, await listOneOffContainers(cli, target));
  if (mayHavePods)
    await performRemoval(await composeContext(cli), { namespace: target.namespace, project: target.name });
  const existingContainers = await projectContainers(cli, target.name);
  const failures: unknown[] = [];
  for (const container of record.containers.filter(({ id }) =>
    existingContainers.some((candidate) => candidate.id === id),
  ))
    try {
      const { id, name, restart, isRunning } = container;
      await runProgram(cli, `update ${name}`, "docker", "update", `--restart=${restart}`, id);
      if (!isRunning) continue;
      await startContainer(cli, container);
      await reportStep(cli, "Container", name, "Started");
    } catch (error) {
      failures.push(error);
    }
  if (failures.length > 0) throw failures[0];
  // Write the record again to detect whether another import has replaced it. If so, the write fails with a conflict,
  // which keeps `discardVolumes` from deleting the other import's volumes.
  await store.write({ ...record, phase: "reverting" });
  await discardVolumes(cli, target, record.claims);
  await store.delete();
}
