/** Builds the Service that exposes a workload's ports. Shared by the CLI and the web console. */
import type { NamedPort } from "./host_ingress.ts";

type Labels = Readonly<Record<string, string>>;

export interface ExposeOptions {
  readonly name: string;
  readonly labels: Labels | null | undefined;
  readonly selector: Labels;
  readonly ports: readonly NamedPort[];
  readonly targetPort?: number | string | undefined;
}

export function exposedService({ name, labels, selector, ports, targetPort }: ExposeOptions) {
  return {
    metadata: { name, ...(labels ? { labels } : {}) },
    spec: {
      ports: ports.map(({ port, protocol }, index) => ({
        ...(ports.length > 1 ? { name: `port-${index + 1}` } : {}),
        port,
        protocol,
        targetPort: targetPort ?? port,
      })),
      selector,
    },
  };
}

/**
 * Returns the ports with one more TCP port. An Ingress can route only to a port that its Service lists, so the port
 * must be added even to a Compose project's Service, which already forwards all ports.
 */
export const withTcpPort = (existingPorts: readonly NamedPort[], port: number) => [
  ...existingPorts,
  { name: `tcp-${port}`, port, targetPort: port, protocol: "TCP" },
];
