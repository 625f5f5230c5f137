import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, findObject, readAnyList } from "../../../client/rest/object.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { composeProjectLabel } from "../../../wherry_api/storage/image_volumes.ts";
import { isMarkedAsCopy } from "../../../wherry_api/storage/namespace_copy.ts";
import { objectName } from "../../compose/project/names.ts";
import { projectNamespace, projectOfNamespace } from "../../compose/project/namespace.ts";
import { DeployError } from "../../model/api/context.ts";
import { ownApps } from "../../model/record/own_apps.ts";
import { areDifferentProjects, findOriginalProjectName } from "../../model/record/project_name.ts";
import { ignoreForbiddenOrNotFound, readRecord } from "../../model/record/store.ts";

const findNamespace = (api: RestClient, name: string) =>
  findObject(api, resourcePath(namespaceKind, undefined, name)).catch(ignoreForbiddenOrNotFound);

/** Lists the workloads and PVCs that have the Compose project's label. */
async function listProjectObjects(
  api: RestClient,
  namespace: string | undefined,
  project: string,
): Promise<AnyObject[]> {
  const labelSelector = `${composeProjectLabel}=${objectName(project)}`;
  const lists = [deploymentKind, daemonSetKind, jobKind, persistentVolumeClaimKind].map((kind) =>
    readAnyList(api, kind, namespace, { labelSelector }).catch(ignoreForbiddenOrNotFound),
  );
  return (await Promise.all(lists)).flatMap((list) => list?.items ?? []);
}

/**
 * Finds the project in `namespace` whose label matches `name`, and returns its name as the user wrote it, or undefined
 * if that spelling is not known. The label cannot provide it, because both `my_app` and `my-app` become `my-app`.
 */
export async function projectNameIn(api: RestClient, namespace: string, name: string): Promise<string | undefined> {
  const record = await readRecord(api, { type: "compose", name, namespace });
  if (record !== undefined) return record.id.name;
  const [objects, namespaceObject] = await Promise.all([
    listProjectObjects(api, namespace, name),
    findNamespace(api, namespace),
  ]);
  return findOriginalProjectName(objectName(name), [...objects, { ...namespaceObject, kind: "Namespace" }]);
}

/**
 * Returns the first of `candidates` that contains the project's deployment record (a ConfigMap that lists the deployed
 * objects). The record survives `compose down`, so the project is found even if it has no workloads or PVCs left.
 */
export async function findNamespaceWithRecord(
  api: RestClient,
  name: string,
  candidates: readonly string[] = [projectNamespace(name), "default"],
): Promise<string | undefined> {
  for (const namespace of candidates) {
    const record = await readRecord(api, { type: "compose", name, namespace });
    if (record !== undefined && !areDifferentProjects(record.id.name, name)) return namespace;
  }
  return undefined;
}

/**
 * Chooses a project's namespace when the user has not specified one. The result is normally the namespace named after
 * the project. If the project already runs in `default` (as after `wherry apply`), it stays there. Throws DeployError
 * if the project runs in some other namespace instead, unless that namespace is a restored copy.
 */
export async function findProjectNamespace(api: RestClient, project: string): Promise<string> {
  const ownNamespace = projectNamespace(project);
  const labelled = await listProjectObjects(api, undefined, project);
  const usedNamespaces = new Set<string>();
  for (const namespace of new Set(labelled.map(({ metadata }) => metadata?.namespace ?? ""))) {
    const isElsewhere = namespace !== ownNamespace && namespace !== "default";
    if (isElsewhere && isMarkedAsCopy(await findNamespace(api, namespace))) continue;
    // Compare the exact names, because my_app and my-app have the same label.
    const name = await projectNameIn(api, namespace, project);
    if (name === undefined || !areDifferentProjects(name, project)) usedNamespaces.add(namespace);
  }
  if (usedNamespaces.size === 0 && (await findNamespaceWithRecord(api, project)) === "default") return "default";
  const [firstNamespace, secondNamespace] = usedNamespaces.has(ownNamespace) ? [] : [...usedNamespaces].sort();
  if (secondNamespace !== undefined)
    throw new DeployError(
      `the project ${project} runs in several namespaces (${[...usedNamespaces].join(", ")}): choose one`,
    );
  if (firstNamespace === "default") return firstNamespace;
  // Never deploy to any other namespace without the user's confirmation. Someone with access to that namespace could
  // have put the project's label on an object there, in order to receive the project's Secrets.
  if (firstNamespace !== undefined)
    throw new DeployError(
      `the project ${project} already has objects in the namespace ${firstNamespace}. To continue there, choose that namespace (-n ${firstNamespace}). For a separate copy, choose ${ownNamespace}`,
    );
  const namespaceObject = await findNamespace(api, ownNamespace);
  // An invited user cannot search the namespaces, but an administrator has chosen the one in the invitation.
  const invited = namespaceObject === undefined ? (await ownApps(api)).find(({ app }) => app === project) : undefined;
  if (invited !== undefined) return invited.namespace;
  const { labels, annotations } = namespaceObject?.metadata ?? {};
  const owningProject = projectOfNamespace({ labels: labels ?? {}, annotations: annotations ?? {} });
  if (owningProject !== undefined && owningProject !== project)
    throw new DeployError(
      `the namespace ${ownNamespace} belongs to the project ${owningProject}: choose another name or namespace`,
    );
  return ownNamespace;
}
