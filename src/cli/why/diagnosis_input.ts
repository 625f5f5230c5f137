import { query, resourcePath } from "../../client/rest/api_connection.ts";
import { readCeilings } from "../../client/rest/memory_ceilings.ts";
import { type AnyObject, findObject, readAnyList, readList } from "../../client/rest/object.ts";
import { readLines } from "../../client/rest/watch.ts";
import { listVolumes } from "../../data/volumes/listing/list_volumes.ts";
import { hasDiskPressure, isUnreachable } from "../../health/diagnosis/causes/node_causes.ts";
import { linesToRead, logExcerpt } from "../../health/diagnosis/log_excerpt.ts";
import type { ConfigObject, LastLogLines, Observation, WorkloadView } from "../../health/diagnosis/observation.ts";
import { containerStatusesOf, isPodFailing, lastTermination } from "../../health/diagnosis/pod_view.ts";
import { ingressesRoutingTo, servicesOfApp } from "../../health/diagnosis/routing.ts";
import { kubernetesTerms } from "../../health/diagnosis/terms.ts";
import { replicaSetKind } from "../../kinds/apps/replica_set.ts";
import { cronJobKind } from "../../kinds/batch/cron_job.ts";
import { type Job, jobKind } from "../../kinds/batch/job.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { eventKind } from "../../kinds/core/event.ts";
import type { Event } from "../../kinds/core/event_versions.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podReferences } from "../../kinds/core/pod/references.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { AnyKind, Observed } from "../../kinds/kind.ts";
import { zeroQuantity } from "../../kinds/machinery/quantities.ts";
import { integerValue, milliValue } from "../../kinds/machinery/quantity.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { timeMs } from "../../kinds/meta/timestamp.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { storageClassKind } from "../../kinds/storage/storage_class.ts";
import { gateRefusalOf } from "../../wherry_api/deploy/gate.ts";
import type { Cli, Session } from "../cli.ts";
import { readEventHistory } from "../client/event_history.ts";
import { selectorOf } from "../objects/pod_owner.ts";
import { listSourcesOrEmpty } from "../sources/source_api.ts";
import { readAgents } from "../status/agents.ts";
import { readMembers } from "../status/members.ts";
import { readMetrics } from "../top/metrics.ts";
import { connectVolumeCluster } from "../volumes/volume_cluster.ts";
import { readClosedRoutes } from "./closed_routes.ts";
import { readChecks, readIngressEvidence, readServedIngressRoutes } from "./route_checks.ts";
import type { DiagnosisTarget } from "./target.ts";
import { buildOwnerIndex, workloadView } from "./workload.ts";

/**
 * Reads the cluster state needed for a diagnosis. Skips objects that the user may not read, so that permission to view
 * an application is enough to diagnose it.
 */
