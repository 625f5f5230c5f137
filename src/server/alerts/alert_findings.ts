/**
 * Collects the findings (detected problems) that the leader sends alerts for. They come from the cluster checks of
 * `wherry doctor`, the application checks, and the disk usage of each node.
 */

import { z } from "zod";
import type { CheckService } from "../../api/check_service.ts";
import { passwordChangeFindings } from "../../apps/model/passwords/unfinished.ts";
import { marksKey, recordLabel, releasesKey } from "../../apps/model/record/keys.ts";
import type { Client } from "../../client/client.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import { backupProblem } from "../../data/backup/backup_problem.ts";
import { BackupState, scheduleObjectRef } from "../../data/backup/schedule.ts";
import { readBackupObjects } from "../../data/volumes/backup/read_protection.ts";
import { findBuiltInState } from "../../data/volumes/backup/schedule_objects.ts";
import { readNodeHealth } from "../../data/volumes/health/node_health.ts";
import { abortAfter } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { markCovered } from "../../health/diagnosis/by_app.ts";
import { isUnreachable } from "../../health/diagnosis/causes/node_causes.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import { clusterCaName, isRenewedAutomatically } from "../../health/diagnosis/findings/certificate_findings.ts";
import {
  type CertificateView,
  type ClusterSnapshot,
  clusterChecks,
  mountFailureSelector,
} from "../../health/diagnosis/findings/cluster_findings.ts";
import { findingsShownIn } from "../../health/diagnosis/findings/finding_places.ts";
import { diskFindings } from "../../health/diagnosis/findings/host_findings.ts";
import { manifestFindings } from "../../health/diagnosis/findings/manifest_findings.ts";
import { relayFindings } from "../../health/diagnosis/findings/relay_findings.ts";
import { sourceFindings } from "../../health/diagnosis/findings/source_findings.ts";
import { type Namespaces, originOfFork, outsideForks } from "../../health/diagnosis/outside_forks.ts";
import { drillFindings } from "../../health/diagnosis/storage/drill_findings.ts";
import { failoverOutage } from "../../health/diagnosis/storage/failover_outage.ts";
import { failoverFindings } from "../../health/diagnosis/storage/failovers.ts";
import { walFindings } from "../../health/diagnosis/storage/wal_findings.ts";
import { daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { statefulSetKind } from "../../kinds/apps/stateful_set.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import { leaseKind } from "../../kinds/coordination/lease.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { timeMs } from "../../kinds/meta/timestamp.ts";
import {
  manifestsReportLabel,
  manifestsReportNamespace,
  manifestsReportsIn,
} from "../../wherry_api/cluster/manifests_report.ts";
import { sourceSecretListOptions } from "../../wherry_api/deploy/source_secret.ts";
import { type UpdatedNamespace, updatesAnnotation } from "../../wherry_api/deploy/updates.ts";
import type { KubeletLookup } from "../../wherry_api/node/kubelet_request_handler.ts";
import { isFork } from "../../wherry_api/storage/fork.ts";
import type { RelayChecks } from "../checks/relay/relay_checks.ts";
import { collectAppFindings } from "./app_findings.ts";

export interface FindingSources extends Pick<Env, "clock" | "pki"> {
  readonly client: Client;
  readonly kubelets: KubeletLookup;
  readonly nodeRpc: NodeRpcClient;
  readonly checks: CheckService;
  readonly relay: Pick<RelayChecks, "check">;
  readonly servers: () => ClusterSnapshot["servers"];
  /** The cluster's CA certificate. Server certificates are not checked, because servers renew them automatically. */
  readonly caPem: string;
}

/** Each regular pass visits the relay again, but an urgent one need not. */
const relayVisitMs = 20_000;

/** Collects the current findings. Throws if the cluster cannot be read. */
export async function collectAlertFindings(sources: FindingSources): Promise<Finding[]> {
  const { client, clock, servers } = sources;
  const { items: namespaces } = await client.list(namespaceKind);
  // Nothing in a fork raises an alert.
  const isVisible = (namespace = "") => !originOfFork(namespaces, namespace);
  const [
    nodes,
    leases,
    pods,
    claims,
    volumes,
    events,
    deployments,
    statefulSets,
    daemonSets,
    jobs,
    backups,
    certificates,
  ] = await Promise.all([
    client.list(nodeKind),
    client.list(leaseKind, { namespace: "kube-node-lease" }),
    client.list(podKind),
    client.list(persistentVolumeClaimKind),
    client.list(persistentVolumeKind),
    client.list(eventKind, { fieldSelector: mountFailureSelector }),
    client.list(deploymentKind),
    client.list(statefulSetKind),
    client.list(daemonSetKind),
    client.list(jobKind),
    readBackupState(client, clock.now()),
    readClusterCertificates(sources, { isVisible }),
  ]);
  const reachableNodeNames = nodes.items.filter((node) => !isUnreachable(node)).map(({ metadata }) => metadata.name);
  const workloads = { deployments: deployments.items, statefulSets: statefulSets.items, daemonSets: daemonSets.items };
  const [appFindings, nodeStorage, relayReport] = await Promise.all([
    collectAppFindings(sources, { ...workloads, pods: pods.items, jobs: jobs.items }),
    readNodeHealth(sources, reachableNodeNames, volumes.items),
    sources.relay.check(relayVisitMs),
  ]);
  const snapshot: ClusterSnapshot = {
    nowMs: clock.now(),
    servers: servers(),
    nodes: nodes.items,
    leases: leases.items,
    pods: pods.items,
    claims: claims.items,
    volumes: volumes.items.filter((volume) => !isFork(volume)),
    events: events.items,
    services: [],
    backups,
    builtInBackups: backups === "none" ? await findBuiltInState(client) : undefined,
    backupObjects: await readBackupObjects(client, { ...workloads, namespaces }),
    nodeStorage,
    certificates,
  };
  const disks = await Promise.all(nodes.items.map(({ metadata: { name } }) => nodeDiskFindings(name, sources)));
  const dated = (one: Finding): Finding => {
    // A node's Lease cannot date its loss, because a new leader knows only a renewal that is minutes old.
    const dating = one.id === "NodeNotReady" ? "Ready" : "DiskPressure";
    const { conditions } = nodes.items.find(({ metadata }) => metadata.name === one.about)?.status ?? {};
    const sinceMs = timeMs(conditions?.find(({ type }) => type === dating)?.lastTransitionTime);
    return one.id === "NodeNotReady" || one.id === "DiskPressure" ? { ...one, sinceMs } : one;
  };
  const cluster = clusterChecks(snapshot);
  const findings = findingsShownIn("alerts", {
    ...cluster,
    nodes: cluster.nodes.map(dated),
    appAlerts: outsideForks(appFindings, namespaces),
    disks: disks.flat(),
    relay: relayFindings(relayReport).map((one) => ({ ...one, isOutage: one.severity === "high" })),
    // A failover cannot pass by itself, so it does not wait for `for`.
    failovers: failoverFindings(snapshot, snapshot.nowMs).map((one) => ({
      ...one,
      ...failoverOutage(one, snapshot),
      isOutage: true,
    })),
    manifests: await manifestsDirectoryFindings(client, snapshot),
    drills: drillFindings(snapshot.backupObjects?.namespaces, pods.items),
    continuousBackups: walFindings(snapshot.backupObjects?.namespaces),
    sources: await gitSourceFindings(client),
    updates: await updateFindings(client, namespaces, clock.now()),
    ...(await readRecordFindings(client, namespaces, clock.now())),
  });
  // The history needs each service's outage, but not each volume's.
  return markCovered(findings, snapshot).filter(({ id, isCovered }) => !isCovered || !id.startsWith("Volume"));
}

async function manifestsDirectoryFindings(client: Client, { servers }: ClusterSnapshot): Promise<Finding[]> {
  const select = { namespace: manifestsReportNamespace, labelSelector: manifestsReportLabel };
  const reports = manifestsReportsIn((await client.list(configMapKind, select)).items, servers?.members);
  return manifestFindings(reports);
}

async function gitSourceFindings(client: Client): Promise<Finding[]> {
  // A cluster without sources need not load their code.
  if ((await client.list(secretKind, sourceSecretListOptions)).items.length === 0) return [];
  const {
    isPreview,
    listStoredSources,
    toApiSource: publicSource,
  } = await import("../../apps/sources/definition/stored_source.ts");
  return sourceFindings(
    (await listStoredSources(client)).flatMap((source) => (isPreview(source) ? [] : publicSource(source))),
  );
}

async function updateFindings(client: Client, namespaces: readonly UpdatedNamespace[], nowMs: number) {
  if (!namespaces.some(({ metadata }) => metadata?.annotations?.[updatesAnnotation])) return [];
  const { updateReports } = await import("../../apps/updates/report.ts");
  const { items } = await client.list(configMapKind, { labelSelector: recordLabel });
  return updateReports(namespaces, items, nowMs).flatMap(({ problems }) => problems);
}

async function readRecordFindings(client: Client, namespaces: Namespaces, nowMs: number) {
  const { items } = await client.list(configMapKind, { labelSelector: recordLabel });
  const passwordChanges = outsideForks(passwordChangeFindings(items), namespaces);
  // Most clusters never have such a release, and need not load the code.
  const records = items.filter(
    ({ data }) =>
      /"(isAutomatic|notRolledBack|startedCommand)"/.test(data?.[releasesKey] ?? "") ||
      data?.[marksKey]?.includes('"dataRollback"'),
  );
  if (records.length === 0) return { passwordChanges, releases: [] };
  const { releaseFindings } = await import("../../apps/judge/trial/findings.ts");
  return { passwordChanges, releases: releaseFindings(records, namespaces, nowMs) };
}

async function readBackupState(client: Client, nowMs: number): Promise<ClusterSnapshot["backups"]> {
  try {
    const { data } = await client.get(configMapKind, scheduleObjectRef);
    const state = BackupState.safeParse(data);
    return state.success ? { problem: backupProblem(state.data, nowMs), state: state.data } : undefined;
  } catch (error) {
    if (!isNotFound(error)) throw error;
    // There is no backup state yet, but a schedule may exist that has not run. Return "none" (backups are not
    // configured) only if the schedule's Secret is missing too.
    const hasSchedule = await client.get(secretKind, scheduleObjectRef).then(
      () => true,
      () => false,
    );
    return hasSchedule ? undefined : "none";
  }
}

interface CertificateQuery {
  readonly resourceVersion?: string;
  /** Selects the namespaces whose Secrets are included (default: all). */
  readonly isVisible?: (namespace: string) => boolean;
}

/** Returns the cluster's CA certificate and the certificates in TLS Secrets. */
export async function readClusterCertificates(
  { client, pki, caPem }: Pick<FindingSources, "client" | "pki" | "caPem">,
  { isVisible = () => true, ...listOptions }: CertificateQuery = {},
): Promise<CertificateView[]> {
  const secrets = await client.list(secretKind, { ...listOptions, fieldSelector: "type=kubernetes.io/tls" });
  const items = secrets.items.filter(({ metadata }) => isVisible(metadata.namespace ?? ""));
  const read = async ({ metadata, data }: (typeof items)[number]): Promise<CertificateView[]> => {
    const { namespace = "", name } = metadata;
    const info = await pki.inspect(Buffer.from(data?.["tls.crt"] ?? "", "base64").toString()).catch(() => undefined);
    if (info === undefined) return [];
    return [
      {
        name: `the certificate in the Secret ${namespace}/${name}`,
        secret: `${namespace}/${name}`,
        notBeforeMs: info.notBefore,
        notAfterMs: info.notAfter,
        isRenewedAutomatically: isRenewedAutomatically(metadata),
        command: `wherry describe secret ${name} -n ${namespace}`,
      },
    ];
  };
  const ca = await pki.inspect(caPem);
  const caCertificate = {
    name: clusterCaName,
    notBeforeMs: ca.notBefore,
    notAfterMs: ca.notAfter,
    command: "wherry doctor",
  };
  return [caCertificate, ...(await Promise.all(items.map(read))).flat()];
}

const FileSystem = z.object({
  availableBytes: z.number(),
  capacityBytes: z.number().positive(),
  inodes: z.number().default(0),
  inodesFree: z.number().default(0),
});
const Summary = z.object({
  node: z.object({
    fs: FileSystem.optional(),
    runtime: z.object({ imageFs: FileSystem }).optional().catch(undefined),
  }),
});
const diskTimeoutMs = 5000;

/**
 * Returns the findings about a node's disk usage. Returns none if the node does not respond, because other checks
 * report unreachable nodes.
 */
async function nodeDiskFindings(node: string, { kubelets, clock }: FindingSources): Promise<Finding[]> {
  const timeout = abortAfter(clock, diskTimeoutMs);
  try {
    const response = await kubelets(node)?.serve("GET", "/stats/summary?only_file_systems=true", timeout.signal);
    const { fs: nodeFs, runtime } = Summary.parse(await response?.json()).node;
    const [fs] = [nodeFs, runtime?.imageFs]
      .filter((one) => one !== undefined)
      .sort((a, b) => a.availableBytes / a.capacityBytes - b.availableBytes / b.capacityBytes);
    if (fs === undefined) return [];
    const { availableBytes, capacityBytes, inodes, inodesFree } = fs;
    // The summary has no path, so the advice names the usual one.
    const info = { path: "/var/lib", sizeBytes: capacityBytes, availableBytes, inodes, freeInodes: inodesFree };
    return diskFindings(info, `the server ${node}`).map((finding) => ({ ...finding, about: node }));
  } catch {
    return [];
  } finally {
    timeout.cancel();
  }
}
