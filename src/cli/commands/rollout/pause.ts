import { Command } from "@commander-js/extra-typings";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { qualifiedResource } from "../../../kinds/meta/status_error.ts";
import type { Cli } from "../../cli.ts";
import { collect, dryRunOption, kustomizeOption, outputOption, selectorOption } from "../../flags.ts";
import { patchEach } from "../../objects/patch_each.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Pause a rollout. Changes to the pod template take effect when you resume it")
    .argument("[target...]", "deployment NAME... or deployment/NAME...")
    .option("-f, --filename <file>", "Select the Deployments listed in this file", collect)
    .addOption(kustomizeOption)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .addOption(selectorOption)
    .addOption(outputOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry rollout pause deployment/web")
    .action((args, flags) =>
      patchEach(
        cli,
        args,
        "rollout pause",
        { ...flags, emptySelectorMatchesAll: true },
        "kubectl-rollout",
        (object, kind) => {
          if (kind !== deploymentKind)
            throw new Error(`${qualifiedResource(kind)} "${object.metadata?.name}" pausing is not supported`);
          // Safe cast: the server has validated the Deployment's spec.
          const spec = object.spec as { readonly paused?: boolean } | undefined;
          if (spec?.paused === true) throw new Error(`deployments.apps "${object.metadata?.name}" is already paused`);
          return {
            contentType: "application/strategic-merge-patch+json",
            patch: { spec: { paused: true } },
            operation: "paused",
          };
        },
      ),
    );
}
