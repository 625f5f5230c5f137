import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { z } from "zod";
import type { ApplyResult } from "../../../apps/apply/apply.ts";
import { objectName } from "../../../apps/compose/project/names.ts";
import { withDependencies } from "../../../apps/compose/project/selection.ts";
import { advanceCurrentTrial } from "../../../apps/judge/trial/driver.ts";
import type { Manifest } from "../../../apps/model/objects/manifest.ts";
import { ignoreForbiddenOrNotFound } from "../../../apps/model/record/store.ts";
import type { Cli } from "../../cli.ts";
import { deployContext } from "../../client/deploy_context.ts";
import { planAnonymousVolumeRenewal } from "../../compose/anonymous_volumes.ts";
import { type AttachOptions, runAttached } from "../../compose/attached.ts";
import { builderOption } from "../../compose/builds/builder.ts";
import { checkServicesExist } from "../../compose/definition.ts";
import {
  type ComposeDeployment,
  checkDataNotInUseOnHost,
  checkDeployment,
  deployServices,
  loadServices,
} from "../../compose/deployment.ts";
import { warnOfDockerProject } from "../../compose/docker_project.ts";
import { allowOption } from "../../compose/hazards.ts";
import { dockerHostsIfAllReachable } from "../../compose/node_images.ts";
import { composeContext } from "../../compose/progress.ts";
import { composeCommand, parseCount } from "../../compose/project_flags.ts";
import { awaitWorkloads } from "../../compose/readiness.ts";
import { checkCanStopOrStart, stopOrStartServices } from "../../compose/stop_start.ts";
import { checkRemoval, isClaim, performRemoval } from "../../compose/take_down.ts";
import { findTargetFromFiles, listObjects, projectExists, workloadKinds } from "../../compose/target.ts";
import { planImages, prepareImages, pullOption } from "../../compose/up_images.ts";
import { serviceNamesIn } from "../../compose/workload_fields.ts";
import { noteReplacedConfiguration } from "../../deploy/invited_project.ts";
import { ExitError, UsageError } from "../../errors.ts";
import { collect } from "../../flags.ts";

const unsupportedFlags = {
  "--no-start": "a pod starts as soon as it exists. To check the project, use --dry-run",
  "-t, --timeout <seconds>": "the cluster replaces the pods. Set stop_grace_period in the Compose file",
  "-w, --watch": "Wherry does not watch source files. Run up --build after a change",
  "--menu": "Wherry has no interactive menu",
};

function parseScale(text: string, before: ReadonlyMap<string, number> | undefined): ReadonlyMap<string, number> {
  const [, service, count] = /^([^=]+)=(\d+)$/.exec(text) ?? [];
  if (service === undefined) throw new InvalidArgumentError("It must be SERVICE=NUMBER.");
  return new Map([...(before ?? []), [service, Number(count)]]);
}

/** Builds an option that is valid only in attached mode, that is, without --detach and --wait. */
const attachedModeOption = <Flags extends string>(flags: Flags, description: string) =>
  new Option(flags, description).conflicts(["detach", "wait"]);

const noAttachOption = new Option(
  "--no-attach <service>",
  "Do not print the logs of this service; repeatable",
).argParser(collect);
// Without this, Commander would treat --no-attach as the negation of --attach.
noAttachOption.negate = false;

