/**
 * The composition root of an agent, which is a worker node that runs no store. The simulator starts agents through this
 * module too, with a simulated clock, disk and network.
 */
import { createHash } from "node:crypto";
import { Client } from "../../client/client.ts";
import { ClientMetrics } from "../../client/metered_transport.ts";
import type { Transport } from "../../client/transport.ts";
import { createNodeRpcClient } from "../../cluster/rpc/client.ts";
import { NodeRpcServer } from "../../cluster/rpc/handlers.ts";
import { sleep, sleepUntilNextTick } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { parseStatusError } from "../../kinds/meta/read_status.ts";
import { isForbidden, type StatusError } from "../../kinds/meta/status_error.ts";
import type { NodeOperationRequest } from "../../wherry_api/storage/node_operations.ts";
import type { Config } from "../config/config.ts";
import { ConfigError } from "../config/settings.ts";
import { Lifecycle } from "../lifecycle.ts";
import type { NodeAccess } from "../node/node_access.ts";
import { type RunningNode, startNode } from "../node/start_node.ts";
import type { Server } from "../running_server.ts";
import type { ServerEnv } from "../server_env.ts";
import { AgentCertificate, AgentImages, AgentSettings, agentPaths, clonedReason } from "../tunnel/agent_protocol.ts";
import { fetchViaTunnel } from "../tunnel/http_stream.ts";
import { operationResponseBody } from "../tunnel/operation_stream.ts";
import { offlineCacheDirectory } from "./agent_files.ts";
import { AgentIdentity, wantsIngress } from "./identity.ts";
import { createImagePeers } from "./image_peers.ts";
import { serveAgentKubelet } from "./kubelet_port.ts";
import { OfflineCache } from "./offline_cache.ts";
import { poolTransport, tunnelClient } from "./pool_transport.ts";
import { serveStreamFromServer } from "./serve_server.ts";
import { ServerPool } from "./server_pool.ts";

/** The interval at which an agent refreshes its list of servers. */
const syncEveryMs = 10_000;
const retryMs = 2000;

/**
 * Starts the agent, and resolves once the node's components run, even if no server is reachable. The returned `client`
 * has the agent's permissions. Throws ConfigError or JoinError if the agent cannot join, or was removed from the
 * cluster.
 */
export async function startAgent(config: Config, env: ServerEnv): Promise<Server> {
  const lifecycle = new Lifecycle(env);
  try {
    return await startComponents(config, env, lifecycle);
  } catch (error) {
    await lifecycle.stop();
    throw error;
  }
}

