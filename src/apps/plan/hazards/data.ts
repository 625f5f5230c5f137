/**
 * Detects mount paths that would get different or empty data after a deploy, and reports them as hazards that the user
 * must confirm. A mount's `identity` is the data that the Compose file refers to (a named volume, an anonymous volume
 * or a bind source). Its `backing` is where the cluster stores that data. The "record" describes the previous deploy.
 */

import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { either, type Message, worded } from "../../../wherry_api/deploy/wording.ts";
import { isWithin } from "../../../wherry_api/storage/host_paths.ts";
import { filledByAnnotation } from "../../../wherry_api/storage/kept_files.ts";
import { builtImagePrefix } from "../../builds/image_name.ts";
import { objectName } from "../../compose/project/names.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import { referencesObject } from "../../model/objects/usage.ts";
import { containersOf, findByKindAndName, isKind, projectOf, replicasOf } from "../../model/objects/workloads.ts";
import { type RecordedMount, type RecordedService, titleOfRecord } from "../../model/record/record.ts";
import { isImageVolumeClaim, isSameBacking } from "../../model/record/services.ts";
import {
  type Comparison,
  hazard,
  repositoryWithoutServiceName,
  type ServiceChange,
  serviceDisplayName,
} from "../facts/comparison.ts";
import { describeBacking, isSameIdentity } from "../volumes/reuse_volumes.ts";

const claimKind = "PersistentVolumeClaim";

export function dataHazards(comparison: Comparison): Hazard[] {
  return comparison.changes.flatMap((change) => [
    ...change.next.mounts.flatMap((mount) => missingClaimHazard(comparison, change, mount) ?? []),
    ...(change.before?.mounts ?? []).flatMap(
      (old) => lostMountHazard(comparison, change, old) ?? movedVolumeHazard(comparison, change, old) ?? [],
    ),
    ...change.next.mounts.flatMap(
      (mount) =>
        sharedVolumeHazard(comparison, change, mount) ??
        unusedPvcHazard(comparison, change, mount) ??
        hiddenDataHazard(comparison, change, mount) ??
        [],
    ),
  ]);
}

const dataHazard = ({ bundle }: Comparison, { next }: ServiceChange, path: string, message: string, remedy: Message) =>
  hazard("data", [serviceDisplayName(bundle, next), path], message, remedy);

const claimIn = ({ observed }: Comparison, { next }: ServiceChange, name: string) =>
  findByKindAndName(observed.objects, claimKind, next.namespace, name);

/** Whether the mount uses a PVC that the service would lose by moving to another namespace. */
const isLeftInOldNamespace = ({ backing }: RecordedMount, from: RecordedService | undefined, to: RecordedService) =>
  backing.type === "claim" && (from?.namespace ?? to.namespace) !== to.namespace;

/**
 * Whether this deploy removes the VOLUME at `path` from the image. False if the new image's VOLUME paths are unknown,
 * or if the previous image already lacked that path.
 */
const dropsImageVolume = (before: RecordedService | undefined, next: RecordedService, path: string) =>
  next.imageVolumes?.includes(path) === false && before?.imageVolumes?.includes(path) !== false;

/**
 * Whether a bind mount will lack the user's local files. There are two cases: a PVC is mounted instead of the local
 * path, or the file is too large to copy and nothing is mounted (the backing type "none").
 */
function isEmptyBindMount(mount: RecordedMount | undefined): boolean {
  const type = mount?.backing.type;
  return type === "none" || (type === "claim" && mount?.identity?.type === "path");
}

/** Whether the service loses the data at `old.path`, and the project's files cannot re-create it. */
function isLost(
  { manifest, next, before, isRenamed }: ServiceChange,
  old: RecordedMount,
  mount: RecordedMount | undefined,
): boolean {
  switch (old.backing.type) {
    case "none":
      return false;
    case "copy": // The files were copied into a ConfigMap or Secret.
      return isEmptyBindMount(mount);
    case "imageVolume":
      if (isRenamed || before?.workload !== next.workload) return true;
      return mount === undefined ? dropsImageVolume(before, next, old.path) : !isImageVolumeClaim(mount, next.workload);
    default:
  }
  if (isLeftInOldNamespace(old, before, next)) return true;
  const hasOldData = (one: RecordedMount) => isSameBacking(one.backing, old.backing) && one.subPath === old.subPath;
  // The data may move to another path, unless the image still expects it at the old one.
  if (mount === undefined && next.mounts.some(hasOldData)) return next.imageVolumes?.includes(old.path) === true;
  if (mount !== undefined && isSameBacking(old.backing, mount.backing)) {
    const dropsFiles = old.identity !== undefined && !old.omitsFiles && mount.omitsFiles === true && !mount.isWritable;
    return old.subPath !== mount.subPath || dropsFiles;
  }

  // The node mounts the PVC for an image's VOLUME path automatically. So its data is lost only if the image no longer
  // declares that path.
  if (mount === undefined && !isRenamed && isImageVolumeClaim(old, next.workload))
    return dropsImageVolume(before, next, old.path);
  if (!old.isWritable) return isReadOnlyDataLost(old, mount);
  return !old.isFile || isWritableFileLost(manifest, old, mount);
}

