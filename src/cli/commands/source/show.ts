import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { callSourceApi, jsonOption, printJson } from "../../sources/source_api.ts";
import { sourceDetails } from "../../sources/source_details.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Show a source's settings, commit, drift and errors")
    .argument("<name>", "Name of the source")
    .addOption(jsonOption)
    .addHelpText("after", "\nExamples:\n  wherry source show shop")
    .action(async (name, { output }) => {
      const source = await callSourceApi(cli, "GET", [name]);
      await (output === "json" ? printJson(cli, source) : cli.print(sourceDetails(source, cli.env.clock.now())));
    });
}
