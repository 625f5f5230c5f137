/**
 * Plans the removal of an app for `compose down`, `delete -f` and the web console. Does no I/O.
 * - The "record" is the stored description of a deployment.
 * - The "saved files" are a copy of the deployment's source files, stored in a Secret.
 * - `request.forgets` makes the removal permanent, which also deletes the saved files. See `keepingDefinitionOfData`.
 */

import type { AnyObject } from "../../client/rest/object.ts";
import { isPublishedService } from "../../kinds/core/service/annotations.ts";
import { replicatedDriver } from "../../kinds/storage/replicated.ts";
import { canonicalJson } from "../../lib/json/fields.ts";
import { composeEnvironmentLabel, oneOffLabel } from "../../wherry_api/deploy/compose_label.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import { environmentOwnerLabel, labelValueOf } from "../../wherry_api/deploy/values_label.ts";
import { accessRestrictionTypes } from "../../wherry_api/networking/access_restrictions.ts";
import { imageVolumeOf } from "../../wherry_api/storage/image_volumes.ts";
import { localPathProvisioner } from "../../wherry_api/storage/local_path.ts";
import { objectName } from "../compose/project/names.ts";
import type { Mount } from "../compose/service/mounts.ts";
import { phaseOf } from "../model/objects/fields.ts";
import type { Hazard } from "../model/objects/hazard.ts";
import type { LiveObject } from "../model/objects/manifest.ts";
import { keyOf, type ObjectRef, refOf } from "../model/objects/manifest.ts";
import {
  backendNames,
  belongsTo,
  podTemplateOf,
  referencesObject,
  scheduledFor,
  selects,
} from "../model/objects/usage.ts";
import { projectOf } from "../model/objects/workloads.ts";
import type { DeploymentRecord, RecordedService } from "../model/record/record.ts";
import { isWritableBindMount, remembersVariables } from "../model/record/record.ts";
import { savedFilesLabel, savedSettingsSecretName } from "../model/record/secret_names.ts";
import { parseSettingsSecret } from "../model/settings/saved.ts";
import { parseSavedObjects } from "../model/settings/stored_definition.ts";
import { hazard } from "./facts/comparison.ts";
import type { ClusterSnapshot, KeptObject, Plan, RemovalRequest } from "./facts/plan.ts";
import type { Preview } from "./facts/preview_types.ts";
import { manualAnnotationsOf, restrictedRoutesAfterRemoval } from "./facts/restricted_routes.ts";
import { inheritedPortsAfterRemoval } from "./ports/local_ports.ts";
import { removalSteps } from "./removal_steps.ts";

const labelOf = (object: AnyObject, key: string) => object.metadata?.labels?.[key];
const ofKinds = (objects: readonly LiveObject[], ...kinds: readonly string[]) =>
  objects.filter(({ kind }) => kinds.includes(kind.kind));

interface Scope {
  readonly request: RemovalRequest;
  readonly record: DeploymentRecord | undefined;
  /** The objects of the namespace. */
  readonly objects: readonly LiveObject[];
  /** The value of the project's label. */
  readonly project: string | undefined;
  /** The workloads to remove. */
  readonly workloads: readonly LiveObject[];
  /** True if the removal covers every workload of the project. */
  readonly isEntireProject: boolean;
}

/** The plan's note for a deleted claim whose storage has no trash, such as a CSI volume or a fork's. */
/** Whether the removal deletes the claim without keeping its data in the trash. */
export const skipsTrash = ({ codedNotes = [] }: Preview, claim: string): boolean =>
  codedNotes.some(({ code, values }) => code === "NoTrash" && values?.[0] === claim);

const noTrashNote = (claim: string) =>
  noteOf`NoTrash: the volume ${claim} does not go to the trash. If its reclaim policy is Delete, its data is deleted permanently`;

/** An app is forgotten only together with its volumes, because their data needs its variables and passwords. */
export function keepingDefinitionOfData(observed: ClusterSnapshot, request: RemovalRequest): RemovalRequest {
  if (!request.forgets || request.volumes) return request;
  const scope = scopeOf(observed, request);
  const hasData =
    ofKinds(scope.objects, "PersistentVolumeClaim").some((claim) => isClaimInScope(scope, claim)) ||
    mountsIn(scope.record?.services).some(isWritableBindMount);
  return hasData ? { ...request, forgets: false, keepsReleases: true } : request;
}

