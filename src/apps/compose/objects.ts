import { type Note, type NoteTag, noteOf, uniqueNotes } from "../../wherry_api/deploy/note.ts";
import { composeProjectLabel } from "../../wherry_api/storage/image_volumes.ts";
import { loginAddresses } from "./labels/traefik_routes.ts";
import { scheduleObjectsOf } from "./pods/schedules.ts";
import { assignBuiltImages, type ServiceBuild, serviceBuilds } from "./pods/service_builds.ts";
import { type Workload, workloadOf } from "./pods/workload.ts";
import { withCoolifyExtensions } from "./project/coolify.ts";
import { objectName, objectNames } from "./project/names.ts";
import { projectNamespace } from "./project/namespace.ts";
import type { Project, ProjectFiles } from "./project/project.ts";
import { readService, type ServiceSpec } from "./project/service_spec.ts";
import { ignoredProjectKeyNotes } from "./project/unsupported.ts";
import { type DomainOptions, resolveDomains } from "./routing/domain.ts";
import { networkObjectsOf } from "./routing/services.ts";
import type {
  BuiltImages,
  ComposedObject,
  ConversionContext,
  Domain,
  EarlierChoices,
  LocalDirectories,
} from "./service/context.ts";
import type { ServiceInfo } from "./service/mounts.ts";
import { mainServiceOf } from "./service/pod_groups.ts";
import { imageExposuresOf } from "./source_code/exposures.ts";
import { ComposeError, MissingFileError } from "./syntax/compose_error.ts";
import { parseEnvFile } from "./syntax/env_file.ts";

/** The result of converting a Compose project to Kubernetes objects. */
export interface ConvertedProject {
  readonly project: string;
  /**
   * The name of the project's dedicated namespace. The caller may choose another namespace, because the objects do not
   * specify one.
   */
  readonly dedicatedNamespace: string;
  /** The objects, in the order in which to apply them: a service's dependencies come first. */
  readonly objects: readonly ComposedObject[];
  readonly services: readonly ServiceInfo[];
  /** The object names of all services in the Compose files, including services in inactive profiles. */
  readonly declared: readonly string[];
  /** Notes on how the converted project behaves differently than it would under Docker Compose. */
  readonly notes: readonly Note[];
  /** Images that must be built before the objects are applied. */
  readonly builds: readonly ServiceBuild[];
  /** The project's main domain. Set only if `ConversionOptions.host` was given. */
  readonly domain?: Domain | undefined;
  readonly isDockerfileApp?: boolean | undefined;
}

export interface ConversionOptions extends DomainOptions {
  readonly earlier?: EarlierChoices | undefined;
  /**
   * If true, the conversion accepts unsupported settings that would lose data or weaken security. Set it only if the
   * objects will not be applied.
   */
  readonly isLenient?: boolean | undefined;
  /**
   * The images that the cluster has built. If a service has `build` but no entry here, it uses the image tag that
   * Docker Compose would give it.
   */
  readonly images?: BuiltImages | undefined;
  /** If true, configuration files are copied to the cluster, because a bind mount would tie a service to its node. */
  readonly failsOver?: boolean | undefined;
}

/**
 * Converts a project to Kubernetes objects. Throws ComposeError if the project is invalid. Unless `isLenient` is set,
 * also throws if an unsupported setting would lose data or weaken security.
 */
