import { Command } from "@commander-js/extra-typings";
import { parseLabelSelector } from "../../../kinds/meta/label_selector.ts";
import { podDisruptionBudgetKind } from "../../../kinds/policy/pod_disruption_budget.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { dryRunOption, outputOption, saveConfigOption } from "../../flags.ts";
import { createObject } from "../../objects/create.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create a PodDisruptionBudget, which limits how many pods a drain may evict at once")
    .argument("<name>", "Name of the new object")
    .requiredOption("--selector <labels>", "Label selector for the pods, such as app=web")
    .option("--min-available <number>", 'Number or percentage ("50%") of pods that must stay available')
    .option("--max-unavailable <number>", "Number or percentage of pods that may be unavailable at once")
    .addOption(outputOption)
    .addOption(saveConfigOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry create pdb web --selector=app=web --min-available=1")
    .action(async (name, { selector, minAvailable, maxUnavailable, ...flags }) => {
      if ((minAvailable === undefined) === (maxUnavailable === undefined))
        throw new UsageError("one of min-available or max-unavailable must be specified");
      const intOrPercent = (text: string | undefined) =>
        text !== undefined && /^\d+$/.test(text) ? Number(text) : text;
      const spec = {
        ...(minAvailable === undefined ? {} : { minAvailable: intOrPercent(minAvailable) }),
        ...(maxUnavailable === undefined ? {} : { maxUnavailable: intOrPercent(maxUnavailable) }),
        selector: selectorOf(selector),
      };
      await createObject(cli, podDisruptionBudgetKind, { metadata: { name }, spec }, flags);
    });
}

function selectorOf(text: string) {
  const matchLabels: Record<string, string> = {};
  for (const { key, operator, values } of parseLabelSelector(text)) {
    const [value] = values;
    if (operator !== "=" || value === undefined)
      throw new UsageError(`--selector takes labels and their values, such as app=web, not ${JSON.stringify(text)}`);
    matchLabels[key] = value;
  }
  return { matchLabels };
}
