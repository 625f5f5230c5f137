import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { callSourceApi, jsonOption, timeoutOption, waitAndReportSync } from "../../sources/source_api.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Resume a paused source, and apply its newest commit")
    .argument("<name>", "Name of the source")
    .addOption(timeoutOption)
    .addOption(jsonOption)
    .addHelpText("after", "\nExamples:\n  wherry source resume shop")
    .action(async (name, flags) => waitAndReportSync(cli, await callSourceApi(cli, "POST", [name, "resume"]), flags));
}
