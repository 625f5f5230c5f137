import type { Pod } from "../../kinds/core/pod.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { UsageError } from "../errors.ts";

export interface ForwardedPort {
  /** The port on this host. If it is 0, any free port is used. */
  readonly local: number;
  readonly remote: number;
}

/**
 * Parses "8080:80", "80" (the same port on both sides) or ":80" (any free local port). The remote port may be a name.
 * For a Service, the remote port is a Service port, and is mapped to its targetPort.
 */
export function parseForwardedPort(
  text: string,
  pod: Observed<Pod>,
  service: Observed<Service> | undefined,
): ForwardedPort {
  const [localText = "", remoteText = localText, ...extraFields] = text.split(":");
  if (remoteText === "" || extraFields.length > 0)
    throw new UsageError(`invalid port format '${text}': write LOCAL:REMOTE`);
  const remote = portNumber(remoteText);
  if (service === undefined) {
    const target = remote ?? containerPort(pod, remoteText);
    return { local: localText === remoteText ? target : localPort(localText), remote: target };
  }
  const port = service.spec.ports?.find((candidate) =>
    remote === undefined ? candidate.name === remoteText : candidate.port === remote,
  );
  if (port === undefined)
    throw new Error(
      `Service ${service.metadata.name} does not have a service port ${remote ?? `named "${remoteText}"`}`,
    );
  const { targetPort = port.port } = port;
  // A headless Service does not translate ports.
  const target = service.spec.clusterIP === "None" ? port.port : targetPort;
  return {
    local: localText === remoteText ? port.port : localPort(localText),
    remote: typeof target === "string" ? containerPort(pod, target) : target,
  };
}

function localPort(text: string): number {
  const port = text === "" ? 0 : portNumber(text);
  if (port === undefined) throw new UsageError(`error parsing local port '${text}': it must be a number`);
  return port;
}

function portNumber(text: string): number | undefined {
  if (!/^\d+$/.test(text)) return undefined;
  const port = Number(text);
  if (port > 65535) throw new UsageError(`error parsing port '${text}': value out of range, a port is at most 65535`);
  return port;
}

function containerPort({ metadata, spec }: Observed<Pod>, name: string): number {
  const containerPorts = [...spec.containers, ...(spec.initContainers ?? [])].flatMap(({ ports = [] }) => ports);
  const port = containerPorts.find((candidate) => candidate.name === name);
  if (port === undefined) throw new Error(`Pod '${metadata.name}' does not have a named port '${name}'`);
  return port.containerPort;
}
