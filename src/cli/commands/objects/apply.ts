import { Command, Option } from "@commander-js/extra-typings";
import { serverSideApply } from "../../../apps/model/api/apply_on_server.ts";
import { ApplyFailed, type ApplyObjectResult, applyObject } from "../../../apps/model/api/objects.ts";
import type { AnyObject } from "../../../client/rest/object.ts";
import type { Cli } from "../../cli.ts";
import { deployContext } from "../../client/deploy_context.ts";
import type { ComposeDeployment } from "../../compose/deployment.ts";
import { allowOption } from "../../compose/hazards.ts";
import { ExitError, formatError, UsageError } from "../../errors.ts";
import {
  collect,
  type DryRun,
  dryRunOption,
  kustomizeOption,
  outputOption,
  parseInteger,
  validateOption,
} from "../../flags.ts";
import { cascadeOption, deleteObject } from "../../objects/delete.ts";
import { warnIfForceConflictsHasNoEffect } from "../../objects/force_conflicts.ts";
import { manifestSelectorOption } from "../../objects/manifest_filter.ts";
import { type Manifest, readManifestsAndErrors } from "../../objects/manifests.ts";
import { kindsToPrune, type LiveObject, objectsToPrune, pruneAllowlistOption } from "../../objects/prune.ts";
import { asList, outputFormat, printChange } from "../../output/formats.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create or update objects to match manifests or a Compose file")
    .option("-f, --filename <file>", "Manifest file, directory or URL, or - for standard input", collect)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .addOption(manifestSelectorOption)
    .option("--prune", "Delete the objects that were applied earlier and are not in the files; requires -l or --all")
    .option("--all", "With --prune, prune objects regardless of their labels")
    .addOption(pruneAllowlistOption)
    .addOption(cascadeOption)
    .option(
      "--grace-period <seconds>",
      "With --prune, time that containers get to shut down (default: the pod's own grace period)",
      parseInteger,
    )
    .option("--profile <name>", "For a Compose file, also apply the services in this profile", collect)
    .option("--build", "For a Compose file, build its images with the local Docker and push them to the nodes")
    .addOption(allowOption)
    .option("--server-side", "Use server-side apply: the server merges the changes and tracks field ownership")
    .option("--force-conflicts", "With --server-side, take ownership of fields that other managers own")
    .addOption(new Option("--field-manager <name>", "Field manager that owns the applied fields"))
    .addOption(validateOption)
    .addOption(kustomizeOption)
    .addOption(outputOption)
    .addOption(dryRunOption)
    .addHelpText(
      "after",
      "\n--prune searches the namespaces of the applied objects and of -n. It also deletes cluster-scoped objects, even with -n. It deletes nothing if a file or an object fails. It skips, with a warning, the objects of Compose projects, Git sources and console deployments, and a namespace that contains such objects or the applied objects.\n\nExamples:\n  wherry apply -f web.yaml\n  wherry apply -f manifests/ --prune -l app=web --dry-run=client\n  wherry apply -f compose.yaml --dry-run=client -o yaml",
    )
    .action(async ({ filename, recursive, dryRun = "none", output, profile = [], ...flags }) => {
      if (filename === undefined) throw new UsageError("wherry apply requires -f FILE (or - for standard input)");
      await warnIfForceConflictsHasNoEffect(cli, flags);
      checkPruneFlags(flags);
      const prunableKinds = flags.prune ? await kindsToPrune(cli, flags.pruneAllowlist) : [];
      const writeOptions: WriteOptions = {
        dryRun,
        manager: flags.fieldManager,
        fieldValidation: flags.validate ?? "Strict",
      };
      const errorText = (error: unknown) =>
        error instanceof ApplyFailed ? formatError(error.cause, error.failedStep) : formatError(error);
      const printsObjects = (await outputFormat(cli, { output })).type === "text";
      const objectsToPrint: AnyObject[] = [];
      // A Compose file is handled in one of two ways. In a client dry run, it is only converted to objects, which
      // `onConverted` collects. Otherwise, `onPlanned` receives the project's deployment plan, which is applied
      // separately from the manifests.
      const convertedObjects = new Set<unknown>();
      const onConverted = (object: unknown) => void convertedObjects.add(object);
      let project: ComposeDeployment | undefined;
      const isOffline = dryRun === "client";
      const onPlanned = (deployment: ComposeDeployment) => {
        project = deployment;
      };
      // --prune works only with plain manifests. If `manifestOnlyFlag` is set, a Compose file is rejected.
      const manifestOnlyFlag = flags.prune ? "--prune" : undefined;
      const { manifests, errors: manifestErrors } = await readManifestsAndErrors(cli, {
        filename,
        recursive,
        isOffline,
        selector: flags.selector,
        compose: { profiles: profile, manifestOnlyFlag, isOffline, onPlanned, onConverted },
      });
      const composeFlags = { "--build": flags.build, "--profile": profile.length > 0, "--allow": flags.allow };
      if (project === undefined && convertedObjects.size === 0 && manifestErrors.length === 0)
        for (const [flag, isGiven] of Object.entries(composeFlags))
          if (isGiven) await cli.warn(`Warning: ${flag} has no effect without a Compose file`);
      const isConverted = ({ originalObject }: Manifest) => convertedObjects.has(originalObject);
      const write = async (manifest: Manifest): Promise<ApplyObjectResult> =>
        flags.serverSide === true
          ? applyServerSide(cli, manifest, writeOptions, flags.forceConflicts === true)
          : applyObject(await deployContext(cli), manifest, {
              ...writeOptions,
              // Set only for the objects of a Compose project, which are not in `manifests`. A user may have switched
              // an environment variable of the live object between `value` and `valueFrom`. kubectl would then fail,
              // but this option restores the Compose file's definition.
              resetsEnvSources: !manifests.includes(manifest),
            });
      const show = async ({ object, operation }: ApplyObjectResult) => {
        if (printsObjects) objectsToPrint.push(object);
        else await printChange(cli, object, flags.serverSide ? "serverside-applied" : operation, { output, dryRun });
      };
      let failed = manifestErrors.length > 0;
      const applied: LiveObject[] = [];
      const applyManifests = async () => {
        for (const manifest of manifests)
          try {
            // Print objects converted from a Compose file directly, so that a client dry run works without a server.
            if (printsObjects && isConverted(manifest)) objectsToPrint.push(manifest.object);
            else {
              const result = await write(manifest);
              applied.push({ ...manifest, object: result.object });
              await show(result);
            }
          } catch (error) {
            failed = true;
            await cli.warn(errorText(error));
          }
      };
      if (project === undefined) {
        if (convertedObjects.size === 0) await cli.session();
        await applyManifests();
      } else {
        const { applyProject } = await import("../../compose/apply.ts");
        const options = {
          isDryRun: dryRun !== "none",
          shouldBuild: flags.build === true,
          allow: flags.allow,
          plainManifests: manifests,
        };
        if (!(await applyProject(cli, project, { ...options, applyPlainManifests: applyManifests, write, show })))
          failed = true;
      }
      for (const error of manifestErrors) await cli.warn(formatError(error));
      if (failed) throw new ExitError(1);
      const [firstObject] = objectsToPrint;
      // As in kubectl, a single object is printed on its own, and several are wrapped in a List.
      if (firstObject !== undefined)
        await printChange(
          cli,
          objectsToPrint.length === 1 ? firstObject : { ...asList(objectsToPrint), metadata: {} },
          "",
          { output, dryRun },
        );
      if (!flags.prune) return;
      const deleteOptions = { grace: flags.gracePeriod ?? -1, cascade: flags.cascade, dryRun };
      for await (const target of objectsToPrune(cli, prunableKinds, flags.selector, applied)) {
        await deleteObject(cli, target, { ...deleteOptions, uid: target.object.metadata?.uid });
        await printChange(cli, target.object, "pruned", { output, dryRun });
      }
    });
}