function upCommand() {
  return composeCommand(
    "Create or update a project's services in the project's namespace, and print their logs",
    unsupportedFlags,
  )
    .argument("[service...]", "Services to start, with their dependencies (default: all)")
    .option("-d, --detach", "Exit when the containers have started. Without it, Ctrl-C stops the services")
    .option("--wait", "Like -d, but wait until the services are running or healthy, and their domains answer")
    .option("--wait-timeout <seconds>", "How long --wait waits (default: no limit)", parseCount)
    .option("--build", "Build the images first (default: only those that are missing)")
    .option("--no-build", "Do not build images")
    .addOption(builderOption)
    .option("--quiet-build", "Print a build's log only if it fails")
    .addOption(pullOption)
    .option("--quiet-pull", "Do not print the progress of pulls")
    .option("--force-recreate", "Replace the pods even if nothing has changed")
    .option("--always-recreate-deps", "Also replace the pods of the dependencies")
    .addOption(
      new Option("--no-recreate", "Do not update services that exist").conflicts([
        "forceRecreate",
        "alwaysRecreateDeps",
        "renewAnonVolumes",
      ]),
    )
    .option(
      "-V, --renew-anon-volumes",
      "Move the anonymous volumes and those of the images to the trash, and start with new ones",
    )
    .option("--no-deps", "Do not start the dependencies")
    .option("--remove-orphans", "Remove services that are no longer in the Compose file, but not their volumes")
    .option("--scale <service=number>", "Number of replicas, until the next up; repeatable", parseScale)
    .addOption(allowOption)
    .option("--dry-run", "Print what would change, and change nothing")
    .addOption(attachedModeOption("--abort-on-container-exit", "Stop all services when a container exits"))
    .addOption(attachedModeOption("--abort-on-container-failure", "Stop all services when a container fails"))
    .addOption(
      attachedModeOption(
        "--exit-code-from <service>",
        "Like --abort-on-container-exit, and exit with this service's code",
      ),
    )
    .addOption(
      attachedModeOption("--attach <service>", "Print the logs of only this service; repeatable").argParser(collect),
    )
    .addOption(noAttachOption)
    .addOption(attachedModeOption("--attach-dependencies", "Also print the logs of the dependencies"))
    .option("--timestamps", "Print each log line's timestamp")
    .option("--no-color", "Do not colour the prefixes of log lines")
    .option("--no-log-prefix", "Do not prefix log lines with their service")
    .addOption(new Option("-y, --yes").hideHelp())
    .addHelpText(
      "after",
      "\nExamples:\n  wherry compose up -d\n  wherry compose -p shop --env-file prod.env up -d --build web",
    );
}

