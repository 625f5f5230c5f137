import { Command } from "@commander-js/extra-typings";
import { rfc3339 } from "../../../env/clock.ts";
import { qualifiedResource } from "../../../kinds/meta/status_error.ts";
import type { Cli } from "../../cli.ts";
import { collect, dryRunOption, kustomizeOption, outputOption, selectorOption } from "../../flags.ts";
import { patchEach } from "../../objects/patch_each.ts";

/** The kinds whose controllers replace pods when the pod template changes. */
const restartableKinds = new Set(["Deployment", "DaemonSet", "StatefulSet"]);

export function define(cli: Cli) {
  return new Command()
    .description("Restart a Deployment, DaemonSet or StatefulSet by replacing all of its pods")
    .argument("[target...]", "TYPE NAME... or TYPE/NAME...")
    .option("-f, --filename <file>", "Select the objects listed in this file", collect)
    .addOption(kustomizeOption)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .addOption(selectorOption)
    .addOption(outputOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry rollout restart deployment/web")
    .action((args, flags) => {
      const restartedAt = rfc3339(cli.env.clock.now());
      return patchEach(
        cli,
        args,
        "rollout restart",
        { ...flags, emptySelectorMatchesAll: true },
        "kubectl-rollout",
        (object, kind) => {
          if (kind.group !== "apps" || !restartableKinds.has(kind.kind))
            throw new Error(`${qualifiedResource(kind)} "${object.metadata?.name}" restarting is not supported`);
          // Safe cast: the server has validated the spec. Only a Deployment has `paused`.
          const spec = object.spec as { readonly paused?: boolean } | undefined;
          if (spec?.paused === true)
            throw new Error(
              `deployments.apps "${object.metadata?.name}" can't restart paused deployment (run rollout resume first)`,
            );
          const annotations = { "kubectl.kubernetes.io/restartedAt": restartedAt };
          return {
            contentType: "application/strategic-merge-patch+json",
            patch: { spec: { template: { metadata: { annotations } } } },
            operation: "restarted",
          };
        },
      );
    });
}
