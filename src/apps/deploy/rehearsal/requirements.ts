/** What a rehearsal needs of its caller and of the cluster. */
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { fieldOf } from "../../../lib/record.ts";

export async function isAdministrator(api: RestClient): Promise<boolean> {
  const spec = { resourceAttributes: { verb: "create", group: "wherry", resource: "backups" } };
  const body = { apiVersion: "authorization.k8s.io/v1", kind: "SelfSubjectAccessReview", spec };
  const path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
  return fieldOf(await api.json({ method: "POST", path, body }), "status", "allowed") === true;
}

/** Needs an administrator's rights. */
export const hasBackupDestination = async (api: RestClient): Promise<boolean> =>
  (await findObject(api, resourcePath(secretKind, "kube-system", "wherry-backup"))) !== undefined;
