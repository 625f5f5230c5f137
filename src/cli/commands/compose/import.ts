import { Option } from "@commander-js/extra-typings";
import { describeError } from "../../../env/log.ts";
import type { Cli } from "../../cli.ts";
import { localNodeName } from "../../client/local_node_name.ts";
import { checkedProjectName, findDefinition, requireDefinition } from "../../compose/definition.ts";
import { type DockerContainer, listProjectsHint, projectContainers } from "../../compose/docker_project.ts";
import { allowOption } from "../../compose/hazards.ts";
import { describePlan, planImport, selectServicesToImport } from "../../compose/import/plan.ts";
import {
  containersStartedSinceCopy,
  type ImportOptions,
  performImport,
  revertImport,
  startServices,
} from "../../compose/import/steps.ts";
import { importedClaims } from "../../compose/import/volume_copy.ts";
import { type ImportRecord, ImportRecordStore } from "../../compose/import_record.ts";
import { composeCommand, type ProjectFlags, parseCount } from "../../compose/project_flags.ts";
import {
  findTarget,
  listObjects,
  projectExists,
  resolveTarget,
  type TargetProject,
  type TargetWithFiles,
  workloadKinds,
} from "../../compose/target.ts";
import { UsageError } from "../../errors.ts";
import { absolutePath } from "../../path.ts";
import { askForConfirmation } from "../../volumes/replica_prompts.ts";

export function define(cli: Cli) {
  return composeCommand(
    "Take over a project from Docker Compose on this host: stop it, copy its volumes and start it in Wherry",
  )
    .argument("[project]", "Name of the project, as in docker compose ls (default: the project in this directory)")
    .option("-y, --yes", "Do not ask for confirmation")
    .addOption(allowOption)
    .option("--dry-run", "Check everything and print the plan, but change nothing")
    .option(
      "-t, --timeout <seconds>",
      "Time that the containers get to shut down (default: their stop_grace_period)",
      parseCount,
    )
    .option("--wait-timeout <seconds>", "Time that the services get to become healthy (default: 300)", parseCount)
    .addOption(
      new Option("--cancel", "Undo an import: start the original containers, and move the copies to the trash"),
    )
    .addHelpText(
      "after",
      "\nThe files are taken from the containers' labels unless you name them. Docker's containers and volumes are kept.\n\nExample:\n  wherry compose import shop",
    )
    .action(async (projectArgument, flags) => {
      if (projectArgument !== undefined && (flags.projectName ?? projectArgument) !== projectArgument)
        throw new UsageError("name the project only once");
      const dataDir = await cli.env.runningNodeDataDir();
      const nodeName = await localNodeName(cli);
      if (dataDir === undefined || nodeName === undefined)
        throw new Error(
          "no node runs on this host. Run the command as root on the host of the project, after installing Wherry there",
        );
      const name = checkedProjectName(
        projectArgument ?? flags.projectName ?? (await requireDefinition(cli, flags)).name,
      );
      const confirmPlan = async (lines: readonly string[]) => {
        for (const line of lines) await cli.print(line);
        if (flags.dryRun) return false;
        if (flags.yes || (await askForConfirmation(cli))) return true;
        throw new Error("the import was not confirmed, so nothing was changed");
      };
      if (flags.cancel) return cancelImport(cli, await findTarget(cli, { projectName: name }), confirmPlan);
      const containers = await projectContainers(cli, name);
      const target = await loadProjectFiles(cli, name, flags, containers);
      const store = new ImportRecordStore(cli, target);
      // The import record stores how far an earlier import got. Its phase is "copying" (the volumes), then "starting"
      // (the services), then "done". While an import is being undone, the phase is "reverting".
      const record = await store.read();
      const interrupt = new AbortController();
      const options: ImportOptions = {
        host: { dataDir, nodeName },
        stopSeconds: flags.timeout,
        waitMs: flags.waitTimeout === undefined ? undefined : (flags.waitTimeout || Number.POSITIVE_INFINITY) * 1000,
        signal: interrupt.signal,
        previousRecord: record,
        allow: flags.allow,
      };
      const existsInCluster = await projectExists(cli, target);
      // Resume the earlier import if its copied volumes still exist. `record.copies` is the number of volumes that it
      // copied.
      if (record?.phase === "starting" && (await importedClaims(cli, target, record.claims)).length >= record.copies) {
        if (
          !(await confirmPlan([
            `The volumes of ${name} are already copied, and are kept. Finish the import by starting the services.`,
          ]))
        )
          return;
        await finishImport(cli, target, record, containers, options);
        await store.write({ ...record, phase: "done" });
        return printResult(cli, target, record);
      }
      if (
        record?.phase === "done" &&
        existsInCluster &&
        (await containersStartedSinceCopy(cli, target, record)).length === 0
      )
        return cli.print(`the project ${name} is already imported into the namespace ${target.namespace}`);
      const isInterrupted = record?.phase === "copying" || record?.phase === "reverting";
      if (isInterrupted) {
        await throwIfServicesStarted(cli, target, record);
        if (
          !(await confirmPlan([
            `An import of ${name} was interrupted. Undo it, which starts the original containers, and import again.`,
          ]))
        )
          return;
        await revertImport(cli, store, target, record);
      } else if (existsInCluster)
        throw new Error(
          `the project ${name} already exists in the namespace ${target.namespace}, and an import never overwrites data. To delete it and its volumes first, run: wherry compose -p ${name} down -v`,
        );
      const plan = await planImport(cli, target, await projectContainers(cli, name), options);
      // After undoing an interrupted import, do not ask again: the user has already agreed to import again, and
      // standard input can be read only once.
      if (isInterrupted) for (const line of describePlan(plan)) await cli.print(line);
      else if (!(await confirmPlan(describePlan(plan)))) return;
      // The first signal aborts the import. Later signals have no effect, so that they cannot interrupt the rollback
      // that restarts the original containers.
      const stopListening = cli.env.onSignal?.(["SIGINT", "SIGTERM", "SIGHUP"], () => interrupt.abort());
      await performImport(cli, store, plan, options).finally(stopListening);
      await printResult(cli, target, plan);
    });
}

