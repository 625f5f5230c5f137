/** Finds what is to be forked, and reads its objects. */

import { objectName } from "../../apps/compose/project/names.ts";
import { isForkedKind } from "../../apps/load/fork/rewrite.ts";
import {
  backendNames,
  belongsToAny,
  isOwnedBy,
  podTemplateOf,
  referencesObject,
} from "../../apps/model/objects/usage.ts";
import { appliedByAnnotation } from "../../apps/model/record/membership.ts";
import { generatedValuesLabel } from "../../apps/model/record/secret_names.ts";
import { listRecords, parseRecord } from "../../apps/model/record/store.ts";
import { releaseLabel } from "../../apps/model/releases/content.ts";
import type { Client } from "../../client/client.ts";
import { type RestClient, resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, anyObject, findObject } from "../../client/rest/object.ts";
import type { Random } from "../../env/random.ts";
import { allKinds } from "../../kinds/all.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { fieldOf } from "../../lib/record.ts";
import { buildTagsPrefix, imageListPrefix } from "../../wherry_api/deploy/built_images.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { isMarkedAsCopy } from "../../wherry_api/storage/namespace_copy.ts";
import type { Backup } from "../backup/archive.ts";
import { BackupError } from "../backup/backup_error.ts";
import {
  type BackedUpNamespace,
  type BackedUpObject,
  objectNamesInBackup,
  readNamespaceFromBackup,
} from "../backup/objects.ts";
import { getIfExists } from "../volumes/restore/restore_volume.ts";

export interface Original {
  readonly namespace: string;
  /** Absent for the whole namespace. */
  readonly app?: string | undefined;
}

/** `text` is an app, or else a namespace, or "namespace/NAME". `namespace` says where to look for the app. */
export async function findOriginal(api: RestClient, text: string, namespace?: string): Promise<Original> {
  const named = /^(?:namespaces?|ns)\/(.+)$/.exec(text)?.[1];
  if (named !== undefined) return { namespace: named };
  const found: string[] = [];
  for (const { id } of await listRecords(api, namespace)) {
    if (id.name !== text && objectName(id.name) !== text) continue;
    const isCopy = isMarkedAsCopy(await findObject(api, resourcePath(namespaceKind, undefined, id.namespace)));
    if ((namespace !== undefined || !isCopy) && !found.includes(id.namespace)) found.push(id.namespace);
  }
  if (found.length > 1 && !found.includes(text))
    throw new BackupError(`there is an app named ${text} in ${found.join(" and in ")}: choose one with -n`);
  const home = found.includes(text) ? text : (found[0] ?? (namespace === text ? undefined : namespace));
  return home === undefined ? { namespace: text } : { namespace: home, app: text };
}

/** Returns no objects if the namespace does not exist. The CronJobs are needed to recognize their Jobs. */
export async function readLiveNamespace(client: Client, name: string): Promise<BackedUpNamespace> {
  const namespace = await getIfExists(client, namespaceKind, { name });
  if (namespace === undefined) return { objects: [], volumes: [] };
  const kinds = allKinds.filter((kind) => isForkedKind(kind) || /^(CronJob|PersistentVolume)$/.test(kind.kind));
  const objects: BackedUpObject[] = [
    { plural: "namespaces", object: { ...namespace, apiVersion: "v1", kind: "Namespace" } },
  ];
  const volumes: BackedUpObject[] = [];
  for (const each of kinds) {
    const { plural, apiVersion, kind, namespaced } = each;
    const { items } = await client.listAll(each, namespaced ? { namespace: name } : {});
    (namespaced ? objects : volumes).push(...items.map((item) => ({ plural, object: { ...item, apiVersion, kind } })));
  }
  return { objects, volumes };
}

/** Returns no objects if the archive lacks the namespace. */
export const savedNamespace = (archive: Backup, name: string, random: Random): BackedUpNamespace =>
  objectNamesInBackup(archive, "namespaces").includes(name)
    ? readNamespaceFromBackup(archive, name, undefined, random)
    : { objects: [], volumes: [] };

/** Selects an app's objects, with those that it uses or that lead to it. Pure. Without `app`, selects all. */
export function objectsOfApp(all: readonly BackedUpObject[], app: string | undefined): BackedUpObject[] {
  if (app === undefined) return [...all];
  const label = objectName(app);
  const objects = new Map(all.map((each) => [each, anyObject(each.object)]));
  const isMember = ({ metadata }: AnyObject) =>
    [composeProjectLabel, releaseLabel, generatedValuesLabel].some((key) => metadata?.labels?.[key] === label) ||
    metadata?.annotations?.[appliedByAnnotation]?.split(",").includes(app) === true ||
    metadata?.name === `${buildTagsPrefix}${label}`;
  const isRecordOfApp = (object: AnyObject) => objectName(parseRecord(object)?.id.name ?? `not-${label}`) === label;
  const members = [...objects.values()].filter(
    (one) => isMember(one) || (one.kind === "ConfigMap" && isRecordOfApp(one)),
  );
  if (members.length === 0) return [];
  const workloads = members.filter(podTemplateOf);
  const isOfWorkload = (one: AnyObject) =>
    podTemplateOf(one)
      ? workloads.some((owner) => isOwnedBy(one, owner))
      : one.kind !== "Ingress" && belongsToAny(one, workloads);
  const chosen = [...objects.values()].filter((one) => members.includes(one) || isOfWorkload(one));
  const services = chosen.flatMap(({ kind, metadata }) => (kind === "Service" ? (metadata?.name ?? []) : []));
  const routes = [...objects.values()].filter(
    (one) => one.kind === "Ingress" && backendNames(one).some((name) => services.includes(name)),
  );
  const isOfNamespace = (one: AnyObject) =>
    /^(Namespace|LimitRange)$/.test(one.kind ?? "") ||
    (one.kind === "ServiceAccount" && one.metadata?.name === "default") ||
    (one.kind === "ConfigMap" && one.metadata?.name?.startsWith(imageListPrefix)) ||
    fieldOf(one, "type") === "kubernetes.io/dockerconfigjson";
  return [...objects].flatMap(([each, one]) =>
    [...chosen, ...routes].includes(one) || isOfNamespace(one) || routes.some((route) => referencesObject(route, one))
      ? each
      : [],
  );
}
