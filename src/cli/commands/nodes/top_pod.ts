import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { allNamespacesOption, fieldSelectorOption, selectorOption } from "../../flags.ts";
import { showPods, sinceOption, sortByOption } from "../../top/tables.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Show the CPU and memory usage of pods")
    .argument("[pod]", "Pod name (default: all pods)")
    .addOption(allNamespacesOption)
    .addOption(selectorOption)
    .addOption(fieldSelectorOption)
    .option("--containers", "Show each container separately")
    .option("--sum", "Also show the total")
    .addOption(sortByOption)
    .addOption(sinceOption)
    .option("--no-headers", "Do not print column headers")
    .addHelpText("after", "\nExample:\n  wherry top pods --sort-by=memory")
    .action((name, flags) => showPods(cli, { ...flags, name }));
}
