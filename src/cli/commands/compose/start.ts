import { dependenciesOf } from "../../../deploy/plan/usage.ts";
import { checkStart } from "../../../deploy/start_check.ts";
import type { Cli } from "../../cli.ts";
import { findServices, listContainers } from "../../compose/containers.ts";
import { allowOption, explainingRejection } from "../../compose/hazards.ts";
import { isStopped, replacePods, resume, workloadOf } from "../../compose/lifecycle.ts";
import { pinnedImages } from "../../compose/pinned_images.ts";
import { composeCommand, parseCount } from "../../compose/project_flags.ts";
import { awaitWorkloads, startInOrder } from "../../compose/readiness.ts";
import { findTarget, type ProjectObject } from "../../compose/target.ts";
import { serviceNamesIn } from "../../compose/workload_fields.ts";

export function define(cli: Cli) {
  return composeCommand("Start stopped or exited services, and the services that they depend on")
    .argument("[service...]", "Services to start (default: all)")
    .option("--wait", "Wait until the services are running or healthy")
    .option("--wait-timeout <seconds>", "How long --wait waits (default: no limit)", parseCount)
    .addOption(allowOption)
    .addHelpText("after", "\nExample:\n  wherry compose start worker")
    .action(async (wanted, flags) => {
      const target = await findTarget(cli, flags);
      const { workloads, selectedWorkloads } = await findServices(cli, target, wanted, { isLimitedToFile: true });
      if (selectedWorkloads.length === 0)
        throw new Error(`the project ${target.name} has no container to start. Create them with: wherry compose up -d`);
      const needed = new Set(selectedWorkloads);
      for (const workload of needed)
        for (const other of workloads) if (other.name in dependenciesOf(workload.object)) needed.add(other);
      const containers = await listContainers(cli, target);
      const hasExited = ({ name }: ProjectObject) => {
        const own = containers.filter((one) => workloadOf(one) === name);
        return own.length > 0 && own.every(({ pod }) => /^(Succeeded|Failed)$/.test(`${pod.status.phase}`));
      };
      const idle = [...needed].filter((one) => isStopped(one) || hasExited(one));
      await explainingRejection(checkStart((await cli.session()).api, target, idle, flags.allow));
      const images = await pinnedImages(cli, target, idle);
      await startInOrder(cli, target, idle, async (workload) => {
        const isPinned = serviceNamesIn(workload.object).some((name) => images.has(name));
        if (isPinned || !isStopped(workload)) await replacePods(cli, workload, images);
        if (isStopped(workload)) await resume(cli, workload);
      });
      const timeoutMs = (flags.waitTimeout || Number.POSITIVE_INFINITY) * 1000;
      const names = [...needed].map(({ name }) => name);
      if (flags.wait) await awaitWorkloads(cli, target, names, { level: "healthy", timeoutMs });
    });
}
