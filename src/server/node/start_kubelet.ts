/** Starts the kubelet, together with network policies, local volumes and the node's 24-hour statistics. */

import { gitVersion } from "../../api/http/version.ts";
import { Informer } from "../../client/informer.ts";
import type { Fence } from "../../data/volumes/fencing/fence.ts";
import { setUpImageVolumeTrash } from "../../data/volumes/trash/image_volumes.ts";
import type { NodeTrash } from "../../data/volumes/trash/node_trash.ts";
import type { NodeSeries } from "../../health/series/node_series.ts";
import type { HttpState } from "../../ingress/http_state.ts";
import type { Namespace } from "../../kinds/core/namespace.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import { timeMs } from "../../kinds/meta/timestamp.ts";
import type { ContainerRuntime } from "../../node/container/runtime.ts";
import type { EvictionOptions } from "../../node/eviction/eviction.ts";
import { ImageVolumes } from "../../node/image_volumes/image_volumes.ts";
import { reclaimImageVolumes } from "../../node/image_volumes/reclaim.ts";
import type { ImageOrigins } from "../../node/images/origins.ts";
import { createKubelet } from "../../node/kubelet.ts";
import { KubeletRoot } from "../../node/kubelet_root.ts";
import { runLocalPathProvisioner } from "../../node/local_path/provisioner.ts";
import { noEndpointGate } from "../../node/network/endpoint_gate.ts";
import { macOf } from "../../node/network/ip_pool.ts";
import { bridgeName } from "../../node/network/pod_rules.ts";
import { allGates, type PolicyGate } from "../../node/network/policy_gate.ts";
import { hostVethNameOf } from "../../node/network/veth_name.ts";
import { isLocalVolumeInUse } from "../../node/volumes/local_storage.ts";
import type { StoragePlugin } from "../../node/volumes/storage_plugin.ts";
import { PolicyController } from "../../policy/controller.ts";
import { ForkIsolation } from "../../policy/forks/isolation.ts";
import { LinkLocalGuard } from "../../policy/link_local/guard.ts";
import type { ProxyController } from "../../proxy/controller.ts";
import { httpMetricFamilies } from "../../proxy/http_metrics.ts";
import type { ProxyLink } from "../../proxy/state.ts";
import { NodeTrafficCollector } from "../../proxy/traffic/node_traffic.ts";
import type { KubeletLink } from "../../wherry_api/node/kubelet_request_handler.ts";
import { checkReserved } from "../config/capacity_flags.ts";
import type { Config } from "../config/config.ts";
import { NodeStatsRecorder } from "../console/node_stats.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { ServerEnv } from "../server_env.ts";
import type { SavedFiles } from "../volumes/start_files.ts";
import type { NodeAccess } from "./node_access.ts";

/**
 * Starts an informer for this node's pods. The kubelet uses it, and so does the proxy, which needs the pods' host
 * ports.
 */
export function watchNodePods(
  access: NodeAccess,
  config: Config,
  { clock, random, log }: ServerEnv,
  lifecycle: Lifecycle,
): Informer<Pod> {
  const select = { fieldSelector: `spec.nodeName=${config.nodeName}` };
  const pods = new Informer(podKind, { client: access.kubeletClient, clock, random, log, select });
  lifecycle.trackTask("pod informer", pods.run(lifecycle.stopSignal));
  return pods;
}

interface KubeletDependencies {
  /** Retains the data of deleted volumes for a while, so that it can be recovered. */
  readonly trash: NodeTrash;
  readonly savedFiles: SavedFiles | undefined;
  /**
   * Shrinks the disk image that holds the replicated volumes, to return its unused space to the host's disk. Never
   * throws.
   */
  readonly shrinkPool: () => Promise<void>;
  /** Stops image builds and deletes their caches. The eviction manager calls it. */
  readonly reclaimBuilds: EvictionOptions["reclaimBuilds"];
  readonly isBuilding: () => boolean;
  readonly storagePlugins: readonly StoragePlugin[];
  readonly access: NodeAccess;
  readonly pods: Informer<Pod>;
  /** `startNodeStats` runs this informer. */
  readonly namespaces: Informer<Namespace>;
  readonly proxy: ProxyController | undefined;
  readonly runtime: ContainerRuntime;
  readonly imageOrigins: ImageOrigins;
  /** Freezes pods that use replicated volumes while this node is cut off from the cluster. */
  readonly fence: Fence;
  readonly httpMetrics: ProxyLink["httpMetrics"];
  /** The proxy's current HTTP routes. */
  readonly httpRoutes: () => HttpState | undefined;
  readonly series: NodeSeries;
  readonly podsToDrain: () => Promise<readonly string[]>;
}