interface PruneFlags {
  readonly prune?: true | undefined;
  readonly all?: true | undefined;
  readonly selector?: string | undefined;
  readonly pruneAllowlist?: readonly string[] | undefined;
  readonly cascade?: string | undefined;
  readonly gracePeriod?: number | undefined;
  readonly serverSide?: true | undefined;
}

function checkPruneFlags({ prune, all, selector, pruneAllowlist, cascade, gracePeriod, serverSide }: PruneFlags): void {
  if (all && selector) throw new UsageError("cannot set --all and --selector at the same time");
  if (!prune) {
    const pruneOnlyFlags = {
      "--all": all,
      "--prune-allowlist": pruneAllowlist,
      "--cascade": cascade,
      "--grace-period": gracePeriod,
    };
    for (const [flag, value] of Object.entries(pruneOnlyFlags))
      if (value !== undefined) throw new UsageError(`${flag} requires --prune`);
    return;
  }
  if (!all && !selector)
    throw new UsageError(
      "all resources selected for prune without explicitly passing --all. To prune all resources, pass the --all flag. If you did not mean to prune all resources, specify a label selector",
    );
  if (serverSide)
    throw new UsageError(
      "--prune does not work with --server-side, because it finds objects by the annotation that client-side apply writes",
    );
  if (gracePeriod === 0)
    throw new UsageError(
      "--grace-period=0 does not work with --prune, because containers may keep running after the object is deleted. Use --grace-period=1, or wherry delete --force",
    );
}

interface WriteOptions {
  readonly dryRun: DryRun;
  readonly manager: string | undefined;
  readonly fieldValidation: string;
}

async function applyServerSide(
  cli: Cli,
  manifest: Manifest,
  { dryRun, manager, fieldValidation }: WriteOptions,
  force: boolean,
): Promise<ApplyObjectResult> {
  if (dryRun === "client")
    throw new UsageError("--dry-run=client does not work with --server-side (did you mean --dry-run=server?)");
  const { api } = await cli.session();
  const object = await serverSideApply(api, manifest, {
    manager,
    fieldValidation,
    force,
    isDryRun: dryRun === "server",
  });
  return { object, operation: "configured" };
}