export function define(cli: Cli) {
  const command = upCommand();
  return command.action(async (serviceArguments, flags) => {
    const { terminal, environment } = cli.env;
    const unloggedServices = z.array(z.string()).default([]).parse(command.getOptionValue("noAttach"));
    if (flags.waitTimeout !== undefined && !flags.wait) throw new UsageError("--wait-timeout needs --wait");
    const target = await findTargetFromFiles(cli, flags);
    const project = await target.definition.enabledProject(serviceArguments);
    const allServices = Object.keys(project.services);
    const requestedServices = serviceArguments.length > 0 ? serviceArguments : allServices;
    const services = flags.deps ? withDependencies(project, requestedServices) : requestedServices;
    const loggedServices = Array.isArray(flags.attach)
      ? flags.attach
      : flags.attachDependencies
        ? services
        : requestedServices;
    checkServicesExist([...(flags.scale?.keys() ?? []), ...unloggedServices], allServices);
    checkServicesExist(
      [...loggedServices, ...(flags.exitCodeFrom === undefined ? [] : [flags.exitCodeFrom])],
      services,
    );
    const plan = await loadServices(cli, { ...target, replicas: flags.scale }, project, services);
    const existingWorkloads = await listObjects(cli, target, workloadKinds);
    const workloadNames = plan.workloads.map(({ name }) => name);
    const isSkippedByNoRecreate = (name: string) =>
      !flags.recreate && existingWorkloads.some((workload) => workload.name === name);
    const deployment: ComposeDeployment = {
      ...plan,
      workloads: plan.workloads.filter(({ name }) => !isSkippedByNoRecreate(name)),
    };
    const declaredNames = Object.keys(target.definition.fullProject.services).map(objectName);
    const orphans = existingWorkloads.filter(({ name }) => !declaredNames.includes(name));
    const removesOrphans = flags.removeOrphans ?? /^(1|true)$/i.test(environment.COMPOSE_REMOVE_ORPHANS ?? "");

    const options = {
      allow: flags.allow,
      // Workloads that --no-recreate skips are not applied, but the services that depend on them still wait for them.
      unchangedDependencies: plan.workloads.filter(({ name }) => isSkippedByNoRecreate(name)),
      prunes: removesOrphans,
      refreshesServices: true,
    };
    const workloadsOf = (chosen: readonly string[]) =>
      plan.workloads
        .filter(({ object }) => chosen.some((service) => serviceNamesIn(object).includes(objectName(service))))
        .map(({ name }) => name);
    const workloadsWithNewVolumes = flags.renewAnonVolumes
      ? workloadsOf(flags.alwaysRecreateDeps ? services : requestedServices)
      : [];
    const volumeRenewal =
      workloadsWithNewVolumes.length > 0
        ? await planAnonymousVolumeRenewal(cli, deployment, workloadsWithNewVolumes, flags.allow)
        : undefined;
    const printNotes = async () => {
      await noteReplacedConfiguration(cli, plan);
      if (cli.flags.namespace === undefined && target.namespace !== plan.converted.dedicatedNamespace)
        await cli.warn(
          `note: the project ${target.name} stays in the namespace ${target.namespace}, which has its data`,
        );
      if (!(await projectExists(cli, target))) await warnOfDockerProject(cli, target.name);
      if (orphans.length > 0 && !removesOrphans)
        await cli.warn(
          `warning: found orphan services (${orphans.map(({ name }) => name).join(", ")}) that are no longer in the Compose file. To remove them, add --remove-orphans`,
        );
    };
    await checkDataNotInUseOnHost(cli, deployment);
    // With --no-recreate, existing workloads are left out of the apply request, so those that were stopped
    // or have exited are started separately.
    const skipped = existingWorkloads.filter(({ name }) => workloadNames.includes(name) && isSkippedByNoRecreate(name));
    const resumeRequest = { action: "resume", rerunsExited: true, workloads: skipped, allow: flags.allow } as const;
    await checkCanStopOrStart(cli, target, resumeRequest);
    const hosts = await dockerHostsIfAllReachable(cli);
    const imagePlan = await planImages(cli, hosts, deployment, { ...flags, pullsMissing: volumeRenewal !== undefined });
    if (flags.dryRun) {
      const { changes, notes } = await checkDeployment(cli, deployment, options);
      const trashed = volumeRenewal
        ? (await checkRemoval(cli, volumeRenewal)).changes.filter(({ object }) => isClaim(object))
        : [];
      await printNotes();
      for (const note of notes) await cli.warn(`note: ${note}`);
      for (const { service } of imagePlan.builds)
        await cli.warn(`note: ${service} would be built, and replaced if its image changes`);
      for (const { object, action } of [...trashed, ...changes].filter(({ action }) => action !== "orphan"))
        await cli.print(`${object.kind} ${object.name}: ${action}`);
      return;
    }

    const servicesToRecreate = services.filter((name) =>
      requestedServices.includes(name) ? flags.forceRecreate : flags.alwaysRecreateDeps,
    );
    const workloadsToRecreate = new Set([...workloadsOf(servicesToRecreate), ...workloadsWithNewVolumes]);
    const hasImageWork = imagePlan.pulls.length + imagePlan.builds.length > 0;
    const build = async () => {
      await printNotes();
      return prepareImages(cli, deployment, imagePlan, flags);
    };
    if (!hasImageWork) await printNotes();
    const start = async (apply: (signal?: AbortSignal) => Promise<ApplyResult>, signal?: AbortSignal) => {
      if (volumeRenewal !== undefined) {
        await performRemoval(await composeContext(cli), volumeRenewal);
        await cli.warn(
          `note: the earlier anonymous volumes are in the trash: see wherry undelete --list -n ${target.namespace}`,
        );
      }
      await stopOrStartServices(cli, target, resumeRequest, signal);
      const result = await apply(signal);
      if (!result.isOk) throw new ExitError(1);
      return result;
    };
    const abortsOnExit = flags.abortOnContainerExit || flags.exitCodeFrom !== undefined;
    const isShown = (name: string) => !unloggedServices.includes(name) && project.services[name]?.attach !== false;
    const hasColor = flags.color && flags.ansi !== "never" && terminal.outputIsTerminal && !environment.NO_COLOR;
    const shownServices = [...loggedServices.filter(isShown), ...(flags.exitCodeFrom ? [flags.exitCodeFrom] : [])];
    const attachOptions: AttachOptions = {
      services: workloadNames,
      loggedServices: shownServices.map(objectName),
      logs: { hasPrefix: flags.logPrefix, hasColor, hasTimestamps: flags.timestamps === true },
      abortOn: flags.abortOnContainerFailure ? "failure" : abortsOnExit ? "exit" : undefined,
      exitCodeFrom: flags.exitCodeFrom && objectName(flags.exitCodeFrom),
    };
    const startAttached: typeof start = (apply) =>
      runAttached(cli, target, attachOptions, (interrupt) => start(apply, interrupt));
    await deployServices(cli, deployment, {
      ...options,
      build: hasImageWork ? build : undefined,
      attach: flags.detach || flags.wait ? start : startAttached,
      mustRecreate: ({ name }: Manifest) => workloadsToRecreate.has(name),
    });
    const timeoutMs = (flags.waitTimeout || Number.POSITIVE_INFINITY) * 1000;
    if (!flags.wait) return;
    await awaitWorkloads(cli, target, workloadNames, { state: "healthy", timeoutMs, needsDomains: true });
    // The release is listed as deployed once a step of its trial has seen it serve. The leader's is a few seconds away.
    const context = await deployContext(cli);
    const timing = { appliedAtMs: cli.env.clock.now(), timeoutMs };
    const id = { type: "compose", name: target.name, namespace: target.namespace } as const;
    await advanceCurrentTrial(context, id, timing).catch(ignoreForbiddenOrNotFound);
  });
}
