import { Command } from "@commander-js/extra-typings";
import { readObject } from "../../../client/rest/object.ts";
import { cronJobKind } from "../../../kinds/batch/cron_job.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { dryRunOption, outputOption, saveConfigOption } from "../../flags.ts";
import { createObject } from "../../objects/create.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create a Job from an image, or run a CronJob now")
    .argument("<name>", "Name of the new object")
    .argument("[command...]", 'Command to run in the container, after "--"')
    .option("--image <image>", "Container image to run")
    .option("--from <cronjob>", "CronJob to create the Job from, as cronjob/NAME")
    .addOption(outputOption)
    .addOption(saveConfigOption)
    .addOption(dryRunOption)
    .addHelpText(
      "after",
      "\nExample:\n  wherry create job sum --image=busybox -- expr 1 + 2\n  wherry create job backup-now --from=cronjob/backup",
    )
    .action(async (name, command, { image, from, ...flags }) => {
      if ((image === undefined) === (from === undefined))
        throw new UsageError("either --image or --from must be specified");
      if (from !== undefined) {
        if (command.length > 0) throw new UsageError("cannot specify --from and command");
        await createObject(cli, jobKind, await jobFromCronJob(cli, from, name), flags);
        return;
      }
      const container = { name, image, ...(command.length > 0 ? { command } : {}), resources: {} };
      const template = { metadata: {}, spec: { containers: [container], restartPolicy: "Never" } };
      await createObject(cli, jobKind, { metadata: { name }, spec: { template } }, flags);
    });
}

/** Builds the Job that the CronJob controller would create, and annotates it as manually created. */
async function jobFromCronJob(cli: Cli, from: string, name: string) {
  const [type = "", source = ""] = from.split("/");
  if (cli.kinds.byName(type) !== cronJobKind || source === "")
    throw new UsageError(`from must be an existing cronjob, as cronjob/NAME, not ${JSON.stringify(from)}`);
  const { api, namespace } = await cli.session();
  const { metadata, spec } = await readObject(api, cronJobKind, namespace, source);
  const { metadata: templateMetadata, spec: job } = spec.jobTemplate;
  const owner = { apiVersion: "batch/v1", kind: "CronJob", name: source, uid: metadata.uid, controller: true };
  return {
    metadata: {
      name,
      annotations: { ...templateMetadata?.annotations, "cronjob.kubernetes.io/instantiate": "manual" },
      labels: templateMetadata?.labels,
      ownerReferences: [owner],
    },
    spec: job,
  };
}
