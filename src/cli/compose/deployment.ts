/** Hands some or all of a project's services to the apply engine. Shared by `up` and `import`. */
import { resourcePath } from "../../client/rest/api_connection.ts";
import { readList } from "../../client/rest/object.ts";
import { objectName } from "../../compose/names.ts";
import { namespaceProject } from "../../compose/namespace.ts";
import { type Composed, composedObjects } from "../../compose/objects.ts";
import type { Project } from "../../compose/project.ts";
import { applyBundle } from "../../deploy/apply.ts";
import { type Bundle, composeBundle, implicitNamespace } from "../../deploy/bundle.ts";
import type { Manifest } from "../../deploy/manifest.ts";
import { type Preview, preview } from "../../deploy/preview.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { isRecord } from "../../lib/record.ts";
import type { Cli } from "../cli.ts";
import { deployContext } from "../deploy_context.ts";
import { localDirectories, projectFiles } from "./files.ts";
import { releaseHeldPorts } from "./held_ports.ts";
import { belongsToAny, isWorkloadObject, serviceNamesIn } from "./ownership.ts";
import { type DefinedTarget, exists, readNamespace } from "./target.ts";

export interface Deployment {
  readonly target: DefinedTarget;
  readonly composed: Composed;
  readonly bundle: Bundle;
  /** Of the services that are to be applied. */
  readonly workloads: readonly Manifest[];
}

/** The whole project is converted, because a service's objects depend on the other services. */
export async function planDeployment(
  cli: Cli,
  target: DefinedTarget,
  project: Project,
  services: readonly string[],
): Promise<Deployment> {
  const composed = await composedObjects(project, { files: projectFiles(cli), directories: localDirectories(cli) });
  const source = target.definition.paths.join(", ");
  // The commands print the notes themselves, before they build images or ask for confirmation.
  const bundle = { ...composeBundle(composed, target.namespace, source), projectName: target.name, notes: [] };
  const names = services.map(objectName);
  const workloads = bundle.manifests.filter(
    ({ object }) => isWorkloadObject(object) && serviceNamesIn(object).some((name) => names.includes(name)),
  );
  return { target, composed, bundle, workloads };
}

export function withReplicas(project: Project, counts: ReadonlyMap<string, number>): Project {
  const services = Object.entries(project.services).map(([name, service]) => {
    const replicas = counts.get(name);
    const deploy = { ...(isRecord(service.deploy) ? service.deploy : {}), replicas };
    if (replicas !== undefined && Reflect.get(deploy, "mode") === "global")
      throw new Error(`${name} cannot be scaled, because it runs once on every node`);
    return [name, replicas === undefined ? service : { ...service, deploy }];
  });
  return { ...project, services: Object.fromEntries(services) };
}

/** Selects what the chosen workloads use, and what no workload uses. */
function selection({ bundle, workloads }: Deployment): (manifest: Manifest) => boolean {
  const all = bundle.manifests.map(({ object }) => object).filter(isWorkloadObject);
  const chosen = workloads.map(({ object }) => object);
  return ({ object }) => belongsToAny(object, chosen) || !belongsToAny(object, all);
}

/** Changes nothing. Rejects if the project cannot be applied, or if its namespace is in use for something else. */
export async function checkDeployment(cli: Cli, deployment: Deployment): Promise<Preview> {
  const { target, bundle } = deployment;
  const { name, namespace } = target;
  const context = await deployContext(cli);
  const found = await readNamespace(cli, namespace);
  if (typeof found === "object" && cli.flags.namespace === undefined && !(await exists(cli, target))) {
    const { labels, annotations } = found.metadata ?? {};
    const owner = namespaceProject({ labels: labels ?? {}, annotations: annotations ?? {} });
    const isOurs = owner !== undefined && objectName(owner) === objectName(name);
    if (!isOurs && (owner !== undefined || (await readList(context.api, podKind, namespace)).length > 0))
      throw new Error(
        `the namespace ${namespace} is in use, and was not created for the project ${name}, so nothing was changed. Choose another project name with -p, or share the namespace with -n ${namespace}`,
      );
  }
  const result = await preview({ ...context, report: () => undefined }, bundle, { only: selection(deployment) });
  if (result.problems.length > 0) throw new Error(`nothing was changed:\n  ${result.problems.join("\n  ")}`);
  return result;
}

export async function ensureNamespace(cli: Cli, { target, bundle }: Deployment): Promise<void> {
  const manifest = implicitNamespace(bundle);
  if (manifest === undefined || (await readNamespace(cli, target.namespace)) !== undefined) return;
  const { api } = await cli.session();
  await api.json({ method: "POST", path: resourcePath(namespaceKind, undefined), body: manifest.object });
}

const steps = { created: "Created", configured: "Updated", unchanged: "Unchanged", deleted: "Removed" };

/** Resolves to false if a service did not start. The reasons are printed. */
export async function applyDeployment(
  cli: Cli,
  deployment: Deployment,
  {
    recreated = [],
    signal,
  }: { readonly recreated?: readonly string[]; readonly signal?: AbortSignal | undefined } = {},
): Promise<boolean> {
  const context = await deployContext(cli);
  // As in Compose, progress goes to standard error, and names only services and volumes.
  const report: typeof context.report = (event) => {
    if (event.type !== "object") return context.report(event);
    const { object, action } = event;
    const step = action !== "created" && recreated.includes(object.name) ? "Recreated" : steps[action];
    if (isWorkloadObject(object)) return cli.warn(` Service ${object.name} ${step}`);
    const what = { PersistentVolumeClaim: "Volume", Ingress: "Ingress", Namespace: "Namespace" }[object.kind];
    return what === undefined || action === "unchanged"
      ? undefined
      : cli.warn(` ${what} ${object.name} ${steps[action]}`);
  };
  const options = { only: selection(deployment), mustRecreate: ({ name }: Manifest) => recreated.includes(name) };
  await releaseHeldPorts(cli, deployment.bundle.manifests.filter(options.only));
  return (await applyBundle({ ...context, report, signal }, deployment.bundle, options)).isOk;
}
