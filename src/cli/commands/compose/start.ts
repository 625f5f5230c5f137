import { dependenciesOf } from "../../../apps/model/objects/usage.ts";
import type { Cli } from "../../cli.ts";
import { findServices } from "../../compose/containers.ts";
import { allowOption } from "../../compose/hazards.ts";
import { composeCommand, parseCount } from "../../compose/project_flags.ts";
import { awaitWorkloads } from "../../compose/readiness.ts";
import { stopOrStartServices } from "../../compose/stop_start.ts";
import { findTarget, type TargetProject } from "../../compose/target.ts";

export function define(cli: Cli) {
  return composeCommand("Start stopped or exited services, and the services that they depend on")
    .argument("[service...]", "Services to start (default: all)")
    .option("--wait", "Wait until the services are running or healthy")
    .option("--wait-timeout <seconds>", "How long --wait waits (default: no limit)", parseCount)
    .addOption(allowOption)
    .addHelpText("after", "\nExample:\n  wherry compose start worker")
    .action(async (names, flags) => startServices(cli, await findTarget(cli, flags), names, flags));
}

export async function startServices(
  cli: Cli,
  target: TargetProject,
  serviceArguments: readonly string[],
  flags: { readonly wait?: true; readonly waitTimeout?: number; readonly allow?: readonly string[] },
): Promise<void> {
  const { workloads, selectedWorkloads } = await findServices(cli, target, serviceArguments, {
    isLimitedToFile: true,
  });
  if (selectedWorkloads.length === 0)
    throw new Error(`the project ${target.name} has no container to start. Create them with: wherry compose up -d`);
  const workloadsToStart = new Set(selectedWorkloads);
  for (const workload of workloadsToStart)
    for (const other of workloads) if (other.name in dependenciesOf(workload.object)) workloadsToStart.add(other);
  await stopOrStartServices(cli, target, { action: "start", workloads: [...workloadsToStart], allow: flags.allow });
  const timeoutMs = (flags.waitTimeout || Number.POSITIVE_INFINITY) * 1000;
  const names = [...workloadsToStart].map(({ name }) => name);
  if (flags.wait) await awaitWorkloads(cli, target, names, { state: "healthy", timeoutMs });
}
