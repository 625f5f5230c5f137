import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { dryRunOption, selectorOption } from "../../flags.ts";
import { nodeTargets, setCordoned } from "../../nodes/cordon.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Mark nodes as schedulable again")
    .argument("[node...]", "Node names")
    .addOption(selectorOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry uncordon boat")
    .action((names, flags) => setCordoned(cli, nodeTargets(names, flags, "uncordon"), "uncordon", flags));
}
