import { Command, Option } from "@commander-js/extra-typings";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import type { Cli } from "../../cli.ts";
import { waitForDeletion } from "../../client/wait_for_object.ts";
import type { ComposeDeployment } from "../../compose/deployment.ts";
import { allowOption } from "../../compose/hazards.ts";
import { ExitError, formatError, UsageError } from "../../errors.ts";
import {
  allNamespacesOption,
  collect,
  dryRunOption,
  fieldSelectorOption,
  kustomizeOption,
  parseDurationMs,
  parseInteger,
  selectorOption,
} from "../../flags.ts";
import { cascadeOption, deleteObject, printDeleted } from "../../objects/delete.ts";
import { type SelectedObject, selectObjects } from "../../objects/selection.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Delete objects by name, manifest, label or type")
    .argument("[target...]", "TYPE NAME... or TYPE/NAME...")
    .option(
      "-f, --filename <file>",
      "Select the objects listed in a file, directory or URL, or - for standard input",
      collect,
    )
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .addOption(selectorOption)
    .addOption(fieldSelectorOption)
    .addOption(allNamespacesOption)
    .option("--all", "Select all objects of this type in the namespace")
    .option("--volumes", "For a Compose file, also delete its volumes, without asking for confirmation")
    .addOption(new Option("--no-volumes").hideHelp())
    .addOption(allowOption)
    .option("--force", "Delete immediately, without waiting for containers to stop; implies --grace-period=0")
    .addOption(
      new Option("--grace-period <seconds>", "Time that containers get to shut down")
        .argParser(parseInteger)
        .default(-1, "the pod's own grace period"),
    )
    .option("--now", "Same as --grace-period=1")
    .option("--ignore-not-found", "Do not fail if an object does not exist")
    .addOption(cascadeOption)
    .option("--no-wait", "Do not wait until the objects are deleted")
    .addOption(new Option("--wait").hideHelp())
    .addOption(new Option("--timeout <duration>", "How long to wait").argParser(parseDurationMs).default(0, "no limit"))
    .addOption(new Option("-o, --output <format>", "Output format").choices(["name"]))
    .addOption(dryRunOption)
    .addOption(kustomizeOption)
    .addHelpText("after", "\nExample:\n  wherry delete deployment,service web")
    .action(async (args, flags) => {
      const { dryRun = "none", now, force } = flags;
      if (now === true && flags.gracePeriod !== -1)
        throw new UsageError("--now and --grace-period cannot be specified together");
      if (flags.gracePeriod === 0 && force !== true)
        throw new UsageError(
          "--grace-period=0 requires --force, because containers may keep running after the object is deleted",
        );
      if (force === true && flags.gracePeriod > 0)
        throw new UsageError("--force and --grace-period greater than 0 cannot be specified together");
      const graceSeconds = now === true ? 1 : force === true ? 0 : flags.gracePeriod;
      if (force === true)
        await cli.warn(
          "Warning: Immediate deletion does not wait for confirmation that the running resource has been terminated. The resource may continue to run on the cluster indefinitely.",
        );
      // If -f names a Compose file, `selectObjects` passes the project to `onPlanned` instead of returning its objects.
      // The project is then deleted separately.
      let project: ComposeDeployment | undefined;
      const onPlanned = (deployment: ComposeDeployment) => {
        project = deployment;
      };
      const composeOptions = { profiles: ["*"], isLenient: true, onPlanned };
      const targets = await selectObjects(cli, args, "delete", { ...flags, compose: composeOptions });
      const printOptions = { output: flags.output, force: force === true, dryRun };
      let projectExisted = false;
      if (project !== undefined) {
        if (flags.selector)
          throw new UsageError(
            `-l ${flags.selector} cannot be used with a Compose file, because a project is deleted as a whole. To remove one service, run: wherry compose down SERVICE`,
          );
        if (flags.cascade === "orphan")
          throw new UsageError(
            "--cascade=orphan would leave a Compose project's pods without their policies and Secrets",
          );
        if (flags.wait === false || force === true)
          await cli.warn(
            "note: a Compose project's pods are always waited for, because its policies must outlive them",
          );
        const { deleteProject } = await import("../../compose/delete.ts");
        projectExisted = await deleteProject(cli, project, {
          volumes: flags.volumes,
          allow: flags.allow,
          isDryRun: dryRun !== "none",
          timeoutMs: flags.timeout,
          graceSeconds: graceSeconds < 0 ? undefined : graceSeconds,
          printDeleted: async ({ apiVersion, kind: kindName, namespace, name }) => {
            const kind = cli.kinds.byKind(apiVersion, kindName);
            if (kind !== undefined) await printDeleted(cli, { kind, namespace, name }, printOptions);
          },
        });
      }
      if (project === undefined && flags.volumes === true)
        await cli.warn("Warning: --volumes has no effect without a Compose file");
      if (targets.length === 0 && !projectExisted) return cli.print("No resources found");
      let failed = false;
      const deleted: { readonly target: SelectedObject; readonly uid: string }[] = [];
      for (const target of targets) {
        try {
          const uid = await deleteObject(cli, target, { grace: graceSeconds, cascade: flags.cascade, dryRun });
          await printDeleted(cli, target, printOptions);
          deleted.push({ target, uid });
        } catch (error) {
          if (isNotFound(error) && (flags.ignoreNotFound === true || flags.all === true || flags.selector?.trim()))
            continue;
          failed = true;
          await cli.warn(formatError(error, flags.filename === undefined ? "" : "error when deleting"));
        }
      }
      const shouldWait = flags.wait !== false && dryRun === "none" && force !== true;
      const timeoutMs = flags.timeout > 0 ? flags.timeout : Number.POSITIVE_INFINITY;
      if (shouldWait) for (const { target, uid } of deleted) await waitForDeletion(cli, target, uid, timeoutMs);
      if (failed) throw new ExitError(1);
    });
}