/**
 * Whether the service loses the data of the read-only mount `old`. It does if the new mount is an empty bind mount, or
 * if `old` was a volume and a different PVC replaces it.
 */
function isReadOnlyDataLost(old: RecordedMount, mount: RecordedMount | undefined): boolean {
  const isVolume = old.backing.type !== "hostPath" && old.identity?.type !== "path";
  return isEmptyBindMount(mount) || (mount?.backing.type === "claim" && isVolume);
}

/** Whether data is lost when the mount of a single writable file changes. */
function isWritableFileLost(
  manifest: ServiceChange["manifest"],
  old: RecordedMount,
  mount: RecordedMount | undefined,
): boolean {
  // Removing the mount is not treated as a loss, because users often omit ":ro" for files that a service only reads.
  if (mount === undefined) return false;
  const { type } = mount.backing;
  if (type === "copy") return replicasOf(manifest.object) < 2 && !isKind(manifest, "DaemonSet");
  return type !== "hostPath" || old.identity === undefined || isSameIdentity(old.identity, mount.identity);
}

/** Whether another mount takes over the data of `old`, a mount of a service that seems to have been renamed. */
function isStillMounted(
  allChanges: readonly ServiceChange[],
  { next, before = next }: ServiceChange,
  old: RecordedMount,
): boolean {
  const usesOldBacking = ({ backing }: RecordedMount) => isSameBacking(backing, old.backing);
  return allChanges.some((service) => {
    const mount = service.next.mounts.find(usesOldBacking);
    if (mount === undefined || isLeftInOldNamespace(old, before, service.next)) return false;
    const alreadyHadMount = !service.isRenamed && service.before?.mounts.some(usesOldBacking);
    if (!alreadyHadMount || !old.isWritable) return true;
    // `service` already mounted the data before the deploy. That alone does not mean that it takes the data over,
    // because it may be just a backup job. It counts only if it can write the data and the rename is doubtful. A rename
    // is doubtful if the old and the new service use different images.
    const isRenameDoubtful = repositoryWithoutServiceName(before) !== repositoryWithoutServiceName(next);
    return mount.isWritable && isRenameDoubtful;
  });
}

/** Whether the data has been moved to the new source of the mount: the old path has no files, and the new one has. */
function hasMovedOnHost({ observed }: Comparison, old: RecordedMount, mount: RecordedMount | undefined): boolean {
  const from = old.backing;
  const to = mount?.backing;
  if (from.type !== "hostPath" || to?.type !== "hostPath" || from.node !== to.node) return false;
  return observed.hostPathHasFiles?.get(from.path) === false && observed.hostPathHasFiles.get(to.path) === true;
}

/** An owner's rollback counts only for a volume that was filled, because the old version gets its own files back. */
function isAddedByFailedRelease(comparison: Comparison, change: ServiceChange, { backing }: RecordedMount): boolean {
  const { isAutomaticRollback = false, undoesFailedRelease = false } = comparison.options;
  const claim = backing.type === "claim" ? claimIn(comparison, change, backing.name) : undefined;
  const isFilled = claim?.object.metadata?.annotations?.[filledByAnnotation] !== undefined;
  return isAutomaticRollback || (undoesFailedRelease && isFilled);
}