export async function projectToObjects(
  originalProject: Project,
  effects: { readonly files: ProjectFiles; readonly directories: LocalDirectories },
  {
    isLenient = false,
    images = {},
    failsOver = false,
    earlier = { routes: [], dataSources: [], copiedMounts: [] },
    ...domainOptions
  }: ConversionOptions = {},
): Promise<ConvertedProject> {
  const project = withCoolifyExtensions(originalProject);
  const notes = [...project.notes, ...ignoredProjectKeyNotes(project)];
  const note: NoteTag = (...template) => void notes.push(noteOf(...template));
  const specs = new Map(
    Object.entries(project.services).map(([name, definition]) => [name, readService(name, definition, note)]),
  );
  if (specs.size === 0)
    throw new ComposeError(
      "no service is defined, or all services are in profiles: select a profile with --profile NAME",
    );
  const names = objectNames([...specs.keys()]);
  for (const [service, spec] of specs) specs.set(service, await withLabelFiles(effects.files, spec));
  const rejections = new Set<string>();
  const supportingObjects = new Map<string, ComposedObject>();
  const builtImages = assignBuiltImages({ project, specs }, images);
  const context: ConversionContext = {
    project,
    directories: effects.directories,
    specs,
    builtImages,
    domains: resolveDomains({ project, specs, builtImages, objectNames: names, earlier, note }, domainOptions),
    earlier,
    failsOver,
    labelErrors: new Map(),
    fileTexts: [],
    objectNames: names,
    labels: { [composeProjectLabel]: objectName(project.name) },
    addObject: (object) => void supportingObjects.set(`${object.kind}/${object.metadata.name}`, object),
    composeNamesByObject: new Map(),
    note,
    reject: (text) => void rejections.add(text),
  };
  const workloads: [string, ServiceSpec, Workload][] = [];
  for (const [service, spec] of inDependencyOrder(specs))
    workloads.push([service, spec, await workloadOf(context, effects.files, service, spec)]);
  const configText = [
    ...workloads.map(([, , workload]) => workload.configText),
    ...context.fileTexts,
    ...loginAddresses(specs),
  ].join("\n");
  const networkObjects = workloads.flatMap(([service, spec]) => networkObjectsOf(context, service, spec, configText));
  const workloadObjects = workloads.map(([, , { object }]) => object);
  const scheduleObjects = scheduleObjectsOf(context, workloadObjects);
  if (rejections.size > 0 && !isLenient)
    throw new ComposeError(
      `nothing was changed, because the project would lose data or a protection:\n  ${[...rejections].join("\n  ")}`,
    );
  return {
    project: objectName(project.name),
    dedicatedNamespace: projectNamespace(project.name),
    objects: [...supportingObjects.values(), ...networkObjects, ...workloadObjects, ...scheduleObjects],
    services: workloads
      .flatMap(([, spec, { services }]) => services.map((service) => withExposures(project, spec, service)))
      .map((one) => {
        const labelError = context.labelErrors.get(one.name);
        return labelError ? { ...one, labelError } : one;
      }),
    declared: [...names.values(), ...Object.keys(project.inactiveServices ?? {}).map(objectName)],
    notes: mergeSimilarNotes(uniqueNotes(notes)),
    builds: serviceBuilds(context),
    domain: domainOptions.host ? context.domains[0] : undefined,
    isDockerfileApp: project.dockerfile !== undefined,
  };
}

function withExposures({ dockerfile }: Project, { build }: ServiceSpec, service: ServiceInfo): ServiceInfo {
  if (dockerfile === undefined || !service.isDockerfileService) return service;
  const exposures = imageExposuresOf(dockerfile.text, service.description?.recipe, build?.target !== undefined);
  const saysNothing = exposures.kind === undefined && Object.keys(exposures.environment).length === 0;
  return saysNothing ? service : { ...service, exposures };
}

async function withLabelFiles(files: ProjectFiles, spec: ServiceSpec): Promise<ServiceSpec> {
  const labels: Record<string, string> = {};
  for (const path of spec.label_file ?? []) {
    const text = await files.readText(path);
    if (text === undefined) throw new MissingFileError(path, `label_file ${path} does not exist`);
    Object.assign(labels, parseEnvFile(text, path, {}));
  }
  return { ...spec, labels: { ...labels, ...spec.labels } };
}

/** Merges identical notes about several services into one note. */
function mergeSimilarNotes(notes: readonly Note[]): Note[] {
  const groups = Map.groupBy(notes, ({ text }) => text.replace(/^services\.[^.]+\./, ""));
  return [...groups.values()].flatMap(([first, ...others]) => {
    if (first === undefined || others.length === 0) return first ?? [];
    const text = `${first.text} (also applies to ${others.length} other service${others.length === 1 ? "" : "s"})`;
    return { ...first, text, values: [first, ...others].flatMap(({ values = [] }) => values) };
  });
}

/** Returns the services that have their own pod, in dependency order. Throws ComposeError for a dependency cycle. */
function inDependencyOrder(specs: ReadonlyMap<string, ServiceSpec>): [string, ServiceSpec][] {
  const ordered = new Map<string, ServiceSpec>();
  const visit = (name: string, path: readonly string[]) => {
    const spec = specs.get(name);
    if (spec === undefined || ordered.has(name)) return;
    if (path.includes(name)) throw new ComposeError(`services have a dependency cycle: ${[...path, name].join(", ")}`);
    for (const other of Object.keys(spec.depends_on ?? {})) visit(other, [...path, name]);
    ordered.set(name, spec);
  };
  for (const name of specs.keys()) visit(name, []);
  // Several services can share a pod, which is represented by its "main" service. Give each pod the position of its
  // last service in the dependency order. The pod then comes after the dependencies of all its services.
  const mainServices = [...ordered.keys()].map((service) => mainServiceOf(specs, service));
  return [...ordered]
    .filter(([service]) => mainServices.includes(service))
    .sort(([a], [b]) => mainServices.lastIndexOf(a) - mainServices.lastIndexOf(b));
}
