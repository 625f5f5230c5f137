/** Finds the project that a command refers to in the cluster. */
import { resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, findObject, readAnyList } from "../../client/rest/object.ts";
import { projectLabel } from "../../compose/context.ts";
import { objectName } from "../../compose/names.ts";
import { projectNameAnnotation, projectNamespace } from "../../compose/namespace.ts";
import { findProjectNamespace } from "../../deploy/compose/project_namespace.ts";
import { daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { isForbidden } from "../../kinds/meta/status_error.ts";
import type { Cli } from "../cli.ts";
import { checkedProjectName, type Definition, findDefinition, noFileError, requireDefinition } from "./definition.ts";
import type { ProjectFlags } from "./project_flags.ts";

export interface Target {
  readonly name: string;
  readonly namespace: string;
  /** Undefined if the project is only named. */
  readonly definition: Definition | undefined;
}

export interface DefinedTarget extends Target {
  readonly definition: Definition;
}

export interface ProjectObject {
  readonly kind: AnyKind;
  readonly namespace: string;
  readonly name: string;
  readonly object: AnyObject;
}

export const workloadKinds: readonly AnyKind[] = [deploymentKind, daemonSetKind, jobKind];

export const projectSelector = (name: string) => `${projectLabel}=${objectName(name)}`;

/** The project's objects of these kinds, in that order. Without a namespace, those of the whole cluster. */
export async function listObjects(
  cli: Cli,
  { name, namespace }: { readonly name: string; readonly namespace: string | undefined },
  kinds: readonly AnyKind[],
): Promise<ProjectObject[]> {
  const { api } = await cli.session();
  const lists = kinds.map(async (kind) => {
    const { items } = await readAnyList(api, kind, namespace, { labelSelector: projectSelector(name) });
    return items.map((object) => ({
      kind,
      namespace: object.metadata?.namespace ?? "",
      name: object.metadata?.name ?? "",
      object,
    }));
  });
  return (await Promise.all(lists)).flat();
}

/** Whether the project has workloads or volumes. */
export async function exists(cli: Cli, project: Parameters<typeof listObjects>[1]): Promise<boolean> {
  return (await listObjects(cli, project, [...workloadKinds, persistentVolumeClaimKind])).length > 0;
}

/** For commands that need the files. */
export async function findDefinedTarget(cli: Cli, flags: ProjectFlags): Promise<DefinedTarget> {
  return locate(cli, await requireDefinition(cli, flags));
}

/** As in Compose, a project that is named without -f is taken from the cluster, whatever files are nearby. */
export async function findTarget(cli: Cli, flags: ProjectFlags): Promise<Target> {
  const isOnlyNamed = flags.projectName !== undefined && flags.file === undefined;
  const definition = isOnlyNamed ? undefined : await findDefinition(cli, flags);
  if (definition !== undefined) return locate(cli, definition);
  const name = flags.projectName ?? cli.env.environment.COMPOSE_PROJECT_NAME;
  if (name === undefined) throw noFileError();
  return { name, namespace: await namespaceOf(cli, checkedProjectName(name)), definition };
}

/** A project that `wherry apply` created keeps its name and its namespace, because its data is there. */
export async function locate(cli: Cli, given: Definition): Promise<DefinedTarget> {
  const isApplied = (name: string) =>
    exists(cli, { name, namespace: cli.flags.namespace }).catch((error: unknown) => {
      if (isForbidden(error)) return false;
      throw error;
    });
  // `up` names a project as Compose does, so a project that it has created is a different one, such as production.
  const wasCreatedByUp = async (name: string) => {
    const found = await readNamespace(cli, projectNamespace(name));
    return typeof found === "object" && found.metadata?.annotations?.[projectNameAnnotation] === name;
  };
  let definition = given;
  if (given.formerNames.length > 0 && !(await isApplied(given.name)))
    for (const name of given.formerNames)
      if (definition === given && (await isApplied(name)) && !(await wasCreatedByUp(name))) {
        await cli.warn(`note: the project was applied as ${name}, and keeps that name`);
        definition = await given.renamed(name);
      }
  return { name: definition.name, namespace: await namespaceOf(cli, definition.name), definition };
}

/** Undefined if it does not exist, and "hidden" if the user has rights in it without the right to read it. */
export async function readNamespace(cli: Cli, name: string): Promise<AnyObject | "hidden" | undefined> {
  const { api } = await cli.session();
  return findObject(api, resourcePath(namespaceKind, undefined, name)).catch((error: unknown) => {
    if (isForbidden(error)) return "hidden" as const;
    throw error;
  });
}

async function namespaceOf(cli: Cli, name: string): Promise<string> {
  const namespace = cli.flags.namespace ?? (await findProjectNamespace((await cli.session()).api, name));
  const found = await readNamespace(cli, namespace);
  const owner = typeof found === "object" ? found.metadata?.annotations?.[projectNameAnnotation] : undefined;
  // my_app and my-app have the same label, so a command for one would change the other.
  if (owner !== undefined && owner !== name && objectName(owner) === objectName(name))
    throw new Error(
      `the project ${name} cannot use the namespace ${namespace}, because it belongs to the project ${owner}. If both are the same project, use -p ${owner}. Otherwise choose another name with -p`,
    );
  return namespace;
}
