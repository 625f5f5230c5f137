/** The tasks that run only on the leader. */

import { followPasswords } from "../apps/apply/databases/follow_passwords.ts";
import { endAbandonedStops } from "../apps/apply/execute/abandoned_stops.ts";
import { createRecordInformer, publishKeptImages } from "../apps/apply/releases/publish_images.ts";
import { keepGates } from "../apps/judge/gate/keeper.ts";
import { monitorTrials } from "../apps/judge/trial/monitor.ts";
import { type PromisedRollback, watchAbandonedPromises } from "../apps/judge/trial/promises.ts";
import { Client } from "../client/client.ts";
import type { ControllerMetrics } from "../client/controller_meters.ts";
import type { NodeRpcClient } from "../cluster/rpc/operation.ts";
import type { CertificateAuthority } from "../control/access/certificate_signing.ts";
import type { IssueSecretToken } from "../control/access/token_secrets.ts";
import { runAllControllers } from "../control/controllers.ts";
import type { CertificateOptions } from "../control/ingress/certificates.ts";
import { startScheduler } from "../control/scheduler/scheduler.ts";
import { NewData } from "../data/volumes/backup/built_in/new_data.ts";
import { DestinationWatch } from "../data/volumes/backup/scheduler/destination_watch.ts";
import { runBackupSchedule } from "../data/volumes/backup/scheduler/scheduler.ts";
import { DeletionRecorder } from "../data/volumes/undelete/deletion_recorder.ts";
import { WalController } from "../data/volumes/wal/controller.ts";
import { describeError } from "../env/log.ts";
import { IncidentStore } from "../health/incidents/incident_store.ts";
import { recordReportedFaults } from "../health/incidents/record_faults.ts";
import { recordFindings } from "../health/incidents/record_findings.ts";
import { untilAborted } from "../lib/abort.ts";
import { formatHexId } from "../store/membership/members_file.ts";
import { endMarkedBindings } from "./access/ending_bindings.ts";
import { closeLinkLocalForNewApps } from "./access/link_local_upgrade.ts";
import type { AgentHub } from "./agent_hub/agent_hub.ts";
import { collectAlertFindings, type FindingSources } from "./alerts/alert_findings.ts";
import { type AlertOptions, runAlerts } from "./alerts/alert_loop.ts";
import type { ApiServer } from "./api/api_server.ts";
import type { IdentityClientFactory } from "./api/identity_client.ts";
import { componentIdentity, inProcessTransport } from "./api/in_process_transport.ts";
import type { RequestFilters } from "./api/request_filters.ts";
import { runBuildCleanUp } from "./builds/start_clean_up.ts";
import { QuietServices } from "./checks/quiet_services.ts";
import type { Config } from "./config/config.ts";
import { streamBackupArchive } from "./datastore/backup_archive.ts";
import { reportUnsupportedSchedule } from "./datastore/unsupported_schedule.ts";
import type { DrillStarter } from "./drills/open_drills.ts";
import { tryoutTraffic } from "./holds/tryout_traffic.ts";
import { keepImages } from "./images/keep_images.ts";
import { runWhileLeader } from "./leadership.ts";
import type { Lifecycle } from "./lifecycle.ts";
import { isHostUnreachable } from "./members/host_probe.ts";
import { listMembers } from "./members/member_list.ts";
import type { Datastore } from "./members/membership.ts";
import { serverPortsOf } from "./process/server_ports.ts";
import type { ServerEnv } from "./server_env.ts";
import type { BuiltInBackups } from "./volumes/start_built_in_backups.ts";

/** Re-encrypts the stored values that are in plain text or use an older key. */
export function startReencryption(
  { core }: ApiServer,
  { store }: Datastore,
  { log }: ServerEnv,
  lifecycle: Lifecycle,
): void {
  const reencrypt = async () => {
    try {
      const rewritten = await core.reencrypt();
      if (rewritten > 0) log.info("encrypted existing values in the store", { rewritten });
    } catch (error) {
      log.warn("some values in the store may not be encrypted yet; the next leader will retry", {
        error: describeError(error),
      });
    }
  };
  lifecycle.trackTask("encryption", runWhileLeader(store, lifecycle.stopSignal, reencrypt));
}

