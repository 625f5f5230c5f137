/**
 * Updates a deployment record (the stored description of a deployment's objects and services) to match the live
 * objects, or derives a record from them if none is stored. Does no I/O.
 */

import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import { objectName } from "../../compose/project/names.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { keyOf, refOf } from "../../model/objects/manifest.ts";
import { isOwnedBy, podTemplateOf } from "../../model/objects/usage.ts";
import {
  findByKindAndName,
  isKind,
  isServiceOf,
  isTopLevelWorkload,
  projectOf,
  targetKey,
} from "../../model/objects/workloads.ts";
import { lastAppliedAnnotation } from "../../model/patch/last_applied.ts";
import { appliersOf, isGitManager } from "../../model/record/managers.ts";
import { isMemberOf } from "../../model/record/membership.ts";
import { findOriginalProjectName } from "../../model/record/project_name.ts";
import type {
  DeploymentId,
  DeploymentRecord,
  Owner,
  RecordedData,
  RecordedMount,
  RecordedObject,
  RecordedService,
} from "../../model/record/record.ts";
import { remembersVariables } from "../../model/record/record.ts";
import {
  imageVolumeClaims,
  isSameBacking,
  recordedServicesOf,
  serviceKey,
  withImageVolumes,
} from "../../model/record/services.ts";

export interface RecordInputs {
  readonly id: DeploymentId;
  readonly stored: DeploymentRecord | undefined;
  readonly objects: readonly LiveObject[];
  /**
   * The objects that `owner` (a user or a Git source) applied earlier, according to the owner's own list, which is
   * separate from the record.
   */
  readonly previous?: readonly RecordedObject[] | undefined;
  readonly owner?: Owner | undefined;
}

/** Returns the up-to-date record. Undefined if no record is stored and none of the deployment's objects exist. */
export function currentRecord(inputs: RecordInputs): DeploymentRecord | undefined {
  const { id, stored, objects, previous = [], owner = { type: "user" } } = inputs;
  const project = id.type === "compose" ? objectName(id.name) : undefined;
  const recorded = currentObjects(inputs, project);
  if (stored === undefined && recorded.length === 0) return undefined;
  const keys = new Set(recorded.map(keyOf));
  const workloads = objects.filter(
    (one) => keys.has(targetKey(one)) && (project === undefined ? isTopLevelWorkload(one) : isServiceOf(project, one)),
  );
  const dataExists = createDataExistsCheck(inputs, project);
  const data = (stored?.data ?? []).filter((one) => dataExists(one.backing, id.namespace));
  const claims = imageVolumeClaims(objects, id.namespace, project);
  const running = workloads
    .flatMap((workload) =>
      recordedServicesOf(workload, objects, stored?.services).map((service) =>
        withHostPathNode(service, workload, objects),
      ),
    )
    .map((service) => withStoredFields(service, stored?.services ?? [], data));
  const isRunning = (service: RecordedService) =>
    running.some((one) =>
      project === undefined ? serviceKey(one) === serviceKey(service) : one.name === service.name,
    );
  const namespaces = new Set([id, ...recorded].map(({ namespace }) => namespace));
  const stopped = (stored?.services ?? [])
    .filter((service) => !isRunning(service) && namespaces.has(service.namespace ?? id.namespace))
    .map((service) => ({
      ...service,
      mounts: service.mounts.filter(({ backing }) => dataExists(backing, service.namespace ?? id.namespace)),
    }));
  const services = [...running, ...stopped]
    .map((service) => withImageVolumes(service, claims))
    .filter((service) => isRunning(service) || service.mounts.length > 0 || remembersVariables(service));
  // The project names my_app and my-app map to the same record. While the record has objects or services, it keeps its
  // stored name. An empty record takes the requested name, so my-app can reuse the record that my_app left behind.
  const name = recorded.length + services.length === 0 ? id.name : stored?.id.name;
  if (stored !== undefined)
    return { ...stored, id: { ...id, name: name ?? id.name }, objects: recorded, services, data };
  const nameSources = [...workloads, ...objects.filter((one) => isKind(one, "Namespace") && one.name === id.namespace)];
  const isFromGit = workloads.length > 0 && workloads.every(({ object }) => appliersOf(object).some(isGitManager));
  return {
    version: 1,
    id: {
      ...id,
      name:
        (project &&
          findOriginalProjectName(
            project,
            nameSources.map(({ object }) => object),
          )) ||
        id.name,
    },
    owner: previous.length > 0 ? owner : { type: "user" },
    // A Git source applied these workloads, but no source lists them any more. `isReleased` lets another source take
    // the deployment over.
    ...(previous.length === 0 && isFromGit ? { isReleased: true } : {}),
    objects: recorded,
    services,
    data,
  };
}

