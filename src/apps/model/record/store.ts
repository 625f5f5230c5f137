/**
 * Reads and writes deployment records (ConfigMaps that list a deployment's objects) with the caller's permissions. A
 * corrupt or unreadable record is treated as missing.
 */

import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, findObject, readAnyList } from "../../../client/rest/object.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { isForbidden, isNotFound } from "../../../kinds/meta/status_error.ts";
import { canonicalJson } from "../../../lib/json/fields.ts";
import { fieldOf } from "../../../lib/record.ts";
import { objectName } from "../../compose/project/names.ts";
import { deleteObject } from "../api/objects.ts";
import { projectRecordName } from "./keys.ts";
import { ownApps } from "./own_apps.ts";
import { type DeploymentId, DeploymentRecord, recordKey, recordLabel } from "./record.ts";

/**
 * Returns the name of the record's ConfigMap. Project names are normalized, so my_app and my-app share one record in a
 * namespace.
 */
export const recordName = ({ type, name }: DeploymentId): string =>
  type === "compose" ? projectRecordName(objectName(name)) : `wherry-manifests.${name}`;

export const recordPath = (id: DeploymentId): string => resourcePath(configMapKind, id.namespace, recordName(id));

/** An error handler that turns 403 and 404 into undefined, and rethrows other errors. */
export function ignoreForbiddenOrNotFound(error: unknown): undefined {
  if (isForbidden(error) || isNotFound(error)) return undefined;
  throw error;
}

export function parseRecord(object: AnyObject | undefined): DeploymentRecord | undefined {
  try {
    const record = DeploymentRecord.parse(JSON.parse(String(fieldOf(object, "data", recordKey))));
    if (recordName(record.id) !== object?.metadata?.name) return undefined;
    // If the namespace was restored from a backup under another name, update the namespaces in the record.
    const recordedNamespace = record.id.namespace;
    const actualNamespace = object.metadata.namespace ?? recordedNamespace;
    const withNewNamespace = <T extends { namespace?: string | undefined }>(one: T): T =>
      one.namespace === recordedNamespace ? { ...one, namespace: actualNamespace } : one;
    if (recordedNamespace === actualNamespace) return record;
    const objects = record.objects.map(withNewNamespace);
    const services = record.services.map(withNewNamespace);
    return { ...record, id: withNewNamespace(record.id), owner: { type: "user" }, objects, services };
  } catch {
    return undefined;
  }
}

/**
 * Reads a deployment's record. Similar project names share one record (see `recordName`), so a lookup of my-app may
 * return the record of my_app.
 */
export async function readRecord(api: RestClient, id: DeploymentId): Promise<DeploymentRecord | undefined> {
  return parseRecord(await findObject(api, recordPath(id)).catch(ignoreForbiddenOrNotFound));
}

/**
 * Lists the records in `namespace`, or in all namespaces if it is omitted. If that is forbidden, lists the records in
 * `fallbackNamespaces` and in the namespaces of the caller's own apps.
 */
export async function listRecords(
  api: RestClient,
  namespace?: string,
  fallbackNamespaces: readonly string[] = [],
): Promise<DeploymentRecord[]> {
  const labelSelector = recordLabel;
  const list = await readAnyList(api, configMapKind, namespace, { labelSelector }).catch(ignoreForbiddenOrNotFound);
  if (list !== undefined) return list.items.flatMap((item) => parseRecord(item) ?? []);
  const own = namespace === undefined ? await ownApps(api) : [];
  const namespaces = new Set([...fallbackNamespaces, ...own.map((app) => app.namespace)]);
  return (await Promise.all([...namespaces].map((one) => listRecords(api, one)))).flat();
}

/** Like `listRecords`, but omits the projects in other namespaces, which cannot own an object in `namespaces`. */
export async function listPossibleOwners(api: RestClient, namespaces: readonly string[]): Promise<DeploymentRecord[]> {
  const labelSelector = `${recordLabel},${recordLabel}!=compose`;
  const [sets, ...local] = await Promise.all([
    readAnyList(api, configMapKind, undefined, { labelSelector }).catch(ignoreForbiddenOrNotFound),
    ...namespaces.map((namespace) => listRecords(api, namespace)),
  ]);
  const elsewhere = (sets?.items ?? []).filter(({ metadata }) => !namespaces.includes(metadata?.namespace ?? ""));
  return [...local.flat(), ...elsewhere.flatMap((item) => parseRecord(item) ?? [])];
}

/**
 * Writes the record if it has changed. Returns false if the record cannot be stored: the write is forbidden, the
 * namespace is missing, or an unrelated ConfigMap has the same name.
 */
export async function writeRecord(api: RestClient, record: DeploymentRecord): Promise<boolean> {
  const { id } = record;
  const data = { [recordKey]: canonicalJson(JSON.parse(JSON.stringify(record))) };
  return retryOnConflict(async () => {
    const existing = await findObject(api, recordPath(id));
    if (fieldOf(existing, "data", recordKey) === data[recordKey]) return true;
    if (existing !== undefined && existing.metadata?.labels?.[recordLabel] === undefined) return false;
    const metadata = existing?.metadata ?? { name: recordName(id), labels: { [recordLabel]: id.type } };
    const body = { apiVersion: "v1", kind: "ConfigMap", metadata, data: Object.assign({}, existing?.data, data) };
    await api.json(
      existing === undefined
        ? { method: "POST", path: resourcePath(configMapKind, id.namespace), body }
        : { method: "PUT", path: recordPath(id), body },
    );
    return true;
  }).catch((error: unknown) => {
    if (isForbidden(error) || isNotFound(error)) return false;
    throw error;
  });
}

export async function deleteRecord(api: RestClient, id: DeploymentId): Promise<void> {
  const target = { kind: configMapKind, namespace: id.namespace, name: recordName(id) };
  await deleteObject(api, target).catch(ignoreForbiddenOrNotFound);
}

/**
 * Returns the record with a user as its owner instead of a Git source. `isReleased` means that the source has given the
 * deployment up, so another Git source may take it over.
 */
export const withoutGitOwner = (record: DeploymentRecord): DeploymentRecord => ({
  ...record,
  owner: { type: "user" },
  isReleased: true,
});

/** Marks the deployments of a removed Git source as managed by users. */
export async function detachRecordsFromSource(api: RestClient, source: string): Promise<void> {
  for (const record of await listRecords(api))
    if (record.owner.type === "source" && record.owner.name === source) await writeRecord(api, withoutGitOwner(record));
}
