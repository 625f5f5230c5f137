/** Converts a Compose project with its app's settings. Every entry point uses this, so the settings mean the same. */

import { checkAnnotation } from "../../../kinds/networking/check_annotation.ts";
import { fieldOf, listAt } from "../../../lib/record.ts";
import type { ComposedObject } from "../../compose/context.ts";
import type { DomainOptions } from "../../compose/domain.ts";
import { type ConversionOptions, type ConvertedProject, projectToObjects } from "../../compose/objects.ts";
import type { Project } from "../../compose/project.ts";
import { withSchedules } from "../../compose/schedules.ts";
import type { ConversionSettings } from "../settings/schema.ts";

export interface ConvertedApp extends ConvertedProject {
  /** The names of the variables that no Compose file and no service uses. */
  readonly unusedVariables: readonly string[];
  /** True if a service has `env_file: .env`. */
  readonly readsDotEnv: boolean;
}

export async function convertApp(
  project: Project,
  effects: Parameters<typeof projectToObjects>[1],
  settings: ConversionSettings,
  options: Pick<ConversionOptions, "isLenient" | "images" | "earlier">,
): Promise<ConvertedApp> {
  const { variables = {}, probe, extendsDotEnv } = settings;
  const addedToDotEnv = extendsDotEnv && Object.keys(variables).length > 0 ? variables : undefined;
  const converted = await projectToObjects({ ...withSchedules(project, settings.schedules), addedToDotEnv }, effects, {
    ...options,
    ...domainOptionsOf(settings, project),
  });
  const hasIdleProbe = probe && !converted.objects.some(isIngress);
  const dotEnvReaders = Object.keys(project.services).filter((service) =>
    listAt(project.services[service], "env_file").some((file) => fieldOf(file, "path") === `${project.directory}/.env`),
  );
  // A variable is added only to .env, so it does not override one that another env_file sets.
  const isInDotEnv = (name: string) =>
    dotEnvReaders.length > 0 && converted.services.some(({ fromEnvFiles }) => fromEnvFiles?.includes(name));
  return {
    ...converted,
    objects: converted.objects.map((object) => (probe && isIngress(object) ? withProbe(object, probe) : object)),
    notes: [...converted.notes, ...(hasIdleProbe ? ["--probe has no effect until the app has a domain"] : [])],
    readsDotEnv: dotEnvReaders.length > 0,
    unusedVariables: Object.keys(variables).filter(
      (name) => variables[name] && !isInDotEnv(name) && !isUsed(project, converted, name),
    ),
  };
}

/** A domain whose service belongs to a disabled profile is left out. */
function domainOptionsOf(settings: ConversionSettings, { inactiveServices = {} }: Project): DomainOptions {
  const { host, hostService, port, tls } = settings;
  if (!host || (hostService !== undefined && hostService in inactiveServices)) return {};
  return { host: hostService === undefined || host.includes("=") ? host : `${hostService}=${host}`, port, tls };
}

const isIngress = ({ kind }: ComposedObject) => kind === "Ingress";

const withProbe = (ingress: ComposedObject, probe: string): ComposedObject => ({
  ...ingress,
  metadata: { ...ingress.metadata, annotations: { ...ingress.metadata.annotations, [checkAnnotation]: probe } },
});

function isUsed(project: Project, { services, builds }: ConvertedProject, name: string): boolean {
  const passesThrough = (values: unknown) => Object.entries(values ?? {}).some(([key, to]) => key === name && !to);
  return (
    name.startsWith("COMPOSE_") ||
    (project.isCoolify === true && name.startsWith("SERVICE_")) ||
    project.referencedVariables?.has(name) === true ||
    services.some(({ variables }) => name in variables) ||
    Object.values(project.inactiveServices ?? {}).some(({ environment }) => passesThrough(environment)) ||
    builds.some(({ build }) => name in (build.args ?? {})) ||
    Object.values(project.secrets).some(({ environment }) => environment === name)
  );
}

export const unusedVariablesNotes = (names: readonly string[]): string[] =>
  names.length === 0
    ? []
    : [
        `the Compose file does not use ${names.join(", ")}, so the value has no effect. To pass it to a service, write ${names[0]}: \${${names[0]}} under environment`,
      ];
