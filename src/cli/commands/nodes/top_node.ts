import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { selectorOption } from "../../flags.ts";
import { showNodes, sinceOption, sortByOption } from "../../top/tables.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Show the CPU and memory usage of nodes")
    .argument("[node]", "Node name (default: all nodes)")
    .addOption(selectorOption)
    .addOption(sortByOption)
    .addOption(sinceOption)
    .option("--show-capacity", "Show percentages of the node's capacity instead of its allocatable resources")
    .option("--no-headers", "Do not print column headers")
    .addHelpText("after", "\nExample:\n  wherry top nodes")
    .action((name, flags) => showNodes(cli, { ...flags, name }));
}
