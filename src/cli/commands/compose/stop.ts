import type { Cli } from "../../cli.ts";
import { findServices } from "../../compose/containers.ts";
import { allowOption } from "../../compose/hazards.ts";
import { warnAboutSharedPods } from "../../compose/lifecycle.ts";
import { composeCommand, shutdownTimeoutOption } from "../../compose/project_flags.ts";
import { stopOrStartServices } from "../../compose/stop_start.ts";
import { findTarget, type TargetProject } from "../../compose/target.ts";

export function define(cli: Cli) {
  return composeCommand("Stop services until the next start or up. Their pods are deleted, and their volumes stay")
    .argument("[service...]", "Services to stop (default: all)")
    .addOption(shutdownTimeoutOption)
    .addOption(allowOption)
    .addHelpText("after", "\nExample:\n  wherry compose stop worker")
    .action(async (names, flags) => stopServices(cli, await findTarget(cli, flags), names, flags));
}

export async function stopServices(
  cli: Cli,
  target: TargetProject,
  names: readonly string[],
  { timeout: graceSeconds, allow }: { readonly timeout?: number; readonly allow?: readonly string[] },
) {
  // If no services are named, stop only the services that the Compose file enables.
  const services = await findServices(cli, target, names, { isLimitedToFile: true });
  await warnAboutSharedPods(cli, services);
  const workloads = services.selectedWorkloads;
  await stopOrStartServices(cli, target, { action: "stop", workloads, graceSeconds, allow });
}
