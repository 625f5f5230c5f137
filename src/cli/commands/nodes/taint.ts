import { Command } from "@commander-js/extra-typings";
import { type NodeSpec, nodeKind } from "../../../kinds/core/node.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { dryRunOption, outputOption, selectorOption } from "../../flags.ts";
import { applyTaintChanges, parseTaintChanges } from "../../nodes/taints.ts";
import { patchEach, splitChanges } from "../../objects/patch_each.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Add taints to nodes (KEY=VALUE:EFFECT) or remove them (KEY-, KEY:EFFECT-). A taint repels pods that do not tolerate it",
    )
    .argument("<word...>", "node NAME..., then KEY=VALUE:EFFECT, KEY:EFFECT, KEY:EFFECT- or KEY-")
    .option("--overwrite", "Overwrite existing values")
    .option("--all", "Select all nodes")
    .addOption(selectorOption)
    .addOption(outputOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry taint node boat disk=slow:NoSchedule")
    .action(async (args, flags) => {
      const { targets, changes } = splitChanges(args, /[=:]|-$/);
      const taintChanges = parseTaintChanges(changes);
      await patchEach(cli, targets, "taint", flags, "kubectl-taint", (object, kind) => {
        if (kind !== nodeKind)
          throw new UsageError(`invalid resource type ${kind.plural}, only node types are supported`);
        // Safe cast: the server has validated the Node's spec.
        const spec = object.spec as DeepReadonly<NodeSpec> | undefined;
        const { taints, operation } = applyTaintChanges(
          object.metadata?.name ?? "",
          spec?.taints ?? [],
          taintChanges,
          flags.overwrite === true,
        );
        return { contentType: "application/strategic-merge-patch+json", patch: { spec: { taints } }, operation };
      });
    });
}
