import type { Cli } from "../../cli.ts";
import { findServices, listContainers, listOneOffContainers } from "../../compose/containers.ts";
import { dockerHostsIfAllReachable, dockerOutput } from "../../compose/node_images.ts";
import { composeCommand } from "../../compose/project_flags.ts";
import { findTarget } from "../../compose/target.ts";
import { alignTabs } from "../../output/tab_writer.ts";

const columns = ["UID", "PID", "PPID", "C", "STIME", "TTY", "TIME", "CMD"];

export function define(cli: Cli) {
  return composeCommand("List the processes of the running containers. Needs access to the Docker of their nodes")
    .argument("[service...]", "Services to list (default: all)")
    .addHelpText("after", "\nExample:\n  wherry compose top web")
    .action(async (serviceArguments, flags) => {
      const target = await findTarget(cli, flags);
      const { selected, composeNameOf } = await findServices(cli, target, serviceArguments);
      const containers = [...(await listContainers(cli, target)), ...(await listOneOffContainers(cli, target))].filter(
        ({ name, state }) => state === "running" && (serviceArguments.length === 0 || selected.has(name)),
      );
      const hosts = containers.length === 0 ? [] : await dockerHostsIfAllReachable(cli);
      const lines: string[] = [];
      const unreachableNodes = new Set<string | undefined>();
      for (const { name, index, id, pod } of containers) {
        const host = hosts.find((candidate) => candidate.name === pod.spec.nodeName);
        if (host === undefined) {
          unreachableNodes.add(pod.spec.nodeName);
          continue;
        }
        const text = await dockerOutput(cli, host.docker(["top", id]), `list the processes of ${name}`);
        for (const line of text.trim().split("\n").slice(1)) {
          const fields = line.split(/\s+/);
          const command = fields.splice(columns.length - 1).join(" ");
          lines.push([composeNameOf(name), index || "-", ...fields, command].join("\t"));
        }
      }
      const table = [["SERVICE", "#", ...columns].join("\t"), ...lines].join("\n");
      if (lines.length > 0) await cli.print(alignTabs(table, { minWidth: 4, padding: 2 }));
      if (unreachableNodes.size > 0)
        throw new Error(
          `cannot list the processes on ${[...unreachableNodes].join(", ")}, because Docker cannot be reached there. Run the command as root on that node, or use: wherry compose exec SERVICE ps`,
        );
    });
}