export async function readDiagnosisInput(cli: Cli, { kind, object }: DiagnosisTarget): Promise<Observation> {
  const session = await cli.session();
  const { api } = session;
  const isNode = kind === nodeKind;
  const name = object.metadata?.name ?? "";
  const namespace = isNode ? undefined : session.namespace;
  const [eventHistory, nodes, storageClasses, volumes, claims, services, events, allPods, ownerLists] =
    await Promise.all([
      readPastEvents(api, namespace, cli.env.clock.now()),
      emptyIfForbidden(readList(api, nodeKind, undefined)),
      emptyIfForbidden(readList(api, storageClassKind, undefined)),
      emptyIfForbidden(readList(api, persistentVolumeKind, undefined)),
      isNode ? [] : emptyIfForbidden(readList(api, persistentVolumeClaimKind, namespace)),
      isNode ? [] : emptyIfForbidden(readList(api, serviceKind, namespace)),
      emptyIfForbidden(
        readList(api, eventKind, namespace, isNode ? { fieldSelector: `involvedObject.name=${name}` } : {}),
      ),
      readList(api, podKind, namespace, isNode ? { fieldSelector: `spec.nodeName=${name}` } : {}),
      isNode ? [] : Promise.all([replicaSetKind, jobKind, cronJobKind].map((item) => listIfAllowed(session, item))),
    ]);
  const owners = buildOwnerIndex(ownerLists.flat());
  const workload = await findWorkload(cli, { kind, object }, allPods, owners);
  const pods =
    kind === podKind
      ? allPods.filter(({ metadata }) => metadata.name === name)
      : kind === serviceKind
        ? allPods.filter((pod) => selectsPod(selectorOf(object) ?? {}, pod))
        : isNode
          ? allPods
          : allPods.filter((pod) => owners.ancestors(pod.metadata).some(({ uid }) => uid === object.metadata?.uid));
  const relatedServices =
    kind === serviceKind
      ? services.filter(({ metadata }) => metadata.name === name)
      : isNode || (kind === podKind && workload !== undefined)
        ? []
        : servicesOfApp({ name, labels: workload?.labels, pods }, services, allPods);
  const checks = isNode ? undefined : await readChecks(api, namespace, { isFresh: true });
  const ingresses =
    relatedServices.length === 0
      ? []
      : ingressesRoutingTo(relatedServices, [
          ...(await emptyIfForbidden(readList(api, ingressKind, namespace))),
          ...(await readServedIngressRoutes(api, namespace, checks)),
        ]);
  const [, allJobs = []] = ownerLists;
  // Safe cast: these objects were listed as Jobs.
  const jobs = (allJobs as readonly unknown[] as readonly Observed<Job>[]).filter(({ metadata }) =>
    [metadata, ...owners.ancestors(metadata)].some(({ uid }) => uid === object.metadata?.uid),
  );
  const [configObjects, lastLogLines, metrics, closedRoutes, { tlsSecrets }, sources] = await Promise.all([
    isNode ? [] : readConfigTimestamps(session, pods),
    lastLogLinesOf(session, pods.filter((pod) => isPodFailing(pod, cli.env.clock.now())).slice(0, 3)),
    readMetrics(cli, { plural: "pods", namespace }).catch(() => []),
    relatedServices.length === 0 ? [] : readClosedRoutes(cli, namespace),
    readIngressEvidence(api, ingresses, namespace),
    isNode ? [] : listSourcesOrEmpty(cli),
  ]);
  const isShortOfDisk = isNode && nodes.some((node) => node.metadata.name === name && hasDiskPressure(node));
  return {
    largestVolume: isShortOfDisk ? await findLargestVolume(cli, name).catch(() => undefined) : undefined,
    nowMs: cli.env.clock.now(),
    terms: kubernetesTerms,
    subject: { kind: kind.kind, typeName: kind.singular, name, namespace },
    workload,
    pods,
    events,
    pastEvents: eventHistory,
    nodes,
    connections: nodes.some(isUnreachable) ? await readConnections(api) : undefined,
    ceilings: nodes.length === 0 ? await readCeilings(api, namespace) : undefined,
    services: relatedServices,
    ingresses,
    tlsSecrets,
    jobs,
    // "Closed routes" are Ingresses that return 503 because their access control cannot be enforced.
    closedRoutes: closedRoutes.filter((route) =>
      relatedServices.some(({ metadata }) => route.services.includes(metadata.name)),
    ),
    claims: claims.filter(({ metadata }) =>
      pods.some(({ spec }) => spec.volumes?.some((item) => item.persistentVolumeClaim?.claimName === metadata.name)),
    ),
    volumes,
    storageClasses,
    configObjects,
    lastLogLines,
    portChecks: checks?.portChecks,
    // A pod of a workload is diagnosed without the domains, as it is without the Services.
    domainChecks:
      kind === podKind && workload !== undefined
        ? []
        : checks?.domainChecks?.filter(({ service }) => service?.namespace === namespace),
    sources,
    usage: metrics.flatMap(({ metadata, containers = [] }) =>
      containers.map((container) => ({
        pod: metadata.name,
        container: container.name,
        memoryBytes: integerValue(container.usage.get("memory") ?? zeroQuantity),
        cpuMilli: milliValue(container.usage.get("cpu") ?? zeroQuantity),
      })),
    ),
  };
}

/** Reads the members and agents. Empty if the user may not list them. */
async function readConnections(api: Session["api"]): Promise<Observation["connections"]> {
  const [membership, agents] = await Promise.all([readMembers(api).catch(() => undefined), readAgents(api)]);
  return [...(membership?.members ?? []), ...agents];
}

async function findLargestVolume(cli: Cli, node: string) {
  const { volumes } = await listVolumes(await connectVolumeCluster(cli), undefined);
  return volumes.filter((one) => one.node === node).sort((a, b) => (b.usedBytes ?? 0) - (a.usedBytes ?? 0))[0];
}

const historyPeriodMs = 7 * 86_400_000;

/**
 * Reads the event history of a namespace. Without `namespace`, reads the history of "default", which is where the
 * events of nodes are stored. Returns an empty list if the server has the history disabled.
 */
export async function readPastEvents(
  api: Session["api"],
  namespace = "default",
  nowMs = 0,
): Promise<readonly Observed<Event>[]> {
  return readEventHistory(api, namespace, nowMs - historyPeriodMs).catch((error: unknown) => {
    if (error instanceof StatusError) return [];
    throw error;
  });
}

/** Resolves to an empty list if the request is forbidden. */
async function emptyIfForbidden<T>(list: Promise<readonly T[]>): Promise<readonly T[]> {
  return list.catch((error: unknown) => {
    if (error instanceof StatusError && error.code === 403) return [];
    throw error;
  });
}

async function listIfAllowed({ api, namespace }: Session, kind: AnyKind): Promise<readonly AnyObject[]> {
  return emptyIfForbidden(readAnyList(api, kind, namespace, {}).then(({ items }) => items));
}

function selectsPod(selector: Readonly<Record<string, string>>, { metadata }: Observed<Pod>): boolean {
  const requiredLabels = Object.entries(selector);
  return requiredLabels.length > 0 && requiredLabels.every(([key, value]) => metadata.labels?.[key] === value);
}

