import { Command, Option } from "@commander-js/extra-typings";
import { deserializeError } from "../../../cluster/rpc/wire.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import { downloadedData } from "../../../protocols/download_frames.ts";
import { DatabaseFacts, databaseRequest, describeUndumped } from "../../../wherry_api/deploy/database_api.ts";
import { selectionHelp } from "../../apps/selection.ts";
import type { Cli } from "../../cli.ts";
import { databaseOption, rethrowPlainly, selectDatabase } from "../../databases/select.ts";
import { UsageError } from "../../errors.ts";
import { withProgress } from "../../images/progress.ts";
import { printableLines } from "../../output/printable_lines.ts";
import { absolutePath } from "../../path.ts";
import { checkDestination, writeWhole } from "../../write_file.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Write a dump of an app's PostgreSQL, MariaDB or MySQL to standard output or a file, while the app keeps running",
    )
    .argument("<app>", selectionHelp)
    .addOption(
      new Option("--format <format>", "SQL, or PostgreSQL's compressed format for pg_restore")
        .choices(["plain", "custom"] as const)
        .default("plain" as const),
    )
    .option(
      "--to <file>",
      "Write to this file, which appears only when the dump is complete (default: standard output)",
    )
    .addOption(databaseOption)
    .addHelpText("after", "\nExamples:\n  wherry db dump shop --to shop.sql\n  wherry db dump shop | gzip >shop.sql.gz")
    .action(async (argument, { format, database, to }) => {
      const { terminal, workingDirectory } = cli.env;
      if (format === "custom" && to === undefined && terminal.outputIsTerminal)
        throw new UsageError("the custom format is binary. Write it to a file, as in --to shop.dump");
      const path = absolutePath(workingDirectory, to ?? "");
      if (to !== undefined) await checkDestination(cli, to, path);
      const { target } = await selectDatabase(cli, argument, database);
      const { api } = await cli.session();
      // This runs beside the dump, which reports any failure itself.
      const inspection = database === undefined ? api.json(databaseRequest("inspect", target)) : undefined;
      const readingFacts = inspection?.then(DatabaseFacts.parse).catch(() => undefined);
      const frames = await api.stream(databaseRequest("dump", target, { format })).catch(rethrowPlainly);
      const dump = downloadedData(frames, (error) => {
        const cause = error === undefined ? "the connection was lost" : deserializeError(error).message;
        const result = to === undefined ? "do not use its output" : `${to} was not written`;
        return new Error(printableLines(`the dump has failed, so ${result}: ${cause}`));
      });
      if (to !== undefined) {
        const bytes = await writeWhole(cli, path, withProgress(cli, "Dumping", undefined, dump));
        await cli.warn(`Wrote ${to} (${formatBytes(bytes)})`);
      } else
        for await (const bytes of terminal.outputIsTerminal ? dump : withProgress(cli, "Dumping", undefined, dump))
          await terminal.write(bytes);
      const facts = await readingFacts;
      const undumped = facts && describeUndumped(target.service, facts);
      if (undumped) await cli.warn(printableLines(`warning: ${undumped}. To dump another one, add --database NAME`));
    });
}
