/** Converts a project to the normalized form that `docker compose config` prints. */

import type { Project, ProjectFiles } from "../../apps/compose/project/project.ts";
import { readService, type ServiceSpec } from "../../apps/compose/project/service_spec.ts";
import { parseEnvFile, parseRawEnvFile } from "../../apps/compose/syntax/env_file.ts";
import type { YamlMapping } from "../../apps/compose/syntax/short_syntax.ts";
import { isRecord } from "../../lib/record.ts";

export const serviceSpec = ({ services }: Project, name: string) => readService(name, services[name] ?? {}, () => {});

/**
 * Returns a service's environment variables, including those from its `env_file` entries. A variable without a value is
 * null.
 */
export async function environmentOf(project: Project, files: ProjectFiles, spec: ServiceSpec) {
  const inlineVariables = Object.entries(spec.environment ?? {}).map(
    ([name, value]) =>
      [name, value ?? (Object.hasOwn(project.environment, name) ? project.environment[name] : null) ?? null] as const,
  );
  const interpolationVariables = {
    ...Object.fromEntries(inlineVariables.map(([name, value]) => [name, value ?? undefined])),
    ...project.environment,
  };
  let fileVariables: Record<string, string> = {};
  for (const { path, format } of spec.env_file ?? []) {
    const parse = format === "raw" ? parseRawEnvFile : parseEnvFile;
    fileVariables = {
      ...fileVariables,
      ...parse((await files.readText(path)) ?? "", path, interpolationVariables, { earlierValues: fileVariables }),
    };
  }
  const all: Record<string, string | null> = { ...fileVariables, ...Object.fromEntries(inlineVariables) };
  return all;
}

/** Returns the name that Docker Compose gives to one of the project's volumes or networks. */
export function dockerName({ name }: Project, key: string, entry: YamlMapping): string {
  const externalName = isRecord(entry.external) ? entry.external.name : undefined;
  return String(entry.name ?? externalName ?? (entry.external ? key : `${name}_${key}`));
}

const mapValues = <T>(tree: Readonly<Record<string, T>>, change: (value: T, key: string) => unknown) =>
  Object.fromEntries(Object.entries(tree).map(([key, value]) => [key, change(value, key)]));
const listOf = (value: unknown): YamlMapping[] => (Array.isArray(value) ? value.filter(isRecord) : []);
const isEmpty = (value: unknown) => value === null || (typeof value === "object" && Object.keys(value).length === 0);

async function canonicalService(project: Project, files: ProjectFiles, name: string): Promise<YamlMapping> {
  const { env_file: _, ...definition } = project.services[name] ?? {};
  const spec = serviceSpec(project, name);
  const { build, healthcheck, networks, depends_on: dependencies } = definition;
  const service: YamlMapping = {
    ...definition,
    ...(isRecord(build)
      ? { build: { ...(build.dockerfile_inline ? {} : { dockerfile: "Dockerfile" }), ...build } }
      : {}),
    ...(isRecord(healthcheck) && typeof healthcheck.test === "string"
      ? { healthcheck: { ...healthcheck, test: ["CMD-SHELL", healthcheck.test] } }
      : {}),
    depends_on: mapValues(isRecord(dependencies) ? dependencies : {}, (dependency) => ({
      condition: "service_started",
      required: true,
      ...(isRecord(dependency) ? dependency : {}),
    })),
    environment: sortByKey(await environmentOf(project, files, spec)),
    networks: isRecord(networks)
      ? mapValues(networks, (value) => (isEmpty(value) ? null : value))
      : definition.network_mode
        ? {}
        : { default: null },
    ports: listOf(definition.ports).map(({ published, ...port }) => ({
      mode: "ingress",
      protocol: "tcp",
      ...port,
      ...(published === undefined ? {} : { published: String(published) }),
    })),
    secrets: listOf(definition.secrets).map((secret) => ({ target: `/run/secrets/${secret.source}`, ...secret })),
  };
  // Drop empty fields, except `command` and `entrypoint`, where an empty value overrides the image's default.
  const isKept = ([key, value]: [string, unknown]) =>
    !isEmpty(value) || (value !== null && /^(command|entrypoint)$/.test(key));
  return sortByKey(Object.fromEntries(Object.entries(service).filter(isKept)));
}

const sortByKey = (tree: YamlMapping): YamlMapping =>
  Object.fromEntries(Object.entries(tree).sort(([a], [b]) => (a < b ? -1 : 1)));

export interface CanonicalForm {
  readonly name: string;
  readonly services: YamlMapping;
  readonly networks?: YamlMapping;
  readonly volumes?: YamlMapping;
}

/**
 * Returns the normalized project. It includes only the services in `names`, and the networks, volumes, secrets and
 * configs that they use.
 */
export async function canonicalForm(
  project: Project,
  files: ProjectFiles,
  names: readonly string[],
): Promise<CanonicalForm> {
  const services: Record<string, YamlMapping> = {};
  for (const name of names.toSorted()) services[name] = await canonicalService(project, files, name);
  const sections = (["networks", "volumes", "secrets", "configs"] as const).flatMap((section) => {
    const used = Object.values(services).flatMap(({ [section]: value }) =>
      isRecord(value) ? Object.keys(value) : listOf(value).map(({ source }) => source),
    );
    const declared: Record<string, YamlMapping> = {
      ...(section === "networks" ? { default: {} } : {}),
      ...project[section],
    };
    const usedEntries = Object.fromEntries(Object.entries(declared).filter(([key]) => used.includes(key)));
    const entriesWithNames = mapValues(usedEntries, (entry, key) => ({
      name: dockerName(project, key, entry),
      ...entry,
    }));
    return isEmpty(entriesWithNames) ? [] : [[section, sortByKey(entriesWithNames)]];
  });
  return { name: project.name, services, ...Object.fromEntries(sections) };
}
