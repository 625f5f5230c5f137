import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { callSourceApi, jsonOption, printJson } from "../../sources/source_api.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Remove a source with its credentials and variables, and keep the objects that it applied")
    .argument("<name>", "Name of the source")
    .addOption(jsonOption)
    .addHelpText("after", "\nExamples:\n  wherry source remove shop")
    .action(async (name, { output }) => {
      const source = await callSourceApi(cli, "DELETE", [name]);
      if (output === "json") await printJson(cli, source);
      else await cli.print(`source/${name} removed; its objects remain in namespace ${source.namespace}`);
    });
}
