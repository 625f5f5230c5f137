/** Builds the rows of `wherry compose ps`, using the same field names and wording as Docker Compose. */

import { closedTargetPort } from "../../apps/model/objects/exposure.ts";
import { isFinished, isStopped } from "../../apps/model/objects/stopped.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { publishedPortsOf } from "../../wherry_api/networking/held_ports.ts";
import { localPortsOf, loopbackAddress, portIn } from "../../wherry_api/networking/local_ports.ts";
import { composeServiceLabel } from "../../wherry_api/storage/image_volumes.ts";
import { type Container, healthOf, type ServiceSelection, specOf } from "./containers.ts";
import { workloadNameOf } from "./lifecycle.ts";
import { startPeriodMs } from "./readiness.ts";
import type { TargetProject } from "./target.ts";
import { containersIn, serviceNamesIn } from "./workload_fields.ts";

/** The data needed to build the rows of a Compose project. */
export interface RowContext {
  readonly target: TargetProject;
  /** The project's Compose services. */
  readonly services: ServiceSelection;
  readonly kubernetesServices: readonly Observed<Service>[];
  readonly nowMs: number;
  /** Whether to truncate commands and container IDs. */
  readonly shouldTruncate: boolean;
}

export type Row = ReturnType<typeof containerRow>;

export function dockerDuration(ms: number): string {
  const seconds = Math.floor(ms / 1000);
  const minutes = Math.floor(seconds / 60);
  const hours = Math.round(seconds / 3600);
  if (seconds < 1) return "Less than a second";
  if (seconds < 60) return seconds === 1 ? "1 second" : `${seconds} seconds`;
  if (minutes < 60) return minutes === 1 ? "About a minute" : `${minutes} minutes`;
  if (hours < 48) return hours === 1 ? "About an hour" : `${hours} hours`;
  const days = Math.floor(hours / 24);
  if (days < 60) return days < 14 ? `${days} days` : `${Math.floor(days / 7)} weeks`;
  return days < 730 ? `${Math.floor(days / 30)} months` : `${Math.floor(days / 365)} years`;
}

function statusOf({ state, exitCode, sinceMs, reason }: Container, health: string, nowMs: number): string {
  const age = dockerDuration(nowMs - sinceMs);
  if (state === "running")
    return `Up ${age}${health === "" ? "" : ` (${health.replace("starting", "health: starting")})`}`;
  if (state === "removing") return "Removal In Progress";
  if (state === "created") return reason === "" ? "Created" : `Created (${reason})`;
  return `${state === "exited" ? "Exited" : "Restarting"} (${exitCode ?? reason}) ${age} ago`;
}

export function portMappingsOf({ kubernetesServices }: Pick<RowContext, "kubernetesServices">, container: Container) {
  const portMapping = (URL: string, TargetPort: number, PublishedPort: number, protocol = "TCP") => ({
    URL,
    TargetPort,
    PublishedPort,
    Protocol: protocol.toLowerCase(),
  });
  const portNumberOf = (targetPort: unknown) =>
    container.pod.spec.containers.flatMap(({ ports = [] }) => ports).find(({ name }) => name === targetPort)
      ?.containerPort ?? Number(targetPort);
  // Index 0 marks a one-off container of `compose run`, which no Service routes to.
  const loadBalancerPorts = (container.index === 0 ? [] : kubernetesServices)
    .filter(({ spec }) => spec.type === "LoadBalancer" && spec.selector?.[composeServiceLabel] === container.name)
    .flatMap((service) =>
      publishedPortsOf(service)
        .filter(({ targetPort }) => targetPort !== closedTargetPort)
        .map((one) => {
          const address = localPortsOf(service).includes(portIn(one, "port")) ? loopbackAddress : "0.0.0.0";
          return portMapping(address, portNumberOf(one.targetPort), one.port, one.protocol);
        }),
    );
  const hostPorts = (specOf(container)?.ports ?? []).flatMap(({ hostIP, hostPort, containerPort, protocol }) =>
    hostPort ? [portMapping(hostIP || "0.0.0.0", containerPort, hostPort, protocol)] : [],
  );
  return container.state === "running" ? [...loadBalancerPorts, ...hostPorts] : [];
}

export function containerRow(context: RowContext, container: Container) {
  const { target, services, nowMs, shouldTruncate } = context;
  const { pod, name, id, state } = container;
  const spec = specOf(container);
  const command = [...(spec?.command ?? []), ...(spec?.args ?? [])].join(" ").replaceAll(/\s/g, " ");
  const health = healthOf(container, nowMs, startPeriodMs(target, name));
  const portMappings = portMappingsOf(context, container);
  const createdAt = pod.metadata.creationTimestamp ?? "";
  return {
    Command: JSON.stringify(shouldTruncate && command.length > 20 ? `${command.slice(0, 19)}…` : command),
    CreatedAt: createdAt.replace("T", " ").replace("Z", " +0000 UTC"),
    ExitCode: state === "running" ? 0 : (container.exitCode ?? 0),
    Health: health,
    ID: shouldTruncate ? id.slice(0, 12) : id,
    Image: spec?.image ?? "",
    Name: pod.metadata.name,
    Names: pod.metadata.name,
    Namespace: target.namespace,
    Node: pod.spec.nodeName ?? "",
    Ports: portMappings
      .map((entry) => `${entry.URL}:${entry.PublishedPort}->${entry.TargetPort}/${entry.Protocol}`)
      .join(", "),
    Project: target.name,
    Publishers: portMappings,
    RunningFor: `${dockerDuration(nowMs - Date.parse(createdAt))} ago`,
    Service: services.composeNameOf(name),
    State: state,
    Status: statusOf(container, health, nowMs),
  };
}

/** Returns a row for each service that has no pod, because it is stopped or its pod cannot be created. */
export function rowsForServicesWithoutPods(
  { target, services, nowMs }: RowContext,
  containers: readonly Container[],
): Row[] {
  return services.workloads
    .filter(({ name }) => !containers.some((entry) => workloadNameOf(entry) === name))
    .flatMap((workload) => {
      const { object } = workload;
      const hasExited = isStopped(object) || isFinished(object);
      return serviceNamesIn(object).map(
        (name): Row => ({
          Command: '""',
          CreatedAt: "",
          ExitCode: 0,
          Health: "",
          ID: "",
          Node: "",
          Ports: "",
          Publishers: [],
          Image: containersIn(object).find((entry) => entry.name === name)?.image ?? "",
          Name: workload.name,
          Names: workload.name,
          Namespace: target.namespace,
          Project: target.name,
          RunningFor: `${dockerDuration(nowMs - Date.parse(object.metadata?.creationTimestamp ?? ""))} ago`,
          Service: services.composeNameOf(name),
          State: hasExited ? "exited" : "created",
          Status: hasExited ? "Stopped" : "Created (no pod)",
        }),
      );
    });
}