/**
 * Loads the project's Compose files. Their paths come from the flags, or else from the labels of the project's Docker
 * containers.
 */
async function loadProjectFiles(
  cli: Cli,
  projectName: string,
  flags: ProjectFlags,
  containers: readonly DockerContainer[],
): Promise<TargetWithFiles> {
  // Use the newest container's labels, because `docker compose up` does not update the labels of unchanged containers.
  const newestContainer = containers
    .filter(({ isOneOff }) => !isOneOff)
    .reduce<DockerContainer | undefined>((a, b) => (a && a.createdMs >= b.createdMs ? a : b), undefined);
  if (newestContainer === undefined && flags.file === undefined && (await findDefinition(cli, flags)) === undefined)
    throw new Error(`Docker has no containers of the project ${projectName}. ${await listProjectsHint(cli)}`);
  const projectDirectory = flags.projectDirectory ?? newestContainer?.directory;
  const resolvePath = (path: string) => absolutePath(projectDirectory ?? cli.env.workingDirectory, path);
  const file = flags.file ?? newestContainer?.files?.map(resolvePath);
  const envFile = flags.envFile ?? newestContainer?.envFiles?.map(resolvePath);
  const definition = await requireDefinition(cli, { ...flags, projectName, projectDirectory, file, envFile }).catch(
    (error: unknown) => {
      throw new Error(
        `cannot read the files of ${projectName}: ${describeError(error)}. If they have moved, use -f, --env-file and --project-directory`,
      );
    },
  );
  return resolveTarget(cli, definition);
}

/**
 * Finishes an import that was interrupted after its volumes were copied, by starting the services. It never copies or
 * reverts data, because the services may have been running for days since the interruption.
 */
async function finishImport(
  cli: Cli,
  target: TargetWithFiles,
  record: ImportRecord,
  containers: readonly DockerContainer[],
  options: ImportOptions,
): Promise<void> {
  const restartedContainers = await containersStartedSinceCopy(cli, target, record);
  const cancelHint = `To go back to Docker's data, run: wherry compose import --cancel ${target.name}`;
  if (restartedContainers.length > 0)
    throw new Error(
      `${restartedContainers.join(", ")} ran after the volumes were copied, so both sides may have newer data, and nothing was changed. To keep Wherry's data, stop the containers and run: wherry compose up -d. ${cancelHint}`,
    );
  const { deployment } = await selectServicesToImport(cli, target, containers);
  await startServices(cli, deployment, record, options).catch((error: unknown) => {
    throw new Error(`${describeError(error)}. The project stays in Wherry. ${cancelHint}`);
  });
}

/**
 * Throws if the import was interrupted while copying volumes, and the services have since been started in Wherry. That
 * can happen because `wherry apply` does not check for an unfinished import.
 */
async function throwIfServicesStarted(cli: Cli, target: TargetProject, { phase }: ImportRecord): Promise<void> {
  if (phase === "copying" && (await listObjects(cli, target, workloadKinds)).length > 0)
    throw new Error(
      `${target.name} was started in Wherry after its import was interrupted, so its volumes may have newer data. To move them to the trash, run: wherry compose import --cancel ${target.name}`,
    );
}

async function cancelImport(
  cli: Cli,
  target: TargetProject,
  confirmPlan: (lines: readonly string[]) => Promise<boolean>,
) {
  const store = new ImportRecordStore(cli, target);
  const record = await store.read();
  if (record === undefined) throw new Error(`there is no import of ${target.name} to cancel`);
  const currentContainers = await projectContainers(cli, target.name);
  const isOriginalMissing = record.containers.some(
    ({ id }) => !currentContainers.some((container) => container.id === id),
  );
  const areOriginalsGone =
    record.phase === "done"
      ? isOriginalMissing || record.containers.length === 0
      : isOriginalMissing && record.phase === "starting";
  if (areOriginalsGone)
    throw new Error(`the original containers of ${target.name} no longer exist, so nothing was changed`);
  const plan = `Remove ${target.name} from Wherry, move its volumes to the trash, and start the original containers. They have the data from before the import.`;
  if (await confirmPlan([plan])) await revertImport(cli, store, target, { ...record, phase: "reverting" });
}

async function printResult(
  cli: Cli,
  { name, namespace }: TargetProject,
  { containers }: { readonly containers: readonly unknown[] },
) {
  await cli.print(
    `the project ${name} now runs in the namespace ${namespace}. Use "wherry compose" in place of "docker compose"`,
  );
  if (containers.length > 0)
    await cli.print(`to go back to the data from before the import, run: wherry compose import --cancel ${name}`);
}
