/** Reads and writes an app's entry in the annotation of its Namespace. */
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { type AppUpdates, updatesAnnotation, updatesOf } from "../../../wherry_api/deploy/updates.ts";
import { objectName } from "../../compose/project/names.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { ignoreForbiddenOrNotFound } from "../../model/record/store.ts";

const pathOf = ({ namespace }: DeploymentId) => resourcePath(namespaceKind, undefined, namespace);
const isOf = (id: DeploymentId) => (entry: AppUpdates) => objectName(entry.app) === objectName(id.name);

export const readUpdates = async (api: RestClient, id: DeploymentId): Promise<AppUpdates | undefined> =>
  updatesOf(await findObject(api, pathOf(id)).catch(ignoreForbiddenOrNotFound)).find(isOf(id));

/** An entry is deleted when it has neither a setting nor an update in progress. */
export function writeUpdates(api: RestClient, id: DeploymentId, change: Partial<AppUpdates>): Promise<void> {
  return retryOnConflict(async () => {
    const namespace = await findObject(api, pathOf(id));
    if (namespace === undefined) return;
    const before = updatesOf(namespace);
    const old = before.find(isOf(id));
    const entry = { ...old, ...change, namespace: id.namespace, app: id.name };
    const isNeeded = entry.schedule !== undefined || entry.running !== undefined || entry.allowEgress?.length;
    const entries = [...before.filter((one) => one !== old), ...(isNeeded ? [entry] : [])];
    const annotations = { [updatesAnnotation]: entries.length === 0 ? null : JSON.stringify(entries) };
    const body = { metadata: { resourceVersion: namespace.metadata?.resourceVersion, annotations } };
    await api.json({ method: "PATCH", path: pathOf(id), contentType: "application/merge-patch+json", body });
  });
}
