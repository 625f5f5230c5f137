/** Previews and runs the restore of a namespace, a claim or a path. A preview changes nothing. */
import { BackupError } from "../../backup/backup_error.ts";
import { nodeOfVolume } from "../../inventory/volume_items.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import type { RestorePreview } from "../../kinds/storage/data_api.ts";
import { isReplicated } from "../../kinds/storage/replicated.ts";
import { humanDuration } from "../../lib/duration.ts";
import { podsOfVolume } from "../../volumes/hold/volume_pods.ts";
import type { RestoreSource } from "../../volumes/restore/context.ts";
import { claimsInBackup, type DataRestore } from "../../volumes/restore/restore_data.ts";
import {
  type ClaimDataPlan,
  nameOf,
  planNamespaceRestore,
  restoreNamespace,
} from "../../volumes/restore/restore_namespace.ts";
import { find } from "../../volumes/restore/restore_volume.ts";
import { kindOf } from "../../volumes/trash/create_objects.ts";
import { listTrash } from "../../volumes/trash/operations.ts";
import type { BackupContext } from "./context.ts";
import type { JobWork } from "./jobs.ts";
import type { RestoreRequest } from "./requests.ts";
import { openBackup, openData, restoreContext } from "./saved_backups.ts";

export async function previewRestore(context: BackupContext, request: RestoreRequest): Promise<RestorePreview> {
  const { namespace, claim: claimName, newName, inPlace, path } = request;
  const source = await openBackup(context, request);
  const data = await openData(context, source);
  if (claimName !== undefined) {
    const { plan, into } = await planClaim(context, source, data, request);
    if (path !== undefined) await data?.files(plan.claim.spec.volumeName ?? "", path);
    return { created: [], unchanged: [], claims: [await describeClaim(context, data, plan, into)] };
  }
  const options = { data, newName, inPlace };
  const { restorable, plans } = await planNamespaceRestore(context, source.backup, namespace, undefined, options);
  const [created, unchanged]: [string[], string[]] = [[], []];
  const target = newName ?? namespace;
  for (const each of restorable) {
    const name = nameOf(each);
    const present = await find(context.client, kindOf(each), { namespace: target, name });
    (present === undefined ? created : unchanged).push(`${each.plural}/${name}`);
  }
  const claims = plans.map((plan) =>
    describeClaim(context, data, plan, { namespace: target, name: plan.claim.metadata.name }),
  );
  return { created, unchanged, claims: await Promise.all(claims) };
}

/** Decrypts the backup, so that a wrong key fails the request, and returns the restore as a job. */
export async function prepareRestore(
  context: BackupContext,
  request: RestoreRequest,
): Promise<{ subject: string; work: JobWork }> {
  const { namespace, claim: claimName, newName, inPlace, path } = request;
  const source = await openBackup(context, request);
  const work: JobWork = async (output) => {
    output.showProgress({ text: "Reading the backup" });
    const data = await openData(context, source, output);
    output.showProgress(undefined);
    if (claimName === undefined) {
      const options = { data, newName, inPlace };
      return restoreNamespace(restoreContext(context, output), source.backup, namespace, undefined, options);
    }
    const { plan, volumes, into } = await planClaim(context, source, data, request);
    await data?.restoreClaim(plan.claim, volumes, { ...into, inPlace, path });
    return true;
  };
  const what = claimName === undefined ? `namespace ${namespace}` : `volume ${namespace}/${claimName}`;
  return { subject: `${path ? `${path} in ` : ""}${what}${newName ? ` as ${newName}` : ""}`, work };
}

async function planClaim(
  { client, random }: BackupContext,
  { backup }: RestoreSource,
  data: DataRestore | undefined,
  { namespace, claim: name = "", newName, inPlace }: RestoreRequest,
) {
  const { claims, volumes } = claimsInBackup(backup, namespace, undefined, random);
  const claim = claims.find(({ metadata }) => metadata.name === name);
  if (claim === undefined || !data?.hasData(claim))
    throw new BackupError(`the backup has no data for the claim ${namespace}/${name}`);
  if ((await find(client, namespaceKind, { name: namespace })) === undefined)
    throw new BackupError(`the namespace ${namespace} does not exist. Restore the namespace instead`);
  const into = { namespace, name: newName ?? name };
  const current = await find(client, persistentVolumeClaimKind, into);
  if (current !== undefined && !inPlace)
    throw new BackupError(`the claim ${namespace}/${into.name} exists. Choose another name, or restore in place`);
  const plan: ClaimDataPlan = { claim, action: current?.spec.volumeName ? "replace" : "create" };
  return { plan, volumes, into };
}

async function describeClaim(
  { client, caller }: BackupContext,
  data: DataRestore | undefined,
  { claim, action }: ClaimDataPlan,
  into: { readonly namespace: string; readonly name: string },
): Promise<RestorePreview["claims"][number]> {
  const warnings = action === "keep" ? [] : (data?.dataOf(claim.spec.volumeName ?? "")?.warnings ?? []);
  const described = { name: into.name, action, pods: [], warnings };
  const current = action === "replace" ? await find(client, persistentVolumeClaimKind, into) : undefined;
  const volume = current && (await find(client, persistentVolumeKind, { name: current.spec.volumeName ?? "" }));
  if (volume === undefined) return described;
  const pods = (await podsOfVolume(client, volume)).map(({ metadata }) => metadata.name);
  if (isReplicated(volume)) return { ...described, pods, oldData: "is kept as a snapshot of the volume" };
  const node = nodeOfVolume(volume);
  if (node === undefined)
    throw new BackupError(`the claim ${into.name} has no local volume. Restore it under another name instead`);
  const { retentionMs } = await caller.call(node, listTrash, { sizes: false });
  const oldData =
    retentionMs > 0
      ? `goes to the trash of node ${node} for ${humanDuration(retentionMs)}`
      : `is deleted permanently, because the trash of node ${node} is turned off`;
  return { ...described, pods, oldData };
}