/** Takes backups according to the cluster's backup schedule, if there is one. */
export function startScheduledBackups(
  api: ApiServer,
  { store, cluster }: Datastore,
  nodeRpc: NodeRpcClient,
  config: Config,
  env: ServerEnv,
  lifecycle: Lifecycle,
  /** Resolves when any restore of this cluster has finished. The schedule starts only then. */
  backupsUnblocked: Promise<void>,
  startDrill: DrillStarter,
  builtInBackups: BuiltInBackups,
): void {
  const { admin: client } = api;
  const log = env.log.with({ area: "backup" });
  // `cluster` is undefined with an external etcd, which does not support scheduled backups.
  if (cluster === undefined) {
    const report = (_term: number, signal: AbortSignal) => reportUnsupportedSchedule({ ...env, client, log }, signal);
    lifecycle.trackTask("scheduled backups", runWhileLeader(store, lifecycle.stopSignal, report));
    return;
  }
  const createArchive = (hasVolumeData: boolean) =>
    streamBackupArchive({ ...api, ...env, config, client, store: cluster }, hasVolumeData);
  const storeClusterId = () => formatHexId(cluster.status().clusterId);
  const { nodeName, dataDir } = config;
  const isOnDataDisk = async (to: string) => {
    const { isOnDataDisk } = await import("../data/volumes/backup/scheduler/data_disk.ts");
    return isOnDataDisk({ client, files: env.podFiles, nodeName, dataDir }, to);
  };
  const options = { ...env, client, nodeRpc, createArchive, storeClusterId, isOnDataDisk, nodeName, log };
  const run = async (_term: number, signal: AbortSignal) => {
    // It starts at once, because a restored cluster must not show its original's periods as its own.
    const wal = new WalController(options);
    builtInBackups.wal = wal;
    const newData = new NewData(client, env.clock, () => builtInBackups.keeper.listData());
    const destinationWatch = new DestinationWatch(options);
    const runSchedule = () =>
      runBackupSchedule(
        { ...options, wal, newData, destinationWatch, startDrillIfDue: (schedule) => startDrill(schedule, signal) },
        signal,
      );
    await Promise.all([wal.run(signal), Promise.race([backupsUnblocked, untilAborted(signal)]).then(runSchedule)]);
  };
  lifecycle.trackTask("scheduled backups", runWhileLeader(store, lifecycle.stopSignal, run));
}

/** Records the findings in the history, and sends alerts to the targets in the cluster's alert settings. */
export function startAlerts(
  api: ApiServer,
  { store, cluster }: Datastore,
  { kubelets, nodeRpc, checks, relay }: Pick<FindingSources, "kubelets" | "nodeRpc" | "checks" | "relay">,
  { nodeName, history }: Config,
  env: ServerEnv,
  lifecycle: Lifecycle,
): void {
  const { admin: client, ca } = api;
  const sources = {
    ...env,
    client,
    kubelets,
    nodeRpc,
    checks,
    relay,
    servers: () => cluster && listMembers(cluster, env.clock),
    caPem: ca.certificatePem,
  };
  const log = env.log.with({ area: "alerts" });
  const recording = { incidents: new IncidentStore(store, env.clock, cluster), client, clock: env.clock };
  const record: AlertOptions["record"] = history.maxDays === 0 ? undefined : recordFindings.bind(undefined, recording);
  const quiet = new QuietServices(sources);
  const isUrgent = () => quiet.haveNewErrors();
  const options = { ...env, client, log, nodeName, record, isUrgent, findings: () => collectAlertFindings(sources) };
  lifecycle.trackTask(
    "alerts",
    runWhileLeader(store, lifecycle.stopSignal, (_term, signal) => runAlerts(options, signal)),
  );
  if (record === undefined) return;
  const recordFaults = (_term: number, signal: AbortSignal) =>
    recordReportedFaults({ ...options, ...recording }, signal);
  lifecycle.trackTask("record of faults", runWhileLeader(store, lifecycle.stopSignal, recordFaults));
}

/**
 * Runs the tasks for releases, which are the deployed versions of an app. One task publishes the list of images that
 * nodes must keep for recent releases. Another watches each new release during its trial period, and records whether
 * its pods fail. The others keep their images on all servers, and remove the built images that no release needs.
 */
export function startReleaseTasks(
  api: ApiServer,
  { store, servers }: Datastore,
  clientAs: IdentityClientFactory,
  nodeRpc: NodeRpcClient,
  { nodeName }: Config,
  { clock, random, log }: ServerEnv,
  lifecycle: Lifecycle,
): void {
  const identity = componentIdentity("system:wherry", "system:masters");
  const run = async (term: number, signal: AbortSignal) => {
    const client = new Client(inProcessTransport(api.core, identity, "wherry", term));
    const options = { client, clock, random, log: log.with({ area: "releases" }) };
    const records = createRecordInformer(options);
    const serverNames = () => [nodeName, ...servers.otherNames()];
    const resume = async (promise: PromisedRollback) => {
      const { Trials } = await import("../apps/deploy/route/trials.ts");
      new Trials({ ...options, clientAs, signal }).resume(promise);
    };
    await Promise.all([
      watchAbandonedPromises(options, resume, signal),
      endMarkedBindings({ ...options, api }, clientAs(identity, { signal }), signal),
      monitorTrials({ ...options, records, api: clientAs(identity, { signal }) }, signal),
      endAbandonedStops({ ...options, records, api: clientAs(identity, { signal }) }, signal),
      followPasswords({ ...options, api: clientAs(identity, { signal }) }, signal),
      keepImages({ ...options, nodeRpc, serverNames, api: clientAs(identity, { signal }) }, records, signal),
      keepGates(
        { ...options, traffic: tryoutTraffic({ client, nodeRpc, clock }, signal), api: clientAs(identity, { signal }) },
        signal,
      ),
      publishKeptImages(options, records, signal),
      closeLinkLocalForNewApps(options, signal),
      runBuildCleanUp({ ...options, nodeRpc, log: log.with({ area: "builds" }) }, records, signal),
    ]);
  };
  lifecycle.trackTask("releases", runWhileLeader(store, lifecycle.stopSignal, run));
}

