import { Command } from "@commander-js/extra-typings";
import type { Preview } from "../../../apps/check/preview.ts";
import {
  NotServingError,
  planManualRollback,
  previewManualRollback,
  runManualRollback,
} from "../../../apps/judge/rollback/manual_rollback.ts";
import type { DeployContext } from "../../../apps/model/api/context.ts";
import type { DeploymentId } from "../../../apps/model/record/record.ts";
import { urlsOf } from "../../../apps/model/urls.ts";
import { findOwningSource } from "../../../apps/sources/owning_source.ts";
import { appCommand } from "../../../health/diagnosis/command_text.ts";
import { requireRoleDeploy } from "../../access/own_role.ts";
import { appArgumentHelp, findApp } from "../../apps/find_app.ts";
import type { Cli } from "../../cli.ts";
import { deployContext } from "../../client/deploy_context.ts";
import { localDirectories } from "../../compose/files.ts";
import { allowOption, checkPreview, reportAllowedHazards, withAllowFlagHints } from "../../compose/hazards.ts";
import { releasePortReservations } from "../../compose/port_reservations.ts";
import { composeContext } from "../../compose/progress.ts";
import { printChanges } from "../../deploy/report.ts";
import { ExitError, UsageError, withFailure } from "../../errors.ts";
import { parseDurationMs } from "../../flags.ts";
import { rejectEmptyNamespace } from "../../global_flags.ts";
import { eventsOption } from "../../output/events.ts";
import { printableLines } from "../../output/printable_lines.ts";
import { parseReleaseNumber } from "../../releases/release_number.ts";
import { planRollbackWithData } from "../../releases/with_data.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Restore the images, variables and files of an earlier release. Data is left as it is by default")
    .argument("<app>", appArgumentHelp)
    .argument("[number]", "Release to restore (default: the previous one that worked)", parseReleaseNumber)
    .option(
      "--with-data",
      "Also restore the data, from the backup that the deploy took first; newer data goes to the trash",
    )
    .option(
      "--undo <deploy>",
      "With --with-data: restore the data from just before this deploy, named by its number or the time of its backup",
    )
    .option("--remove-orphans", "Remove the services that the release does not have, but not their volumes")
    .option("--run-jobs", "Also restore the release's Jobs, such as a migration, which runs them if they differ")
    .option("--by-tag", "Use the images that the tags name now, instead of those that the release ran")
    .addOption(allowOption)
    .option("-y, --yes", "With --with-data: do not ask for confirmation")
    .addOption(eventsOption("rolled-back"))
    .option("--dry-run", "Print what would change, and change nothing")
    .option("--timeout <duration>", "How long to wait for the services; 0 does not wait (default: 5m)", parseDurationMs)
    .addHelpText(
      "after",
      "\nIf a Git source deploys the app, the source is paused until you resume it.\n\nExamples:\n  wherry rollback shop\n  wherry rollback shop --with-data\n  wherry rollback shop --with-data --undo 13\n  wherry rollback shop 12 --dry-run",
    )
    .action(async (app, number, flags) => {
      rejectEmptyNamespace(cli.flags);
      if (flags.yes && !flags.withData) throw new UsageError("--yes requires --with-data");
      if (flags.undo !== undefined && !flags.withData) throw new UsageError("--undo requires --with-data");
      const { record } = await findApp(cli, app);
      if (record === undefined) throw new Error(`${app} has no releases that you may see`);
      await requireRoleDeploy(cli, record.id);
      const context = await sanitizingDeployContext(cli, record.id.type);
      const request = {
        record,
        findSource: findOwningSource,
        number,
        undo: flags.undo,
        runsJobs: flags.runJobs,
        usesTags: flags.byTag,
        directories: localDirectories(cli),
        allow: flags.allow,
        prunes: flags.removeOrphans,
        howToPrune: "add --remove-orphans",
      };
      const withData = flags.withData && (await withAllowFlagHints(planRollbackWithData(cli, context, request)));
      const plan = withData?.plan ?? (await withAllowFlagHints(planManualRollback(context, request)));
      const { rollback } = plan;
      if (flags.dryRun) {
        if (withData) await cli.warn(withData.losses);
        const check = async () => {
          const options = { ...plan.options, restoresData: Boolean(withData) };
          const result = await previewManualRollback(context, { ...plan, options });
          checkPreview(result, flags.allow);
          return result;
        };
        return printChanges(cli, await withAllowFlagHints(check()), { showsFields: true });
      }
      const onPreviewed = async (result: Preview) => {
        const ownHazards = withData?.plan.hazard === undefined ? [] : [withData.plan.hazard];
        await reportAllowedHazards(cli, { hazards: [...result.hazards, ...ownHazards] }, flags.allow);
        await releasePortReservations(cli, rollback.bundle.manifests.filter(rollback.options.only));
      };
      const options = { origin: { via: "cli" }, timeoutMs: flags.timeout, onPreviewed } as const;
      const result = await withAllowFlagHints(
        withData?.run(options, flags.yes) ?? runManualRollback(context, plan, options),
      ).catch((error: unknown) => {
        if (!(error instanceof NotServingError)) throw error;
        cli.events?.setResult({ release: error.release });
        throw withFailure(error, { code: error.conclusion.code, logs: error.conclusion.logLines });
      });
      cli.events?.setResult({ release: result.release });
      if (!result.isOk) throw new ExitError(1);
      cli.events?.setResult({
        rolledBackTo: rollback.release.number,
        urls: urlsOf(rollback.bundle, { withWildcards: true }) ?? [],
      });
      const newReleaseSuffix = result.release === undefined ? "" : `, as release ${result.release}`;
      await cli.print(`${app} was rolled back to release ${rollback.release.number}${newReleaseSuffix}`);
      await cli.print(
        withData
          ? `Its data is that of ${printableLines(withData.plan.backup)}.`
          : "Data in volumes and databases was left as it is.",
      );
      if (withData?.plan.newerRelease !== undefined)
        await cli.print(
          `If you get the newer data back, return to its release too: ${appCommand("rollback", rollback.id, withData.plan.newerRelease)}`,
        );
    });
}

/**
 * Returns a deploy context that strips control characters from messages. Messages can quote stored release data, which
 * other users can edit.
 */
async function sanitizingDeployContext(cli: Cli, type: DeploymentId["type"]): Promise<DeployContext> {
  const context = await (type === "compose" ? composeContext(cli) : deployContext(cli));
  const report: DeployContext["report"] = async (event) => {
    if (event.type !== "object") return context.report({ ...event, text: printableLines(event.text) });
    if (type === "compose" || event.action !== "unchanged") await context.report(event);
  };
  return { ...context, report };
}
