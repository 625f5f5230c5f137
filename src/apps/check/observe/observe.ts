/**
 * Reads the cluster state that the deploy planner needs, without changing anything. A "record" is the stored
 * description of a deployment, and a "source" is a Git repository that Wherry deploys from.
 */

import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { customKinds } from "../../../client/rest/custom_kinds.ts";
import { discover } from "../../../client/rest/discovery.ts";
import { findObject } from "../../../client/rest/object.ts";
import { allKinds } from "../../../kinds/all.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { replicaSetKind } from "../../../kinds/apps/replica_set.ts";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { cronJobKind } from "../../../kinds/batch/cron_job.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import { grpcRouteKind } from "../../../kinds/gateway/grpc_route.ts";
import { httpRouteKind } from "../../../kinds/gateway/http_route.ts";
import { tcpRouteKind, tlsRouteKind, udpRouteKind } from "../../../kinds/gateway/stream_routes.ts";
import { isForbidden } from "../../../kinds/meta/status_error.ts";
import { ingressKind } from "../../../kinds/networking/ingress.ts";
import { networkPolicyKind } from "../../../kinds/networking/network_policy.ts";
import { KindRegistry } from "../../../kinds/registry.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { fieldOf } from "../../../lib/record.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { sourceSecretRef } from "../../../wherry_api/deploy/source_secret.ts";
import { environmentOwnerLabel } from "../../../wherry_api/deploy/values_label.ts";
import { addressesOf, originalOf } from "../../../wherry_api/storage/namespace_copy.ts";
import { DeployError } from "../../model/api/context.ts";
import type { Bundle } from "../../model/bundle.ts";
import { deploymentIdOf } from "../../model/bundle.ts";
import { envOf, envSourcesOf, podVolumesOf } from "../../model/objects/fields.ts";
import type { LiveObject, ObjectRef, Target } from "../../model/objects/manifest.ts";
import { podTemplateOf } from "../../model/objects/usage.ts";
import { containersOf, isActive, isTopLevelWorkload, targetKey } from "../../model/objects/workloads.ts";
import { findFork } from "../../model/record/find_fork.ts";
import { type ListRequest, LiveObjects } from "../../model/record/live_objects.ts";
import { withoutForeignObjects } from "../../model/record/membership.ts";
import { type DeploymentId, type DeploymentRecord, isSameOwner, type Owner } from "../../model/record/record.ts";
import { savedFilesLabel } from "../../model/record/secret_names.ts";
import { dataKey, mountsOfWorkload } from "../../model/record/services.ts";
import {
  ignoreForbiddenOrNotFound,
  listPossibleOwners,
  listRecords,
  readRecord,
  recordName,
  withoutGitOwner,
} from "../../model/record/store.ts";
import { keyReferenceOf } from "../../model/record/variables.ts";
import type { ClusterSnapshot, PlanOptions, RemovalRequest, RunRequest } from "../../plan/facts/plan.ts";
import { writesToHost } from "../../plan/hazards/writer_start.ts";
import { currentRecord } from "./derive.ts";
import { deriveSourceRecords } from "./derived_records.ts";
import { readLimitProblems } from "./limit_bounds.ts";
import { readTakenRoutes } from "./taken_routes.ts";

/** The workload kinds that the planner checks to prevent two workloads from writing to the same data. */
const writerKinds = [deploymentKind, daemonSetKind, statefulSetKind, jobKind];
const listedKinds = [
  ...writerKinds,
  replicaSetKind,
  cronJobKind,
  podKind,
  persistentVolumeClaimKind,
  serviceKind,
  ingressKind,
  networkPolicyKind,
];

const routeKinds = [httpRouteKind, grpcRouteKind, tlsRouteKind, tcpRouteKind, udpRouteKind];

function listRequestsFor(namespace: string, labelSelectors: readonly string[]): ListRequest[] {
  return [
    ...listedKinds.map((kind) => ({ kind, namespace })),
    ...labelSelectors.flatMap((labelSelector) =>
      [secretKind, configMapKind].map((kind) => ({ kind, namespace, labelSelector })),
    ),
  ];
}

const namespacesOf = (objects: readonly { readonly namespace?: string | undefined }[]) => [
  ...new Set(objects.flatMap(({ namespace }) => namespace ?? [])),
];

