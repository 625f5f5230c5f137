/** Serves the route that keeps an app's objects in the trash. See "Apps" in data/volumes/trash/DESIGN.md. */
import { authorize } from "../../api/authorization.ts";
import type { Identity } from "../../api/core.ts";
import { jsonResponse, methodNotAllowed } from "../../api/http/respond.ts";
import { readJson } from "../../api/http/wherry/json_body.ts";
import { parseRecord } from "../../apps/model/record/store.ts";
import { releaseLabel } from "../../apps/model/releases/content.ts";
import { secretOfSource } from "../../apps/sources/definition/source_secrets.ts";
import { parseStoredSource } from "../../apps/sources/definition/stored_source.ts";
import type { Client } from "../../client/client.ts";
import type { RestorableObject } from "../../data/backup/restored_objects.ts";
import { DeletionRecorder, type DeletionRecorderOptions } from "../../data/volumes/undelete/deletion_recorder.ts";
import { daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { statefulSetKind } from "../../kinds/apps/stateful_set.ts";
import { cronJobKind } from "../../kinds/batch/cron_job.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { ignoreNotFound } from "../../kinds/meta/status_error.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { networkPolicyKind } from "../../kinds/networking/network_policy.ts";
import { limitsPolicyName } from "../../wherry_api/access/names.ts";
import { TrashAppRequest, type TrashAppResult } from "../../wherry_api/storage/app_trash.ts";
import { isFork } from "../../wherry_api/storage/fork.ts";
import type { ApiServer } from "../api/api_server.ts";

export interface TrashAppContext extends Omit<DeletionRecorderOptions, "client"> {
  readonly api: Pick<ApiServer, "admin" | "core">;
}

/** The containers of `wherry run` are not among them, because they would run again. */
const keptKinds: readonly AnyKind[] = [
  deploymentKind,
  statefulSetKind,
  daemonSetKind,
  jobKind,
  cronJobKind,
  serviceKind,
  ingressKind,
  networkPolicyKind,
  configMapKind,
  secretKind,
  persistentVolumeClaimKind,
];

/** Half of a deletion's limit. A release without its content is still listed, but cannot be rolled back to. */
const maxReleaseBytes = 4 * 2 ** 20;

const restorable = ({ plural }: AnyKind, object: object): RestorableObject => ({ plural, object: { ...object } });

export async function serveTrashApp(context: TrashAppContext, request: Request, identity: Identity) {
  if (request.method !== "POST") throw methodNotAllowed();
  const { admin: client, core } = context.api;
  const app = await readJson(request, TrashAppRequest);
  authorize(core.authorizer, { identity, verb: "delete", group: "", resource: "secrets", namespace: app.namespace });
  const namespace = await client.get(namespaceKind, { name: app.namespace });
  const objects = isFork(namespace) ? [] : await readObjects(client, app);
  const recorder = new DeletionRecorder({ ...context, client });
  const isKept =
    objects.length > 0 && (await recorder.saveApp(app, [restorable(namespaceKind, namespace), ...objects]));
  return jsonResponse(200, { isKept } satisfies TrashAppResult);
}

async function readObjects(client: Client, app: TrashAppRequest): Promise<RestorableObject[]> {
  const { namespace } = app;
  const objects: RestorableObject[] = [];
  // The limits of an invited user's app end with the removal, and must confine it again when it comes back.
  for (const { kind: kindName, name } of [...app.objects, { kind: networkPolicyKind.kind, name: limitsPolicyName }]) {
    const kind = keptKinds.find((each) => each.kind === kindName);
    const object = kind && (await client.get(kind, { namespace, name }).catch(ignoreNotFound));
    if (kind !== undefined && object !== undefined) objects.push(restorable(kind, object));
  }
  for (const name of app.records) objects.push(...(await readRecordObjects(client, namespace, name)));
  return objects;
}

/** Returns the record's ConfigMap, the Secrets of its newest releases, and the Secret of its Git source. */
async function readRecordObjects(client: Client, namespace: string, name: string): Promise<RestorableObject[]> {
  const configMap = await client.get(configMapKind, { namespace, name }).catch(ignoreNotFound);
  const record = parseRecord(configMap && { ...configMap });
  if (configMap === undefined || record === undefined) return [];
  const objects = [restorable(configMapKind, configMap)];
  const { items } = await client.listAll(secretKind, { namespace, labelSelector: releaseLabel });
  const releases = items
    .filter(({ metadata }) => metadata.name.startsWith(`${name}.release-`))
    .sort((a, b) => b.metadata.name.localeCompare(a.metadata.name, "en", { numeric: true }));
  let bytes = 0;
  for (const release of releases) {
    bytes += JSON.stringify(release.data ?? {}).length;
    if (bytes <= maxReleaseBytes) objects.push(restorable(secretKind, release));
  }
  if (record.owner.type !== "source") return objects;
  const source = await client.get(secretKind, secretOfSource(record.owner.name)).catch(ignoreNotFound);
  // The namespace's users can edit the record, so it may name another app's source.
  const isOwnSource = source !== undefined && parseStoredSource(source)?.definition.namespace === namespace;
  return isOwnSource ? [...objects, restorable(secretKind, source)] : objects;
}
