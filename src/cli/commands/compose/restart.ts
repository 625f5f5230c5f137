import { Option } from "@commander-js/extra-typings";
import type { Project } from "../../../apps/compose/project/project.ts";
import { isStopped } from "../../../apps/model/objects/stopped.ts";
import { startOfStoppedText } from "../../../apps/plan/hazards/protection_changes.ts";
import { fieldOf } from "../../../lib/record.ts";
import type { Cli } from "../../cli.ts";
import { findServices } from "../../compose/containers.ts";
import { allowOption } from "../../compose/hazards.ts";
import { warnAboutSharedPods } from "../../compose/lifecycle.ts";
import { composeCommand, shutdownTimeoutOption } from "../../compose/project_flags.ts";
import { noteStaleCopies } from "../../compose/stale_copies.ts";
import { stopOrStartServices } from "../../compose/stop_start.ts";
import { findTarget, type TargetProject } from "../../compose/target.ts";
import { leftToPerson } from "../../errors.ts";

export const freshOption = new Option(
  "--fresh",
  "Start from the image, without the files that were changed outside volumes. They stay saved",
);

export function define(cli: Cli) {
  return composeCommand("Replace the pods of services. Changes to the Compose file and newer images need up instead")
    .argument("[service...]", "Services to restart (default: all)")
    .option("--no-deps", "Do not restart services that depend on them with restart: true")
    .addOption(freshOption)
    .addOption(shutdownTimeoutOption)
    .addOption(allowOption)
    .addHelpText("after", "\nExample:\n  wherry compose restart web")
    .action(async (serviceNames, flags) => {
      const target = await findTarget(cli, flags);
      const toRestart =
        flags.deps && target.definition ? withDependents(target.definition.fullProject, serviceNames) : serviceNames;
      await restartServices(cli, target, toRestart, flags);
    });
}

interface RestartFlags {
  readonly timeout?: number;
  readonly allow?: readonly string[];
  readonly fresh?: boolean;
}

export async function restartServices(
  cli: Cli,
  target: TargetProject,
  names: readonly string[],
  { timeout: graceSeconds, allow, fresh: isFresh }: RestartFlags,
): Promise<void> {
  const services = await findServices(cli, target, names, { isLimitedToFile: true });
  await warnAboutSharedPods(cli, services);
  const workloads = services.selectedWorkloads;
  const stopped = workloads.filter(({ object }) => isStopped(object));
  if (cli.env.isCodingAgent && stopped.length > 0) throw leftToPerson(startOfStoppedText(stopped));
  await noteStaleCopies(cli, target, workloads);
  await stopOrStartServices(cli, target, { action: "restart", workloads, graceSeconds, allow, isFresh });
}

/** Returns the given services, plus all services that directly or indirectly depend on them with `restart: true`. */
function withDependents({ services }: Project, serviceNames: readonly string[]): string[] {
  const found = new Set(serviceNames);
  for (const name of found)
    for (const [other, service] of Object.entries(services))
      if (fieldOf(service, "depends_on", name, "restart") === true) found.add(other);
  return [...found];
}