export function planRemoval(observed: ClusterSnapshot, request: RemovalRequest): Plan {
  const scope = scopeOf(observed, request);
  const claims = request.volumes ? claimsToDelete(scope) : { deleted: [], kept: [] };
  const attached = request.keepsServicesAndConfig ? { deleted: [], kept: [] } : attachedObjects(scope);
  const irreplaceable = attached.deleted.flatMap((one) => {
    const reason = reasonToKeepAttachedObject(scope, one);
    return reason === undefined ? [] : [{ object: refOf(one), reason }];
  });
  const candidates = [
    ...scope.workloads,
    ...oneOffContainers(scope),
    ...attached.deleted.filter((one) => reasonToKeepAttachedObject(scope, one) === undefined),
    ...savedFilesSecrets(scope, observed),
    ...claims.deleted,
  ];
  const { steps, kept } = removalSteps(observed, candidates, [], { orphansClaims: true });
  const deleted = steps.flatMap((step) => (step.type === "delete" ? [step.target] : []));
  return {
    steps,
    hazards: [...gitSourceHazards(observed, deleted), ...accessControlHazards(deleted)],
    problems: otherProjectProblems(observed, request),
    ...(request.keepsBindMounts && !request.volumes && { asksAboutFiles: true }),
    notes: ofKinds(deleted, "PersistentVolumeClaim")
      .filter(({ object }) => observed.isInFork || !goesToTrash(object))
      .map(({ name }) => noTrashNote(name)),
    kept: [...attached.kept, ...irreplaceable, ...kept, ...claims.kept],
    record: nextRecord(scope, observed, deleted),
  };
}

function scopeOf({ objects: all, record }: ClusterSnapshot, request: RemovalRequest): Scope {
  const objects = all.filter(({ namespace }) => namespace === request.namespace);
  const project = request.project === undefined ? undefined : objectName(request.project);
  const projectWorkloads = ofKinds(objects, "Deployment", "DaemonSet", "Job").filter(
    (one) => project !== undefined && projectOf(one) === project,
  );
  const requestedKeys = request.workloads?.map((one) => keyOf({ ...one, namespace: request.namespace }));
  const eligible = project === undefined ? objects.filter(({ object }) => podTemplateOf(object)) : projectWorkloads;
  const workloads =
    requestedKeys === undefined
      ? projectWorkloads
      : eligible.filter((one) => requestedKeys.includes(keyOf(refOf(one))));
  const isEntireProject = project !== undefined && workloads.length === projectWorkloads.length;
  return { request, record, objects, project, workloads, isEntireProject };
}

/** `wherry remove` ends the containers of `run`, which `compose down` leaves. */
function oneOffContainers({ request, objects, project }: Scope): LiveObject[] {
  if (request.workloads !== undefined || !(request.keepsReleases || request.forgets)) return [];
  return ofKinds(objects, "Pod").filter((one) => projectOf(one) === project && labelOf(one.object, oneOffLabel));
}

interface Selection {
  readonly deleted: readonly LiveObject[];
  readonly kept: readonly KeptObject[];
}

/** Selects the CronJobs, Ingresses, Services, NetworkPolicies, ConfigMaps and Secrets of the workloads. */
function attachedObjects({ request, objects, project, workloads, isEntireProject }: Scope): Selection {
  const isAttached = (one: LiveObject, workload: LiveObject) => {
    const { object } = one;
    if (labelOf(object, environmentOwnerLabel) === labelValueOf(workload.name)) return true;
    // For a workload outside a Compose project, delete only its Services. The user may have created the Secrets and
    // NetworkPolicies by hand, and may have no other copy.
    if (projectOf(workload) === undefined) return object.kind === "Service" && selects(object, workload.object);
    const isEnvironment = labelOf(object, composeEnvironmentLabel) === workload.name;
    return projectOf(one) === projectOf(workload) && (isEnvironment || belongsTo(object, workload.object));
  };
  const isSavedFiles = ({ object }: LiveObject) => labelOf(object, savedFilesLabel) === project;
  const schedules = ofKinds(objects, "CronJob").filter(({ object }) => scheduledFor(object) !== undefined);
  const attached = [
    ...schedules,
    ...ofKinds(objects, "Ingress", "Service", "NetworkPolicy", "ConfigMap", "Secret"),
  ].filter(
    (one) =>
      workloads.some((workload) => isAttached(one, workload)) ||
      (isEntireProject && (projectOf(one) === project || (request.forgets === true && isSavedFiles(one)))),
  );
  // The rest of this function handles Ingresses that a user added by hand. `compose down` keeps them. Deleting the
  // whole app removes them, except for those that also route to another app.
  if (project !== undefined && !request.forgets) return { deleted: attached, kept: [] };
  const remainingTopLevelObjects = objects.filter(
    (one) => one.object.metadata?.ownerReferences === undefined && !workloads.includes(one),
  );
  const removedServiceNames = ofKinds(attached, "Service")
    .filter((service) => !remainingTopLevelObjects.some(({ object }) => selects(service.object, object)))
    .map(({ name }) => name);
  const isGone = (name: string) => removedServiceNames.includes(name);
  const affectedIngresses = ofKinds(objects, "Ingress").filter(
    (one) => !attached.includes(one) && backendNames(one.object).some(isGone),
  );
  const sharedIngresses = affectedIngresses.filter(({ object }) => !backendNames(object).every(isGone));
  return {
    deleted: [...attached, ...affectedIngresses.filter((one) => !sharedIngresses.includes(one))],
    kept: sharedIngresses.map((one) => ({ object: refOf(one), reason: "it also routes to another app" })),
  };
}

