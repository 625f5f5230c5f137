import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { callSourceApi, jsonOption, printJson } from "../../sources/source_api.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Stop checking and applying a source until it is resumed")
    .argument("<name>", "Name of the source")
    .addOption(jsonOption)
    .addHelpText("after", "\nExamples:\n  wherry source pause shop")
    .action(async (name, { output }) => {
      const source = await callSourceApi(cli, "POST", [name, "pause"]);
      if (output === "json") await printJson(cli, source);
      else await cli.print(`source/${name} paused`);
    });
}