function lostMountHazard(comparison: Comparison, change: ServiceChange, old: RecordedMount): Hazard | undefined {
  const { bundle, allChanges } = comparison;
  const { next, before = next, isRenamed } = change;
  const mount = next.mounts.find(({ path }) => path === old.path);
  // The failed release has added this volume. It keeps its data for the corrected one.
  if (isAddedByFailedRelease(comparison, change, old) && mount === undefined && !isRenamed) return undefined;
  // No service has ever seen what a release or scheduled command wrote to an anonymous volume of its own.
  const isCommand = bundle.isDockerfileApp && isKind(change.manifest, "Job", "CronJob");
  const isAnonymous = old.backing.type === "imageVolume" || isImageVolumeClaim(old, next.workload);
  if (isCommand && isAnonymous && mount?.backing.type === "claim") return undefined;
  if (!isLost(change, old, mount) || hasMovedOnHost(comparison, old, mount)) return undefined;
  const isMoved = isLeftInOldNamespace(old, before, next);
  if (
    old.backing.type === "claim" &&
    isClaimMissing(comparison, isMoved ? { ...change, next: before } : change, old.backing.name)
  )
    return undefined;
  // A rename is only a guess, so avoid false alarms. For a renamed service, report no loss in these cases:
  // - The service mounts nothing at this path, and the old volume was not anonymous.
  // - The service mounts something else at this path, but some service still mounts the old data.
  const hasStandaloneStorage = !["imageVolume", "copy"].includes(old.backing.type);
  if (
    isRenamed &&
    hasStandaloneStorage &&
    (mount === undefined ? old.identity?.type !== "anonymous" : isStillMounted(allChanges, change, old))
  )
    return undefined;
  const name = serviceDisplayName(bundle, next);
  if (isMoved) {
    const message = `${name} would move from the namespace ${before.namespace} to ${next.namespace}, and ${describeBacking(old.backing)} at ${old.path} would stay behind`;
    return dataHazard(
      comparison,
      change,
      old.path,
      message,
      "To keep the data, keep the namespace, or copy the data first",
    );
  }
  const subject = isRenamed ? `${name} seems to replace ${serviceDisplayName(bundle, before)}, which` : name;
  const currentStorage = `${describeBacking(old.backing)}${old.subPath ? ` (${old.subPath})` : ""}`;
  const message = `${subject} uses ${currentStorage} at ${old.path}, and ${isRenamed ? `${name} ` : ""}would ${describeOutcome(comparison, change, old, mount)}`;
  const isSetting = bundle.isDockerfileApp && !isRenamed && old.identity !== undefined && hasStandaloneStorage;
  return {
    ...dataHazard(comparison, change, old.path, message, remedy(comparison, change, old, mount)),
    ...(isSetting && !mount?.omitsFiles && { dropped: { service: name, path: old.path } }),
  };
}

function isClaimMissing(comparison: Comparison, change: ServiceChange, claim: string): boolean {
  const areClaimsUnreadable = comparison.observed.unreadable.some(({ kind }) => kind.kind === claimKind);
  return !areClaimsUnreadable && claimIn(comparison, change, claim) === undefined;
}

function describeOutcome(
  comparison: Comparison,
  change: ServiceChange,
  old: RecordedMount,
  mount: RecordedMount | undefined,
): string {
  if (mount === undefined)
    return old.identity?.type === "anonymous" && change.before?.workload !== change.next.workload
      ? "start with an empty volume there"
      : "no longer have that data there";
  const { backing, omitsFiles, subPath } = mount;
  if (backing.type === "copy") return "see only a read-only copy of the project's files there";
  if (omitsFiles) return "start with an empty volume, because the files are too large to copy to the cluster";
  const isNew =
    backing.type === "imageVolume" || (backing.type === "claim" && isClaimMissing(comparison, change, backing.name));
  return isNew
    ? "start with an empty volume instead"
    : `use ${describeBacking(backing)}${subPath ? ` (${subPath})` : ""} instead`;
}

function remedy(
  { bundle }: Comparison,
  { next, before }: ServiceChange,
  old: RecordedMount,
  mount: RecordedMount | undefined,
): Message {
  const { backing, identity } = old;
  if (backing.type === "copy" || mount?.omitsFiles)
    return "Restore the files or make them smaller, or add them to the image";
  if (backing.type === "imageVolume" && mount === undefined && dropsImageVolume(before, next, old.path))
    return next.image.startsWith(builtImagePrefix)
      ? `To keep the data, put VOLUME ${old.path} back into the Dockerfile`
      : `The new image has no VOLUME there. To keep the data, add ${old.path} to the volumes of ${next.name}`;
  if (backing.type === "imageVolume")
    return `To keep the data, undo the change, and copy it from ${before?.name ?? next.name} with wherry cp first`;
  if (backing.type === "hostPath" && bundle.project !== undefined)
    return `To keep the data, mount ${backing.path} and deploy on that node, or move the data first`;
  if (backing.type !== "claim" || bundle.project === undefined)
    return `To keep the data, mount ${describeBacking(backing)} there`;
  if ((bundle.isDockerfileApp ?? bundle.definition?.settings.isDockerfileApp) && identity?.type === "volume")
    return worded`To keep the data, ${either(`deploy with --volume ${backing.name}:${old.path}`, `add the volume ${backing.name} at ${old.path}`)}`;
  return `To keep the data, mount a volume with "name: ${identity?.type === "volume" ? identity.name : backing.name}" at ${old.path}`;
}

