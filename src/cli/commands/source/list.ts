import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { jsonOption, listSources, printJson } from "../../sources/source_api.ts";
import { sourceTable } from "../../sources/source_details.ts";

export function define(cli: Cli) {
  return new Command()
    .description("List the Git sources that you may see, in all namespaces or in the one given with -n")
    .addOption(jsonOption)
    .addHelpText("after", "\nExamples:\n  wherry source list")
    .action(async ({ output }) => {
      const namespaceFlag = cli.flags.namespace;
      const items = (await listSources(cli)).filter(
        ({ namespace }) => namespaceFlag === undefined || namespace === namespaceFlag,
      );
      if (output === "json") await printJson(cli, { items });
      else if (items.length === 0) await cli.warn("No sources found. To add one, run: wherry source add URL");
      else await cli.print(sourceTable(items, cli.env.clock.now()));
    });
}
