import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { jsonOption, reportSync, requestSource, timeoutOption } from "../../sources/source_api.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Resume a paused source, and apply its newest commit")
    .argument("<name>", "Name of the source")
    .addOption(timeoutOption)
    .addOption(jsonOption)
    .addHelpText("after", "\nExamples:\n  wherry source resume shop")
    .action(async (name, flags) => reportSync(cli, await requestSource(cli, "POST", [name, "resume"]), flags));
}
