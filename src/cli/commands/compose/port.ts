import { Option } from "@commander-js/extra-typings";
import { readList } from "../../../client/rest/object.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import type { Cli } from "../../cli.ts";
import { portMappingsOf } from "../../compose/container_rows.ts";
import { runningContainers } from "../../compose/containers.ts";
import { composeCommand, parseCount } from "../../compose/project_flags.ts";
import { findTarget, projectSelector } from "../../compose/target.ts";

export function define(cli: Cli) {
  return composeCommand("Print the address and port at which a container's port is published")
    .argument("<service>", "Service that has the port")
    .argument("<port>", "Port in the container", parseCount)
    .addOption(new Option("--protocol <protocol>", "Protocol of the port").choices(["tcp", "udp"]).default("tcp"))
    .option("--index <number>", "Replica to use, counted from 1 (default: the first that runs)", parseCount)
    .addHelpText("after", "\nExample:\n  wherry compose port web 80")
    .action(async (service, port, flags) => {
      const target = await findTarget(cli, flags);
      const [container] = await runningContainers(cli, target, service, flags.index);
      const { api } = await cli.session();
      const labelSelector = projectSelector(target.name);
      const kubernetesServices = await readList(api, serviceKind, target.namespace, { labelSelector });
      const portMappings = portMappingsOf({ kubernetesServices }, container);
      const found = portMappings.find(({ TargetPort, Protocol }) => TargetPort === port && Protocol === flags.protocol);
      if (found !== undefined) return cli.print(`${found.URL}:${found.PublishedPort}`);
      const publishedPorts = portMappings.map(({ TargetPort, Protocol }) => `${TargetPort}/${Protocol}`).join(", ");
      throw new Error(
        `no port ${port}/${flags.protocol} for container ${container.pod.metadata.name}: ${publishedPorts || "it publishes none"}`,
      );
    });
}