export async function observe(api: RestClient, bundle: Bundle, options: PlanOptions = {}): Promise<ClusterSnapshot> {
  const { manifests, project, owner } = bundle;
  const { previous } = options;
  const id = deploymentIdOf(bundle);
  const live = new LiveObjects(api);
  const namespaces = namespacesOf(manifests);
  const labelSelectors = project === undefined ? [] : [`${composeProjectLabel}=${project}`];
  const isElsewhere = ({ namespace }: ObjectRef) => namespace !== undefined && !namespaces.includes(namespace);
  const [{ stored: storedRecord, others }] = await Promise.all([
    readRecords(api, id, namespaces, owner, (stored) => previous?.some(isElsewhere) || mayShareVolume(bundle, stored)),
    live.list(namespaces.flatMap((namespace) => listRequestsFor(namespace, labelSelectors))),
  ]);
  const previousTargets = await targetsOf(api, [...(storedRecord?.objects ?? []), ...(previous ?? [])]);
  const oldNamespaces = namespacesOf(previousTargets).filter((namespace) => !namespaces.includes(namespace));
  await live.list(oldNamespaces.flatMap((namespace) => listRequestsFor(namespace, [])));
  const targetKeys = new Set([...manifests, ...previousTargets].map(targetKey));
  const workloads = [...manifests, ...live.objects.filter((one) => targetKeys.has(targetKey(one)))];
  await live.get([
    ...manifests,
    ...previousTargets,
    ...workloads.flatMap(referencedConfigObjects),
    ...namespaceToRead(id, storedRecord),
  ]);
  // Only a deploy that prunes can remove the service behind a route. A kind whose definition is missing has no objects.
  if (options.prunes)
    await live.list(namespaces.flatMap((namespace) => routeKinds.map((kind) => ({ kind, namespace }))));
  const { objects, unreadable } = live;
  const knownRecords = withoutForeignObjects([...others, ...(storedRecord ? [storedRecord] : [])], objects);
  const derivedRecords = await deriveSourceRecords(api, bundle, objects, knownRecords, previous);
  const ownSourceRecord = derivedRecords.find((one) => isSameRecord(one.id, id));
  const record = id && currentRecord({ id, stored: storedRecord ?? ownSourceRecord, objects, previous, owner });
  return {
    record,
    otherRecords: [
      ...withoutForeignObjects(others, objects),
      ...derivedRecords.filter((one) => one !== ownSourceRecord),
    ],
    objects,
    unreadable,
    ...(await readOtherNamespaces(api, bundle, objects, record)),
    takenRoutes: await readTakenRoutes(api, bundle, objects),
    limitProblems: await readLimitProblems(api, bundle, objects),
  };
}

const readOriginal = async (api: RestClient, namespace: string) =>
  originalOf(await findObject(api, resourcePath(namespaceKind, undefined, namespace)).catch(ignoreForbiddenOrNotFound));

/**
 * Reads the state needed to plan a removal. Throws if the caller may not list the objects to remove, because they would
 * otherwise appear to be deleted already.
 */
export async function observeRemoval(api: RestClient, request: RemovalRequest): Promise<ClusterSnapshot> {
  const { namespace, project, workloads, volumes } = request;
  const id: DeploymentId | undefined =
    project === undefined ? undefined : { type: "compose", name: project, namespace };
  const live = new LiveObjects(api);
  const [{ stored: storedRecord, others }] = await Promise.all([
    readRecords(api, id, [namespace], undefined, () => true),
    live.list(listRequestsFor(namespace, [composeProjectLabel, environmentOwnerLabel, savedFilesLabel])),
  ]);
  const kindsToRemove = workloads ?? [deploymentKind, daemonSetKind, jobKind];
  requireListPermission(live, namespace, [...kindsToRemove, ...(volumes ? [persistentVolumeClaimKind] : [])]);
  await live.get(namespaceToRead(id, storedRecord));
  const { objects, unreadable } = live;
  const record = id && currentRecord({ id, stored: storedRecord, objects });
  const isInFork = volumes === true && (await findFork(api, namespace)) !== undefined;
  return { record, otherRecords: withoutForeignObjects(others, objects), objects, unreadable, isInFork };
}

/**
 * Reads the state needed to stop or start a project. Throws if the caller may not list its workloads and pods. Unlike
 * `observe`, this function does not reconstruct a missing record from the live objects.
 */
