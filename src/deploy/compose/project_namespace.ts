import { query, type RestClient, resourcePath } from "../../client/rest/api_connection.ts";
import { findObject, listItems } from "../../client/rest/object.ts";
import { projectLabel } from "../../compose/context.ts";
import { objectName } from "../../compose/names.ts";
import { namespaceProject, projectNamespace } from "../../compose/namespace.ts";
import { daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { isForbidden } from "../../kinds/meta/status_error.ts";
import { DeployError } from "../context.ts";

function undefinedIfForbidden(error: unknown): undefined {
  if (isForbidden(error)) return undefined;
  throw error;
}

/**
 * The namespace for a project if the user chose none: the one named after it, unless the project already runs in
 * `default`, where `wherry apply` puts it. Rejects with DeployError if it has objects in another one.
 */
export async function findProjectNamespace(api: RestClient, project: string): Promise<string> {
  const own = projectNamespace(project);
  const search = query({ labelSelector: `${projectLabel}=${objectName(project)}` });
  const used = new Set<string>();
  for (const kind of [deploymentKind, daemonSetKind, jobKind, persistentVolumeClaimKind]) {
    const request = { method: "GET", path: resourcePath(kind, undefined), query: search } as const;
    const list = await api.json(request).catch(undefinedIfForbidden);
    for (const { metadata } of listItems(list ?? {})) used.add(metadata?.namespace ?? "");
  }
  const [other, another] = used.has(own) ? [] : [...used].sort();
  if (another !== undefined)
    throw new DeployError(`the project ${project} runs in several namespaces (${[...used].join(", ")}): choose one`);
  if (other === "default") return other;
  // Anyone who can edit a namespace can put the project's label there, and would then receive its Secrets.
  if (other !== undefined)
    throw new DeployError(
      `the project ${project} already has objects in the namespace ${other}. To continue there, choose that namespace (-n ${other}). For a separate copy, choose ${own}`,
    );
  const present = await findObject(api, resourcePath(namespaceKind, undefined, own)).catch(undefinedIfForbidden);
  const { labels, annotations } = present?.metadata ?? {};
  const owner = namespaceProject({ labels: labels ?? {}, annotations: annotations ?? {} });
  if (owner !== undefined && owner !== project)
    throw new DeployError(`the namespace ${own} belongs to the project ${owner}: choose another name or namespace`);
  return own;
}
