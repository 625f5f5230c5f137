import { Command } from "@commander-js/extra-typings";
import { serviceAccountKind } from "../../../kinds/core/service_account.ts";
import type { Cli } from "../../cli.ts";
import { dryRunOption, outputOption, saveConfigOption } from "../../flags.ts";
import { createObject } from "../../objects/create.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create a ServiceAccount")
    .argument("<name>", "Name of the new object")
    .addOption(outputOption)
    .addOption(saveConfigOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry create serviceaccount robot")
    .action(async (name, flags) => {
      await createObject(cli, serviceAccountKind, { metadata: { name } }, flags);
    });
}
