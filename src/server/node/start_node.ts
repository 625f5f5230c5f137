/** Starts the components that every node runs, whether it is a server or an agent. */

import type { ImageService } from "../../api/image_service.ts";
import { Informer } from "../../client/informer.ts";
import { checkWireguardOperation } from "../../cluster/rpc/wireguard_operation.ts";
import { upgradeOperation } from "../../cluster/upgrade/node_protocol.ts";
import { describeImageOperation } from "../../data/volumes/groups/images.ts";
import type { HttpState } from "../../ingress/http_state.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import { cidrsOverlap, parseIpv4 } from "../../lib/ipv4.ts";
import type { ContainerRuntime } from "../../node/container/runtime.ts";
import type { ImageExchange } from "../../node/images/exchange.ts";
import { ImageOrigins } from "../../node/images/origins.ts";
import { noImagePeers, offerTimeoutMs } from "../../node/images/peers.ts";
import { ImagePrefetcher } from "../../node/images/prefetcher.ts";
import type { Kubelet } from "../../node/kubelet.ts";
import type { ProxyController } from "../../proxy/controller.ts";
import { DomainChecker } from "../../proxy/domain_checker.ts";
import { maxFlushWaitMs } from "../../proxy/flushes.ts";
import { Holds } from "../../proxy/holds.ts";
import { excludingProxyHttpPorts } from "../../proxy/http_ports.ts";
import type { ProxyLink } from "../../proxy/state.ts";
import { withHttpObserver } from "../../proxy/traffic/http_requests.ts";
import { selectsCommand } from "../../wherry_api/access/commands.ts";
import type { PortCheck } from "../../wherry_api/networking/checks.ts";
import type { KubeletLink } from "../../wherry_api/node/kubelet_request_handler.ts";
import { type PathCheck, pathProblems } from "../../wherry_api/node/pod_network.ts";
import { killCommandsOperation } from "../access/operations.ts";
import { startBuilds } from "../builds/start_builds.ts";
import {
  checkDomainsOperation,
  checkPortsOperation,
  pathAnswersOperation,
  relayLinkOperation,
} from "../checks/operations.ts";
import type { Config } from "../config/config.ts";
import { closeConnectionsOperation, holdOperation } from "../holds/operation.ts";
import { serveAppImages } from "../images/operations.ts";
import type { Lifecycle } from "../lifecycle.ts";
import { keepingLogs, serveLogs } from "../logs/start_logs.ts";
import { appFlushOperation, dataAgeOn } from "../output_gate/app_flush.ts";
import type { Rpc } from "../rpc/open_rpc.ts";
import type { ServerEnv } from "../server_env.ts";
import { NodeShutdown } from "../shutdown/node_shutdown.ts";
import { connectedServer } from "../tunnel/agent_protocol.ts";
import { startFencing } from "../volumes/start_fencing.ts";
import { startFiles } from "../volumes/start_files.ts";
import { startVolumes } from "../volumes/start_volumes.ts";
import type { NodeAccess } from "./node_access.ts";
import { serveConnections } from "./serve_connections.ts";
import { servePrefetch } from "./serve_prefetch.ts";
import { startKubelet, startLocalStorage, startNodeStats, watchNodePods } from "./start_kubelet.ts";
import { announceAddresses, serveProxyHealth, startProxy } from "./start_proxy.ts";
import { startSeries } from "./start_series.ts";

export interface RunningNode {
  readonly kubelet: KubeletLink;
  readonly images: ImageService;
  /** The pods that are bound to this node. */
  readonly pods: Informer<Pod>;
  readonly runtime: ContainerRuntime;
  /** Resolves when the Node is Ready. */
  readonly ready: Promise<void>;
}

/**
 * Starts the proxy, the volumes and the kubelet. The proxy starts first, because the kubelet waits for it. Returns
 * undefined if the kubelet is disabled.
 */
