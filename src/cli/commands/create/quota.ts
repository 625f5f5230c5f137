import { Command } from "@commander-js/extra-typings";
import { resourceQuotaKind } from "../../../kinds/core/resource_quota.ts";
import { canonicalQuantity, tryParseQuantity } from "../../../kinds/machinery/quantity.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { dryRunOption, outputOption, saveConfigOption } from "../../flags.ts";
import { createObject } from "../../objects/create.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create a ResourceQuota, which limits the total resource use of a namespace")
    .argument("<name>", "Name of the new object")
    .option("--hard <limits>", "Limits, such as cpu=4,memory=8Gi,pods=20,services=5")
    .option(
      "--scopes <scopes>",
      "Apply the quota only to pods that are BestEffort, NotBestEffort, Terminating or NotTerminating",
    )
    .addOption(outputOption)
    .addOption(saveConfigOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry create quota small --hard=cpu=1,memory=1Gi,pods=10")
    .action(async (name, { hard, scopes, ...flags }) => {
      const spec = {
        ...(hard ? { hard: limitsOf(hard) } : {}),
        ...(scopes ? { scopes: scopes.split(",") } : {}),
      };
      await createObject(cli, resourceQuotaKind, { metadata: { name }, spec }, flags);
    });
}

function limitsOf(text: string): Record<string, string> {
  return Object.fromEntries(
    text.split(",").map((pair) => {
      const [resource = "", amount, ...more] = pair.split("=");
      if (resource === "" || amount === undefined || more.length > 0)
        throw new UsageError(`Invalid argument syntax ${pair}, expected <resource>=<value>`);
      if (tryParseQuantity(amount) === undefined)
        throw new UsageError(`"${amount}" is not a valid quantity for ${resource}: use a value such as 2, 500m or 1Gi`);
      return [resource, canonicalQuantity(amount)];
    }),
  );
}
