import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { showNodes, showPods, sinceOption, sortByOption } from "../../top/tables.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Show the CPU and memory usage of nodes and pods, now or over a recent period")
    .addOption(sinceOption)
    .addOption(sortByOption)
    .option("--no-headers", "Do not print column headers")
    .addHelpText("after", "\nExample:\n  wherry top --since 1h")
    .action(async (flags) => {
      await showNodes(cli, flags);
      await cli.print("");
      await showPods(cli, { ...flags, allNamespaces: true });
    });
}