export async function startNode(
  access: NodeAccess,
  { handlers, nodeRpc }: Pick<Rpc, "handlers" | "nodeRpc">,
  config: Config,
  env: ServerEnv,
  lifecycle: Lifecycle,
): Promise<RunningNode | undefined> {
  const { installation } = env;
  if (installation !== undefined) handlers.handle(upgradeOperation, (request) => installation.handle(request));
  const pods = config.disable.includes("kubelet") ? undefined : watchNodePods(access, config, env, lifecycle);
  const serverName = config.agent ? connectedServer : config.nodeName;
  let proxy: ProxyController | undefined;
  let httpMetrics: ProxyLink["httpMetrics"];
  let msSinceHeld = (_volume: string) => Infinity;
  let httpRoutes: HttpState | undefined;
  const proxyConnection = config.disable.includes("proxy") ? undefined : await env.connectProxy();
  const series = startSeries({ handlers, pods, proxy: proxyConnection }, config, env, lifecycle);
  handlers.handle(pathAnswersOperation, async (query) => ({
    items: (await proxyConnection?.pathAnswers?.(query)) ?? [],
  }));
  handlers.handle(relayLinkOperation, async () => ({
    // Read before the link, so that the link's status is about this list or a later one.
    listRevision: proxy?.appliedRoutes()?.state.publicRelay?.list.revision,
    link: (await proxyConnection?.status?.())?.publicRelay,
    domains: proxy?.appliedRoutes()?.state.publicRelay?.domains.slice(),
    ports: proxy?.appliedRoutes()?.state.publicRelay?.ports.map(({ port }) => port),
  }));
  if (proxyConnection !== undefined) {
    const proxyLink = withHttpObserver(proxyConnection, (state) => {
      httpRoutes = state;
    });
    httpMetrics = proxyLink.httpMetrics;
    // A reboot would lose the counts that stay in the proxy.
    lifecycle.onStop(() => void series.collect().then(() => proxyConnection.close()));
    proxyConnection.serveFlushes?.(async (request) => {
      const flush = await nodeRpc.call(serverName, appFlushOperation, request, { timeoutMs: maxFlushWaitMs });
      return { dataAgeMs: dataAgeOn(config.nodeName, flush, msSinceHeld) };
    }, lifecycle.stopSignal);
    const health = () => proxy?.health() ?? { updatedAtMs: undefined, isFailing: false, node: undefined };
    const listeningPorts = serveProxyHealth(health, access, config, env, lifecycle);
    const proxyEnv = { ...env, listeningPorts: excludingProxyHttpPorts(listeningPorts, proxyLink) };
    proxy = startProxy(access, pods, proxyLink, config, proxyEnv, lifecycle);
    const checker = new DomainChecker({
      link: proxyConnection,
      clock: env.clock,
      nodeIp: config.nodeIp,
      async findPodNetworkProblem(addresses) {
        const isUsed = ({ podCidr }: PathCheck) =>
          addresses.some((ip) => parseIpv4(ip) !== undefined && cidrsOverlap(podCidr, `${ip}/32`));
        return pathProblems(config.nodeName, (await env.podNetwork.checkPaths()).filter(isUsed))[0];
      },
    });
    handlers.handle(checkDomainsOperation, async (query) => {
      const routes = proxy?.appliedRoutes();
      return { items: routes && (await checker.check(routes, query)) };
    });
    const holds = new Holds({
      controller: proxy,
      link: proxyConnection,
      nodeIp: config.nodeIp,
      clock: env.clock,
      signal: lifecycle.stopSignal,
    });
    handlers.handle(holdOperation, async ({ step, ...hold }) => ({ state: (await holds[step](hold)) ?? undefined }));
    if (!config.disable.includes("load-balancer")) announceAddresses(access, config, proxyEnv, lifecycle);
  }
  serveLogs(handlers, env.nodeLogs, lifecycle);
  if (pods === undefined) return undefined;
  const namespaces = new Informer(namespaceKind, { ...env, client: access.client });
  const unfencedRuntime = keepingLogs(env.containerRuntime(access.clusterUid), { pods, namespaces }, env, lifecycle);
  // Fencing freezes pods that use replicated volumes while this node is cut off from the cluster.
  const { fence, runtime } = await startFencing({ access, pods, runtime: unfencedRuntime }, config, env, lifecycle);
  const { client } = access;
  const imageOrigins = new ImageOrigins(env.podFiles, config.dataDir, runtime, env.clock);
  let isDockerDown = () => false;
  let isMemoryShort = () => false;
  const savedFiles = startFiles({ client, handlers, pods, config, env, lifecycle }, namespaces);
  const volumes = await startVolumes({
    isDockerDown: () => isDockerDown(),
    isMemoryShort: () => isMemoryShort(),
    imageOrigins,
    client,
    handlers,
    nodeRpc,
    clock: env.clock,
    clusterUid: access.clusterUid,
    config,
    env,
    runtime,
    fence,
    pods,
    savedFiles,
    lifecycle,
  });
  msSinceHeld = volumes.msSinceHeld;
  const shutdown = new NodeShutdown(
    {
      ...env,
      nodeName: config.nodeName,
      serverName,
      client,
      nodeRpc,
      volumes: volumes.shutdown,
      pods,
      proxy: proxyConnection,
      hasOtherServers: () => access.otherServerUrls().length > 0,
      log: env.log.with({ area: "shutdown" }),
    },
    lifecycle,
  );
  let exchange: ImageExchange | undefined;
  // Under memory or disk pressure, the kubelet calls `reclaimBuilds` to stop an image build or delete build caches.
  const { reclaimBuilds, isBuilding } = startBuilds(
    { handlers, nodeRpc, runtime, origins: imageOrigins, images: () => exchange },
    config,
    env,
  );
  let checkPorts: Kubelet["checkPorts"] = async () => [];
  handlers.handle(checkPortsOperation, async ({ pods, isFresh }) => {
    const items: PortCheck[] = [];
    for (const { uid, ports } of pods) items.push(...(await checkPorts(uid, { ports, isFresh })));
    return { items };
  });
  let closeConnections: Kubelet["closeConnections"] = async () => {};
  handlers.handle(closeConnectionsOperation, ({ uid, clients }) => closeConnections(uid, clients).then(() => ({})));
  serveConnections(handlers, pods, env);
  handlers.handle(killCommandsOperation, async (selector) => ({
    processes: await runtime.killMarkedExecs((mark) => selectsCommand(selector, mark)),
  }));
  handlers.handle(checkWireguardOperation, (request) => env.podNetwork.checkWireguard(request));
  serveAppImages(handlers, { runtime, origins: imageOrigins, log: env.log.with({ area: "images" }) });
  const prefetcher = Promise.withResolvers<ImagePrefetcher>();
  servePrefetch(handlers, client, prefetcher.promise);
  handlers.start();
  const kubeletDependencies = {
    access,
    pods,
    namespaces,
    proxy,
    runtime,
    imageOrigins,
    fence,
    httpMetrics,
    httpRoutes: () => httpRoutes,
    series,
    reclaimBuilds,
    isBuilding,
    savedFiles,
    podsToDrain: () => shutdown.podsToDrain(),
    ...volumes,
  };
  const { requestHandler, imageExchange, ready, forgetNamespaceUsage, ...started } = await startKubelet(
    kubeletDependencies,
    config,
    env,
    lifecycle,
  );
  exchange = imageExchange;
  prefetcher.resolve(
    new ImagePrefetcher({
      runtime,
      exchange,
      origins: imageOrigins,
      peers: access.imagePeers ?? noImagePeers,
      describeOn: async (node, image) =>
        (await nodeRpc.call(node, describeImageOperation, { image }, { timeoutMs: offerTimeoutMs })).identity,
      clock: env.clock,
      signal: lifecycle.stopSignal,
    }),
  );
  ({ checkPorts, closeConnections } = started);
  isDockerDown = started.isRuntimeDown;
  isMemoryShort = started.isMemoryShort;
  const kubelet = startNodeStats(
    { link: requestHandler, forgetUsage: forgetNamespaceUsage },
    kubeletDependencies,
    config,
    env,
    lifecycle,
  );
  if (!config.disable.includes("local-storage")) startLocalStorage(access, volumes.trash, config, env, lifecycle);
  return { kubelet, images: imageExchange, pods, runtime, ready };
}
