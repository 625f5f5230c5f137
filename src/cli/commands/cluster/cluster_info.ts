import { Command } from "@commander-js/extra-typings";
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { readList } from "../../../client/rest/object.ts";
import { type Service, serviceKind } from "../../../kinds/core/service.ts";
import type { Observed } from "../../../kinds/kind.ts";
import type { Cli } from "../../cli.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Show the addresses of the API server and of cluster Services (label kubernetes.io/cluster-service=true)",
    )
    .addHelpText("after", "\nExample:\n  wherry cluster-info")
    .action(async () => {
      const { api } = await cli.session();
      const selector = { labelSelector: "kubernetes.io/cluster-service=true" };
      const services = await readList(api, serviceKind, cli.flags.namespace ?? "kube-system", selector);
      await cli.print(`Kubernetes control plane is running at ${api.server}`);
      for (const service of services) {
        const name = service.metadata.labels?.["kubernetes.io/name"] || service.metadata.name;
        await cli.print(`${name} is running at ${addressOf(service, api.server)}`);
      }
      await cli.print("\nTo further debug and diagnose cluster problems, use 'wherry status' and 'wherry events -A'.");
    });
}

/** The Service's load balancer address if it has one, otherwise its API proxy URL. */
function addressOf({ metadata, spec, status }: Observed<Service>, server: string): string {
  const ports = spec.ports ?? [];
  const [ingress] = status.loadBalancer?.ingress ?? [];
  if (ingress !== undefined)
    return ports.map(({ port }) => `http://${ingress.ip || ingress.hostname}:${port}`).join(" ");
  const [first] = ports;
  const isHttps = first?.name === "https" || first?.port === 443;
  const parts = [isHttps ? "https" : "", metadata.name, first?.name ?? ""];
  // The proxy URL names the Service as SCHEME:NAME:PORT. If there is a scheme, the last colon is required even if the
  // port has no name.
  const proxyName = isHttps ? parts.join(":") : parts.filter((part) => part !== "").join(":");
  return `${server}${resourcePath(serviceKind, metadata.namespace)}/${proxyName}/proxy`;
}
