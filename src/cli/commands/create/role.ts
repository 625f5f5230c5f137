import { Command } from "@commander-js/extra-typings";
import { roleKind } from "../../../kinds/rbac/role.ts";
import { resourceRules } from "../../auth/rbac_flags.ts";
import type { Cli } from "../../cli.ts";
import { collect, dryRunOption, outputOption, saveConfigOption } from "../../flags.ts";
import { createObject } from "../../objects/create.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create a Role: RBAC permissions within a namespace")
    .argument("<name>", "Name of the new object")
    .option("--verb <verbs>", "Verbs to allow: get, list, watch, create, update, patch, delete ..., or *", collect)
    .option("--resource <types>", "Resource types, such as pods, deployments.apps or deployments/scale", collect)
    .option("--resource-name <names>", "Limit the rule to objects with these names", collect)
    .addOption(outputOption)
    .addOption(saveConfigOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry create role reader --verb=get,list --resource=pods")
    .action(async (name, flags) => {
      const rules = await resourceRules(cli, flags);
      await createObject(cli, roleKind, { metadata: { name }, rules }, flags);
    });
}
