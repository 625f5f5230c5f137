/** Applies the settings `scale` and `releaseTimeout` to a project's services. They override the files. */

import { parseGoDurationMs } from "../../../kinds/meta/timestamp.ts";
import { fieldOf, isRecord } from "../../../lib/record.ts";
import { releaseCommandAnnotation, releaseTimeoutAnnotation } from "../../../wherry_api/deploy/compose_label.ts";
import { type Message, onlyCli, settingName, worded } from "../../../wherry_api/deploy/wording.ts";
import type { ConvertedProject } from "../../compose/objects.ts";
import { objectName } from "../../compose/project/names.ts";
import type { Project } from "../../compose/project/project.ts";
import { isAddedDatabase } from "../../compose/source_code/databases.ts";
import { ComposeError } from "../../compose/syntax/compose_error.ts";
import { containerPortsOf, mainContainersOf, templateOf } from "../objects/fields.ts";

const maxReplicas = 1000;

export function withReplicas(project: Project, counts: ReadonlyMap<string, number>): Project {
  const services = Object.entries(project.services).map(([name, service]) => {
    const replicas = counts.get(name);
    const deploy = { ...(isRecord(service.deploy) ? service.deploy : {}), replicas };
    if (replicas !== undefined && Reflect.get(deploy, "mode") === "global")
      throw new ComposeError(`${name} cannot be scaled, because it runs once on every node`);
    return [name, replicas === undefined ? service : { ...service, deploy }];
  });
  return { ...project, services: Object.fromEntries(services) };
}

export function withScale(project: Project, scale: Readonly<Record<string, string>> = {}): Project {
  const names = Object.keys({ ...project.services, ...project.inactiveServices });
  for (const service of Object.keys(scale))
    if (!names.includes(service))
      throw new ComposeError(
        worded`${settingName("--scale")} ${service} is for a service that the app does not have. Use one of ${names.join(", ")}, or remove it${onlyCli(` with --scale ${service}-`)}`,
      );
  return withReplicas(project, new Map(Object.entries(scale).map(([service, count]) => [service, Number(count)])));
}

export function scaleProblem(scale: Readonly<Record<string, string>> = {}): Message | undefined {
  const invalid = Object.entries(scale).find(([, count]) => !/^\d+$/.test(count) || Number(count) > maxReplicas);
  return (
    invalid &&
    worded`${settingName("--scale")} ${JSON.stringify(invalid.join("="))} needs a whole number from 0 to ${maxReplicas}`
  );
}

/** Throws if the converted project shows that a service cannot have its number of replicas. */
export function checkScalable({ objects, services }: ConvertedProject, scale: Readonly<Record<string, string>> = {}) {
  for (const [service, count] of Object.entries(scale)) {
    const info = services.find(({ name }) => name === objectName(service));
    if (info === undefined || Number(count) === 1) continue;
    const deployment = objects.find(({ kind, metadata }) => kind === "Deployment" && metadata.name === info.name);
    const pod = templateOf(deployment)?.spec;
    const ports = mainContainersOf(pod).flatMap(containerPortsOf);
    const usesHostPorts = pod?.hostNetwork === true || ports.some((port) => port.hostPort);
    const reason = [
      info.workload !== info.name && `it uses the network of ${info.workload}, and scales with that service`,
      deployment === undefined && "it is a one-shot service",
      isAddedDatabase(service, Object.keys(info.variables)) && "it is a database with one copy of its data",
      usesHostPorts && Number(count) > 1 && "its replicas would need the same port of the host",
    ].find(Boolean);
    if (reason)
      throw new ComposeError(
        worded`${service} cannot be scaled to ${count}, because ${reason}${onlyCli(`. Omit the flag, or remove a saved one with --scale ${service}-`)}`,
      );
  }
}

export function releaseTimeoutProblem(text: string): string | undefined {
  const ms = parseGoDurationMs(text) ?? 0;
  if (ms >= 1000 && ms <= 24 * 3_600_000) return undefined;
  return `${JSON.stringify(text)} is not a duration from 1s to 24h. Use a value such as 45m`;
}

/** Also checks the label that a file sets itself. */
export function withReleaseTimeout(project: Project, timeout: string | undefined): Project {
  const isCommand = (service: unknown) => String(fieldOf(service, "labels", releaseCommandAnnotation)) === "true";
  if (timeout && !Object.values({ ...project.services, ...project.inactiveServices }).some(isCommand))
    throw new ComposeError(
      project.dockerfile
        ? worded`${settingName("--release-timeout")} applies only to a release command: add one${onlyCli(" with --release-command")}, or remove the setting${onlyCli(' with --release-timeout ""')}`
        : worded`${settingName("--release-timeout")} applies only to a service with the label ${releaseCommandAnnotation}: "true". Add the label, or remove the setting${onlyCli(' with --release-timeout ""')}`,
    );
  const services = Object.entries(project.services).map(([name, service]) => {
    const own = fieldOf(service, "labels", releaseTimeoutAnnotation);
    const problem = isCommand(service)
      ? releaseTimeoutProblem(String(own))
      : `needs the label ${releaseCommandAnnotation}`;
    if (own !== undefined && problem)
      throw ComposeError.at(`services.${name}.labels`, `: ${releaseTimeoutAnnotation} ${problem}`);
    const labels = Object.assign({}, service.labels, { [releaseTimeoutAnnotation]: timeout });
    return [name, timeout && isCommand(service) ? { ...service, labels } : service];
  });
  return { ...project, services: Object.fromEntries(services) };
}
