/**
 * The composition root of a server: starts its components in order, from the store to the kubelet. The simulator starts
 * servers through this module too, with a simulated clock, disk and network.
 */

import { loadCa } from "../api/credentials.ts";
import { ControllerMetrics } from "../client/controller_meters.ts";
import type { RestClient } from "../client/rest/api_connection.ts";
import { namespaceKind } from "../kinds/core/namespace.ts";
import { urlHostOf } from "../lib/node_ipv6.ts";
import { accountRoutes } from "./access/account_routes.ts";
import { assertNotAgentDirectory } from "./agent/agent_files.ts";
import { openAgentHub } from "./agent_hub/agent_hub.ts";
import { serveApi } from "./api/api_port.ts";
import { openApiServer } from "./api/api_server.ts";
import { componentIdentity } from "./api/in_process_transport.ts";
import { serveKubelet } from "./api/kubelet_port.ts";
import { createRequestFilters } from "./api/request_filters.ts";
import { openApiAddress, startApiAddress } from "./api_address/api_address.ts";
import { openBuilds } from "./builds/open_builds.ts";
import { clusterChecks } from "./checks/cluster_checks.ts";
import { openRelayChecks } from "./checks/relay/open_relay_checks.ts";
import { survivalRoute } from "./checks/survival_route.ts";
import type { Config } from "./config/config.ts";
import { dataRoute } from "./console/data/data_route.ts";
import { databaseRoute } from "./databases/lazy_route.ts";
import { saveClusterUid } from "./datastore/cluster_uid.ts";
import { openEmbeddedDatastore } from "./datastore/embedded_datastore.ts";
import { serveEtcd } from "./datastore/etcd_port.ts";
import { openExternalEtcd } from "./datastore/external_etcd.ts";
import { openDrills } from "./drills/open_drills.ts";
import { filesRoute } from "./files/lazy_route.ts";
import { forkRoute, startForkExpiry } from "./forks/open_forks.ts";
import { recordAgentCrashLogs } from "./history/agent_crash_logs.ts";
import { recordCrashLogs } from "./history/crash_logs.ts";
import { runHistory } from "./history/run_history.ts";
import { holdRoute } from "./holds/hold_route.ts";
import {
  startAlerts,
  startControlLoops,
  startReencryption,
  startReleaseTasks,
  startScheduledBackups,
} from "./leader_tasks.ts";
import { runWhileLeader } from "./leadership.ts";
import type { Lifecycle } from "./lifecycle.ts";
import { logsRoute } from "./logs/start_logs.ts";
import { startManifests } from "./manifests/start_manifests.ts";
import { listMembers } from "./members/member_list.ts";
import { serverAccess } from "./node/server_access.ts";
import { serveImages } from "./node/server_images.ts";
import { type RunningNode, startNode } from "./node/start_node.ts";
import { appFlushOperation, flushApp } from "./output_gate/app_flush.ts";
import { startWithAutoRejoin } from "./rejoining.ts";
import { openRelay } from "./relay/open_relay.ts";
import { openRpc } from "./rpc/open_rpc.ts";
import type { Server } from "./running_server.ts";
import type { ServerEnv } from "./server_env.ts";
import { drainNode, drainOperation } from "./shutdown/drain.ts";
import { openSources } from "./sources/open_sources.ts";
import { startAutomaticUpdates } from "./updates/start_updates.ts";
import { startUpgrades } from "./upgrade/start_upgrades.ts";
import { releaseBackupRoute } from "./volumes/release_backup_route.ts";
import { startBuiltInBackups } from "./volumes/start_built_in_backups.ts";
import { conversionRoute, startConversions } from "./volumes/start_conversions.ts";
import { startReplicaController } from "./volumes/start_replication.ts";
import { resumeClusterRestore } from "./volumes/start_restore.ts";

export type { Server };

/**
 * Starts a server. Throws if the store is corrupt, the port is in use or the credentials cannot be created. In that
 * case, the components that have already started are stopped.
 */
export function startServer(config: Config, env: ServerEnv): Promise<Server> {
  return startWithAutoRejoin(env, (ownEnv, lifecycle) => startComponents(config, ownEnv, lifecycle));
}

