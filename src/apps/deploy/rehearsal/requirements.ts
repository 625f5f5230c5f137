/** What a rehearsal needs of its caller and of the cluster. */
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { fieldOf } from "../../../lib/record.ts";
import { builtInObjectRef } from "../../../wherry_api/storage/built_in_backups.ts";

export async function isAdministrator(api: RestClient): Promise<boolean> {
  const spec = { resourceAttributes: { verb: "create", group: "wherry", resource: "backups" } };
  const body = { apiVersion: "authorization.k8s.io/v1", kind: "SelfSubjectAccessReview", spec };
  const path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
  return fieldOf(await api.json({ method: "POST", path, body }), "status", "allowed") === true;
}

/** Needs an administrator's rights. */
export async function hasBackupDestination(api: RestClient): Promise<boolean> {
  const { namespace, name } = builtInObjectRef;
  if (await findObject(api, resourcePath(secretKind, namespace, "wherry-backup"))) return true;
  const builtInState = await findObject(api, resourcePath(configMapKind, namespace, name));
  return builtInState !== undefined && fieldOf(builtInState, "data", "obstacle") === undefined;
}