async function startComponents(flagConfig: Config, env: ServerEnv, lifecycle: Lifecycle): Promise<Server> {
  const { clock } = env;
  const { stopSignal } = lifecycle;
  const log = env.log.with({ area: "agent" });
  await env.disk.makeDirectory(flagConfig.dataDir);
  const identity = await AgentIdentity.open(flagConfig, { ...env, log }, stopSignal);
  const config = withClusterSettings(flagConfig, identity.settings);
  if (wantsIngress(flagConfig) && !wantsIngress(config))
    log.warn(
      "this agent does not serve Ingresses, because it ran with --disable ingress before and gave up that right. " +
        "To regain it, start the agent once with --server and a valid --token",
    );

  const nodeStarted = Promise.withResolvers<RunningNode>();
  const { bootId } = await env.readHostInfo();
  const rejection = Promise.withResolvers<ConfigError>();
  const handlers = new NodeRpcServer(config.nodeName, clock, stopSignal);
  const pool = new ServerPool(
    {
      ...env,
      log,
      tls: () => identity.tls,
      serve: async (header, stream) =>
        serveStreamFromServer(header, stream, (await nodeStarted.promise).kubelet, handlers),
      hostId: hostIdOf(config, bootId),
      onRejected: (error) =>
        rejection.resolve(error.reason === clonedReason ? agentClonedError(config, error) : agentRemovedError(config)),
    },
    stopSignal,
  );
  // Close the tunnels last, because components still send API writes while they stop, for example to turn off a
  // volume's automatic failover.
  lifecycle.closeLast("tunnels", async () => pool.close());
  pool.setServers(serverUrls(config, identity.settings), identity.settings.serversByName);
  const cache = new OfflineCache(poolTransport(pool, "kubelet"), {
    disk: env.disk,
    log,
    directory: offlineCacheDirectory(config.dataDir),
    epoch: `${bootId} ${identity.settings.clusterUid}`,
  });
  const rejectionAfterCleanup = rejection.promise.then((error) => cache.clear().then(() => error));
  // Wait until a server accepts or rejects this agent, because a rejected agent must not start pods from its cache. If
  // no server is reachable, startup continues after a few seconds.
  const serverOrError = await Promise.race([rejectionAfterCleanup, pool.preferredServer().catch(() => undefined)]);
  if (serverOrError instanceof ConfigError) throw serverOrError;
  void rejectionAfterCleanup.then(env.onFatalError);
  lifecycle.trackTask("cluster settings", syncWithCluster(pool, identity, config, { ...env, log }, stopSignal));

  const nodeRpc = createNodeRpcClient(async (request) => {
    if (request.nodeName === config.nodeName) return handlers.open({ ...request, access: "servers" });
    return callThroughServer(pool, request);
  }, clock);
  const access = createNodeAccess(pool, cache, identity.settings, env);
  const node = await startNode(access, { handlers, nodeRpc }, config, env, lifecycle);
  if (node === undefined) throw new ConfigError("an agent cannot run with --disable kubelet");
  nodeStarted.resolve(node);
  const portOptions = { client: access.client, caPem: identity.tls.caPem ?? "", kubelet: node.kubelet };
  lifecycle.trackTask("kubelet metrics", serveAgentKubelet(portOptions, config, env, lifecycle));
  return {
    url: config.server ?? identity.settings.servers[0] ?? "",
    client: access.client,
    // The Ready status may come from the offline cache, so also wait for a connection to a server.
    ready: node.ready.then(() => pool.untilConnected(stopSignal)),
    stop: () => lifecycle.stop(),
  };
}

/** Replaces the default network flags with the cluster's settings. */
function withClusterSettings(config: Config, settings: AgentSettings): Config {
  const { clusterCidr, serviceCidr, nodePortRange, clusterDomain, clusterDns } = settings;
  return {
    ...config,
    clusterCidr,
    serviceCidr,
    nodePortRange,
    clusterDomain,
    clusterDns,
    ingress: { ...config.ingress, clusterNetworks: [clusterCidr, serviceCidr] },
    disable: settings.ingress ? config.disable : [...config.disable, "ingress"],
  };
}

function serverUrls({ server }: Config, { servers, entryPoint }: AgentSettings): string[] {
  const joinUrl = server ?? entryPoint;
  return [...new Set([...(joinUrl === undefined ? [] : [joinUrl]), ...servers])];
}

function createNodeAccess(pool: ServerPool, cache: OfflineCache, settings: AgentSettings, env: ServerEnv): NodeAccess {
  const clientMetrics = new ClientMetrics(env.clock, "tunnel");
  const clientOver = (transport: Transport) => new Client(clientMetrics.instrument(transport));
  const client = clientOver(poolTransport(pool, "wherry"));
  const toAgentPodsPath = (path: string) => (path === "/api/v1/pods" ? agentPaths.pods : path);
  return {
    clusterUid: settings.clusterUid,
    kubeletClient: clientOver(cache),
    proxyClient: client,
    storageClient: client,
    policyClient: clientOver(poolTransport(pool, "wherry", toAgentPodsPath)),
    client,
    imagePeers: createImagePeers({
      clock: env.clock,
      serverUrls: () => pool.connectedServers().map(({ url }) => url),
      async request(url, signal) {
        const server = pool.connectedServers().find((candidate) => url.startsWith(`${candidate.url}/`));
        if (server === undefined) throw new Error("it is no longer connected");
        return tunnelClient(server).fetch(url, { signal });
      },
    }),
    async imagesNamedByWorkloads(images, signal) {
      const { tunnel } = await pool.preferredServer();
      const init = { method: "POST", body: JSON.stringify({ images }), signal };
      const response = await fetchViaTunnel(tunnel, "api", agentPaths.images, init);
      const text = await response.text();
      return AgentImages.parse(JSON.parse(text)).images;
    },
    localServer: undefined,
    podCidr: async () => settings.podCidr,
    confirmQuorum: () => client.get(namespaceKind, { name: "default" }),
    otherServerUrls: () => pool.urls(),
    storeRevision: () => 0,
    requestMetrics: () => clientMetrics.families(),
  };
}

