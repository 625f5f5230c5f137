import { resourcePath } from "../../../client/rest/api_connection.ts";
import { isConflict } from "../../../kinds/meta/status_error.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { keyOf, type ObjectRef } from "../../model/objects/manifest.ts";
import { projectOf, targetKey } from "../../model/objects/workloads.ts";
import { appliedByAnnotation, appliedByAnnotationToAdd } from "../../model/record/membership.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { ignoreForbiddenOrNotFound } from "../../model/record/store.ts";
import { observeObjects } from "./observe.ts";

/**
 * Re-adds the annotation that marks an object as a member of the deployment `id`, because `kubectl replace` removes
 * that annotation. Here, a "deployment" is a named set of manifests, not a Kubernetes Deployment.
 *
 * `applied` lists the members. This function trusts that list, so the caller must read it from storage that users
 * cannot edit.
 */
export async function restoreMembershipAnnotations(
  { api, manager }: Pick<DeployContext, "api" | "manager">,
  id: DeploymentId | undefined,
  applied: readonly (ObjectRef & { readonly uid?: string | undefined })[],
): Promise<void> {
  if (id?.type !== "manifests") return;
  const uids = new Map(applied.map((one) => [keyOf(one), one.uid]));
  for (const live of await observeObjects(api, applied)) {
    const { uid, resourceVersion, annotations: currentAnnotations } = live.object.metadata ?? {};
    const annotations = appliedByAnnotationToAdd(id, live, live.object);
    const belongsToADeployment =
      currentAnnotations?.[appliedByAnnotation] !== undefined || projectOf(live) !== undefined;
    // If the object's UID has changed and it is already marked as a member of some deployment, leave it alone. Another
    // deployment may have re-created it.
    if (annotations === undefined || (belongsToADeployment && uid !== uids.get(targetKey(live)))) continue;
    await api
      .json({
        method: "PATCH",
        path: resourcePath(live.kind, live.namespace, live.name),
        query: manager === undefined ? [] : [["fieldManager", manager]],
        contentType: "application/merge-patch+json",
        body: { metadata: { resourceVersion, annotations } },
      })
      .catch((error: unknown) => isConflict(error) || ignoreForbiddenOrNotFound(error));
  }
}