/** Finds the workload that owns the diagnosed pods. */
async function findWorkload(
  cli: Cli,
  { kind, object }: DiagnosisTarget,
  pods: readonly Observed<Pod>[],
  owners: ReturnType<typeof buildOwnerIndex>,
): Promise<WorkloadView | undefined> {
  if (kind === nodeKind) return undefined;
  if (kind !== podKind && kind !== serviceKind) return workloadView(cli, kind, object, owners, pods);
  const pod =
    kind === podKind
      ? pods.find(({ metadata }) => metadata.name === object.metadata?.name)
      : pods.find((item) => selectsPod(selectorOf(object) ?? {}, item));
  const topLevelOwnerOf = (item: Observed<Pod>) => owners.ancestors(item.metadata).at(-1);
  // A Service that selects no pods was most likely meant for the workload of the same name.
  const ownerWithSameName = () => pods.map(topLevelOwnerOf).find((owner) => owner?.name === object.metadata?.name);
  const topLevelOwner =
    pod !== undefined ? topLevelOwnerOf(pod) : kind === serviceKind ? ownerWithSameName() : undefined;
  const topKind =
    topLevelOwner &&
    cli.kinds.kinds.find((item) => item.kind === topLevelOwner.kind && item.apiVersion === topLevelOwner.apiVersion);
  if (topLevelOwner === undefined || topKind === undefined) return undefined;
  const { api, namespace } = await cli.session();
  const owner = await findObject(api, resourcePath(topKind, namespace, topLevelOwner.name)).catch(() => undefined);
  return owner && workloadView(cli, topKind, owner, owners, pods);
}

const metadataOnlyAcceptHeader = "application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io,application/json";

/** Reads when the pods' ConfigMaps and Secrets were written. Only their metadata is requested. */
async function readConfigTimestamps(
  { api, namespace }: Session,
  pods: readonly Observed<Pod>[],
): Promise<ConfigObject[]> {
  const kindsByPath = new Map<string, ConfigObject["kind"]>();
  for (const { spec, metadata } of pods) {
    const { secrets, configMaps } = podReferences(spec, metadata.name);
    for (const name of secrets) kindsByPath.set(`secrets/${name}`, "Secret");
    for (const name of configMaps) if (name !== "kube-root-ca.crt") kindsByPath.set(`configmaps/${name}`, "ConfigMap");
  }
  const read = async ([path, kind]: readonly [string, ConfigObject["kind"]]): Promise<ConfigObject[]> => {
    const name = path.slice(path.indexOf("/") + 1);
    // Skip the names "." and "..", which are not valid in a request path. A pod can refer to a Secret or ConfigMap by
    // such a name, because the API does not validate these references.
    if (name === "." || name === "..") return [];
    const resource = resourcePath(kind === "Secret" ? secretKind : configMapKind, namespace, name);
    const response = await api
      .json({ method: "GET", path: resource, accept: metadataOnlyAcceptHeader })
      .catch(() => undefined);
    // Safe cast: the server returns a validated object.
    const metadata = (response as AnyObject | undefined)?.metadata;
    const createdMs = timeMs(metadata?.creationTimestamp);
    if (metadata === undefined || createdMs === undefined) return [];
    const writes = Array.isArray(metadata.managedFields) ? metadata.managedFields : [];
    const times = writes.flatMap((item: { readonly time?: string }) => timeMs(item.time) ?? []);
    return [{ kind, name, createdMs, changedMs: times.length === 0 ? undefined : Math.max(...times) }];
  };
  return (await Promise.all([...kindsByPath].map(read))).flat();
}

async function lastLogLinesOf({ api }: Session, pods: readonly Observed<Pod>[]): Promise<LastLogLines[]> {
  const containers = pods.flatMap((pod) =>
    containerStatusesOf(pod)
      .filter((status) => lastTermination(status) !== undefined || gateRefusalOf(pod) !== undefined)
      .map((status) => ({ pod: pod.metadata, status })),
  );
  const read = async ({ pod, status }: (typeof containers)[number]): Promise<LastLogLines[]> => {
    const isRunning = lastTermination(status) === undefined;
    const previous = !isRunning && status.state?.terminated === undefined;
    const tail: string[] = [];
    try {
      const path = resourcePath(podKind, pod.namespace, pod.name, "log");
      const logQuery = query({ container: status.name, previous, tailLines: linesToRead });
      for await (const line of readLines(await api.stream({ method: "GET", path, accept: "*/*", query: logQuery })))
        tail.push(line);
    } catch {
      // The container was removed, or its node is unreachable. The rest of the diagnosis is still useful.
    }
    const lines = logExcerpt(tail);
    return lines.length === 0
      ? []
      : [{ pod: pod.name, container: status.name, lines, ...(isRunning && { isRunning }) }];
  };
  return (await Promise.all(containers.map(read))).flat();
}