export async function observeRunState(
  api: RestClient,
  { namespace, project, action }: RunRequest,
): Promise<ClusterSnapshot> {
  const live = new LiveObjects(api);
  const [record] = await Promise.all([
    readRecord(api, { type: "compose", name: project, namespace }),
    live.list([...writerKinds, cronJobKind, podKind].map((kind) => ({ kind, namespace }))),
  ]);
  requireListPermission(live, namespace, [deploymentKind, daemonSetKind, jobKind, podKind]);
  const mayWriteToHost = (one: LiveObject) => isTopLevelWorkload(one) && !isActive(one) && writesToHost(one);
  const startsHostWriter = action !== "stop" && live.objects.some(mayWriteToHost);
  if (startsHostWriter) await live.list(writerKinds.map((kind) => ({ kind, namespace: undefined })));
  const original = startsHostWriter ? await readOriginal(api, namespace) : undefined;
  return { record, otherRecords: [], objects: live.objects, unreadable: live.unreadable, original };
}

function requireListPermission(
  live: LiveObjects,
  namespace: string,
  needed: readonly { readonly kind: string }[],
): void {
  const unreadableListing = live.unreadable.find(({ kind }) => needed.some((one) => one.kind === kind.kind));
  if (unreadableListing !== undefined)
    throw new DeployError(
      { because: `you do not have the right to list ${unreadableListing.kind.plural} in the namespace ${namespace}` },
      "Forbidden",
    );
}

const isSameRecord = (a: DeploymentId, b: DeploymentId | undefined) =>
  a.namespace === b?.namespace && recordName(a) === recordName(b);

/**
 * Returns the Namespace of a Compose project that has no stored record, and otherwise an empty list. Without a record,
 * the project's original name (my_app rather than my-app) is read from an annotation on the Namespace.
 */
const namespaceToRead = (id: DeploymentId | undefined, stored: DeploymentRecord | undefined): Target[] =>
  id?.type === "compose" && stored === undefined
    ? [{ kind: namespaceKind, namespace: undefined, name: id.namespace }]
    : [];

/** Whether the bundle mounts a named volume that is new to it. A project in any namespace may have that volume. */
function mayShareVolume({ services }: Bundle, stored: DeploymentRecord): boolean {
  const known = stored.services.flatMap(({ mounts }) => mounts);
  return services
    .flatMap(({ mounts }) => mounts)
    .filter(({ identity, backing }) => identity?.type === "volume" && backing.type === "claim")
    .some(({ identity, backing }) => !known.some((one) => equalJson([one.identity, one.backing], [identity, backing])));
}

/** A deployed project reads the records of other namespaces' projects only if it `needsAll`: they can be many. */
async function readRecords(
  api: RestClient,
  id: DeploymentId | undefined,
  namespaces: readonly string[],
  owner: Owner | undefined,
  needsAll: (stored: DeploymentRecord) => boolean,
) {
  const ownRecord = id && (await readRecord(api, id));
  const listed = await (ownRecord?.id.type !== "compose" || needsAll(ownRecord)
    ? listRecords(api, undefined, namespaces)
    : listPossibleOwners(api, namespaces));

  const disownIfSourceRemoved = async (record: DeploymentRecord) => {
    const isRelevant = record === ownRecord || namespacesOf(record.objects).some((one) => namespaces.includes(one));
    const hasOtherOwner = owner === undefined || !isSameOwner(owner, record.owner);
    return isRelevant && hasOtherOwner && (await isRemovedSource(api, record.owner)) ? withoutGitOwner(record) : record;
  };
  const others = Promise.all(listed.filter((record) => !isSameRecord(record.id, id)).map(disownIfSourceRemoved));
  return Promise.all([ownRecord && disownIfSourceRemoved(ownRecord), others]).then(([stored, otherRecords]) => ({
    stored,
    others: otherRecords,
  }));
}

/**
 * Whether `owner` is a Git source that no longer exists. A record can have such an owner after a restore, or if a
 * version before 0.2.1 removed the source.
 */
async function isRemovedSource(api: RestClient, owner: Owner): Promise<boolean> {
  if (owner.type !== "source" || !/^[a-z0-9][a-z0-9.-]*$/.test(owner.name)) return false;
  const { namespace, name } = sourceSecretRef(owner.name);
  return findObject(api, resourcePath(secretKind, namespace, name)).then(
    (found) => found === undefined,
    (error: unknown) => (isForbidden(error) ? false : Promise.reject(error)),
  );
}