/**
 * Calls another node through a server. If a server responds with Forbidden, the next server is tried, because calls for
 * a volume move are permitted only by the server that runs the move.
 */
async function callThroughServer(
  pool: ServerPool,
  { nodeName, operation, body, signal }: Omit<NodeOperationRequest, "access">,
) {
  const preferred = await pool.preferredServer();
  const init = { method: "POST", body: JSON.stringify({ nodeName, operation, body }), signal };
  let denial: unknown;
  for (const { tunnel } of [preferred, ...pool.connectedServers().filter(({ url }) => url !== preferred.url)])
    try {
      return await operationResponseBody(nodeName, fetchViaTunnel(tunnel, "api", agentPaths.volumes, init));
    } catch (error) {
      if (!isForbidden(error)) throw error;
      denial = error;
    }
  throw denial;
}

/** Refreshes the list of servers and renews the certificate, until `signal` is aborted. */
async function syncWithCluster(
  pool: ServerPool,
  identity: AgentIdentity,
  config: Config,
  { clock, log }: Pick<ServerEnv, "clock" | "log">,
  signal: AbortSignal,
): Promise<void> {
  const post = async (path: string, body: unknown): Promise<unknown> => {
    const { tunnel } = await pool.preferredServer();
    const response = await fetchViaTunnel(tunnel, "api", path, { method: "POST", body: JSON.stringify(body), signal });
    const text = await response.text();
    if (!response.ok) throw parseStatusError(response.status, text);
    return JSON.parse(text);
  };
  let isFailing = false;
  while (!signal.aborted) {
    await pool.untilConnected(signal);
    try {
      const settings = AgentSettings.parse(await post(agentPaths.sync, { ingress: wantsIngress(config) }));
      // Update the pool before saving the settings, because saving fails on a full disk.
      pool.setServers(serverUrls(config, { ...identity.settings, ...settings }), settings.serversByName);
      await identity.setSettings(settings);
      if (await identity.needsRenewal()) {
        await identity.setCertificate(AgentCertificate.parse(await post(agentPaths.certificate, {})).certificatePem);
        log.info("renewed this agent's certificate");
      }
      isFailing = false;
      await sleepUntilNextTick(clock, syncEveryMs, signal);
    } catch (error) {
      if (signal.aborted) return;
      const level = isFailing ? "debug" : "warn";
      log[level]("cannot update the list of servers or the certificate; retrying", { error: describeError(error) });
      isFailing = true;
      await sleep(clock, retryMs, signal);
    }
  }
}

/**
 * Returns an ID for this host. The servers use it to detect a clone: another host with a copy of this agent's data
 * directory. The ID includes the directory's path, so that a copy on the same host is detected too. Two agents on one
 * host cannot use the same path, because an agent locks its data directory.
 */
function hostIdOf({ dataDir, nodeIp }: Config, bootId: string): string {
  return createHash("sha256").update(`${bootId} ${nodeIp} ${dataDir}`).digest("hex").slice(0, 32);
}

function agentClonedError({ dataDir }: Config, { message }: StatusError): ConfigError {
  return new ConfigError(
    `This host is a clone: ${message}, which has a copy of ${dataDir}. Any pods on this host are still running, but ` +
      `are no longer managed. To add this host as a separate agent, run wherry uninstall --data-dir ${dataDir}, and ` +
      "join again with another --node-name. To move the agent here, stop it on the other host first",
  );
}

function agentRemovedError({ dataDir, nodeName }: Config): ConfigError {
  return new ConfigError(
    `This agent was removed from its cluster (wherry member remove ${nodeName}). Its pods are still running, but are ` +
      `no longer managed. To stop them and clean up this host, run: wherry uninstall --data-dir ${dataDir}`,
  );
}
