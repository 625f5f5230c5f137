import { Command } from "@commander-js/extra-typings";
import { cronJobKind } from "../../../kinds/batch/cron_job.ts";
import type { Cli } from "../../cli.ts";
import { dryRunOption, outputOption, saveConfigOption } from "../../flags.ts";
import { createObject } from "../../objects/create.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create a CronJob that runs an image on a schedule")
    .argument("<name>", "Name of the new object")
    .argument("[command...]", 'Command to run in the container, after "--"')
    .requiredOption("--image <image>", "Container image to run")
    .requiredOption("--schedule <schedule>", 'Schedule in cron format, such as "0 2 * * *"')
    .option("--restart <policy>", "Restart policy: OnFailure or Never", "OnFailure")
    .addOption(outputOption)
    .addOption(saveConfigOption)
    .addOption(dryRunOption)
    .addHelpText("after", '\nExample:\n  wherry create cronjob backup --image=busybox --schedule="0 2 * * *" -- date')
    .action(async (name, command, { image, schedule, restart, ...flags }) => {
      const container = { name, image, ...(command.length > 0 ? { command } : {}), resources: {} };
      const template = { metadata: {}, spec: { containers: [container], restartPolicy: restart } };
      const jobTemplate = { metadata: { name }, spec: { template } };
      await createObject(cli, cronJobKind, { metadata: { name }, spec: { schedule, jobTemplate } }, flags);
    });
}
