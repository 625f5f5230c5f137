import { Command } from "@commander-js/extra-typings";
import { roleBindingKind } from "../../../kinds/rbac/role_binding.ts";
import { roleRef, subjectsFromFlags } from "../../auth/rbac_flags.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { collect, dryRunOption, outputOption, saveConfigOption } from "../../flags.ts";
import { createObject } from "../../objects/create.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Grant a Role or ClusterRole to users, groups or ServiceAccounts in a namespace")
    .argument("<name>", "Name of the new object")
    .option("--clusterrole <name>", "ClusterRole to grant, such as view, edit or admin")
    .option("--role <name>", "Role in the namespace to grant, instead of a ClusterRole")
    .option("--user <name>", "User to bind; may be repeated", collect)
    .option("--group <name>", "Group to bind; may be repeated", collect)
    .option("--serviceaccount <account>", "ServiceAccount to bind, as NAMESPACE:NAME; may be repeated", collect)
    .addOption(outputOption)
    .addOption(saveConfigOption)
    .addOption(dryRunOption)
    .addHelpText(
      "after",
      "\nExample:\n  wherry create rolebinding deploy --clusterrole=edit --serviceaccount=default:deploy",
    )
    .action(async (name, flags) => {
      const { clusterrole, role } = flags;
      if ((clusterrole === undefined) === (role === undefined))
        throw new UsageError("exactly one of clusterrole or role must be specified");
      const ref = role === undefined ? roleRef("ClusterRole", clusterrole ?? "") : roleRef("Role", role);
      await createObject(
        cli,
        roleBindingKind,
        { metadata: { name }, roleRef: ref, ...subjectsFromFlags(flags) },
        flags,
      );
    });
}