async function startComponents(config: Config, env: ServerEnv, lifecycle: Lifecycle): Promise<Server> {
  const { disk, random } = env;
  await disk.makeDirectory(config.dataDir);
  await assertNotAgentDirectory(disk, config.dataDir, "server");
  const credentialFiles = { disk, random, dataDir: config.dataDir };
  const apiAddress = await openApiAddress(config, env, lifecycle);

  // The store comes first, because every other component depends on it.
  const datastore =
    config.datastore === undefined
      ? await openEmbeddedDatastore(config, env, credentialFiles, lifecycle.stopSignal)
      : await openExternalEtcd(config.datastore, config, env, credentialFiles);
  lifecycle.closeLast("store", () => datastore.store.close());
  lifecycle.trackTask("membership", datastore.maintainMembership(lifecycle.stopSignal));

  const agents = await openAgentHub(datastore, config, env, lifecycle);
  const controllerMetrics = new ControllerMetrics(env.clock);
  let node: RunningNode | undefined;
  const ca = await loadCa(env.pki, credentialFiles);
  const rpc = openRpc(
    {
      ...datastore,
      ...agents,
      nodeName: config.nodeName,
      ca,
      kubelet: () => node?.kubelet,
      stopSignal: lifecycle.stopSignal,
    },
    env,
  );
  const { kubelets } = rpc;
  if (config.disable.includes("kubelet")) rpc.handlers.disable("it runs with --disable kubelet");
  serveImages(rpc.handlers, () => node?.images);
  const api = await openApiServer(datastore, config, env, credentialFiles, rpc, agents, lifecycle);
  const clusterUid = (await api.admin.get(namespaceKind, { name: "kube-system" })).metadata.uid;
  await saveClusterUid(disk, config.dataDir, clusterUid);
  const caller = { ...env, client: api.admin, nodeRpc: rpc.nodeRpc };
  rpc.handlers.handle(appFlushOperation, (request, { signal }) => flushApp(caller, request, signal));
  const hasQuorum = () =>
    datastore.cluster ? listMembers(datastore.cluster, env.clock).hasQuorum : datastore.problem?.() === undefined;
  rpc.handlers.handle(drainOperation, ({ node: name, isDryRun }, { signal }) =>
    drainNode({ ...caller, hasQuorum, log: env.log.with({ area: "shutdown" }), signal }, name, isDryRun),
  );

  // Set up the HTTP API for external clients.
  const requestFilters = await createRequestFilters(
    { api, store: datastore.store, credentials: credentialFiles },
    config,
    env,
    lifecycle.stopSignal,
  );
  lifecycle.closeLast("audit log", () => requestFilters.close());
  const hasAgents = () => agents.registry.list().length > 0;
  // `history` is undefined if this server does not record history, such as the logs of crashed containers.
  const history = runHistory(api, datastore, rpc, { hasAgents, clusterUid }, config, env, lifecycle);
  // Resume an unfinished restore from a backup before the API starts listening. Otherwise, a running agent (worker
  // node) could act on the restored objects before the restore has prepared them.
  const { backupsUnblocked } = await resumeClusterRestore(api, datastore, rpc.nodeRpc, config, env, lifecycle);
  const builtInBackups = startBuiltInBackups(api, datastore, rpc.nodeRpc, config, env, lifecycle, backupsUnblocked);
  const serverNames = () => [config.nodeName, ...datastore.servers.otherNames()];
  const relay = openRelay(api, datastore, { nodeRpc: rpc.nodeRpc, serverNames, hasQuorum }, config, env, lifecycle);
  const builds = openBuilds(api, datastore, rpc, agents, config, env, lifecycle);
  const gitSources = openSources(api, datastore, rpc, builds, env, lifecycle);
  const { stopSignal } = lifecycle;
  const drills = openDrills({ env, authorizer: api.core.authorizer, kubelets, stopSignal });
  const checks = clusterChecks({
    client: api.admin,
    nodeRpc: rpc.nodeRpc,
    nodeName: config.nodeName,
    clock: env.clock,
  });
  const relayChecks = openRelayChecks(api, { nodeRpc: rpc.nodeRpc, serverNames }, config, env, stopSignal);
  const serverApi = (): RestClient => clientAs(componentIdentity("system:wherry", "system:masters"));
  const { port: apiPort, clientAs } = await serveApi(
    {
      api,
      requestFilters,
      agents: agents.connect(api, clusterUid, rpc.route),
      datastore,
      credentials: credentialFiles,
      rpc,
      checks,
      controllerMetrics,
      history,
      images: () => node?.images,
      routes: [
        ...gitSources.routes,
        ...relay.routes,
        ...accountRoutes({ ...env, api, config, servers: datastore.servers, nodeRpc: rpc.nodeRpc, stopSignal }),
        ...builds.routes,
        forkRoute(api, env, lifecycle),
        releaseBackupRoute({
          env,
          authorizer: api.core.authorizer,
          serverApi,
          keeper: builtInBackups.keeper,
          hasBuiltInBackups: config.hasBuiltInBackups,
          stopSignal,
        }),
        ...drills.routes,
        ...relayChecks.routes,
        databaseRoute({ core: api.core, client: api.admin, kubelets, nodeRpc: rpc.nodeRpc, env, stopSignal }),
        filesRoute({
          core: api.core,
          retentionMs: config.trashRetentionMs,
          client: api.admin,
          serverApi,
          nodeRpc: rpc.nodeRpc,
          env,
          stopSignal,
        }),
        holdRoute({
          client: api.admin,
          authorizer: api.core.authorizer,
          nodeRpc: rpc.nodeRpc,
          clock: env.clock,
          signal: lifecycle.stopSignal,
        }),
        survivalRoute(
          {
            client: api.admin,
            nodeRpc: rpc.nodeRpc,
            nodeName: config.nodeName,
            clock: env.clock,
            floatingAddress: config.apiAddress,
            membership: () => datastore.cluster && listMembers(datastore.cluster, env.clock),
            serverNames,
            resolveHost: (host) => env.resolveHost(host),
          },
          api.core.authorizer,
        ),
        logsRoute({ client: api.admin, nodeRpc: rpc.nodeRpc, clock: env.clock }, api.core.authorizer, env.nodeLogs),
        conversionRoute(api, datastore, rpc.nodeRpc, config, env),
        dataRoute(api, datastore, rpc.nodeRpc, config, env, lifecycle),
      ],
      receiveWebhook: gitSources.receiveWebhook,
      upgrades: startUpgrades(api, datastore, rpc.nodeRpc, config, env, lifecycle),
    },
    config,
    env,
    lifecycle,
  );
  await startApiAddress(apiAddress, api, datastore, rpc, config, env, lifecycle);
  const { etcdPort } = config;
  if (etcdPort !== undefined && datastore.cluster !== undefined) {
    const port = await serveEtcd(datastore.cluster, { ...config, etcdPort }, env, lifecycle.stopSignal);
    lifecycle.closeFirst("etcd's port", () => port.close());
    lifecycle.trackTask("etcd's certificates", port.backgroundTasks);
  }

  startReencryption(api, datastore, env, lifecycle);
  startScheduledBackups(
    api,
    datastore,
    rpc.nodeRpc,
    config,
    env,
    lifecycle,
    backupsUnblocked,
    drills.starter(clientAs),
    builtInBackups,
  );
  if (history !== undefined) {
    const options = { ...env, registry: agents.registry, client: api.admin, kubelets, store: datastore.store };
    const recordLogs = (_term: number, signal: AbortSignal) => recordAgentCrashLogs(options, signal);
    lifecycle.trackTask(
      "last container log lines of agents",
      runWhileLeader(datastore.store, lifecycle.stopSignal, recordLogs),
    );
  }
  startAlerts(api, datastore, { kubelets, nodeRpc: rpc.nodeRpc, checks, relay: relayChecks }, config, env, lifecycle);
  // On a new cluster, wait for the default RBAC roles: the components started below get their permissions from them.
  await api.defaultRolesReady;
  startControlLoops(api, requestFilters, datastore, agents, controllerMetrics, config, env, lifecycle);
  startReleaseTasks(api, datastore, clientAs, rpc.nodeRpc, config, env, lifecycle);
  startConversions(api, datastore, rpc.nodeRpc, env, lifecycle, backupsUnblocked);
  startForkExpiry(api, datastore, rpc.nodeRpc, env, lifecycle);
  startAutomaticUpdates(api, datastore, clientAs, env, lifecycle, backupsUnblocked);
  gitSources.start(clientAs);
  startManifests(api, clientAs, config, env, lifecycle, backupsUnblocked);
  if (!config.disable.includes("controllers"))
    startReplicaController(api, datastore, rpc.nodeRpc, config, env, lifecycle);

  // The node components come last, because they run the pods that the controllers and the scheduler assign.
  const access = serverAccess({ api, datastore, rpc, podCidrs: agents.podCidrs, apiPort, clusterUid }, config);
  node = await startNode({ ...access, relay: relay.source }, rpc, config, env, lifecycle);
  if (node !== undefined) {
    const { pods, kubelet } = node;
    if (history !== undefined) {
      const { nodeName } = config;
      const options = { ...env, client: api.admin, pods, kubelet, store: datastore.store, nodeName };
      lifecycle.trackTask("last container log lines", recordCrashLogs(options, lifecycle.stopSignal));
    }
    lifecycle.trackTask(
      "kubelet metrics",
      serveKubelet({ api, credentials: credentialFiles }, () => kubelet, config, env, lifecycle),
    );
  }
  const ready = node?.ready ?? Promise.resolve();
  const url = `https://${urlHostOf(config.nodeIp, config.node.externalIps)}:${apiPort}`;
  return { url, client: api.admin, ready, stop: () => lifecycle.stop() };
}
