import { Command } from "@commander-js/extra-typings";
import { clusterRoleKind } from "../../../kinds/rbac/cluster_role.ts";
import { resourceRules } from "../../auth/rbac_flags.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { collect, dryRunOption, outputOption, saveConfigOption } from "../../flags.ts";
import { parseLabels } from "../../key_value_args.ts";
import { createObject } from "../../objects/create.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create a ClusterRole: RBAC permissions that can be granted cluster-wide or in a namespace")
    .argument("<name>", "Name of the new object")
    .option("--verb <verbs>", "Verbs to allow: get, list, watch, create, update, patch, delete ..., or *", collect)
    .option("--resource <types>", "Resource types, such as pods, deployments.apps or deployments/scale", collect)
    .option("--resource-name <names>", "Limit the rule to objects with these names", collect)
    .option("--non-resource-url <paths>", "Non-resource URL paths to allow, such as /metrics or /logs/*", collect)
    .option(
      "--aggregation-rule <labels>",
      "Aggregate the rules of all ClusterRoles with these labels, instead of listing rules",
    )
    .addOption(outputOption)
    .addOption(saveConfigOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry create clusterrole reader --verb=get,list --resource=nodes")
    .action(async (name, flags) => {
      const { aggregationRule, nonResourceUrl, verb } = flags;
      const metadata = { name };
      if (aggregationRule !== undefined) {
        if ([verb, nonResourceUrl, flags.resource, flags.resourceName].some((value) => value !== undefined))
          await cli.warn(
            "Warning: --verb, --resource, --resource-name and --non-resource-url have no effect with --aggregation-rule",
          );
        const clusterRoleSelectors = [{ matchLabels: parseLabels(aggregationRule) }];
        const object = { metadata, aggregationRule: { clusterRoleSelectors }, rules: null };
        return void (await createObject(cli, clusterRoleKind, object, flags));
      }
      if (nonResourceUrl !== undefined && verb === undefined)
        throw new UsageError("at least one verb must be specified");
      const splitCommas = (texts: readonly string[] = []) => texts.flatMap((text) => text.split(","));
      const rules = [
        ...(nonResourceUrl === undefined || flags.resource !== undefined ? await resourceRules(cli, flags) : []),
        ...(nonResourceUrl === undefined
          ? []
          : [{ nonResourceURLs: splitCommas(nonResourceUrl), verbs: splitCommas(verb) }]),
      ];
      await createObject(cli, clusterRoleKind, { metadata, rules }, flags);
    });
}
