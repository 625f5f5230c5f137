/**
 * Assembles the kubelet of one node, and runs its loops. pod/workers.ts runs the pods, and status/node_registration.ts
 * maintains the Node object and its Lease.
 */

import { EventRecorder } from "../client/events.ts";
import { describeError } from "../env/log.ts";
import type { Pod } from "../kinds/core/pod.ts";
import type { Observed } from "../kinds/kind.ts";
import { untilAborted } from "../lib/abort.ts";
import type { PortCheck } from "../wherry_api/networking/checks.ts";
import { LogLinks, removeBrokenLogLinks } from "./container/log_links.ts";
import { MemoryCeiling } from "./container/memory_ceiling.ts";
import { createCsi } from "./csi/csi.ts";
import { NodeDevices } from "./devices/node_devices.ts";
import { EvictionManager } from "./eviction/eviction.ts";
import { ImageGc } from "./eviction/image_gc.ts";
import { blocksNewPods, type PressureCondition } from "./eviction/pressure.ts";
import { GracefulShutdown } from "./graceful_shutdown.ts";
import { ImageExchange } from "./images/exchange.ts";
import { createKeptImagesReader } from "./images/kept_images.ts";
import { ImageOrigins } from "./images/origins.ts";
import { noImagePeers } from "./images/peers.ts";
import { imagesNamedByWorkloads } from "./images/workload_images.ts";
import type { KubeletOptions } from "./kubelet_options.ts";
import { KubeletRequestHandler } from "./kubelet_request_handler.ts";
import { KubeletRoot } from "./kubelet_root.ts";
import { reportFaults } from "./metrics/fault_reporter.ts";
import { KubeletStats } from "./metrics/kubelet_stats.ts";
import { meteredRuntime } from "./metrics/metered_runtime.ts";
import { MeteredStorage } from "./metrics/metered_storage.ts";
import { KubeletOperationMetrics } from "./metrics/operation_metrics.ts";
import { HandshakeGate } from "./network/handshake_gate.ts";
import { closeKeptConnections } from "./network/kept_connections.ts";
import { NetworkRepair } from "./network/network_repair.ts";
import { NetworkSetup } from "./network/network_setup.ts";
import { runNodeRoutes } from "./network/node_routes.ts";
import { PathMonitor } from "./network/path_monitor.ts";
import { noPolicyGate } from "./network/policy_gate.ts";
import { runningSandbox } from "./pod/actions.ts";
import { RuntimeCache } from "./pod/runtime_cache.ts";
import type { PodFailure } from "./pod/status.ts";
import { PodWorkers } from "./pod/workers.ts";
import { PortChecker, type PortRequest } from "./port_checks.ts";
import { podsMemoryAndSwap, ShortMemoryRecord } from "./short_memory/record.ts";
import { RestartQueue } from "./short_memory/restart_queue.ts";
import { NodeRegistration } from "./status/node_registration.ts";
import { hostPathStorage } from "./volumes/host_path.ts";
import { localStorage } from "./volumes/local_storage.ts";
import { nfsStorage } from "./volumes/nfs_storage.ts";
import { createWorkerContext } from "./worker_services.ts";

export interface Kubelet {
  /** Runs until `signal` is aborted, and leaves all containers running. Never throws. */
  run(signal: AbortSignal): Promise<void>;
  /** Serves the API server's logs, exec, attach and port-forward requests. */
  readonly requestHandler: KubeletRequestHandler;
  /** Checks TCP ports of a pod. Returns no checks if the pod does not run here. */
  checkPorts(podUid: string, request: PortRequest): Promise<PortCheck[]>;
  /** Closes the idle connections from these addresses to a pod, if it runs here. */
  closeConnections(podUid: string, clients: readonly string[]): Promise<void>;
  /** Serves this node's images to other nodes. */
  readonly imageExchange: ImageExchange;
  readonly isRuntimeDown: () => boolean;
  readonly isMemoryShort: () => boolean;
  /** Resolves when the Node is ready in the API, or when its first WireGuard handshake is overdue. */
  readonly ready: Promise<void>;
  /** Deletes the usage history and the exemptions from the memory ceiling of a namespace that no longer exists. */
  readonly forgetNamespaceUsage: (namespace: string) => void;
}

/**
 * Creates the kubelet. Its components call each other through callbacks. Some callbacks refer to a component that is
 * created later in this function. That is safe, because no callback is invoked before `run`.
 */
