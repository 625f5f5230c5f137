import { Command, Option } from "@commander-js/extra-typings";
import { visibleText } from "../../../apps/check/outside_data/advice.ts";
import { requireRoleDeploy } from "../../access/own_role.ts";
import { appArgumentHelp } from "../../apps/find_app.ts";
import type { Cli } from "../../cli.ts";
import { ExitError, UsageError } from "../../errors.ts";
import { dismissPath } from "../../files/dismiss.ts";
import { downloadFiles } from "../../files/download.ts";
import { listingText } from "../../files/listing.ts";
import { restoreFiles } from "../../files/restore.ts";
import { earlierHint, listFiles, selectFilesTarget } from "../../files/select.ts";
import { collect } from "../../flags.ts";

const others = ["to", "output", "earlier"];

export function define(cli: Cli) {
  return new Command()
    .description("List the files that an app's containers have written outside volumes, running and saved")
    .argument("<app>", appArgumentHelp)
    .option("--to <dir>", "Copy the files into a directory, with one new subdirectory for each container")
    .addOption(
      new Option(
        "--restore",
        "Copy the saved files whose paths are now in a volume into it. Its writers are stopped meanwhile",
      ).conflicts(["to", "output", "dismiss", "undismiss"]),
    )
    .option("--move <from=to>", "Restore a saved file or directory to another path; repeatable", collect)
    .option("--from <container>", "Restore this container's copy where copies differ; repeatable", collect)
    .option("-y, --yes", "Let --restore replace files in a volume without asking. They are kept")
    .option("--dry-run", "Show what --restore would copy, and change nothing")
    .option("--earlier", "Include the saved files of removed apps of this name. Only for administrators")
    .addOption(
      new Option("--dismiss <path>", "End the warnings about data in a path. It is still saved").conflicts(others),
    )
    .addOption(new Option("--undismiss <path>", "Warn about a dismissed path again").conflicts([...others, "dismiss"]))
    .addOption(new Option("-o, --output <format>", "Output format, with every file").choices(["json"]).conflicts("to"))
    .addHelpText(
      "after",
      "\nA container's files are saved when it stops, and kept as long as the trash keeps volumes. Reading them needs the right to open a shell in the app. Exits with 1 if a server has not answered, a copy is incomplete, or --restore finds nothing that it can restore.\n\nExamples:\n  wherry files shop\n  wherry files shop --to rescued\n  wherry files shop --restore\n  wherry files shop --restore --move /app/db.sqlite3=/data/db.sqlite3\n  wherry files shop --dismiss /app/previews",
    )
    .action(async (name, flags) => {
      if (flags.to === "") throw new UsageError("--to needs a directory, such as rescued");
      if (!flags.restore && (flags.move ?? flags.from ?? flags.dryRun))
        throw new UsageError("--move, --from and --dry-run need --restore");
      const target = await selectFilesTarget(cli, name, flags.earlier);
      await requireRoleDeploy(cli, { name: target.app, namespace: target.namespace });
      if (flags.restore) return restoreFiles(cli, target, flags);
      const path = flags.dismiss ?? flags.undismiss;
      if (path !== undefined) return dismissPath(cli, target, path, flags.dismiss === undefined);
      const listing = await listFiles(cli, target);
      const { sets, silentNodes, dismissed = [] } = listing;
      const isAnswered = silentNodes.length === 0;
      const isCopied = flags.to === undefined || (await downloadFiles(cli, target, sets, flags.to));
      if (flags.output === "json") await cli.print(JSON.stringify(listing, null, 4));
      else if (sets.length === 0 && isAnswered)
        await cli.warn(`${target.app} has no files outside its volumes${flags.earlier ? "" : earlierHint}`);
      else if (flags.to === undefined) await cli.print(listingText(sets, cli.env.clock.now()));
      if (dismissed.length > 0 && (flags.to ?? flags.output) === undefined)
        await cli.warn(visibleText(`note: Wherry does not warn about ${dismissed.join(", ")}`));
      for (const { message } of silentNodes) await cli.warn(`error: ${visibleText(message)}`);
      if (!isAnswered || !isCopied) throw new ExitError(1);
    });
}
