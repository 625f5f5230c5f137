import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { collect, dryRunOption, kustomizeOption, outputOption } from "../../flags.ts";
import { editablePodSpec, podSpecPatch } from "../../objects/container_patch.ts";
import { patchEach } from "../../objects/patch_each.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Set the ServiceAccount that a workload's pods run as")
    .argument("[word...]", "TYPE NAME or TYPE/NAME..., then the ServiceAccount")
    .option("-f, --filename <file>", "Select the objects listed in this file", collect)
    .addOption(kustomizeOption)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .option("--all", "Select all objects of this type in the namespace")
    .addOption(outputOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry set serviceaccount deployment/web deployer")
    .action(async (args, flags) => {
      const account = args.at(-1);
      if (account === undefined || account.includes("/") || (args.length < 2 && flags.filename === undefined))
        throw new UsageError("serviceaccount is required: specify TYPE/NAME, then the ServiceAccount name");
      await patchEach(cli, args.slice(0, -1), "set serviceaccount", flags, "kubectl-set", (object, kind) => {
        if (editablePodSpec(object) === undefined || object.kind === "Pod")
          throw new Error(`${kind.plural}/${object.metadata?.name} the object does not have a pod template`);
        const spec = { serviceAccountName: account, serviceAccount: account };
        return {
          contentType: "application/strategic-merge-patch+json",
          patch: podSpecPatch(object, spec),
          operation: "serviceaccount updated",
        };
      });
    });
}
