import { Command } from "@commander-js/extra-typings";
import type { DeployContext } from "../../../additions/deploy/context.ts";
import { type Preview, preview } from "../../../additions/deploy/preview.ts";
import { updateRelease } from "../../../additions/deploy/releases/ledger.ts";
import { unreadyWorkloads } from "../../../additions/deploy/releases/readiness.ts";
import { applyRollback, prepareRollback, type Rollback } from "../../../additions/deploy/releases/rollback.ts";
import { titleOfObject } from "../../../additions/deploy/releases/scope.ts";
import { previousObjects } from "../../../additions/sources/inventory.ts";
import type { Source } from "../../../additions/sources/source.ts";
import type { Cli } from "../../cli.ts";
import { allowOption, checkPreview, reportConfirmed, withHazardHints } from "../../compose/hazards.ts";
import { releaseHeldPorts } from "../../compose/held_ports.ts";
import { checkNoImportInProgress } from "../../compose/import/record.ts";
import { deployContext } from "../../deploy_context.ts";
import { ExitError } from "../../errors.ts";
import { durationMs } from "../../flags.ts";
import { rejectEmptyNamespace } from "../../global_flags.ts";
import { appArgument, findApp, findOwningSource } from "../../releases/find_app.ts";
import { parseReleaseNumber } from "../../releases/release_number.ts";
import { requestSource } from "../../sources/source_api.ts";
import { printableLines } from "../../sources/source_details.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Restore the images, variables and files of an earlier release. Data in volumes is left as it is")
    .argument("<app>", appArgument)
    .argument("[number]", "Release to restore (default: the previous one that worked)", parseReleaseNumber)
    .option("--remove-orphans", "Remove the services that the release does not have, but not their volumes")
    .option("--run-jobs", "Also restore the release's Jobs, such as a migration, which runs them if they differ")
    .option("--by-tag", "Use the images that the tags name now, instead of those that the release ran")
    .addOption(allowOption)
    .option("--dry-run", "Print what would change, and change nothing")
    .option("--timeout <duration>", "How long to wait for the pods; 0 does not wait (default: 5m)", durationMs)
    .addHelpText(
      "after",
      "\nIf a Git source deploys the app, the source is paused until you resume it.\n\nExamples:\n  wherry rollback shop\n  wherry rollback shop 12 --dry-run",
    )
    .action(async (app, number, flags) => {
      rejectEmptyNamespace(cli.flags);
      const context = await printableContext(cli);
      const record = await findApp(cli, app);
      const { id, owner } = record;
      const source = await findOwningSource(cli, record);
      if (id.type === "compose") await checkNoImportInProgress(cli, { ...id, definition: undefined });
      const request = { id, owner, number, runsJobs: flags.runJobs, usesTags: flags.byTag };
      const rollback = await withHazardHints(prepareRollback(context, request));
      const options = {
        allow: flags.allow,
        prunes: flags.removeOrphans,
        howToPrune: "add --remove-orphans",
        previous: source && previousObjects(source.status.objects, []),
      };
      if (flags.dryRun) {
        const check = async () => {
          const result = await preview(context, rollback.bundle, { ...options, ...rollback.options });
          checkPreview(result, flags.allow);
          return result;
        };
        return printPreview(context, cli, await withHazardHints(check()));
      }
      const onPreviewed = async (result: Preview) => {
        await reportConfirmed(cli, result, flags.allow);
        if (source !== undefined) await pause(cli, source);
        await releaseHeldPorts(cli, rollback.bundle.manifests.filter(rollback.options.only));
      };
      const result = await withHazardHints(
        applyRollback(context, rollback, { via: "cli" }, { ...options, onPreviewed }),
      );
      await noteOrphans(context, result.preview);
      if (!result.isOk) throw new ExitError(1);
      if (flags.timeout !== 0) await awaitPods(context, rollback, result.release, flags.timeout ?? 300_000);
      const newReleaseSuffix = result.release === undefined ? "" : `, as release ${result.release}`;
      await cli.print(`${app} was rolled back to release ${rollback.release.number}${newReleaseSuffix}`);
      await cli.print("Data in volumes and databases was left as it is.");
    });
}

/**
 * Returns a deploy context that strips control characters from messages, because they can quote a stored release, which
 * users can edit.
 */
async function printableContext(cli: Cli): Promise<DeployContext> {
  const context = await deployContext(cli);
  const report: DeployContext["report"] = (event) => {
    if (event.type !== "object") return context.report({ ...event, text: printableLines(event.text) });
    return event.action === "unchanged" ? undefined : context.report(event);
  };
  return { ...context, report };
}

async function pause(cli: Cli, { name, pausedBy }: Source): Promise<void> {
  if (pausedBy === undefined) await requestSource(cli, "POST", [name, "pause"]);
  await cli.warn(
    `note: the source ${name} is paused, so pushes are not deployed. To deploy the newest commit, run: wherry source resume ${name}`,
  );
}

async function printPreview({ report }: DeployContext, cli: Cli, { changes, notes }: Preview): Promise<void> {
  for (const text of notes) await report({ type: "note", text });
  for (const { object, action, fields } of changes) {
    const paths = action === "change" ? fields.map(({ path }) => `\n  ${path}`) : [];
    await cli.print(printableLines(`${object.kind} ${object.name}: ${action}${paths.join("")}`));
  }
}

async function noteOrphans({ report }: DeployContext, { changes, kept }: Preview): Promise<void> {
  for (const { object } of changes.filter(({ action }) => action === "orphan")) {
    const reason = kept.find((one) => titleOfObject(one.object) === titleOfObject(object))?.reason;
    await report({
      type: "note",
      text: `${titleOfObject(object)} is not in the release. It is kept, because ${reason}`,
    });
  }
}

/** Throws, and marks the new release as failed, if a workload is not ready in time. */
async function awaitPods(
  context: DeployContext,
  { id, bundle, options }: Rollback,
  number: number | undefined,
  timeoutMs: number,
) {
  const [unready] = await unreadyWorkloads(context, bundle.manifests.filter(options.only), timeoutMs);
  if (unready === undefined) return;
  if (number !== undefined) await updateRelease(context.api, id, number, { outcome: "failed" });
  throw new Error(
    `the release was applied, but ${unready.name} is not ready. For details, run: wherry why ${unready.name} -n ${id.namespace}`,
  );
}