export async function startKubelet(
  {
    access,
    pods,
    namespaces,
    proxy,
    runtime,
    imageOrigins,
    fence,
    httpMetrics,
    httpRoutes,
    series,
    trash,
    savedFiles,
    shrinkPool,
    reclaimBuilds,
    storagePlugins,
    podsToDrain,
  }: KubeletDependencies,
  config: Config,
  env: ServerEnv,
  lifecycle: Lifecycle,
) {
  const hostInfo = await env.readHostInfo();
  checkReserved(config.node, hostInfo);
  const podCidr = await access.podCidr();
  const readMetrics = async () => (await httpMetrics?.()) ?? {};
  const { readFlows, clock } = env;
  const traffic =
    readFlows &&
    new NodeTrafficCollector({
      readFlows,
      clock,
      httpMetrics: readMetrics,
      httpState: httpRoutes,
      networks: { podCidr, ...config },
    });
  const podRuntime = await withImageVolumes({ access, pods, runtime, trash }, config, env, lifecycle);
  const kubelet = createKubelet({
    traffic: traffic && (() => traffic.report()),
    onUsage: (samples) => series.recordUsage(samples),
    client: access.kubeletClient,
    adminClient: config.agent ? undefined : access.client,
    pods,
    networkClient: access.proxyClient,
    runtime: savedFiles?.wrap(podRuntime) ?? podRuntime,
    imagePeers: access.imagePeers,
    imagesNamedByWorkloads: (images, signal) => access.imagesNamedByWorkloads(images, signal),
    imageOrigins,
    lastFrozenMs: (podUid) => fence.lastFrozenMs(podUid),
    paused: env.freezer,
    podNetwork: env.podNetwork,
    policies: startFirewalls({ access, namespaces, proxy }, podCidr, config, env, lifecycle),
    shutdownInhibitor: env.shutdownInhibitor,
    podsToDrain,
    files: env.podFiles,
    pki: env.pki,
    plugins: env.plugins,
    storagePlugins,
    dialer: env.dialer,
    http: env.httpClient,
    endpointGate: proxy ?? noEndpointGate,
    clock: env.clock,
    random: env.random,
    log: env.log,
    hostInfo,
    // Only Wherry's DNS server can stand in for a loopback resolver. Another one, such as CoreDNS, would get itself as
    // its upstream server.
    resolvConf: async () => {
      const { resolvConf, hostResolvConf } = await env.readHostInfo();
      return config.disable.includes("dns") || config.disable.includes("proxy") ? resolvConf : hostResolvConf;
    },
    kernelFiles: env.kernelFiles,
    disks: env.diskStats,
    reclaimBuilds,
    reclaimLogs: async (bytes) => env.nodeLogs?.free(bytes),
    reclaimVolumeSpace: async (threshold) => {
      await shrinkPool();
      await savedFiles?.reclaim(threshold);
      await trash.reclaimDiskSpace(threshold);
    },
    nodeName: config.nodeName,
    nodeIp: config.nodeIp,
    dataDir: config.dataDir,
    podCidr,
    clusterCidr: config.clusterCidr,
    serviceCidr: config.serviceCidr,
    podNetworkMode: config.podNetwork,
    publicJoin: env.publicJoin,
    // An agent's address may change, or be behind NAT.
    mayRoam: config.agent,
    clusterDns: config.clusterDns,
    clusterDomain: config.clusterDomain,
    settings: config.node,
    // Ignore errors from the proxy, because its metrics are briefly unavailable while its process is being replaced.
    extraMetrics: async () => [
      ...access.requestMetrics(),
      ...httpMetricFamilies((await httpMetrics?.().catch(() => undefined)) ?? {}),
    ],
    kubeletPort: config.kubeletPort,
    kubeletVersion: gitVersion({ version: env.version }),
  });
  lifecycle.trackTask("kubelet", kubelet.run(lifecycle.stopSignal));
  return kubelet;
}

/** Wraps the runtime so that Compose services keep the data under their images' VOLUME paths. */
async function withImageVolumes(
  { access, pods, runtime, trash }: Pick<KubeletDependencies, "access" | "pods" | "runtime" | "trash">,
  { nodeName }: Config,
  { clock, random, log, dockerVolumes, disk, storageDirectories: directories }: ServerEnv,
  lifecycle: Lifecycle,
): Promise<ContainerRuntime> {
  if (dockerVolumes === undefined) return runtime;
  const { client, clusterUid } = access;
  const docker = dockerVolumes(clusterUid);
  const moveToTrash = setUpImageVolumeTrash({ trash, docker, disk, directories });
  const options = {
    client,
    docker,
    moveToTrash,
    pods,
    nodeName,
    clock,
    random,
    log: log.with({ area: "image-volumes" }),
  };
  const volumes = new ImageVolumes(options);
  const running = Promise.all([
    volumes.adoptExisting(lifecycle.stopSignal),
    reclaimImageVolumes(options, lifecycle.stopSignal),
  ]);
  lifecycle.trackTask(
    "image volumes",
    running.then(() => undefined),
  );
  return volumes.wrap(runtime);
}