/**
 * Returns the live objects that belong to the deployment. For a Compose project, these are the objects with its label,
 * except those created by a node or by `wherry expose`.
 */
function currentObjects({ id, stored, objects, previous = [] }: RecordInputs, project: string | undefined) {
  const previousByKey = new Map(
    previous.map(({ apiVersion, kind, namespace, name, uid }): [string, RecordedObject] => {
      const object = { apiVersion, kind, namespace, name, uid, isAdopted: uid === undefined || undefined };
      return [keyOf(object), object];
    }),
  );
  const storedByKey = new Map(stored?.objects.map((one) => [keyOf(one), one]));
  return objects.flatMap((one): RecordedObject[] => {
    const isMember = isMemberOf(id, one);
    const entry = (isMember ? storedByKey.get(targetKey(one)) : undefined) ?? previousByKey.get(targetKey(one));
    const { uid, annotations } = one.object.metadata ?? {};
    if (project === undefined) {
      // An object whose UID has changed was re-created or restored from a backup. Mark it as adopted, so that it is
      // never pruned.
      const isAdopted = entry?.isAdopted || (entry?.uid !== undefined && entry.uid !== uid) || undefined;
      return entry === undefined ? [] : [{ ...entry, uid, isAdopted }];
    }
    if (!isMember || imageVolumeOf(one.object)) return [];
    const isApplied = annotations?.[lastAppliedAnnotation] !== undefined && !isKind(one, "ReplicaSet", "Pod");
    const isOurs = entry || isApplied || isServiceOf(project, one) || isKind(one, "PersistentVolumeClaim");
    return isOurs ? [{ ...refOf(one), ...entry, uid }] : [];
  });
}

/**
 * Returns a function that checks whether a volume's storage (its `backing`) still holds the recorded data. A PVC whose
 * UID has changed is assumed to be a new, empty PVC. The exception is a PVC with the project's label, which may have
 * been restored from a backup.
 */
function createDataExistsCheck({ objects, stored }: RecordInputs, project: string | undefined) {
  return (backing: RecordedMount["backing"], namespace: string): boolean => {
    if (backing.type !== "claim") return backing.type !== "imageVolume" && project !== undefined;
    const claim = findByKindAndName(objects, "PersistentVolumeClaim", namespace, backing.name);
    if (claim === undefined || claim.object.metadata?.deletionTimestamp) return false;
    const uid = stored?.objects.find((one) => keyOf(one) === targetKey(claim))?.uid;
    return uid === undefined || uid === claim.object.metadata?.uid || projectOf(claim) === project;
  };
}

/**
 * If the workload has exactly one pod, records that pod's node in each hostPath mount that does not name a node yet.
 */
function withHostPathNode(
  service: RecordedService,
  workload: LiveObject,
  objects: readonly LiveObject[],
): RecordedService {
  if (projectOf(workload) === undefined || !service.mounts.some(({ backing }) => backing.type === "hostPath"))
    return service;
  const [pod, ...more] = objects.filter((one) => isKind(one, "Pod") && isOwnedBy(one.object, workload.object));
  const node = more.length === 0 ? podTemplateOf(pod?.object ?? {})?.spec.nodeName : undefined;
  const mounts = service.mounts.map((mount) =>
    mount.backing.type === "hostPath"
      ? { ...mount, backing: { ...mount.backing, node: mount.backing.node ?? node } }
      : mount,
  );
  return { ...service, mounts };
}

function withStoredFields(
  live: RecordedService,
  services: readonly RecordedService[],
  data: readonly RecordedData[],
): RecordedService {
  const stored = services.find((one) => serviceKey(one) === serviceKey(live));
  const mounts = live.mounts.map((mount): RecordedMount => {
    const storedMount = stored?.mounts.find(
      (one) => one.path === mount.path && isSameBacking(one.backing, mount.backing),
    );
    if (storedMount !== undefined) return { ...storedMount, ...mount, backing: storedMount.backing };
    return { ...mount, ...data.find(({ backing }) => isSameBacking(backing, mount.backing)) };
  });
  // Keep the stored mounts whose backing is "none". Each stands for a file that was too large to copy, so the live pod
  // does not mount it.
  const omittedMounts = stored?.mounts.filter(
    ({ backing, path }) => backing.type === "none" && !mounts.some((one) => one.path === path),
  );
  return {
    ...live,
    mounts: [...mounts, ...(omittedMounts ?? [])],
    interpolated: stored?.interpolated,
    defaulted: stored?.defaulted,
    missingEnvFiles: stored?.missingEnvFiles,
    fromEnvFiles: stored?.fromEnvFiles,
    imageVolumes: stored?.image === live.image ? stored.imageVolumes : undefined,
    updateOrder: stored?.updateOrder,
    isRemoved: stored?.isRemoved,
  };
}
