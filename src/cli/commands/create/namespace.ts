import { Command } from "@commander-js/extra-typings";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import type { Cli } from "../../cli.ts";
import { dryRunOption, outputOption, saveConfigOption } from "../../flags.ts";
import { createObject } from "../../objects/create.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create a Namespace")
    .argument("<name>", "Name of the new object")
    .addOption(outputOption)
    .addOption(saveConfigOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry create namespace harbour")
    .action(async (name, flags) => {
      await createObject(cli, namespaceKind, { metadata: { name } }, flags);
    });
}
