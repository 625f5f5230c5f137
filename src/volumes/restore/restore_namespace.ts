/** Restores one namespace from a backup into the running cluster. */
import type { Backup } from "../../backup/archive.ts";
import { BackupError } from "../../backup/backup_error.ts";
import { objectsOf } from "../../backup/objects.ts";
import { type RestorableObject, restorableObjects, withoutAllocatedAddresses } from "../../backup/restored_objects.ts";
import type { Client } from "../../client/client.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { isRecord } from "../../lib/record.ts";
import { createIfMissing } from "../trash/create_objects.ts";
import type { RestoreContext } from "./context.ts";
import { readVolumeState, VolumeRestore } from "./namespace_volumes.ts";
import type { DataRestore } from "./restore_data.ts";
import { find } from "./restore_volume.ts";
import { type Claim, planRestoredClaim, type Volume } from "./restored_claims.ts";

export interface NamespaceRestoreOptions {
  /** Absent if no volume data is restored. */
  readonly data?: DataRestore | undefined;
  readonly newName?: string | undefined;
  /** Also replace the data of claims that exist. */
  readonly inPlace?: boolean | undefined;
  readonly allowEmpty?: boolean | undefined;
}

/** What a restore does with the data of one claim. */
export interface ClaimDataPlan {
  readonly claim: Claim;
  /** "keep": the cluster still has data for it. "none": the backup has no data for it. */
  readonly action: "create" | "replace" | "keep" | "none";
}

/** Decides what `restoreNamespace` does, and changes nothing. */
export async function planNamespaceRestore(
  { client, random }: Pick<RestoreContext, "client" | "random">,
  backup: Backup,
  original: string,
  revision: number | undefined,
  { data, newName: namespace = original, inPlace = false }: NamespaceRestoreOptions,
) {
  const backedUp = objectsOf(backup, original, revision, random);
  const restorable = restorableObjects(backedUp.objects).map((each) => inNamespace(each, original, namespace));
  const claimNames = new Set(restorable.filter(isClaim).map(nameOf));
  // Sound: stored objects were validated against their kinds' schemas.
  const saved = backedUp.objects
    .filter((each) => isClaim(each) && claimNames.has(nameOf(each)))
    .map(({ object }) => object as unknown as Claim);
  const volumes = backedUp.volumes.map(({ object }) => object as unknown as Volume);
  const clusterUid = namespace === original ? backup.manifest.clusterUid : undefined;
  await checkNotTerminating(client, namespace, claimNames);
  const now = data && (await readVolumeState(client, namespace, { clusterUid, claims: saved, volumes }));
  const plans = saved.map((claim): ClaimDataPlan => {
    if (now === undefined || !data?.hasData(claim)) return { claim, action: "none" };
    const { state, existing } = now;
    const current = existing.find(({ metadata }) => metadata.name === claim.metadata.name);
    const { action } = planRestoredClaim(claim, state);
    const survives = namespace === original && (action === "rebind" || action === "recreate");
    // A claim without a volume has no data to replace.
    const hasVolume = state.present?.some(({ metadata }) => metadata.name === current?.spec.volumeName) ?? false;
    if (!inPlace && (hasVolume || (current === undefined && survives))) return { claim, action: "keep" };
    return { claim, action: hasVolume ? "replace" : "create" };
  });
  return { objects: backedUp.objects, restorable, plans, volumes, clusterUid };
}