/** The access restrictions that a user has added to a project's Ingress. Those of its settings come back with them. */
const addedRestrictions = (one: LiveObject) =>
  one.kind.kind === "Ingress" && projectOf(one) !== undefined
    ? accessRestrictionTypes(manualAnnotationsOf(one.object))
    : [];

const isSettingsSecret = ({ project }: Scope, { kind, name }: Pick<ObjectRef, "kind" | "name">) =>
  project !== undefined && kind === "Secret" && name === savedSettingsSecretName(project);

/**
 * Returns the reason to keep the object, if it holds something that the next deploy cannot re-create from the files.
 */
function reasonToKeepAttachedObject(scope: Scope, one: LiveObject): string | undefined {
  const { request, record } = scope;
  if (request.forgets) return undefined;
  const restrictions = addedRestrictions(one);
  if (restrictions.length > 0)
    return `the next deploy would not restore its access control (${restrictions.join(", ")}). To delete it, run: wherry delete ingress ${one.name} -n ${request.namespace}`;
  if (!isSettingsSecret(scope, refOf(one))) return undefined;
  const isOrphanedByRollback = record?.objects.some((entry) => entry.isOrphan && isSettingsSecret(scope, entry));
  const { variables = {}, passwords, allowFrom } = parseSettingsSecret(one.object) ?? {};
  if (passwords ?? allowFrom) return "it has the domains' passwords and allow-lists. The next deploy uses them";
  // Keep the saved variables even if the project has no PVCs left. An earlier removal may have moved its volumes to the
  // trash. If they are restored, their data may still depend on a variable, such as a database password.
  const hasVariables = Object.keys(variables).length > 0;
  return hasVariables && !isOrphanedByRollback
    ? "the project's data may need its saved variables. The next deploy uses them"
    : undefined;
}

function accessControlHazards(deleted: readonly LiveObject[]): Hazard[] {
  return deleted
    .filter((one) => addedRestrictions(one).length > 0)
    .map((one) =>
      hazard(
        "restriction",
        ["ingress", one.name],
        `the Ingress ${one.name} has access control (${addedRestrictions(one).join(", ")}) that a later deploy would not restore`,
        "If you will deploy the app again, stop it instead",
      ),
    );
}

/**
 * For apps that were deployed from plain manifests, returns the Secrets with their saved files. An app's Secret is
 * included only if all of its workloads are being removed.
 */
function savedFilesSecrets(
  { request, objects, project, workloads }: Scope,
  { otherRecords }: ClusterSnapshot,
): LiveObject[] {
  if (!request.forgets || project !== undefined) return [];
  return ofKinds(objects, "Secret").filter(({ object }) => {
    const name = labelOf(object, savedFilesLabel);
    if (name === undefined) return false;
    const record = otherRecords.find(
      ({ id }) => id.type === "manifests" && id.namespace === request.namespace && id.name === name,
    );
    // Manifests that were applied by a version before 0.2.1 have no record.
    const keys = new Set((record?.objects ?? parseSavedObjects(object, request.namespace)).map(keyOf));
    const ownWorkloads = objects.filter((one) => podTemplateOf(one.object) && keys.has(keyOf(refOf(one))));
    return ownWorkloads.length > 0 && ownWorkloads.every((one) => workloads.includes(one));
  });
}

