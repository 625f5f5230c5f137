/** Reports the ports that should be private, and that a version before 0.7.0 has opened to every host. */
import {
  type ComposePort,
  composePortsOf,
  composeText,
  isExposed,
  publicEntryOf,
  reasonText,
} from "../../../wherry_api/deploy/compose_ports.ts";
import { formatEntries, localPortsAnnotation, localPortsOf } from "../../../wherry_api/networking/local_ports.ts";
import type { ClusterApp } from "../apps.ts";
import { wherryCommand } from "../command_text.ts";
import type { Finding } from "../finding.ts";

export function openPortFindings(app: ClusterApp): Finding[] {
  const { kind, namespace, name, metadata, labels, template, services, ingresses, pods } = app;
  const workload = { kind, metadata, spec: { template: { metadata: { labels }, spec: template } } };
  const ports = composePortsOf(kind, workload, { services, ingresses, pods }).filter(isExposed);
  if (ports.length === 0) return [];
  const descriptions = ports.map((port) => `port ${composeText(port.port)}, which ${reasonText(port)}`);
  const entries = ports.map((port) => `"${publicEntryOf(port)}"`).join(", ");
  return [
    {
      id: "PortOpen",
      about: `${namespace}/${name}`,
      severity: "high",
      finding: `${namespace}/${name} answers every host on ${descriptions.join(", and on ")}. If a client on another host needs that, write ${entries} in ports`,
      risk: "strangers and other apps can connect, and may read or change the data",
      command: closingCommand(app, ports),
      // A client may depend on the port, so only the owner can decide.
      autoFixable: false,
    },
  ];
}

function closingCommand({ namespace, services }: ClusterApp, ports: readonly ComposePort[]): string {
  const service = services.find(({ metadata }) =>
    ports.every(({ publisher }) => publisher.kind === "Service" && publisher.name === metadata.name),
  );
  // A host port is a part of its container, so only a deploy can close it.
  if (service === undefined) return "wherry deploy --allow in-use:ports   # in the app's directory";
  const value = formatEntries([...localPortsOf(service), ...ports.map(({ port }) => port)]);
  const mark = `${localPortsAnnotation}=${value}`;
  return wherryCommand(["annotate", `service/${service.metadata.name}`, mark, "--overwrite"], namespace);
}