/** Creates the objects that are missing, and leaves the others as they are. Resolves to whether that is complete. */
export async function restoreNamespace(
  context: RestoreContext,
  backup: Backup,
  original: string,
  revision: number | undefined,
  options: NamespaceRestoreOptions = {},
): Promise<boolean> {
  const { data, newName: namespace = original, inPlace = false, allowEmpty = false } = options;
  const planned = await planNamespaceRestore(context, backup, original, revision, options);
  const { objects, restorable, plans, volumes, clusterUid } = planned;
  const claimNames = new Set(plans.map(({ claim }) => claim.metadata.name));

  // The data comes before any workload, because a StatefulSet would create its missing claim with an empty volume.
  const done = new Set<RestorableObject | undefined>();
  let failed = false;
  if (data !== undefined) {
    const first = restorable.find(({ plural }) => plural === "namespaces");
    if (first !== undefined && !(await createAndReport(context, first))) return false;
    done.add(first);
    for (const { claim, action } of plans.filter((each) => each.action !== "none")) {
      const { name } = claim.metadata;
      if (action === "keep") {
        await context.warn(`persistentvolumeclaims/${name} keeps the data that it has. To replace it, add --in-place`);
        continue;
      }
      await data.restoreClaim(claim, volumes, { namespace, name, inPlace: true });
      done.add(restorable.find((each) => isClaim(each) && nameOf(each) === name));
      claimNames.delete(name);
    }
    for (const { claim } of inPlace ? plans.filter(({ action }) => action === "none") : [])
      await context.warn(
        `WARNING: the backup has NO DATA for persistentvolumeclaims/${claim.metadata.name}, so none was replaced`,
      );
    failed = !(await data.restoreImages(objects));
  }

  const found = restorable.filter((each) => !done.has(each));
  const claims = plans
    .filter(({ claim }) => claimNames.has(claim.metadata.name))
    .map(({ claim }) => ({ ...claim, metadata: { ...claim.metadata, namespace } }));
  const storage = new VolumeRestore(context, namespace);
  await storage.reserve({ clusterUid, claims, volumes }, allowEmpty);
  for (const each of found) {
    const claim = isClaim(each) ? claims.find(({ metadata }) => metadata.name === nameOf(each)) : undefined;
    const object = claim === undefined ? each.object : storage.claimToCreate(each.object, claim);
    if (object !== undefined && !(await createAndReport(context, { ...each, object }))) failed = true;
  }
  return (await storage.finish()) && !failed;
}

/** Returns false if the object neither exists nor could be created. */
async function createAndReport(context: RestoreContext, each: RestorableObject): Promise<boolean> {
  const name = `${each.plural}/${nameOf(each)}`;
  let isCreated: boolean;
  try {
    isCreated = (await createIfMissing(context.client, each)) !== undefined;
  } catch (error) {
    await context.warn(context.formatError(error, `${name} could not be restored`));
    return false;
  }
  await context.print(isCreated ? `${name} restored` : `${name} already exists, unchanged`);
  return true;
}

/** Moves an object to another namespace. References to the old one are changed only in role bindings. */
function inNamespace({ plural, object }: RestorableObject, from: string, to: string): RestorableObject {
  if (from === to) return { plural, object };
  const metadata = isRecord(object.metadata) ? object.metadata : {};
  if (plural === "namespaces") {
    const labels = { ...(isRecord(metadata.labels) ? metadata.labels : {}), "kubernetes.io/metadata.name": to };
    return { plural, object: { ...object, metadata: { ...metadata, name: to, labels } } };
  }
  const moved = { ...object, metadata: { ...metadata, namespace: to } };
  if (plural === "services" && isRecord(object.spec) && object.spec.clusterIP !== "None")
    return { plural, object: { ...moved, spec: withoutAllocatedAddresses(object.spec) } };
  if (plural !== "rolebindings" || !Array.isArray(object.subjects)) return { plural, object: moved };
  const subjects = object.subjects.map((subject: unknown) =>
    isRecord(subject) && subject.namespace === from ? { ...subject, namespace: to } : subject,
  );
  return { plural, object: { ...moved, subjects } };
}

const isClaim = ({ plural }: RestorableObject) => plural === "persistentvolumeclaims";
export const nameOf = ({ object: { metadata } }: RestorableObject) => (isRecord(metadata) ? String(metadata.name) : "");

/** A claim that is being deleted would count as existing, and its app would be restored without a volume. */
async function checkNotTerminating(client: Client, namespace: string, claims: ReadonlySet<string>): Promise<void> {
  const present = await find(client, namespaceKind, { name: namespace });
  if (present?.metadata?.deletionTimestamp !== undefined)
    throw new BackupError(
      `the namespace ${namespace} is still being deleted, so nothing was restored. Wait until it is gone: wherry wait --for=delete namespace/${namespace}`,
    );
  if (claims.size === 0) return;
  const { items } = await client.listAll(persistentVolumeClaimKind, { namespace });
  const name = items.find(({ metadata }) => metadata.deletionTimestamp && claims.has(metadata.name))?.metadata.name;
  if (name !== undefined)
    throw new BackupError(
      `the claim ${namespace}/${name} is still being deleted, so nothing was restored. Wait until it is gone: wherry wait --for=delete pvc/${name} -n ${namespace}`,
    );
}
