import { Command } from "@commander-js/extra-typings";
import { tryParseQuantity } from "../../../kinds/machinery/quantity.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { collect, dryRunOption, kustomizeOption, outputOption, selectorOption } from "../../flags.ts";
import { containersPatch, selectContainers } from "../../objects/container_patch.ts";
import { patchEach } from "../../objects/patch_each.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Set the resource requests and limits of containers")
    .argument("[target...]", "TYPE NAME or TYPE/NAME...")
    .option("--limits <amounts>", "Resource limits, such as cpu=200m,memory=512Mi")
    .option("--requests <amounts>", "Resource requests, in the same format as --limits")
    .option("-c, --containers <names>", 'Containers to change; "*" is a wildcard', "*")
    .option("-f, --filename <file>", "Select the objects listed in this file", collect)
    .addOption(kustomizeOption)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .option("--all", "Select all objects of this type in the namespace")
    .addOption(selectorOption)
    .addOption(outputOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry set resources deployment/web --limits=memory=256Mi")
    .action(async (args, flags) => {
      const limits = parseAmounts(flags.limits);
      const requests = parseAmounts(flags.requests);
      if (limits === undefined && requests === undefined)
        throw new UsageError("you must specify an update to requests or limits (in the form of --requests/--limits)");
      await patchEach(cli, args, "set resources", flags, "kubectl-set", (object, kind) => {
        const containers = selectContainers(object, kind, flags.containers);
        if (containers.length === 0) throw new Error(`unable to find container named ${flags.containers}`);
        const updatedContainers = containers.map((container) => {
          const { resources } = container;
          return {
            ...container,
            resources: {
              ...resources,
              ...(limits === undefined ? {} : { limits: { ...resources?.limits, ...limits } }),
              ...(requests === undefined ? {} : { requests: { ...resources?.requests, ...requests } }),
            },
          };
        });
        return containersPatch(object, kind, updatedContainers, "resource requirements updated");
      });
    });
}

function parseAmounts(text: string | undefined): Record<string, string> | undefined {
  if (text === undefined) return undefined;
  const pairs = text.split(",").map((pair) => {
    const [resource = "", amount, ...more] = pair.split("=");
    if (resource === "" || amount === undefined || more.length > 0)
      throw new UsageError(`Invalid argument syntax ${pair}, expected <resource>=<value>`);
    if (tryParseQuantity(amount) === undefined)
      throw new UsageError(`"${amount}" is not a valid quantity for ${resource}: use a value such as 200m, 2 or 512Mi`);
    return [resource, amount] as const;
  });
  return Object.fromEntries(pairs);
}
