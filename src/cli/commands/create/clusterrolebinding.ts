import { Command } from "@commander-js/extra-typings";
import { clusterRoleBindingKind } from "../../../kinds/rbac/cluster_role_binding.ts";
import { roleRef, subjectsFromFlags } from "../../auth/rbac_flags.ts";
import type { Cli } from "../../cli.ts";
import { collect, dryRunOption, outputOption, saveConfigOption } from "../../flags.ts";
import { createObject } from "../../objects/create.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Grant a ClusterRole to users, groups or ServiceAccounts across the cluster")
    .argument("<name>", "Name of the new object")
    .requiredOption("--clusterrole <name>", "ClusterRole to grant, such as view, edit or cluster-admin")
    .option("--user <name>", "User to bind; may be repeated", collect)
    .option("--group <name>", "Group to bind; may be repeated", collect)
    .option("--serviceaccount <account>", "ServiceAccount to bind, as NAMESPACE:NAME; may be repeated", collect)
    .addOption(outputOption)
    .addOption(saveConfigOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry create clusterrolebinding staff --clusterrole=view --group=staff")
    .action(async (name, flags) => {
      const object = {
        metadata: { name },
        roleRef: roleRef("ClusterRole", flags.clusterrole),
        ...subjectsFromFlags(flags),
      };
      await createObject(cli, clusterRoleBindingKind, object, flags);
    });
}