/** Reports a new image that keeps its data at another path, and so would start without the data of the mount `old`. */
function movedVolumeHazard(comparison: Comparison, change: ServiceChange, old: RecordedMount): Hazard | undefined {
  const { manifest, before, next } = change;
  const declared = next.imageVolumes ?? [];
  if (!old.isWritable || old.isFile || !dropsImageVolume(before, next, old.path)) return undefined;
  if (old.backing.type === "imageVolume" || declared.some((path) => isWithin(path, old.path))) return undefined;
  const mounted = containersOf(manifest.object).flatMap(({ volumeMounts = [] }) => volumeMounts);
  const known = [...(before?.imageVolumes ?? []), ...(before?.mounts ?? []).map(({ path }) => path)];
  const added = declared.find(
    (path) => !known.includes(path) && !mounted.some(({ mountPath }) => isWithin(path, mountPath)),
  );
  if (added === undefined) return undefined;
  const message = `${next.name} has ${describeBacking(old.backing)} at ${old.path}, but its new image keeps its data at ${added}, which would start empty`;
  const remedy = `If the image can read that data, mount it at ${added}, and deploy with --pull`;
  return dataHazard(comparison, change, old.path, message, remedy);
}

/** Reports a new mount inside an existing mount, because it would hide the files that the service has written there. */
function hiddenDataHazard(comparison: Comparison, change: ServiceChange, mount: RecordedMount): Hazard | undefined {
  const { path, backing, identity } = mount;
  if (identity === undefined || !mount.isWritable || mount.isFile) return undefined;
  const [old] = (change.before?.mounts ?? [])
    .filter((one) => `${path}/`.startsWith(`${one.path}/`))
    .sort((a, b) => b.path.length - a.path.length);
  if (!old?.isWritable || old.path === path || isSameBacking(old.backing, backing)) return undefined;
  const relativePath = path.slice(old.path.length);
  if (old.backing.type === "hostPath") {
    // Ignore volumes such as /app/node_modules, which are meant to hide part of the project directory.
    const hidesFilesOnPurpose =
      identity.type === "anonymous" || isSameIdentity(old.identity, { type: "path", source: "." });
    if (hidesFilesOnPurpose || isSameBacking({ ...old.backing, path: old.backing.path + relativePath }, backing))
      return undefined;
  }
  const message = `${change.next.name} has ${describeBacking(old.backing)} at ${old.path}, and the new mount at ${path} would hide any files that it has there`;
  return dataHazard(
    comparison,
    change,
    path,
    message,
    `If ${path} has files, copy them out with wherry compose cp first`,
  );
}

/**
 * Reports an external volume whose PVC does not exist, because the pod could not start. Docker Compose also rejects
 * this.
 */
function missingClaimHazard(
  comparison: Comparison,
  change: ServiceChange,
  { backing, path }: RecordedMount,
): Hazard | undefined {
  if (backing.type !== "claim" || !backing.isExternal || !isClaimMissing(comparison, change, backing.name))
    return undefined;
  const { next, before } = change;
  const old = before?.mounts.find((one) => one.path === path)?.backing;
  const missingText = `the claim ${backing.name} does not exist`;
  if (old?.type === "claim" && old.name !== backing.name)
    return dataHazard(
      comparison,
      change,
      path,
      `${missingText}, and ${next.workload} now uses ${old.name}`,
      `To keep that data, set the volume's name to ${old.name}`,
    );
  const message = `${missingText} in the namespace ${next.namespace}, so ${next.name} could not start with its external volume at ${path}`;
  return dataHazard(
    comparison,
    change,
    path,
    message,
    "Create the claim, or deploy the project in the namespace that has it",
  );
}

/**
 * Reports a named volume that a project in another namespace also uses. Docker would share the volume, but a PVC cannot
 * be shared across namespaces.
 */
