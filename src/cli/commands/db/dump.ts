import { Command, Option } from "@commander-js/extra-typings";
import { deserializeError } from "../../../cluster/rpc/wire.ts";
import { downloadedData } from "../../../protocols/download_frames.ts";
import { databaseRequest } from "../../../wherry_api/deploy/database_api.ts";
import { selectionHelp } from "../../apps/selection.ts";
import type { Cli } from "../../cli.ts";
import { databaseOption, rethrowPlainly, selectDatabase } from "../../databases/select.ts";
import { UsageError } from "../../errors.ts";
import { withProgress } from "../../images/progress.ts";
import { printableLines } from "../../sources/source_details.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Write a dump of an app's PostgreSQL, MariaDB or MySQL to standard output, while the app keeps running",
    )
    .argument("<app>", selectionHelp)
    .addOption(
      new Option("--format <format>", "SQL, or PostgreSQL's compressed format for pg_restore")
        .choices(["plain", "custom"] as const)
        .default("plain" as const),
    )
    .addOption(databaseOption)
    .addHelpText("after", "\nExamples:\n  wherry db dump shop >shop.sql\n  wherry db dump shop | gzip >shop.sql.gz")
    .action(async (argument, { format, database }) => {
      const { terminal } = cli.env;
      if (format === "custom" && terminal.outputIsTerminal)
        throw new UsageError("the custom format is binary. Redirect it to a file, as in >shop.dump");
      const { target } = await selectDatabase(cli, argument, database);
      const { api } = await cli.session();
      const frames = await api.stream(databaseRequest("dump", target, { format })).catch(rethrowPlainly);
      const dump = downloadedData(frames, (error) => {
        const cause = error === undefined ? "the connection was lost" : deserializeError(error).message;
        return new Error(printableLines(`the dump has failed, so do not use its output: ${cause}`));
      });
      for await (const bytes of terminal.outputIsTerminal ? dump : withProgress(cli, "Dumping", undefined, dump))
        await terminal.write(bytes);
    });
}
