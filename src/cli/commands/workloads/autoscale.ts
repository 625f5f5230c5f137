import { Command, Option } from "@commander-js/extra-typings";
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { horizontalPodAutoscalerKind } from "../../../kinds/autoscaling/horizontal_pod_autoscaler.ts";
import { tryParseQuantity } from "../../../kinds/machinery/quantity.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { collect, dryRunOption, kustomizeOption, outputOption, parseInteger, saveConfigOption } from "../../flags.ts";
import { createObject } from "../../objects/create.ts";
import { selectObjects } from "../../objects/selection.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create a HorizontalPodAutoscaler that scales a workload with its load")
    .argument("[target...]", "TYPE NAME or TYPE/NAME")
    .requiredOption("--max <number>", "Maximum number of pods", parseInteger)
    .option("--min <number>", "Minimum number of pods (default: 1)", parseInteger)
    .option("--cpu <amount>", "Target average CPU use per pod: a percentage of its request (70%) or a quantity (500m)")
    .addOption(new Option("--cpu-percent <number>", "Deprecated: use --cpu").argParser(parseInteger).hideHelp())
    .option(
      "--memory <amount>",
      "Target average memory use per pod: a percentage of its request (60%) or a quantity (200Mi)",
    )
    .option("--name <name>", "Name of the autoscaler (default: the workload's name)")
    .option("-f, --filename <file>", "Select the objects listed in this file", collect)
    .addOption(kustomizeOption)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .addOption(outputOption)
    .addOption(saveConfigOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry autoscale deployment web --max=5 --cpu=70%")
    .action(async (args, flags) => {
      const { min, max } = flags;
      if (max < 1) throw new UsageError(`--max=MAXPODS is required and must be at least 1, max: ${max}`);
      if (min !== undefined && min > max)
        throw new UsageError(`--max=MAXPODS must be larger or equal to --min=MINPODS, max: ${max}, min: ${min}`);
      const { cpuPercent } = flags;
      if (cpuPercent !== undefined) {
        if (flags.cpu !== undefined) throw new UsageError("--cpu-percent and --cpu cannot be used together: use --cpu");
        await cli.warn(
          "Flag --cpu-percent has been deprecated, Use --cpu with percentage or resource quantity format (e.g., '70%' for utilization or '500m' for milliCPU).",
        );
      }
      const cpu = cpuPercent === undefined ? flags.cpu : `${cpuPercent}%`;
      const metrics = [...metricOf("cpu", cpu), ...metricOf("memory", flags.memory)];
      const { api } = await cli.session();
      for (const { kind, namespace, name } of await selectObjects(cli, args, "autoscale", flags)) {
        if (kind.scale === undefined && kind.subresources?.some((part) => part.name === "scale") !== true)
          throw new UsageError(`cannot autoscale a ${kind.kind}: it has no replicas`);
        // Check that the workload exists.
        await api.json({ method: "GET", path: resourcePath(kind, namespace, name) });
        const spec = {
          maxReplicas: max,
          ...(min === undefined ? {} : { minReplicas: min }),
          ...(metrics.length === 0 ? {} : { metrics }),
          scaleTargetRef: { apiVersion: kind.apiVersion, kind: kind.kind, name },
        };
        const object = { metadata: { name: flags.name ?? name, ...(flags.filename ? { namespace } : {}) }, spec };
        await createObject(cli, horizontalPodAutoscalerKind, object, flags, {
          operation: "autoscaled",
          fieldManager: "kubectl-autoscale",
        });
      }
    });
}

function metricOf(name: string, amount: string | undefined) {
  if (amount === undefined) return [];
  const percent = /^(\d+)%$/.exec(amount)?.[1];
  if (percent === undefined && tryParseQuantity(amount) === undefined)
    throw new UsageError(
      `invalid --${name} ${amount}: use a percentage such as 70%, or a quantity such as 500m or 200Mi`,
    );
  const target =
    percent === undefined
      ? { type: "AverageValue", averageValue: amount }
      : { type: "Utilization", averageUtilization: Number(percent) };
  return [{ type: "Resource", resource: { name, target } }];
}
