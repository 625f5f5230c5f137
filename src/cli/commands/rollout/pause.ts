import { Command } from "@commander-js/extra-typings";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { qualifiedResource } from "../../../kinds/meta/status_error.ts";
import type { Cli } from "../../cli.ts";
import { collect, dryRunOption, kustomizeOption, outputOption, selectorOption } from "../../flags.ts";
import { patchEach } from "../../objects/patch_each.ts";

export const define = (cli: Cli) =>
  pauseCommand(cli, "pause").description("Pause a rollout. Changes to the pod template take effect when you resume it");

export function pauseCommand(cli: Cli, verb: "pause" | "resume") {
  const paused = verb === "pause";
  return new Command()
    .argument("[target...]", "deployment NAME... or deployment/NAME...")
    .option("-f, --filename <file>", "Select the Deployments listed in this file", collect)
    .addOption(kustomizeOption)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .addOption(selectorOption)
    .addOption(outputOption)
    .addOption(dryRunOption)
    .addHelpText("after", `\nExample:\n  wherry rollout ${verb} deployment/web`)
    .action((args, flags) =>
      patchEach(
        cli,
        args,
        `rollout ${verb}`,
        { ...flags, emptySelectorMatchesAll: true },
        "kubectl-rollout",
        (object, kind) => {
          if (kind !== deploymentKind)
            throw new Error(
              `${qualifiedResource(kind)} "${object.metadata?.name}" ${paused ? "pausing" : "resuming"} is not supported`,
            );
          // Safe cast: the server has validated the Deployment's spec.
          const spec = object.spec as { readonly paused?: boolean } | undefined;
          if ((spec?.paused === true) === paused)
            throw new Error(`deployments.apps "${object.metadata?.name}" is ${paused ? "already" : "not"} paused`);
          return {
            contentType: "application/strategic-merge-patch+json",
            patch: { spec: { paused } },
            operation: `${verb}d`,
          };
        },
      ),
    );
}