export function certificateOptions(config: Config, env: ServerEnv): CertificateOptions {
  const { caFile, ...acme } = config.acme;
  return {
    pki: env.pki,
    http: env.httpClient,
    resolveHost: (host) => env.resolveHost(host),
    lego: env.lego,
    ...acme,
    caPem: async () => (caFile === undefined ? undefined : new TextDecoder().decode(await env.disk.readFile(caFile))),
    userAgent: `wherry/${env.version}`,
  };
}

/**
 * Runs the controllers and the scheduler on the leader. Their clients are tied to the current leadership term, so their
 * writes are rejected once this server has lost leadership.
 */
export function startControlLoops(
  api: ApiServer,
  { checkExtension, getFromExtensionServer }: RequestFilters,
  { store, cluster, servers }: Datastore,
  { tunnels, podCidrs }: Pick<AgentHub, "tunnels" | "podCidrs">,
  controllerMetrics: ControllerMetrics,
  config: Config,
  env: ServerEnv,
  lifecycle: Lifecycle,
): void {
  const { clock, random, log, pki } = env;
  const certificateAuthority: CertificateAuthority = {
    readRequest: (pem) => pki.readRequest(pem),
    signRequest: (pem, certification) => pki.signRequest(api.ca, pem, certification),
  };
  const certificates = certificateOptions(config, env);
  const issueSecretToken: IssueSecretToken = (...args) =>
    api.core.authentication.serviceAccountTokens.issueLegacy(...args);
  const runControllersAndDeletionRecorder = async (term: number, signal: AbortSignal) => {
    const deletions = new DeletionRecorder({
      client: api.leaderClient("system:kube-controller-manager", term),
      clock,
      log: log.with({ area: "trash" }),
      retentionMs: config.trashRetentionMs,
    });
    await Promise.all([runControllers(term, deletions, signal), deletions.run(signal)]);
  };
  const runControllers = (term: number, deletionHooks: DeletionRecorder, signal: AbortSignal) =>
    runAllControllers(
      {
        deletionHooks,
        client: api.leaderClient("system:kube-controller-manager", term),
        clock,
        random,
        log,
        controllerMetrics,
        kinds: api.kinds,
        clusterCidr: config.clusterCidr,
        allocatePodCidr: (nodeName) => podCidrs.allocate(nodeName),
        clusterDomain: config.clusterDomain,
        clusterDns: config.disable.includes("dns") ? undefined : config.clusterDns,
        clusterCaPem: api.ca.certificatePem,
        isServerReachable: (nodeName) => servers.isReachable(nodeName),
        isServer: (nodeName) => nodeName === config.nodeName || servers.urlOf(nodeName) !== undefined,
        isAgentConnected: (nodeName) => tunnels.isConnected(nodeName),
        leaderName: config.nodeName,
        isHostUnresponsive: (address) => isHostUnreachable(env, address, config.httpsListenPort),
        checkExtension,
        readExtensionApi: getFromExtensionServer,
        onlyApi: config.disable.includes("controllers"),
        issueSecretToken,
        certificateAuthority,
        localStorage: !config.disable.includes("local-storage"),
        ingress: !config.disable.includes("ingress"),
        certificates,
        loadBalancer: {
          ...(config.disable.includes("load-balancer")
            ? { isAddressAssignmentDisabled: true }
            : { pool: config.loadBalancerPool }),
          serverPorts: serverPortsOf(config),
          peerAddresses: () => cluster?.members().flatMap(({ peerAddresses }) => peerAddresses) ?? [],
        },
      },
      signal,
    );
  const runScheduler = (term: number, signal: AbortSignal) =>
    startScheduler({ client: api.leaderClient("system:kube-scheduler", term), clock, random, log }, signal);
  lifecycle.trackTask("controllers", runWhileLeader(store, lifecycle.stopSignal, runControllersAndDeletionRecorder));
  if (!config.disable.includes("scheduler"))
    lifecycle.trackTask("scheduler", runWhileLeader(store, lifecycle.stopSignal, runScheduler));
}
