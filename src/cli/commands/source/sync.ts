import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { callSourceApi, jsonOption, timeoutOption, waitAndReportSync } from "../../sources/source_api.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Apply a source's newest commit now, and revert changes that were made in the cluster")
    .argument("<name>", "Name of the source")
    .option("--rebuild", "Build the images again, even if their files have not changed")
    .option("--no-cache", "The same as --rebuild")
    .addOption(timeoutOption)
    .addOption(jsonOption)
    .addHelpText("after", "\nExamples:\n  wherry source sync shop")
    .action(async (name, flags) =>
      waitAndReportSync(
        cli,
        await callSourceApi(cli, "POST", [name, flags.rebuild || !flags.cache ? "rebuild" : "sync"]),
        flags,
      ),
    );
}
