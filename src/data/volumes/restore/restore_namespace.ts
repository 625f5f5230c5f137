/** Restores one namespace from a backup into the running cluster. */

import { isDeepStrictEqual } from "node:util";
import { withCurrentPasswords } from "../../../apps/apply/databases/current_passwords.ts";
import { releaseLabel } from "../../../apps/model/releases/content.ts";
import { rollbackCommand } from "../../../apps/model/releases/release.ts";
import type { Client } from "../../../client/client.ts";
import { takeInventory } from "../../../cluster/inventory/inventory.ts";
import { describeError } from "../../../env/log.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { networksAnnotation } from "../../../kinds/core/service/annotations.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import type { NetworkPolicy } from "../../../kinds/networking/network_policy.ts";
import { fieldOf } from "../../../lib/record.ts";
import { isAccessObject } from "../../../wherry_api/access/names.ts";
import { composeEnvironmentLabel, composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { passwordHistoryKey, passwordHistoryLabel } from "../../../wherry_api/deploy/database_logins.ts";
import { withoutUpgradeSuffix } from "../../../wherry_api/deploy/databases.ts";
import { isMarkedAsCopy } from "../../../wherry_api/storage/namespace_copy.ts";
import { isQuarantinePolicy } from "../../../wherry_api/storage/quarantine.ts";
import type { Backup } from "../../backup/archive.ts";
import { BackupError, OverridableError } from "../../backup/backup_error.ts";
import { type BackedUpObject, objectNamesInBackup, readNamespaceFromBackup } from "../../backup/objects.ts";
import { mayHoldGeneratedData, type RestorableObject, restorableObjects } from "../../backup/restored_objects.ts";
import { readInventoryInput } from "../groups/read_inventory.ts";
import { isSameWriter, secondWriterProblem, writersIn } from "../groups/second_writers.ts";
import { createIfMissing, kindOf } from "../trash/create_objects.ts";
import { keyOf, metadataOf } from "../trash/undeleted_objects.ts";
import { imageUsagePredicate, type SavedImage, type SourceBackup } from "./contents.ts";
import type { RestoreContext } from "./context.ts";
import {
  copyMarkFor,
  hostPathWarnings,
  markedAsCopy,
  movedToNamespace,
  scheduleWarnings,
  sharedNetworkWarnings,
  unpublished,
  unpublishedWarnings,
  withoutDeployHistory,
  withoutSharedWrites,
} from "./copy.ts";
import { findRemovedObjects, removedWarnings, withoutObjects } from "./existing_apps.ts";
import { imagesOfWorkloads, isFromRegistry } from "./images/saved_images.ts";
import { isHostPath, isRestorableItem, memberDisplayName } from "./members.ts";
import { type BackedUpStorage, NamespaceVolumeRestorer, readVolumeState } from "./namespace_volumes.ts";
import { newerDataInTrash } from "./newer_in_trash.ts";
import { withNodeNames } from "./node_names.ts";
import { loadImage } from "./operations.ts";
import { findOtherReleases, type OtherRelease } from "./other_releases.ts";
import { type DataRestoreOptions, type PlannedMember, willBeWritten } from "./plan.ts";
import { type DataPlan, planDataRestore } from "./plan_data.ts";
import { podSpecsOf } from "./pod_specs.ts";
import { describeHostAndPortConflicts, describeOwnershipChange } from "./present_owners.ts";
import { withPrivatePortsClosed } from "./private_ports.ts";
import { createQuarantine, planQuarantine, quarantineWarnings } from "./quarantine.ts";
import type { BackupDataReader } from "./restore_data.ts";
import { getIfExists } from "./restore_volume.ts";
import { planRestoredClaim } from "./restored_claims.ts";
import { type BackupOrigin, describePlan, readBackupOrigin, runPlan } from "./run_plan.ts";
import { inventoryInputOf, objectsOfKind, savedInventoryInput } from "./saved_inventory.ts";

export interface NamespaceRestoreOptions extends Omit<DataRestoreOptions, "path"> {
  /** The reader for the backup's volume data. Absent if only API objects are restored. */
  readonly data?: BackupDataReader | undefined;
  readonly newName?: string | undefined;
  /** False lets a copy act as the original at once. */
  readonly quarantine?: boolean | undefined;
}

export interface NamespacePlan {
  /** The namespace that is restored into. */
  readonly namespace: string;
  /** The annotations to add, if the namespace exists already and must be marked as a copy. */
  readonly missingCopyMark: Readonly<Record<string, string>> | undefined;
  /** The policies to create before any workload. */
  readonly quarantines: readonly NetworkPolicy[];
  readonly origin: BackupOrigin;
  /** The objects as they are in the backup. */
  readonly originals: readonly BackedUpObject[];
  /** The objects in the form in which they are created. */
  readonly restorable: readonly RestorableObject[];
  readonly storage: BackedUpStorage;
  readonly dataPlan: DataPlan | undefined;
  readonly images: readonly (SavedImage & SourceBackup)[];
  readonly otherReleases: readonly OtherRelease[];
  readonly warnings: readonly string[];
}

/** Decides what `restoreNamespace` will do, and changes nothing. Throws if the restore must not run. */
export async function planNamespaceRestore(
  context: RestoreContext,
  backup: Backup,
  sourceNamespace: string,
  revision: number | undefined,
  options: NamespaceRestoreOptions,
): Promise<NamespacePlan> {
  const { client, random } = context;
  const { data, newName: namespace = sourceNamespace } = options;
  const isCopy = namespace !== sourceNamespace;
  const { objects: saved, volumes } = readNamespaceFromBackup(backup, sourceNamespace, revision, random);
  const origin = await readBackupOrigin(client, backup);
  // A copy from another cluster has nothing to do with an app of the same name in this one.
  const isUnrelated = isCopy && origin.otherClusterUid !== undefined;
  const histories = { namespace: sourceNamespace, labelSelector: passwordHistoryLabel };
  const originals = withCurrentPasswords(saved, isUnrelated ? [] : (await client.listAll(secretKind, histories)).items);
  const restorable = restorableObjects(originals);
  const removed = options.inPlace && !isCopy ? await findRemovedObjects(client, namespace, restorable) : [];
  const restorableInTarget = restorable
    .filter((each) => !removed.includes(each) && !(isCopy && isAccessObject(each.object)))
    .filter(({ object }) => !isQuarantinePolicy(object))
    .map((each) => movedToNamespace(each, sourceNamespace, namespace));
  const claimNames = new Set(restorableInTarget.filter(isClaim).map(nameOf));
  const storage = {
    clusterUid: isCopy ? undefined : backup.manifest.clusterUid,
    claims: objectsOfKind(originals, persistentVolumeClaimKind).filter(({ metadata }) => claimNames.has(metadata.name)),
    volumes: objectsOfKind(volumes, persistentVolumeKind),
  };
  await checkNotTerminating(client, namespace, claimNames);
  const originalsInTarget = originals.map((each) => movedToNamespace(each, sourceNamespace, namespace));
  const otherUsersProblem = options.allowNewUsers
    ? undefined
    : await describeOwnershipChange(client, namespace, originalsInTarget, isCopy);
  if (otherUsersProblem !== undefined)
    throw new OverridableError(
      "allowNewUsers",
      `nothing was restored: ${otherUsersProblem}. To restore beside it, use --new-name with an unused name`,
    );
  if (!isCopy && !options.allowSecondWriter)
    await checkNoSecondWriter(context, backup, revision, namespace, withoutObjects(originals, removed));
  const needsCopyMark = isCopy && (await checkCopyMark(client, namespace, restorableInTarget));
  const objects = isCopy ? unpublished(restorableInTarget) : restorable;
  const isWanted = options.quarantine !== false;
  const quarantines = await planQuarantine(client, { namespace, isCopy, isWanted, objects });
  const request = { ...options, namespace: sourceNamespace, revision, newName: isCopy ? namespace : undefined };
  const dataPlan =
    data &&
    (await planDataRestore(context, data, request, origin.otherClusterUid, {
      restorable: claimNames,
      surviving: isCopy ? new Set() : await claimsWithSurvivingVolumes(client, namespace, storage),
    }));
  const members = dataPlan?.groups.flat() ?? [];
  if (options.inPlace && !members.some(willBeWritten)) {
    const isStateless = members.length === 0 && restorable.some(isOfApp) && !(await hasData(client, namespace));
    if (!isStateless) throw noDataError(sourceNamespace, members);
  }
  if (isCopy && !restorable.some(isOfApp) && (await hasPods(client, sourceNamespace)))
    throw new BackupError(
      `nothing was restored: the backup has no app in ${sourceNamespace}. Use another one: wherry backup list shows them`,
    );
  // A Compose service gets a PVC for each VOLUME in its image, and that PVC gets a new name whenever the service is
  // reinstalled. The plan may therefore restore data into a PVC whose name differs from the name in the backup. In that
  // case, the old PVC is not re-created.
  const supersededClaimNames = (dataPlan?.groups.flat() ?? []).flatMap(({ saved, claimName }) =>
    saved?.claim === undefined || saved.claim.metadata.name === claimName ? [] : [saved.claim.metadata.name],
  );
  const copyMark = copyMarkFor(sourceNamespace, restorableInTarget);
  const skippedItems = (isCopy && data?.readNamespace(sourceNamespace, revision).items.filter(isHostPath)) || [];
  const preparedObjects = (isCopy ? withoutDeployHistory(unpublished(restorableInTarget)) : restorableInTarget)
    .filter((each) => !(isClaim(each) && supersededClaimNames.includes(nameOf(each))))
    .map(({ plural, object }) => ({
      plural,
      object: withNodeNames(object, () => dataPlan?.nodeChooser.replacementNodes ?? {}),
    }))
    .map((each) => ({
      label: objectDisplayName(each),
      ...(isCopy ? withoutSharedWrites(markedAsCopy(each, copyMark)) : { copy: each }),
    }));
  const isImageUsed = imageUsagePredicate(() => originals);
  // A volume that a major upgrade has replaced is not missing.
  const upgraded = [...claimNames].filter((name) => withoutUpgradeSuffix(name) !== name).map(withoutUpgradeSuffix);
  const onlyInEarlierBackups = (isCopy ? [] : (data?.onlyInEarlierBackups(sourceNamespace, revision) ?? [])).filter(
    ({ name }) => !upgraded.includes(withoutUpgradeSuffix(name)),
  );
  const replacesData = options.inPlace && !isCopy && dataPlan?.groups.flat().some(willBeWritten);
  const otherReleases = replacesData ? await findOtherReleases(client, namespace, originals, dataPlan) : [];
  const ports = await withPrivatePortsClosed(
    client,
    preparedObjects.flatMap(({ copy }) => copy ?? []),
    originals,
  );
  return {
    namespace,
    origin,
    originals,
    dataPlan,
    otherReleases,
    quarantines,
    missingCopyMark: needsCopyMark ? copyMark : undefined,
    restorable: ports.objects,
    storage: {
      ...storage,
      claims: storage.claims.filter(({ metadata }) => !supersededClaimNames.includes(metadata.name)),
    },
    images: data?.contents.images(isImageUsed).filter(({ names }) => names.some(isImageUsed)) ?? [],
    warnings: [
      ...otherReleases.flatMap(({ warning }) => warning ?? []),
      ...removedWarnings(removed),
      ...ports.warnings,
      ...preparedObjects.flatMap(({ label, warning }) => (warning === undefined ? [] : [`${label} ${warning}`])),
      ...imagesOfWorkloads(data?.contents, originals).missing.map(({ text }) => text),
      ...hostPathWarnings(skippedItems.filter(isRestorableItem).flatMap(({ path }) => path ?? [])),
      ...quarantineWarnings(quarantines, namespace),
      ...(isCopy ? unpublishedWarnings(restorableInTarget, namespace) : []),
      ...(isCopy ? scheduleWarnings(restorableInTarget) : []),
      ...(isCopy ? sharedNetworkWarnings(restorableInTarget, namespace) : []),
      ...onlyInEarlierBackups.map(
        ({ name, backup }) =>
          `${name.startsWith("/") ? `no workload in this backup uses ${name}` : `this backup has no volume ${name}`}, so it is not restored. Its last data is in ${backup}. To restore it, add --volume ${name}`,
      ),
      ...(isCopy || dataPlan === undefined ? [] : await newerDataInTrash(context, dataPlan)),
    ],
  };
}

const isOfApp = (each: RestorableObject) => isClaim(each) || podSpecsOf(each.object).length > 0;

const hasPods = async (client: Client, namespace: string) =>
  (await client.list(podKind, { namespace, limit: 1 })).items.length > 0;

const hasData = async (client: Client, namespace: string) =>
  takeInventory(await readInventoryInput(client, namespace)).some(isRestorableItem);

function noDataError(namespace: string, members: readonly PlannedMember[]): BackupError {
  const causes = members.flatMap((member) =>
    member.missing ? `${memberDisplayName(member)} has none, because ${member.missing.reason}. ` : [],
  );
  return new BackupError(
    `nothing was restored: the backup has NO DATA of ${namespace}. ${causes.join("")}To see how far back it can go, run: wherry status. To restore only missing objects, omit --in-place`,
  );
}

/**
 * Returns whether a copy adds Compose services to an existing namespace that lacks the mark. Throws if that namespace
 * has Compose services already, because the mark would take them off their shared networks too.
 */
async function checkCopyMark(
  client: Client,
  namespace: string,
  objects: readonly RestorableObject[],
): Promise<boolean> {
  const isOnNetwork = (service: unknown) => Boolean(fieldOf(service, "metadata", "annotations", networksAnnotation));
  const copied = objects.filter(({ plural, object }) => plural === "services" && isOnNetwork(object)).map(nameOf);
  if (copied.length === 0) return false;
  const present = await getIfExists(client, namespaceKind, { name: namespace });
  if (present === undefined || isMarkedAsCopy(present)) return false;
  const { items } = await client.listAll(serviceKind, { namespace });
  if (copied.every((name) => items.some(({ metadata }) => metadata.name === name))) return false;
  if (!items.some(isOnNetwork)) return true;
  throw new BackupError(
    `nothing was restored: the namespace ${namespace} has Compose services, and as a copy it would leave their shared networks. Use --new-name with an unused name`,
  );
}

/**
 * Throws if the restore would leave two workloads writing to the same data. For example, the backup contains a workload
 * that writes to a directory, and a different workload has started writing to that directory since the backup.
 */
async function checkNoSecondWriter(
  { client, random }: RestoreContext,
  backup: Backup,
  revision: number | undefined,
  namespace: string,
  objects: readonly BackedUpObject[],
): Promise<void> {
  const problem = await secondWriterProblem(client, {
    namespace,
    savedObjects: inventoryInputOf(objects),
    wasAlreadyWriting(other) {
      const names = objectNamesInBackup(backup, "namespaces", revision).filter(
        (name) => name === other.workload.namespace,
      );
      return writersIn(savedInventoryInput(backup, names, revision, random)).some((each) => isSameWriter(each, other));
    },
  });
  if (problem !== undefined) throw new OverridableError("allowSecondWriter", `nothing was restored: ${problem}`);
}

/** Returns the names of the missing claims that will be bound to a volume that still has their data. */
async function claimsWithSurvivingVolumes(
  client: Client,
  namespace: string,
  storage: BackedUpStorage,
): Promise<Set<string>> {
  const { state, existingClaims } = await readVolumeState(client, namespace, storage);
  const surviving = storage.claims.filter(
    (claim) =>
      !existingClaims.some(({ metadata }) => metadata.name === claim.metadata.name) &&
      "volume" in planRestoredClaim(claim, state),
  );
  return new Set(surviving.map(({ metadata }) => metadata.name));
}

export function describeNamespacePlan({ origin, dataPlan, images, warnings }: NamespacePlan): string[] {
  return [
    origin.text,
    ...(dataPlan === undefined ? [] : describePlan(dataPlan)),
    ...images.map(
      ({ image, time, backup }) =>
        `image ${image} will be loaded from the data of ${time} (${backup}) if it is missing`,
    ),
    ...warnings.map((warning) => `WARNING: ${warning}`),
  ];
}

/** Lists the objects that the restore would create, and those that already exist, as "PLURAL/NAME". */
export async function previewObjects(client: Client, { namespace, restorable }: NamespacePlan) {
  const toCreate: string[] = [];
  const unchanged: string[] = [];
  for (const each of restorable) {
    const present = await getIfExists(client, kindOf(each), { namespace, name: nameOf(each) });
    (present === undefined ? toCreate : unchanged).push(objectDisplayName(each));
  }
  return { created: toCreate, unchanged };
}

/** Creates the missing objects, and leaves existing ones unchanged. Returns whether everything was restored. */
export async function restoreNamespace(
  context: RestoreContext,
  backup: Backup,
  sourceNamespace: string,
  revision: number | undefined,
  options: NamespaceRestoreOptions = {},
): Promise<boolean> {
  const plan = await planNamespaceRestore(context, backup, sourceNamespace, revision, options);
  return runNamespacePlan(context, plan, options);
}

export async function runNamespacePlan(
  context: RestoreContext,
  plan: NamespacePlan,
  { data, allowEmpty = false, inPlace = false }: NamespaceRestoreOptions,
): Promise<boolean> {
  const { namespace, restorable, dataPlan } = plan;
  // In place, the nodes usually have the images. One that is loaded is reported then.
  for (const line of describeNamespacePlan(inPlace ? { ...plan, images: [] } : plan)) await context.warn(line);
  const volumesToWrite = dataPlan?.groups.flat().filter(willBeWritten) ?? [];
  const isRestoredWithData = (name: string) => volumesToWrite.some(({ claimName }) => claimName === name);
  const creator = new ObjectCreator(context, {
    hasRestoredData: volumesToWrite.length > 0,
    hasReleaseAdvice: plan.otherReleases.length > 0,
    listsUnchanged: !inPlace,
  });

  if (plan.missingCopyMark !== undefined)
    await context.client.patch(namespaceKind, { name: namespace }, "application/merge-patch+json", {
      metadata: { annotations: plan.missingCopyMark },
    });
  // Restore the data before any workload, because a StatefulSet would create its missing PVC with an empty volume.
  const [namespaceObject, ...remainingObjects] = restorable;
  if (namespaceObject !== undefined && !(await creator.create(namespaceObject)) && data !== undefined) return false;
  for (const policy of plan.quarantines) await createQuarantine(context.client, policy);
  let hasImageFailed = false;
  if (data !== undefined && dataPlan !== undefined) {
    await runPlan(context, data, dataPlan);
    hasImageFailed = !(await restoreImages(context, data, plan.images, dataPlan));
  }

  const claims = plan.storage.claims
    .filter(({ metadata }) => !isRestoredWithData(metadata.name))
    .map((claim) => ({ ...claim, metadata: { ...claim.metadata, namespace } }));
  const volumeRestorer = new NamespaceVolumeRestorer(context, namespace);
  await volumeRestorer.reserve({ ...plan.storage, claims }, allowEmpty);
  for (const each of remainingObjects) {
    if (isClaim(each) && isRestoredWithData(nameOf(each))) continue;
    const claim = isClaim(each) ? claims.find(({ metadata }) => metadata.name === nameOf(each)) : undefined;
    const object = claim === undefined ? each.object : volumeRestorer.claimToCreate(each.object, claim);
    if (object !== undefined) await creator.create({ ...each, object });
  }
  if (inPlace && creator.unchangedCount > 0)
    await context.print(`Objects that already exist are unchanged (${creator.unchangedCount})`);
  await creator.restoreOwnerReferences(plan);
  for (const line of await describeHostAndPortConflicts(context.client, namespace))
    await context.warn(`WARNING: ${line}`);
  const hasAllVolumes = await volumeRestorer.reportOutcomes();
  for (const line of plan.otherReleases.flatMap(({ advice }) => advice)) await context.warn(line);
  return hasAllVolumes && creator.isComplete && !hasImageFailed;
}

/** Loads the saved images into the nodes. Resolves to true if each one was loaded, or can be pulled. */
async function restoreImages(
  context: RestoreContext,
  { repository }: BackupDataReader,
  images: readonly SavedImage[],
  { nodeChooser }: DataPlan,
): Promise<boolean> {
  let isComplete = true;
  for (const { snapshot, image, node } of images)
    try {
      const nodeName = nodeChooser.chooseForImage(node);
      const { isLoaded } = await context.nodeRpc.call(nodeName, loadImage, { repository, snapshot, image });
      if (isLoaded) await context.print(`image ${image} restored on node ${nodeName}`);
    } catch (error) {
      const text = `image ${image} could not be restored: ${describeError(error)}`;
      const isPulled = isFromRegistry(snapshot);
      isComplete &&= isPulled;
      await context.warn(isPulled ? `warning: ${text}. It is pulled from its registry instead` : `error: ${text}`);
    }
  return isComplete;
}

/** A history of passwords opens older data too, so its Secret must not be replaced by the backup's. */
export const fitsSavedData = (existing: RestorableObject["object"], saved: RestorableObject["object"]): boolean =>
  fieldOf(existing, "data", passwordHistoryKey) !== undefined || isDeepStrictEqual(existing.data, saved.data);

/** An app's Secrets are changed by deploying it, not by hand. Those of its releases are only history. */
export function changedSecretText(secret: RestorableObject, hasReleaseAdvice = false): string | undefined {
  const labelOf = (name: string) => fieldOf(secret.object, "metadata", "labels", name);
  if (labelOf(releaseLabel) !== undefined) return undefined;
  // Its name is a digest of its values, so only the current password that the restore has put in can differ.
  if (labelOf(composeEnvironmentLabel) !== undefined) return undefined;
  const app = labelOf(composeProjectLabel);
  const { namespace } = metadataOf(secret.object);
  if (app !== undefined && hasReleaseAdvice) return undefined;
  return app === undefined
    ? `WARNING: ${objectDisplayName(secret)} has changed since the backup. If the restored data needs its old values, delete it and restore again`
    : `note: ${app} keeps its current settings, which differ from the backup's. If the restored data needs the earlier ones, go back with: ${rollbackCommand({ name: String(app), namespace: String(namespace) })}`;
}

type CreatorOptions = Readonly<Record<"hasRestoredData" | "hasReleaseAdvice" | "listsUnchanged", boolean>>;

class ObjectCreator {
  isComplete = true;
  unchangedCount = 0;
  readonly #context: RestoreContext;
  readonly #options: CreatorOptions;
  readonly #created: RestorableObject[] = [];
  readonly #warnings = new Set<string>();

  constructor(context: RestoreContext, options: CreatorOptions) {
    this.#context = context;
    this.#options = options;
  }

  /** Creates the object unless it already exists. Returns false if that fails. */
  async create(each: RestorableObject): Promise<boolean> {
    const { client, print, warn, formatError } = this.#context;
    const { hasRestoredData, hasReleaseAdvice, listsUnchanged } = this.#options;
    const label = objectDisplayName(each);
    try {
      const isCreated = (await createIfMissing(client, each)) !== undefined;
      if (isCreated || listsUnchanged) await print(`${label} ${isCreated ? "restored" : "already exists, unchanged"}`);
      else this.unchangedCount++;
      if (isCreated) this.#created.push(each);
      else if (each.plural === "secrets" && each.object.data !== undefined && hasRestoredData) {
        const existing: RestorableObject["object"] = { ...(await client.get(kindOf(each), metadataOf(each.object))) };
        const text = fitsSavedData(existing, each.object) ? undefined : changedSecretText(each, hasReleaseAdvice);
        if (text !== undefined && !this.#warnings.has(text)) await warn(text);
        if (text !== undefined) this.#warnings.add(text);
      }
      return true;
    } catch (error) {
      await warn(formatError(error, `${label} could not be restored`));
      this.isComplete = false;
      return false;
    }
  }

  /**
   * Sets the owner references of the restored Secrets and ConfigMaps, because a Kubernetes operator updates only the
   * objects that it owns.
   */
  async restoreOwnerReferences({ namespace, originals }: NamespacePlan): Promise<void> {
    const { client, warn, formatError } = this.#context;
    const byUid = new Map(originals.map((each) => [metadataOf(each.object).uid, each]));
    const byKey = new Map(originals.map((each) => [keyOf(each), metadataOf(each.object)]));
    for (const each of this.#created.filter(({ plural }) => mayHoldGeneratedData(plural)))
      try {
        const ownerReferences = [];
        for (const reference of byKey.get(keyOf(each))?.ownerReferences ?? []) {
          const originalOwner = byUid.get(reference.uid);
          const owner =
            originalOwner && (await getIfExists(client, kindOf(originalOwner), { namespace, name: reference.name }));
          if (owner !== undefined) ownerReferences.push({ ...reference, uid: owner.metadata.uid });
        }
        if (ownerReferences.length === 0) continue;
        const patch = { metadata: { ownerReferences } };
        await client.patch(kindOf(each), metadataOf(each.object), "application/merge-patch+json", patch);
      } catch (error) {
        await warn(formatError(error, `the owner of ${objectDisplayName(each)} could not be set`));
        this.isComplete = false;
      }
  }
}

const isClaim = ({ plural }: RestorableObject) => plural === "persistentvolumeclaims";
const nameOf = ({ object }: RestorableObject) => metadataOf(object).name;
export const objectDisplayName = (each: RestorableObject): string => `${each.plural}/${nameOf(each)}`;

/**
 * Throws if the namespace or one of the claims is being deleted. The restore would skip such a claim because it still
 * exists, and its app would end up without a volume.
 */
async function checkNotTerminating(client: Client, namespace: string, claims: ReadonlySet<string>): Promise<void> {
  const present = await getIfExists(client, namespaceKind, { name: namespace });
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
