/** Finds and changes the objects of a restored cluster that still name a replaced node. */
import { isDeepStrictEqual } from "node:util";
import { z } from "zod";
import { recordLabel } from "../../../apps/model/record/keys.ts";
import { releaseLabel } from "../../../apps/model/releases/content.ts";
import type { Client } from "../../../client/client.ts";
import { controllerRevisionKind } from "../../../kinds/apps/controller_revision.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { replicaSetKind } from "../../../kinds/apps/replica_set.ts";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { cronJobKind } from "../../../kinds/batch/cron_job.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { podTemplateKind } from "../../../kinds/core/pod_template.ts";
import { replicationControllerKind } from "../../../kinds/core/replication_controller.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import type { Kind, KubeObject } from "../../../kinds/kind.ts";
import { ignoreNotFound } from "../../../kinds/meta/status_error.ts";
import { isRecord } from "../../../lib/record.ts";
import { listDeletionRecords, patchesToReplaceRecord, readDeletionRecord } from "../trash/deletion_records.ts";
import { mappedNode } from "./node_map.ts";
import { deletedWithNodeNames, withNodeNames } from "./node_names.ts";
import type { NodeMapLookup } from "./repin.ts";

type Source = readonly [kind: Kind<KubeObject>, selectors?: { labelSelector?: string; fieldSelector?: string }];

/** Owners come first, so that a running controller does not create an object with the old name again. */
const sources: readonly Source[] = [
  [deploymentKind],
  [statefulSetKind],
  [daemonSetKind],
  [cronJobKind],
  [replicaSetKind],
  [replicationControllerKind],
  [controllerRevisionKind],
  [jobKind],
  [podTemplateKind],
  [podKind, { fieldSelector: "spec.nodeName=" }],
  [persistentVolumeClaimKind],
  [configMapKind, { labelSelector: recordLabel }],
  [secretKind, { labelSelector: releaseLabel }],
];

/** A merge patch. Like a `Repin`, it is computed once and stored, so that a retry does not map a name twice. */
export const Rename = z.object({ plural: z.string(), namespace: z.string(), name: z.string(), patch: z.unknown() });
export type Rename = z.infer<typeof Rename>;

/** Returns the changed fields, or undefined if there are none. */
function changesBetween(before: unknown, after: unknown): unknown {
  if (!isRecord(before) || !isRecord(after))
    return JSON.stringify(before) === JSON.stringify(after) ? undefined : JSON.parse(JSON.stringify(after));
  const changes = Object.entries(after)
    .map(([key, value]) => [key, changesBetween(before[key], value)])
    .filter(([, change]) => change !== undefined);
  return changes.length === 0 ? undefined : Object.fromEntries(changes);
}

export async function planRenames(client: Client, nodeMapFor: NodeMapLookup): Promise<Rename[]> {
  const renames: Rename[] = [];
  for (const [kind, selectors] of sources)
    for (const object of (await client.listAll(kind, selectors)).items) {
      const patch = changesBetween(object, withNodeNames({ ...object }, nodeMapFor));
      const { namespace = "", name } = object.metadata;
      if (patch !== undefined) renames.push({ plural: kind.plural, namespace, name, patch });
    }
  return [...renames, ...(await planTrashRenames(client, nodeMapFor))];
}

/** An undelete would otherwise bring back workloads that select the replaced node. */
async function planTrashRenames(client: Client, nodeMapFor: NodeMapLookup): Promise<Rename[]> {
  const renames: Rename[] = [];
  for (const summary of (await listDeletionRecords(client)).summaries) {
    // A damaged record must not stop the restore.
    const contents = await readDeletionRecord(client, summary).catch(() => undefined);
    if (contents === undefined) continue;
    const changed = {
      objects: contents.objects.map(({ plural, object }) => ({
        plural,
        object: deletedWithNodeNames(object, nodeMapFor),
      })),
      volumes: contents.volumes.map((volume) => deletedWithNodeNames(volume, nodeMapFor)),
    };
    const nodeName = mappedNode(nodeMapFor({ containers: [] }), summary.nodeName ?? "") ?? summary.nodeName;
    if (nodeName === summary.nodeName && isDeepStrictEqual(changed, contents)) continue;
    for (const patch of patchesToReplaceRecord({ ...summary, nodeName }, changed))
      renames.push({ plural: secretKind.plural, ...patch });
  }
  return renames;
}

/** `client` must be the restore's own, because the templates of Jobs and pods are otherwise immutable. */
export async function applyRename(client: Client, { plural, namespace, name, patch }: Rename): Promise<void> {
  for (const [kind] of sources.filter(([each]) => each.plural === plural))
    await client.patch(kind, { namespace, name }, "application/merge-patch+json", patch).catch(ignoreNotFound);
}
