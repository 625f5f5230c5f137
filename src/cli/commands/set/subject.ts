import { Command } from "@commander-js/extra-typings";
import { sameValue } from "../../../kinds/machinery/equality.ts";
import { subjectsFromFlags } from "../../auth/rbac_flags.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { collect, dryRunOption, kustomizeOption, outputOption, selectorOption } from "../../flags.ts";
import { patchEach } from "../../objects/patch_each.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Add users, groups or ServiceAccounts to a RoleBinding or ClusterRoleBinding")
    .argument("[target...]", "rolebinding NAME or clusterrolebinding NAME")
    .option("--user <name>", "User to bind; may be repeated", collect)
    .option("--group <name>", "Group to bind; may be repeated", collect)
    .option("--serviceaccount <namespace:name>", "ServiceAccount to bind; may be repeated", collect)
    .option("-f, --filename <file>", "Select the objects listed in this file", collect)
    .addOption(kustomizeOption)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .option("--all", "Select all objects of this type in the namespace")
    .addOption(selectorOption)
    .addOption(outputOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry set subject rolebinding deploy --serviceaccount=default:robot")
    .action(async (args, flags) => {
      const { subjects } = subjectsFromFlags(flags);
      if (subjects === undefined)
        throw new UsageError("you must specify at least one value of user, group or serviceaccount");
      await patchEach(cli, args, "set subject", flags, "kubectl-set", (object, kind) => {
        if (kind.group !== "rbac.authorization.k8s.io" || !kind.kind.endsWith("Binding"))
          throw new Error(
            `${kind.plural}/${object.metadata?.name} setting subjects is only supported for RoleBinding/ClusterRoleBinding`,
          );
        const existingSubjects: readonly unknown[] = Array.isArray(object.subjects) ? object.subjects : [];
        const added = subjects.filter(
          (subject) => !existingSubjects.some((existingSubject) => sameValue(existingSubject, subject)),
        );
        return {
          contentType: "application/merge-patch+json",
          patch: added.length === 0 ? undefined : { subjects: [...existingSubjects, ...added] },
          operation: added.length === 0 ? undefined : "subjects updated",
        };
      });
    });
}