function sharedVolumeHazard(
  comparison: Comparison,
  change: ServiceChange,
  { identity, backing, path }: RecordedMount,
): Hazard | undefined {
  const { observed, bundle } = comparison;
  if (identity?.type !== "volume" || backing.type !== "claim") return undefined;
  const usesSameClaim = (one: Pick<RecordedMount, "backing">) => isSameBacking(one.backing, backing);
  if (
    observed.record?.services.some(({ mounts }) => mounts.some(usesSameClaim)) ||
    observed.record?.data?.some(usesSameClaim)
  )
    return undefined;
  const hasProjectPrefix = identity.name.startsWith(`${bundle.projectName ?? bundle.project}_`);
  const otherRecord = observed.otherRecords.find(
    ({ id, data = [] }) =>
      id.namespace !== bundle.namespace &&
      !(hasProjectPrefix && objectName(id.name) === bundle.project) &&
      data.some((one) => isSameIdentity(one.identity, identity)),
  );
  // For projects without a record, the volume can only be matched by PVC name.
  const unrecordedClaim = observed.objectsInOtherNamespaces?.find((one) => {
    const project = projectOf(one);
    const hasRecord = observed.otherRecords.some(({ id, data }) => id.namespace === one.namespace && data?.length);
    if (!isKind(one, claimKind) || project === undefined || hasRecord || hasProjectPrefix) return false;
    return [one.name, `${project}-${one.name}`].includes(objectName(identity.name));
  });
  const namespace = otherRecord?.id.namespace ?? unrecordedClaim?.namespace;
  if (namespace === undefined) return undefined;
  const other = otherRecord
    ? titleOfRecord(otherRecord)
    : `the project ${unrecordedClaim && projectOf(unrecordedClaim)}`;
  const message = `${other} has the volume ${identity.name} in the namespace ${namespace}, and ${change.next.name} would get a separate volume at ${path}`;
  return dataHazard(
    comparison,
    change,
    path,
    message,
    `To share the data, deploy this project in ${namespace}. Otherwise give the volume another name`,
  );
}

/**
 * Reports a new empty volume if the project has unused PVCs that may hold its data. This covers projects taken down by
 * a version before 0.2.1, which did not record where the PVCs were mounted.
 */
function unusedPvcHazard(
  comparison: Comparison,
  change: ServiceChange,
  { backing, path, isWritable }: RecordedMount,
): Hazard | undefined {
  const { observed, bundle } = comparison;
  const { record } = observed;
  if (bundle.project === undefined || record === undefined || record.services.length + (record.data?.length ?? 0) > 0)
    return undefined;
  if (backing.type !== "claim" || !isWritable || !isClaimMissing(comparison, change, backing.name)) return undefined;
  const unused = observed.objects.filter(
    (one) =>
      isKind(one, claimKind) &&
      projectOf(one) === bundle.project &&
      !bundle.manifests.some(({ object }) => referencesObject(object, one.object)),
  );
  if (unused.length === 0) return undefined;
  const names = unused.map(({ name }) => name).join(", ");
  const message = `${change.next.name} would start with an empty volume at ${path}, while no service uses the project's data in ${names}`;
  return dataHazard(
    comparison,
    change,
    path,
    message,
    "To keep that data, set the volume's name to the name of its claim",
  );
}

/**
 * Returns a note for each anonymous volume that is reused after `compose down`. Users may not expect this, because
 * Docker Compose would create a new volume. The note does not promise that the data is still there, because the planner
 * cannot check that.
 */
export function reusedVolumeNotes({ changes, observed, bundle }: Comparison): Note[] {
  return changes.flatMap(({ next, before, isRenamed }) => {
    const workloadExists = observed.objects.some(
      (one) => isKind(one, "Deployment", "DaemonSet", "Job") && one.name === before?.workload,
    );
    if (workloadExists || isRenamed) return [];
    const reused = [
      ...(before?.mounts ?? []),
      ...next.mounts.filter(
        ({ backing }) =>
          backing.type === "claim" && findByKindAndName(observed.objects, claimKind, bundle.namespace, backing.name),
      ),
    ];
    return [...new Set(reused.filter(({ identity }) => identity?.type === "anonymous").map(({ path }) => path))].map(
      (path) =>
        noteOf`ReusedAnonymousVolume: ${next.name} reuses the claim of its anonymous volume at ${path}. Unlike with Compose, only "down -v" removes that claim`,
    );
  });
}