/**
 * Records this node's statistics of the last 24 hours, for the web console. Returns a `KubeletLink` that serves these
 * statistics and passes all other requests to the kubelet.
 */
export function startNodeStats(
  {
    link: kubelet,
    forgetUsage: forgetNamespaceUsage,
  }: { readonly link: KubeletLink; readonly forgetUsage: (namespace: string) => void },
  { access, pods, namespaces, runtime, series, isBuilding }: KubeletDependencies,
  { dataDir, localStoragePath, node }: Config,
  env: ServerEnv,
  lifecycle: Lifecycle,
): KubeletLink {
  // Forget a deleted namespace's statistics. They are keyed by name, so a new namespace of that name would show them.
  namespaces.on({ delete: ({ metadata }) => forgetNamespaceUsage(metadata.name) });
  lifecycle.trackTask("namespace informer", namespaces.run(lifecycle.stopSignal));
  if (env.consoleApp === undefined) return kubelet;
  const stats = new NodeStatsRecorder({
    ...env,
    kubelet,
    async dataDirectories() {
      return [dataDir, (await runtime.imageDirectory().catch(() => undefined)) ?? dataDir, localStoragePath];
    },
    pods: () => (pods.hasSynced ? pods.list() : undefined),
    rows({ fromMs, ...selection }, signal) {
      const createdMs = timeMs(namespaces.get(undefined, selection.namespace)?.metadata.creationTimestamp);
      return series.rows({ ...selection, fromMs: Math.max(fromMs, createdMs ?? selection.toMs) }, signal);
    },
    revision: () => access.storeRevision(),
    thresholds: node.eviction.thresholds,
    isBuilding,
  });
  namespaces.on({ delete: ({ metadata }) => stats.forget(metadata.name) });
  lifecycle.trackTask("node statistics", stats.run(lifecycle.stopSignal));
  return stats.kubeletWithStatsRoutes;
}

/** Enforces NetworkPolicies and the isolation of forks for this node's pods, in this node's kernel. */
function startFirewalls(
  { access, namespaces, proxy }: Pick<KubeletDependencies, "access" | "namespaces" | "proxy">,
  podCidr: string,
  config: Config,
  env: ServerEnv,
  lifecycle: Lifecycle,
): PolicyGate {
  const { clock, random, log, policyFirewall: firewall } = env;
  const common = {
    client: access.policyClient,
    clock,
    random,
    log: log.with({ area: "policy" }),
    nodeName: config.nodeName,
    node: { podCidr, clusterCidr: config.clusterCidr, bridge: bridgeName },
  };
  const policies = new PolicyController({
    ...common,
    firewall,
    clusterDns: config.disable.includes("dns") ? undefined : config.clusterDns,
    serviceCidr: config.serviceCidr,
    onRestrictedPods: (addresses, admitted) => proxy?.setRestrictedPods(addresses, admitted),
  });
  lifecycle.trackTask("network policies", policies.run(lifecycle.stopSignal));
  const forks = new ForkIsolation({
    ...common,
    firewall: env.forkFirewall,
    namespaces,
    clusterDns: config.clusterDns,
    linkOf: (uid, address) => ({
      name: hostVethNameOf(uid),
      source: address === undefined ? undefined : { address, mac: macOf(address) },
    }),
  });
  lifecycle.trackTask("isolation of forks", forks.run(lifecycle.stopSignal));
  const linkLocal = new LinkLocalGuard({ clock, log: common.log, namespaces, firewall: env.linkLocalFirewall });
  lifecycle.trackTask("link-local addresses", linkLocal.run(lifecycle.stopSignal));
  return allGates([policies, forks, linkLocal]);
}

/** Starts the provisioner for local-path volumes on this node. */
export function startLocalStorage(
  access: NodeAccess,
  trash: NodeTrash,
  config: Config,
  env: ServerEnv,
  lifecycle: Lifecycle,
): void {
  const { clock, random, log, podFiles, storageDirectories } = env;
  const { podsDir } = new KubeletRoot(config.dataDir);
  const running = runLocalPathProvisioner(
    {
      client: access.storageClient,
      clock,
      random,
      log,
      directories: storageDirectories,
      nodeName: config.nodeName,
      baseDirectory: config.localStoragePath,
      isInUse: (volumeName) => isLocalVolumeInUse(podFiles, podsDir, volumeName),
      moveToTrash: (path, volume) => trash.put({ path, volume, reason: "deleted" }),
    },
    lifecycle.stopSignal,
  );
  lifecycle.trackTask("local volumes", running);
}