/** Reads the given objects, and skips those that are missing or that the caller may not read. */
export async function observeObjects(api: RestClient, objects: readonly ObjectRef[]): Promise<LiveObject[]> {
  const live = new LiveObjects(api);
  await live.get(await targetsOf(api, objects));
  return live.objects;
}

async function targetsOf(api: RestClient, objects: readonly ObjectRef[]): Promise<Target[]> {
  const kinds = new KindRegistry(allKinds);
  if (objects.some(({ apiVersion, kind }) => kinds.byKind(apiVersion, kind) === undefined))
    kinds.setCustom(customKinds(await discover(api, "/apis")));
  return objects.flatMap(({ apiVersion, kind: kindName, namespace, name }) => {
    const kind = kinds.byKind(apiVersion, kindName);
    const isValid = kind?.namespaced ? /^[a-z0-9-]+$/.test(namespace ?? "") : namespace === undefined;
    return kind !== undefined && isValid ? [{ kind, namespace, name }] : [];
  });
}

/** Returns the Secrets and ConfigMaps that the workload uses for variables or files. */
function referencedConfigObjects({ namespace, object }: LiveObject): Target[] {
  const containers = containersOf(object);
  const references = containers.flatMap(envOf).flatMap((one) => keyReferenceOf(one) ?? []);
  const sources = [...containers.flatMap(envSourcesOf), ...podVolumesOf(podTemplateOf(object)?.spec)];
  const paths = { Secret: ["secretRef.name", "secret.secretName"], ConfigMap: ["configMapRef.name", "configMap.name"] };
  return [secretKind, configMapKind].flatMap((kind) =>
    [
      ...references.filter((one) => one.kind === kind.kind).map(({ name }) => name),
      ...paths[kind === secretKind ? "Secret" : "ConfigMap"].flatMap((path) =>
        sources.map((source) => fieldOf(source, ...path.split("."))),
      ),
    ].flatMap((name) => (typeof name === "string" ? [{ kind, namespace, name }] : [])),
  );
}

/**
 * Lists workloads and PVCs in other namespaces that could share data with this deployment. They are read only if the
 * deploy adds a writable host directory or a named volume. A copy's original also matters for a new port or domain.
 */
async function readOtherNamespaces(
  api: RestClient,
  bundle: Bundle,
  objects: readonly LiveObject[],
  record: DeploymentRecord | undefined,
): Promise<Pick<ClusterSnapshot, "objectsInOtherNamespaces" | "original">> {
  const writableHostPaths = (workloads: readonly LiveObject[]) =>
    workloads.flatMap((workload) =>
      mountsOfWorkload(workload)
        .filter(({ backing, isWritable }) => isWritable && backing.type === "hostPath")
        .map(({ backing }) => `${targetKey(workload)} ${dataKey(backing, workload.namespace)}`),
    );
  const currentHostPaths = writableHostPaths(objects.filter((one) => isTopLevelWorkload(one) && isActive(one)));
  const knownVolumeNames = (record?.data ?? []).map(({ identity }) => identity.type === "volume" && identity.name);
  const addsDirectory = writableHostPaths(bundle.manifests).some((one) => !currentHostPaths.includes(one));
  const addsVolume = bundle.services.some(({ mounts }) =>
    mounts.some(
      ({ identity, backing }) =>
        backing.type === "claim" && identity?.type === "volume" && !knownVolumeNames.includes(identity.name),
    ),
  );
  const live = new LiveObjects(api);
  await live.list([
    ...(addsDirectory ? writerKinds : []).map((kind) => ({ kind, namespace: undefined })),
    ...(addsVolume
      ? [{ kind: persistentVolumeClaimKind, namespace: undefined, labelSelector: composeProjectLabel }]
      : []),
  ]);
  const alreadyReadKeys = new Set(objects.map(targetKey));
  const published = objects.flatMap((one) =>
    isTopLevelWorkload(one) && !isActive(one) ? [] : addressesOf(one.object),
  );
  const addsAddress = bundle.manifests.some(({ object }) =>
    addressesOf(object).some((one) => !published.includes(one)),
  );
  return {
    objectsInOtherNamespaces: live.objects.filter((one) => !alreadyReadKeys.has(targetKey(one))),
    original: addsDirectory || addsAddress ? await readOriginal(api, bundle.namespace) : undefined,
  };
}