export function createKubelet(options: KubeletOptions): Kubelet {
  const { client, clock, files, hostInfo, settings, nodeName, policies = noPolicyGate } = options;
  const log = options.log.with({ area: "kubelet" });
  const events = new EventRecorder({ client, clock, log, component: "kubelet", host: nodeName });
  const kubeletRoot = new KubeletRoot(options.dataDir);
  const metrics = new KubeletOperationMetrics(clock);
  const runtime = meteredRuntime(options.runtime, clock, metrics.runtime);
  const ready = Promise.withResolvers<void>();
  // The signal that was passed to `run`. Before `run` is called, this variable holds a placeholder that is already
  // aborted.
  let runSignal = AbortSignal.abort();
  let runtimeProblem: string | undefined = "container runtime is down: it has not responded yet";

  const triggerNodeStatusUpdate = (): void => registration.trigger();
  const pressures = (): readonly PressureCondition[] => eviction.conditions;
  const pods = (): Observed<Pod>[] => workers.pods();
  const assignedPods = (): Observed<Pod>[] => workers.assignedPods();
  const failPod = (uid: string, failure: PodFailure): void => workers.failPod(uid, failure);

  // Containers and images
  const runtimeCache: RuntimeCache = new RuntimeCache({
    runtime,
    clock,
    log,
    onPodChanged: (uid) => {
      logLinks.update(uid, runtimeCache.forPod(uid).containers);
      workers.runtimeChanged(uid);
      ceiling.trigger();
    },
    onReachabilityChanged: setRuntimeAvailability,
  });
  const logLinks = new LogLinks(files, () => stats.dockerRootDir(), log);
  const imageOrigins = options.imageOrigins ?? new ImageOrigins(files, options.dataDir, runtime, clock);
  const listNeededImages = createKeptImagesReader(
    options.adminClient ?? client,
    options.imagesNamedByWorkloads ?? ((images) => imagesNamedByWorkloads(client, images)),
    clock,
  );
  const peers = options.imagePeers ?? noImagePeers;
  const imageExchange = new ImageExchange({
    runtime,
    clock,
    architecture: hostInfo.architecture,
    origins: imageOrigins,
    peers,
  });

  // Devices, storage and the network
  const devices = new NodeDevices({
    ...options,
    events,
    kubeletRoot,
    pods: assignedPods,
    onCapacityChanged: triggerNodeStatusUpdate,
  });
  const csi = createCsi({ ...options, events, devices, kubeletRoot });
  const storage = new MeteredStorage(clock, client, nodeName, [
    localStorage(files),
    hostPathStorage({ files, kubeletRoot }),
    nfsStorage(files),
    ...(options.storagePlugins ?? []),
    csi.storage,
  ]);
  const network = new NetworkSetup({ ...options, log, onProblemChanged: triggerNodeStatusUpdate });
  const networkRepair = new NetworkRepair({ ...options, policies, log, onProblemsChanged: triggerNodeStatusUpdate });
  const pathMonitor = new PathMonitor({ ...options, log, onProblemsChanged: triggerNodeStatusUpdate });
  const handshakeGate = new HandshakeGate({
    ...options,
    log,
    onProblemChanged: triggerNodeStatusUpdate,
    // A join must go on to start the service, because the cluster may need this server's vote.
    onOverdue: () => ready.resolve(),
  });

  // Pods
  const shutdown = new GracefulShutdown({
    ...options,
    settings: settings.shutdown,
    log,
    pods,
    failPod,
    onReadinessChanged: triggerNodeStatusUpdate,
  });
  const shortMemory: ShortMemoryRecord = new ShortMemoryRecord({
    ...options,
    log,
    totalBytes: hostInfo.memoryBytes,
    usedBytes: () =>
      runtimeCache.isDown || restartQueue.isActive ? undefined : podsMemoryAndSwap(options.kernelFiles, stats.usage),
    onChanged: triggerNodeStatusUpdate,
  });
  const isMemoryShort = () => shortMemory.isShort;
  const restartQueue: RestartQueue = new RestartQueue({
    clock,
    cpus: hostInfo.cpus,
    isMemoryShort,
    isRuntimeDown: () => runtimeCache.isDown,
    cpuMicros: (uid) =>
      runtimeCache
        .forPod(uid)
        .containers.reduce((sum, { id, state }) => sum + ((state === "running" && cgroups.cpuUsageMicros(id)) || 0), 0),
  });
  const context = createWorkerContext(options, {
    runtime,
    runtimeCache,
    imageExchange,
    origins: imageOrigins,
    storage,
    devices,
    policies,
    metrics,
    events,
    log,
    kubeletRoot,
    assignedPods,
    isMemoryShort,
    restartQueue,
    pressures: () => pressures().filter((condition) => blocksNewPods(condition, settings.eviction.thresholds)),
    isShuttingDown: () => shutdown.notReadyReason !== undefined,
    networkReady: () => network.ready,
    terminatingPods: () => workers.terminatingPods(),
  });
  const workers: PodWorkers = new PodWorkers(context, options.pods, nodeName);

  // Resource usage and the Node's status
  const stats: KubeletStats = new KubeletStats({
    ...options,
    runtime,
    runtimeCache,
    storage,
    metrics,
    podsDir: kubeletRoot.podsDir,
    pods,
  });
  const { dockerRootDir } = stats;
  const { cgroups } = stats.usage;
  const containers = () => runtimeCache.containers();
  const ceiling: MemoryCeiling = new MemoryCeiling({
    ...options,
    runtime,
    log,
    cgroups,
    containers,
    pod: (uid) => workers.pod(uid),
  });
  const eviction = new EvictionManager({
    ...options,
    log,
    events,
    runtimeCache,
    runtime,
    metrics,
    pods,
    failPod,
    onConditionsChanged: triggerNodeStatusUpdate,
    settings: settings.eviction,
    reservedBytes: settings.reserved.memoryBytes,
    files: options.kernelFiles,
    podFiles: files,
    podsDir: kubeletRoot.podsDir,
    dockerRootDir,
    cgroups,
    podDiskUsage: stats.podDisks,
    imageGc: new ImageGc({
      runtime,
      origins: imageOrigins,
      settings: settings.eviction.images,
      listNeededImages,
      clock,
      log,
    }),
  });
  const registration = new NodeRegistration({
    ...options,
    events,
    runtime,
    log,
    pressures,
    adminClient: options.adminClient,
    problems: () =>
      [runtimeProblem, network.problem, handshakeGate.problem, shutdown.notReadyReason].filter(
        (problem) => problem !== undefined,
      ),
    networkProblems: () => [...networkRepair.problems, ...pathMonitor.problems],
    networkFix: () => networkRepair.fixCommand ?? pathMonitor.fixCommand,
    devices: (capacity) => devices.refreshDeviceCounts(capacity),
    isMemoryShort,
    onReady: () => ready.resolve(),
  });
  const requestHandler = new KubeletRequestHandler({
    stats,
    runtime,
    origins: imageOrigins,
    runtimeCache,
    clock,
    pods,
    config: options,
    architecture: hostInfo.architecture,
    dialer: options.dialer,
    attachGate: context.attachGate,
    localUid: (uid) => workers.localUid(uid),
    pod: (uid) => workers.pod(uid),
  });
  const portChecker = new PortChecker({ ...options, isMemoryShort });

  function setRuntimeAvailability(reachable: boolean, why: string): void {
    runtimeProblem = reachable ? undefined : `container runtime is down: ${why}`;
    if (reachable) {
      log.info("the container runtime is reachable");
      // Set up the network and sync all pods again, because a Docker restart may have reset the iptables FORWARD chain
      // and stopped containers.
      network.start(runSignal);
      stats.forgetDockerRoot();
      workers.retryAll();
    } else log.warn("the container runtime is unreachable; assuming that its containers are still running", { why });
    triggerNodeStatusUpdate();
  }

  /** Creates the kubelet root directory. Logs a failure instead of throwing. */
  async function createRootDirectory(): Promise<void> {
    try {
      await kubeletRoot.create(files);
    } catch (error) {
      log.warn("cannot set up the kubelet root directory; CSI drivers may not work", { error: describeError(error) });
    }
  }

  async function run(signal: AbortSignal): Promise<void> {
    runSignal = signal;
    workers.watch(signal);
    network.start(signal);
    const directoryCreated = createRootDirectory();
    await removeBrokenLogLinks(files).catch((error: unknown) => {
      log.warn("cannot remove broken log symlinks", { error: describeError(error) });
    });
    await shortMemory.load();
    const { nodeIp, podCidr, podNetworkMode: mode, mayRoam } = options;
    // `mayRoam` is true if this node's address may change or be behind NAT.
    const localEndpoint = { nodeIp, podCidr, ...(mayRoam ? { mayRoam } : {}) };
    await Promise.all([
      runtimeCache.run(signal),
      directoryCreated.then(() => csi.run(signal)),
      directoryCreated.then(() => devices.run(untilAborted(signal))),
      stats.usage.run(signal),
      shortMemory.run(signal),
      reportFaults({ ...options, events, cgroups, dockerRootDir, containers }, signal),
      ceiling.run(signal),
      eviction.run(signal),
      shutdown.run(signal),
      networkRepair.run(signal),
      registration.run(signal),
      workers.start(directoryCreated),
      runNodeRoutes(
        { ...options, log, localEndpoint, mode, pathMonitor, handshakeGate, networkReady: () => network.ready },
        signal,
      ),
    ]);
    await workers.stopped();
  }

  return {
    run,
    requestHandler,
    async checkPorts(podUid, request) {
      const uid = workers.localUid(podUid);
      const pod = workers.pod(uid);
      const pid = runningSandbox(runtimeCache.forPod(uid))?.pid;
      return pod === undefined || !pid ? [] : portChecker.check(pod, pid, request);
    },
    async closeConnections(podUid, clients) {
      const pid = runningSandbox(runtimeCache.forPod(workers.localUid(podUid)))?.pid;
      if (pid) await closeKeptConnections(options, pid, clients);
    },
    imageExchange,
    isRuntimeDown: () => runtimeCache.isDown,
    isMemoryShort,
    ready: ready.promise,
    forgetNamespaceUsage(namespace) {
      stats.usage.forgetNamespace(namespace);
      ceiling.forgetNamespace(namespace);
    },
  };
}
