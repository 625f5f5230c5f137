/** Finds conflicts between a project and the other objects in its namespace. */

import { resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, findObject, readAnyList, shortName } from "../../client/rest/object.ts";
import { projectLabel } from "../../compose/context.ts";
import { dnsAliasesOf } from "../../kinds/core/service/annotations.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { type DeployContext, DeployError } from "../context.ts";
import { type Manifest, podSpecOf } from "../manifest.ts";
import type { ProjectManifests } from "./project_objects.ts";

const labelOf = (object: AnyObject | undefined) => object?.metadata?.labels?.[projectLabel];

/** DNS names are shared by all projects in a namespace. */
export async function warnAboutSharedNames(
  context: DeployContext,
  { namespace, project, manifests }: ProjectManifests,
): Promise<void> {
  const { api } = context;
  const namesOf = ({ metadata }: AnyObject) => [metadata?.name, ...dnsAliasesOf({ metadata: metadata ?? {} })];
  const ours = new Set(manifests.flatMap(({ kind, object }) => (kind === serviceKind ? namesOf(object) : [])));
  const { items } = await readAnyList(api, serviceKind, namespace, { labelSelector: `${projectLabel}!=${project}` });
  for (const other of items.filter((service) => labelOf(service) !== project))
    for (const name of namesOf(other).filter((one) => ours.has(one)))
      await context.report({
        type: "note",
        text: `the name ${name} also resolves to the Service ${other.metadata?.name}, which is not part of the project. Apply the project in a separate namespace`,
      });
}

/**
 * Compose gives each project its own network, but here projects can share a namespace. Rejects before anything is
 * changed if an object exists and does not belong to this project.
 */
export async function checkOwners(
  context: DeployContext,
  { namespace, project, manifests }: ProjectManifests,
): Promise<void> {
  const { api } = context;
  const taken = await Promise.all(
    manifests
      .filter(({ object }) => labelOf(object) === project)
      .map(async ({ kind, name, namespace: where }) => {
        const present = await findObject(api, resourcePath(kind, where, name));
        return present === undefined || labelOf(present) === project ? [] : [{ kind, name, owner: labelOf(present) }];
      }),
  );
  const [first] = taken.flat();
  if (first === undefined) return;
  const owner =
    first.owner === undefined ? "was not created from a Compose file" : `belongs to the project ${first.owner}`;
  const ifRenamed =
    first.owner === undefined ? "" : `\nIf both are the same project, set COMPOSE_PROJECT_NAME=${first.owner}`;
  throw new DeployError(
    `${shortName(first.kind, first.name)} in the namespace ${namespace} ${owner}, so nothing was changed. Apply the project ${project} in a separate namespace:\n  wherry create namespace ${project}; wherry apply -n ${project} -f ...${ifRenamed}`,
  );
}

/**
 * A project that was applied on a node mounts that node's directories. Rejects if one of them would be replaced by an
 * empty volume, only because the project is now read from files that do not include it.
 */
export async function checkHostData(
  { api }: DeployContext,
  manifest: Manifest,
  missingFiles: readonly string[],
): Promise<void> {
  if (missingFiles.length === 0 || podSpecOf(manifest.object) === undefined) return;
  const present = await findObject(api, resourcePath(manifest.kind, manifest.namespace, manifest.name));
  const hostPaths = (object: AnyObject) =>
    podSpecOf(object)?.volumes?.flatMap(({ hostPath }) => hostPath?.path ?? []) ?? [];
  const lost = hostPaths(present ?? {}).find(
    (path) => missingFiles.some((name) => path.endsWith(`/${name}`)) && !hostPaths(manifest.object).includes(path),
  );
  if (lost !== undefined)
    throw new DeployError(
      `it uses ${lost} on its node, and would start with an empty volume instead. Apply the project on that node, or move the data to a named volume first`,
    );
}
