/** Converts a service's scheduled commands to CronJobs, whose pods are copies of the service's container. */

import { fieldOf, isRecord, listAt } from "../../../lib/record.ts";
import { scheduledForLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { composeSettingsAnnotation, composeSettingsOf } from "../../../wherry_api/deploy/compose_settings.ts";
import { onlyCli, settingName, worded } from "../../../wherry_api/deploy/wording.ts";
import type { Project } from "../project/project.ts";
import type { ServiceSpec } from "../project/service_spec.ts";
import { type ComposedObject, type ConversionContext, dependsOnAnnotation } from "../service/context.ts";
import { escapeVariableReferences, hasCredential } from "../service/environment.ts";
import { networkLabels, networkPoliciesOf } from "../service/networks.ts";
import { mainServiceOf } from "../service/pod_groups.ts";
import { parseScheduledCommand } from "../syntax/command_line.ts";
import { ComposeError } from "../syntax/compose_error.ts";

/** The key of a service that maps names to lines of a crontab. */
export const schedulesKey = "x-wherry-schedules";
const maxCronJobNameLength = 52;
/** Runs do not overlap, so one that hangs would otherwise prevent all later ones without an alert. */
const runTimeoutSeconds = 12 * 3600;

/** Adds the entries of the `schedules` setting that name a service, as "SERVICE/NAME". They override the files. */
export function withSchedules(project: Project, schedules: Readonly<Record<string, string>> = {}): Project {
  const services = { ...project.services };
  for (const [key, line] of Object.entries(schedules)) {
    const [service = "", name] = key.split("/");
    if (name === undefined || Object.hasOwn(project.inactiveServices ?? {}, service)) continue;
    if (!Object.hasOwn(services, service))
      throw new ComposeError(
        worded`${settingName("--schedule")} ${key} is for a service that the project does not have. Use one of ${Object.keys(services).join(", ")}, or remove it${onlyCli(` with --schedule ${key}-`)}`,
      );
    services[service] = {
      ...services[service],
      [schedulesKey]: { ...linesOf(service, services[service]), [name]: line },
    };
  }
  return { ...project, services };
}

function linesOf(service: string, definition: unknown): Readonly<Record<string, unknown>> {
  const lines = fieldOf(definition, schedulesKey) ?? {};
  if (isRecord(lines)) return lines;
  throw ComposeError.at(`services.${service}.${schedulesKey}`, ` must be a map, such as cleanup: "@daily ./cleanup"`);
}

/** Returns the CronJobs of all services, and their NetworkPolicies. `workloads` are the services' own objects. */
export function scheduleObjectsOf(context: ConversionContext, workloads: readonly ComposedObject[]): ComposedObject[] {
  const names = new Set(context.objectNames.values());
  return [...context.specs].flatMap(([service, spec]) => {
    const lines = Object.entries(linesOf(service, context.project.services[service]));
    if (lines.length === 0) return [];
    const where = `services.${service}.${schedulesKey}`;
    const workloadName = context.objectNames.get(service) ?? service;
    const workload = workloads.find(({ metadata }) => metadata.name === workloadName);
    if (workload === undefined)
      throw ComposeError.at(
        where,
        `: the command could not use the network of ${mainServiceOf(context.specs, service)}, because it runs in a container of its own. Schedule it for another service`,
      );
    const selector = { [scheduledForLabel]: workloadName };
    const labels = { ...context.labels, ...selector };
    const cronJobs = lines.map(([key, line]): ComposedObject => {
      const parsed = parseScheduledCommand(key, String(line ?? ""));
      if (typeof parsed === "string") throw ComposeError.at(`${where}.${key}`, ` ${parsed}`);
      if (context.project.substitutedTexts?.has(String(line)) && hasCredential(context, String(line)))
        throw ComposeError.at(
          `${where}.${key}`,
          ` would show a password to everyone who can view the app. Write $$NAME, so that the command reads the service's variable`,
        );
      const name = `${workloadName}-${key}`;
      if (name.length > maxCronJobNameLength || names.has(name))
        throw ComposeError.at(`${where}.${key}`, `: the name ${name} is too long or already used. Choose another`);
      names.add(name);
      const template = podTemplateOf(context, service, spec, workload, parsed.command);
      return {
        apiVersion: "batch/v1",
        kind: "CronJob",
        // If the service's new version is not applied, as after a failed migration, the command keeps the old one too.
        metadata: {
          name,
          labels,
          annotations: { [dependsOnAnnotation]: JSON.stringify({ [workloadName]: "service_started" }) },
        },
        spec: {
          schedule: parsed.schedule,
          timeZone: parsed.timeZone,
          concurrencyPolicy: "Forbid",
          successfulJobsHistoryLimit: 1,
          failedJobsHistoryLimit: 1,
          jobTemplate: { spec: { backoffLimit: 0, activeDeadlineSeconds: runTimeoutSeconds, template } },
        },
      };
    });
    const policies = networkPoliciesOf(context, service, spec, selector, []).map((policy) => ({
      ...policy,
      metadata: { name: `${workloadName}-schedules`, labels },
    }));
    return [...policies, ...cronJobs];
  });
}

/** The pod lacks the service's labels, so that it gets no traffic and is not taken for the service. */
function podTemplateOf(
  context: ConversionContext,
  service: string,
  spec: ServiceSpec,
  workload: ComposedObject,
  command: readonly string[],
) {
  const { name } = workload.metadata;
  const fieldsOf = (value: unknown) => (isRecord(value) ? value : {});
  const template = fieldsOf(fieldOf(workload, "spec", "template"));
  const { initContainers: _sidecar, ...podSpec } = fieldsOf(template.spec);
  const own = ["initContainers", "containers"].flatMap((key) => listAt(template, "spec", key));
  const serviceOnly = ["args", "ports", "readinessProbe", "startupProbe", "restartPolicy", "stdin", "tty"];
  const fields = Object.entries(fieldsOf(own.find((one) => fieldOf(one, "name") === name)));
  const container = Object.fromEntries(fields.filter(([key]) => !serviceOnly.includes(key)));
  // Without `ownHosts`, the service's name resolves to the running service.
  const { ownHosts: _hosts, containers = {}, ...podSettings } = composeSettingsOf(template) ?? {};
  const { staysExited: _stays, imageHealthCheck: _check, noEntrypoint: _none, ...settings } = containers[name] ?? {};
  return {
    metadata: {
      labels: { ...networkLabels(context, service, spec), [scheduledForLabel]: name },
      annotations: {
        [composeSettingsAnnotation]: JSON.stringify({ ...podSettings, containers: { [name]: settings } }),
      },
    },
    spec: {
      ...podSpec,
      restartPolicy: "Never",
      containers: [{ ...container, command: command.map(escapeVariableReferences) }],
    },
  };
}