function claimsToDelete(scope: Scope): Selection {
  const deleted: LiveObject[] = [];
  const kept: KeptObject[] = [];
  for (const claim of ofKinds(scope.objects, "PersistentVolumeClaim").filter((one) => isClaimInScope(scope, one))) {
    const why = reasonToKeepClaim(scope, claim);
    if (why === undefined) deleted.push(claim);
    else kept.push({ object: refOf(claim), ...why });
  }
  return { deleted, kept };
}

const mountsClaim = ({ backing }: Mount, claim: LiveObject) => backing.type === "claim" && backing.name === claim.name;
const isExternal = ({ backing }: Mount) => backing.type === "claim" && backing.isExternal === true;
const mountsIn = (services: readonly RecordedService[] = []) => services.flatMap(({ mounts }) => mounts);

/**
 * Returns the mounts in the Compose files that refer to the PVC's data. A mount matches in either of two cases:
 * - It names the PVC.
 * - Its source (`identity`: a Docker volume or a bind path) is stored in this PVC, according to the record. This case
 *   is needed because a PVC keeps its old name when a volume key or service is renamed.
 */
function declarationsOf({ request, record }: Scope, claim: LiveObject): Mount[] {
  const identities = mountsIn(record?.services)
    .filter((mount) => mountsClaim(mount, claim))
    .flatMap(({ identity }) => (identity === undefined ? [] : [canonicalJson(identity)]));
  return (request.declaredMounts ?? []).filter(
    (mount) => mountsClaim(mount, claim) || (mount.identity && identities.includes(canonicalJson(mount.identity))),
  );
}

/**
 * Whether the removal covers the claim. Checking the live workloads is not enough, because a claim can outlive its
 * workload. The claim is therefore also looked up in the record and in the Compose files.
 */
function isClaimInScope(scope: Scope, claim: LiveObject): boolean {
  const { request, record, project, workloads } = scope;
  if (workloads.some(({ object }) => referencesObject(object, claim.object))) return true;
  if (project === undefined || projectOf(claim) !== project) return false;
  const names = request.workloads?.map(({ name }) => name);
  if (names === undefined) return true;
  return (
    names.includes(imageVolumeOf(claim.object)?.service ?? "") ||
    declarationsOf(scope, claim).length > 0 ||
    mountsIn(record?.services.filter(({ workload }) => names.includes(workload))).some((mount) =>
      mountsClaim(mount, claim),
    )
  );
}

function reasonToKeepClaim(scope: Scope, claim: LiveObject): Omit<KeptObject, "object"> | undefined {
  const { request, record, project, workloads } = scope;
  const owners = project === undefined ? workloads.map(projectOf) : [project];
  const declared = declarationsOf(scope, claim);
  const recorded = mountsIn(record?.services).filter((mount) => mountsClaim(mount, claim));
  if (!owners.includes(projectOf(claim)) || (declared.length > 0 ? declared : recorded).some(isExternal))
    return { reason: "it is an external volume", isUnrequested: true };
  if (request.declaredMounts !== undefined && declared.length === 0 && imageVolumeOf(claim.object) === undefined)
    return { reason: "it is not in the Compose file", isUnrequested: true };
  if (request.keepsBindMounts && [...declared, ...recorded].some(({ identity }) => identity?.type === "path"))
    return {
      reason: `it holds a bind mount's data. To delete it, run: wherry delete pvc ${claim.name} -n ${request.namespace}`,
    };
  return request.onlyToTrash && !goesToTrash(claim.object)
    ? { reason: "its data would not go to the trash" }
    : undefined;
}

/**
 * Whether the PVC can be deleted without immediate data loss: its provisioner moves deleted volumes to a restorable
 * trash, or it is still Pending and has no data.
 */
export function goesToTrash(claim: AnyObject): boolean {
  const provisioner = claim.metadata?.annotations?.["volume.kubernetes.io/storage-provisioner"];
  return (
    provisioner === localPathProvisioner ||
    provisioner === replicatedDriver ||
    imageVolumeOf(claim) !== undefined ||
    phaseOf(claim) === "Pending"
  );
}

/**
 * Returns a hazard (a risky change that the user must confirm) if a Git source manages the deleted objects. It is easy
 * to delete such objects by accident, because a local checkout often has the same project name as production.
 */
