import { Command, InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { priorityClassKind } from "../../../kinds/scheduling/priority_class.ts";
import type { Cli } from "../../cli.ts";
import { dryRunOption, outputOption, saveConfigOption } from "../../flags.ts";
import { createObject } from "../../objects/create.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create a PriorityClass, which decides which pods run when resources are short")
    .argument("<name>", "Name of the new object")
    .addOption(
      new Option("--value <number>", "Priority; a higher value is more important")
        .default(0)
        .argParser((text): number => {
          if (/^-?\d+$/.test(text)) return Number(text);
          throw new InvalidArgumentError("It must be a whole number.");
        }),
    )
    .option("--description <text>", "Description of when to use this class")
    .option("--global-default", "Use this class for pods that specify no priority class")
    .option("--preemption-policy <policy>", "Preemption policy: Never or PreemptLowerPriority", "PreemptLowerPriority")
    .addOption(outputOption)
    .addOption(saveConfigOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry create priorityclass urgent --value=1000")
    .action(async (name, { value, description, globalDefault, preemptionPolicy, ...flags }) => {
      const object = {
        metadata: { name },
        value,
        ...(description ? { description } : {}),
        ...(globalDefault === true ? { globalDefault } : {}),
        preemptionPolicy,
      };
      await createObject(cli, priorityClassKind, object, flags);
    });
}
