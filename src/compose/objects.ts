import { isRecord } from "../lib/record.ts";
import { ComposeError } from "./compose_error.ts";
import { imageOf } from "./container.ts";
import { type ComposedObject, type Context, type LocalDirectories, projectLabel } from "./context.ts";
import { objectName, objectNames } from "./names.ts";
import type { Project, ProjectFiles } from "./project.ts";
import { readService, type ServiceSpec } from "./service_spec.ts";
import { servicesOf } from "./services.ts";
import { ignoredProjectKeyNotes } from "./unsupported.ts";
import { searchableTextOf, workloadOf } from "./workload.ts";

export interface Composed {
  readonly project: string;
  /** In the order in which to apply them: a service's dependencies come before it. */
  readonly objects: readonly ComposedObject[];
  /** What has no meaning here, and why; what to know besides. */
  readonly notes: readonly string[];
  /** Images that are to be built first. */
  readonly builds: readonly { readonly image: string; readonly build: NonNullable<ServiceSpec["build"]> }[];
}

/** Converts a project to ordinary Kubernetes objects. Rejects with ComposeError. */
export async function composedObjects(
  project: Project,
  effects: { readonly files: ProjectFiles; readonly directories: LocalDirectories },
): Promise<Composed> {
  const notes = new Set([...project.notes, ...ignoredProjectKeyNotes(project)]);
  const note = (text: string) => void notes.add(text);
  const specs = new Map(Object.entries(project.services).map(([name, one]) => [name, readService(name, one, note)]));
  if (specs.size === 0)
    throw new ComposeError(
      "no service is defined, or all services are in profiles: select a profile with --profile NAME",
    );
  const names = objectNames([...specs.keys()]);
  for (const [service, name] of names)
    if (name !== service)
      note(`services.${service} is renamed to ${name}; addresses in the services' settings are updated to match`);
  const beside = new Map<string, ComposedObject>();
  const context: Context = {
    project,
    directories: effects.directories,
    specs,
    names,
    labels: { [projectLabel]: objectName(project.name) },
    add: (object) => void beside.set(`${object.kind}/${object.metadata.name}`, object),
    note,
  };
  const workloads: [string, ServiceSpec, ComposedObject][] = [];
  for (const [service, spec] of inOrder(specs))
    workloads.push([service, spec, await workloadOf(context, effects.files, service, spec)]);
  if (Object.values(project.networks).some((network) => network.internal === true) || separates(specs))
    note("Compose networks are ignored: services are not isolated. Use a NetworkPolicy to isolate them");
  const words = [
    ...workloads.map(([, , object]) => searchableTextOf(object)),
    ...[...beside.values()].map(textIn),
  ].join("\n");
  return {
    project: objectName(project.name),
    objects: [
      ...beside.values(),
      ...workloads.flatMap(([service, spec]) => servicesOf(context, service, spec, words)),
      ...workloads.map(([, , object]) => object),
    ],
    notes: grouped([...notes]),
    builds: workloads.flatMap(([service, spec]) =>
      spec.build === undefined ? [] : [{ image: imageOf(context, service, spec), build: spec.build }],
    ),
  };
}

/** What is so with many services is said once. */
function grouped(notes: readonly string[]): string[] {
  const counts = new Map<string, { readonly first: string; count: number }>();
  for (const note of notes) {
    const rest = note.replace(/^services\.[^.]+\./, "");
    const same = counts.get(rest);
    if (same === undefined) counts.set(rest, { first: note, count: 1 });
    else same.count++;
  }
  return [...counts.values()].map(({ first, count }) =>
    count === 1 ? first : `${first} (also applies to ${count - 1} other service${count === 2 ? "" : "s"})`,
  );
}

/** Files that are carried along name other services too, as a proxy's does. */
function textIn(object: ComposedObject): string {
  return isRecord(object.data) && object.kind === "ConfigMap" ? Object.values(object.data).join("\n") : "";
}

/** Some two of them share no network. */
function separates(specs: ReadonlyMap<string, ServiceSpec>): boolean {
  const all = [...specs.values()].map(({ networks }) => Object.keys(networks ?? { default: {} }));
  return all.some((one) => all.some((other) => !one.some((network) => other.includes(network))));
}

/** What is needed first comes first. Throws ComposeError for services that wait for each other. */
function inOrder(specs: ReadonlyMap<string, ServiceSpec>): [string, ServiceSpec][] {
  const done = new Map<string, ServiceSpec>();
  const visit = (name: string, path: readonly string[]) => {
    const spec = specs.get(name);
    if (spec === undefined || done.has(name)) return;
    if (path.includes(name)) throw new ComposeError(`services have a dependency cycle: ${[...path, name].join(", ")}`);
    for (const other of Object.keys(spec.depends_on ?? {})) visit(other, [...path, name]);
    done.set(name, spec);
  };
  for (const name of specs.keys()) visit(name, []);
  return [...done];
}