function gitSourceHazards({ record, otherRecords }: ClusterSnapshot, deleted: readonly LiveObject[]): Hazard[] {
  const keys = new Set(deleted.map((one) => keyOf(refOf(one))));
  return [...(record === undefined ? [] : [record]), ...otherRecords].flatMap(({ owner, objects }): Hazard[] => {
    const first = objects.find((one) => !one.isOrphan && keys.has(keyOf(one)));
    if (owner.type !== "source" || first === undefined) return [];
    return [
      {
        id: `owner:source:${owner.name}`,
        kind: "owner",
        message: `the Git source ${owner.name} deploys the ${first.kind} ${first.name}, and its next commit creates it again`,
        remedy: `Remove it from the repository, or first run: wherry source remove ${owner.name}`,
      },
    ];
  });
}

/**
 * Rejects the removal if the objects belong to another project. This can happen because names such as my_app and my-app
 * have the same label value.
 */
function otherProjectProblems(
  { record, otherRecords }: ClusterSnapshot,
  { project, namespace }: RemovalRequest,
): string[] {
  if (project === undefined) return [];
  return [...(record === undefined ? [] : [record]), ...otherRecords]
    .map(({ id }) => id)
    .filter((id) => id.type === "compose" && id.namespace === namespace)
    .filter(({ name }) => name !== project && objectName(name) === objectName(project))
    .map(({ name }) => `these objects belong to the project ${name}, not ${project}. If you mean it, use -p ${name}`);
}

function nextRecord(
  scope: Scope,
  observed: ClusterSnapshot,
  deleted: readonly LiveObject[],
): DeploymentRecord | undefined {
  const { request, record, objects } = scope;
  if (record === undefined) return undefined;
  const remaining = objects.filter((one) => !deleted.includes(one));
  const claims = ofKinds(remaining, "PersistentVolumeClaim");
  const remainingWorkloads = ofKinds(remaining, "Deployment", "DaemonSet", "StatefulSet", "Job", "CronJob");
  const keepsMountInRecord = (workload: string, mount: Mount) => {
    if (mount.backing.type === "imageVolume")
      return claims.some(({ object }) => imageVolumeOf(object)?.service === workload);
    // A bind mount is dropped only if the request deletes volumes and covers its path.
    if (isWritableBindMount(mount))
      return !request.volumes || request.declaredMounts?.some(({ path }) => path === mount.path) === false;
    return claims.some((claim) => mountsClaim(mount, claim));
  };
  const services = record.services.flatMap((service) => {
    if (remainingWorkloads.some(({ name }) => name === service.workload)) return [service];
    const mounts = service.mounts.filter((mount) => keepsMountInRecord(service.workload, mount));
    const keepsVariables = remembersVariables(service) && !request.volumes && !request.forgets;
    return mounts.length === 0 && !keepsVariables ? [] : [{ ...service, mounts, ports: [], routes: [] }];
  });
  const deletedKeys = new Set(deleted.map((one) => keyOf(refOf(one))));
  const remainingKeys = new Set(remaining.map((one) => keyOf(refOf(one))));
  const recorded = record.objects.filter((one) =>
    request.project === undefined ? !deletedKeys.has(keyOf(one)) : remainingKeys.has(keyOf(one)),
  );
  const isEmpty = services.length === 0 && recorded.every((one) => isSettingsSecret(scope, one));
  // Without its record, the app would come back as a new one, with its ports open for IPv6.
  const staysIpv4 = record.allowsIpv6 !== true && deleted.some(({ object }) => isPublishedService(object));
  const inheritedPorts = inheritedPortsAfterRemoval(record, objects, deleted);
  const keepsRestrictions =
    (record.restrictedRoutes !== undefined || staysIpv4 || inheritedPorts.length > 0) && !request.forgets;
  if (isEmpty && !keepsRestrictions && !request.keepsReleases) return undefined;
  // A later deploy must ask before it serves the remaining data without these restrictions.
  const keepsApp = request.keepsReleases || mountsIn(services).length > 0;
  const restrictedRoutes = keepsApp ? restrictedRoutesAfterRemoval(observed, remaining) : [];
  return {
    ...record,
    ...(staysIpv4 && { allowsIpv6: false }),
    ...(inheritedPorts.length > 0 && { inheritedPorts }),
    ...(restrictedRoutes.length > 0 && { restrictedRoutes }),
    objects: recorded,
    services,
  };
}
