/**
 * The kubelet of one node. It runs a worker for each pod that is bound to the node, removes orphaned containers, and
 * maintains the Node object and its Lease. All effects are injected, so the simulator runs this same file.
 */

import type { Client } from "../client/client.ts";
import { EventRecorder } from "../client/events.ts";
import type { Informer } from "../client/informer.ts";
import { type Clock, sleep } from "../env/clock.ts";
import type { HttpClient } from "../env/http.ts";
import { describeError, type Log } from "../env/log.ts";
import type { Pki } from "../env/pki.ts";
import type { Random } from "../env/random.ts";
import { isMirrorPod } from "../kinds/core/pod/admission.ts";
import type { Pod } from "../kinds/core/pod.ts";
import type { Observed } from "../kinds/kind.ts";
import type { NodeTraffic } from "../kinds/metrics/traffic_report.ts";
import type { Family } from "../lib/prometheus_text.ts";
import { AttachGate } from "./container/attach_gate.ts";
import { identityOf } from "./container/config.ts";
import { LogLinks, removeBrokenLogLinks } from "./container/log_links.ts";
import type { PodIdentity } from "./container/names.ts";
import type { ContainerRuntime } from "./container/runtime.ts";
import { type Csi, createCsi } from "./csi/csi.ts";
import type { PluginLink } from "./csi/plugin_link.ts";
import { NodeDevices } from "./devices/node_devices.ts";
import { Eviction, type EvictionOptions } from "./eviction/eviction.ts";
import { ImageGc } from "./eviction/image_gc.ts";
import { GracefulShutdown } from "./graceful_shutdown.ts";
import type { Dialer, HostInfo, PodFiles, ShutdownInhibitor } from "./host.ts";
import { ImageExchange } from "./images/exchange.ts";
import { ImageOrigins } from "./images/origins.ts";
import { type ImagePeers, noImagePeers } from "./images/peers.ts";
import { ImagePuller } from "./images/puller.ts";
import { PodLink } from "./kubelet_link.ts";
import { KubeletRoot } from "./kubelet_root.ts";
import type { DiskStats } from "./metrics/disk_stats.ts";
import type { KernelFiles } from "./metrics/kernel_files.ts";
import { KubeletMeters } from "./metrics/kubelet_meters.ts";
import { KubeletStats } from "./metrics/kubelet_stats.ts";
import { meteredRuntime } from "./metrics/metered_runtime.ts";
import { MeteredStorage } from "./metrics/metered_storage.ts";
import type { EndpointGate } from "./network/endpoint_gate.ts";
import { IpAllocator } from "./network/ip_allocator.ts";
import { NetworkRepair } from "./network/network_repair.ts";
import { runNodeRoutes } from "./network/node_routes.ts";
import type { PodNetwork } from "./network/pod_network_link.ts";
import type { PodNetworkMode } from "./network/pod_network_mode.ts";
import { noPolicyGate, type PolicyGate } from "./network/policy_gate.ts";
import type { NodeSettings } from "./node_settings.ts";
import { PodAdmitter } from "./pod/admitter.ts";
import { ObjectCache } from "./pod/object_cache.ts";
import { reportedAllocation } from "./pod/resize.ts";
import { ResourceAllocations } from "./pod/resource_allocations.ts";
import { RuntimeCache } from "./pod/runtime_cache.ts";
import { concurrentStarts, StartQueue } from "./pod/start_queue.ts";
import type { PodStatusReporter } from "./pod/status_writer.ts";
import { PodWorker } from "./pod/worker.ts";
import type { WorkerContext } from "./pod/worker_context.ts";
import type { PausedContainers } from "./probes/handlers.ts";
import { StaticPods } from "./static_pods/static_pods.ts";
import { NodeRegistration } from "./status/node_registration.ts";
import { allocatableOf } from "./status/node_status.ts";
import { hostPathStorage } from "./volumes/host_path.ts";
import { localStorage } from "./volumes/local_storage.ts";
import { nfsStorage } from "./volumes/nfs_storage.ts";
import type { StoragePlugin } from "./volumes/storage_plugin.ts";
import { UnpackedImages } from "./volumes/unpacked_images.ts";

export interface KubeletOptions {
  readonly emptyTrash?: EvictionOptions["emptyTrash"];
  readonly client: Client;
  /** Only on a server: an administrator's client, which may set the Node's role and any label or taint. */
  readonly serverClient?: Client | undefined;
  /** An informer for this node's pods. The caller must run it. */
  readonly pods: Informer<Pod>;
  readonly runtime: ContainerRuntime;
  /** The last monotonic time at which the fence had the pod frozen. Probes do not kill a frozen pod. */
  readonly lastFrozenMs?: (podUid: string) => number | undefined;
  readonly paused?: PausedContainers | undefined;
  readonly podNetwork: PodNetwork;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly http: HttpClient;
  readonly dialer: Dialer;
  readonly files: PodFiles;
  readonly pki: Pick<Pki, "createStubRequest">;
  readonly plugins: PluginLink;
  /** Built-in CSI drivers. */
  readonly storagePlugins?: readonly StoragePlugin[];
  readonly hostInfo: HostInfo;
  /** Reads the node's current resolv.conf, which changes with the host's network. */
  readonly resolvConf: () => Promise<string>;
  readonly kernelFiles: KernelFiles;
  readonly disks: DiskStats;
  readonly gate: EndpointGate;
  /** Absent if NetworkPolicies are not enforced. */
  readonly policies?: PolicyGate;
  /** Absent if there are no other nodes to fetch images from. */
  readonly imagePeers?: ImagePeers;
  /** Shared with backups. */
  readonly imageOrigins?: ImageOrigins;
  /**
   * A client that may watch all Nodes, which the node's own client may not. It is used for the routes to their pods.
   */
  readonly networkClient: Client;
  readonly nodeName: string;
  readonly nodeIp: string;
  /** Pod files are stored under DATA-DIR/kubelet/pods. */
  readonly dataDir: string;
  /** This node's part of the cluster CIDR, such as "10.42.0.0/24". */
  readonly podCidr: string;
  readonly clusterCidr: string;
  readonly serviceCidr: string;
  readonly podNetworkMode: PodNetworkMode;
  /** True on an agent, which may be behind NAT. */
  readonly mayRoam?: boolean;
  readonly mtu?: number;
  /** The IP of the cluster DNS, if there is one. */
  readonly clusterDns?: string;
  readonly clusterDomain: string;
  readonly settings: NodeSettings;
  readonly power: ShutdownInhibitor;
  /** Metrics about the API requests of the kubelet's clients. */
  readonly requestMetrics: () => readonly Family[] | Promise<readonly Family[]>;
  /** Statistics of the connections between this node's pods. Absent if they are not collected. */
  readonly traffic?: KubeletTraffic;
  /** The port that serves the kubelet's metrics. */
  readonly kubeletPort: number;
  /** For example "v1.37.0+wherry.0.1.0". */
  readonly kubeletVersion: string;
}

type KubeletTraffic = (() => Promise<NodeTraffic>) | undefined;

export interface Kubelet {
  /** Runs until `signal` is aborted, and leaves all containers running. Never rejects. */
  run(signal: AbortSignal): Promise<void>;
  /** Serves the API server's logs, exec, attach and port-forward requests. */
  readonly link: PodLink;
  /** Serves this node's images to other nodes. */
  readonly images: ImageExchange;
  /** Resolves when the Node is ready in the API. */
  readonly ready: Promise<void>;
  /** Deletes the usage history of a namespace that no longer exists. */
  readonly forgetUsage: (namespace: string) => void;
}

const networkRetryMs = 1000;
/** How long static pods wait at startup for their mirror pods to be listed. */
const mirrorPodTimeoutMs = 2000;

export function createKubelet(options: KubeletOptions): Kubelet {
  return new NodeKubelet(options);
}

class NodeKubelet implements Kubelet {
  readonly ready: Promise<void>;
  readonly link: PodLink;
  readonly images: ImageExchange;
  readonly #options: KubeletOptions;
  readonly #log: Log;
  readonly #directory: KubeletRoot;
  readonly #csi: Csi;
  readonly #devices: NodeDevices;
  readonly #pods: Informer<Pod>;
  readonly #observed: RuntimeCache;
  readonly #registration: NodeRegistration;
  readonly #repair: NetworkRepair;
  readonly #context: WorkerContext;
  readonly #stats: KubeletStats;
  readonly #logLinks: LogLinks;
  readonly #eviction: Eviction;
  readonly #workers = new Map<string, PodWorker>();
  readonly #running = new Set<Promise<void>>();
  #runtimeProblem: string | undefined = "container runtime is down: it has not responded yet";
  #networkProblem: string | undefined = "container runtime network not ready: the pod network is being set up";
  #network: Promise<void> = Promise.resolve();
  /** True once workers may start. The containers must have been listed first, so that none is created twice. */
  #canStartWorkers = false;
  #signal: AbortSignal = AbortSignal.abort();
  readonly #static: StaticPods;
  readonly #shutdown: GracefulShutdown;

  constructor(options: KubeletOptions) {
    this.#options = options;
    this.#directory = new KubeletRoot(options.dataDir);
    const { client, clock, nodeName, nodeIp } = options;
    const meters = new KubeletMeters(clock);
    const runtime = meteredRuntime(options.runtime, clock, meters.runtime);
    const log = options.log.with({ area: "kubelet" });
    this.#log = log;
    this.#pods = options.pods;
    this.#observed = new RuntimeCache({
      runtime,
      clock,
      log,
      changed: (uid) => {
        this.#logLinks.update(uid, this.#observed.of(uid).containers);
        this.#changed(uid);
      },
      availability: (reachable, why) => this.#setRuntimeAvailability(reachable, why),
    });
    let markReady: () => void = () => undefined;
    this.ready = new Promise((resolve) => {
      markReady = resolve;
    });
    const events = new EventRecorder({ client, clock, log, component: "kubelet", host: nodeName });
    const devices = new NodeDevices({
      ...options,
      events,
      directory: this.#directory,
      pods: () => this.#ownPods(),
      changed: () => this.#registration.trigger(),
    });
    this.#devices = devices;
    this.#csi = createCsi({ ...options, events, devices, directory: this.#directory });
    const { policies = noPolicyGate } = options;
    this.#repair = new NetworkRepair({ ...options, policies, log, changed: () => this.#registration.trigger() });
    this.#registration = new NodeRegistration({
      client,
      events,
      runtime,
      clock,
      log,
      nodeName,
      nodeIp,
      podCidr: options.podCidr,
      kubeletPort: options.kubeletPort,
      kubeletVersion: options.kubeletVersion,
      hostInfo: options.hostInfo,
      settings: options.settings,
      serverClient: options.serverClient,
      problems: () =>
        [this.#runtimeProblem, this.#networkProblem, this.#shutdown.problem].filter((problem) => problem !== undefined),
      networkProblems: () => this.#repair.problems,
      pressures: () => this.#eviction.conditions,
      devices: (capacity) => devices.counts(capacity),
      ready: () => markReady(),
    });
    const allocations = new ResourceAllocations();
    const { hostInfo, settings } = options;
    const admission = {
      client,
      nodeName,
      hostInfo,
      settings,
      allocations,
      pressures: () => this.#eviction.conditions,
      pluginResources: () => devices.resources,
      isShuttingDown: () => this.#shutdown.problem !== undefined,
      pods: () => this.#ownPods(),
    };
    const origins = options.imageOrigins ?? new ImageOrigins(options.files, options.dataDir, runtime);
    this.images = new ImageExchange({
      runtime,
      clock,
      architecture: options.hostInfo.architecture,
      origins,
      peers: options.imagePeers ?? noImagePeers,
    });
    const storage = new MeteredStorage(clock, client, nodeName, [
      localStorage(options.files),
      hostPathStorage({ files: options.files, directory: this.#directory }),
      nfsStorage(options.files),
      ...(options.storagePlugins ?? []),
      this.#csi.storage,
    ]);
    this.#context = {
      admission: new PodAdmitter(admission),
      client,
      runtime,
      podNetwork: options.podNetwork,
      observed: this.#observed,
      addresses: new IpAllocator(options.podCidr, () => this.#observed.addresses()),
      puller: new ImagePuller(runtime, clock, this.images, origins),
      files: options.files,
      pki: options.pki,
      storage,
      unpackedImages: new UnpackedImages(options.files, runtime, this.#directory.images),
      devices,
      meters,
      probeEffects: { runtime, http: options.http, dialer: options.dialer, clock, paused: options.paused },
      lastFrozenMs: options.lastFrozenMs,
      gate: options.gate,
      policies,
      events,
      clock,
      log,
      hostInfo,
      allocations,
      recent: new ObjectCache(options.client, clock),
      settings,
      startQueue: new StartQueue(clock, concurrentStarts(hostInfo.cpus)),
      attachGate: new AttachGate(clock),
      nodeIp,
      allocatable: allocatableOf(hostInfo, settings),
      dns: {
        clusterDns: options.clusterDns,
        clusterDomain: options.clusterDomain,
      },
      nodeResolvConf: options.resolvConf,
      directory: this.#directory,
      profileRoot: `${options.dataDir}/seccomp`,
      networkReady: () => this.#network,
      terminatingPods: () => [...this.#workers.values()].flatMap((one) => (one.isTerminating && one.pod) || []),
    };
    this.#logLinks = new LogLinks(options.files, () => this.#stats.dockerRootDir(), log);
    const pods = () => [...this.#workers.values()].flatMap(({ pod }) => (pod === undefined ? [] : [pod]));
    this.#stats = new KubeletStats({
      ...options,
      runtime,
      observed: this.#observed,
      storage,
      meters,
      podsDir: this.#directory.pods,
      pods,
    });
    const { eviction } = settings;
    this.#eviction = new Eviction({
      ...options,
      settings: eviction,
      reservedBytes: settings.reserved.memoryBytes,
      log,
      events,
      files: options.kernelFiles,
      cgroups: this.#stats.usage.cgroups,
      podDisks: this.#stats.podDisks,
      observed: this.#observed,
      runtime,
      images: new ImageGc({ runtime, origins, settings: eviction.images, clock, log }),
      meters,
      pods,
      finish: (uid, failure) => this.#workers.get(uid)?.finish(failure),
      changed: () => this.#registration.trigger(),
    });
    this.#shutdown = new GracefulShutdown({
      power: options.power,
      settings: settings.shutdown,
      clock,
      log,
      pods,
      finish: (uid, failure) => this.#workers.get(uid)?.finish(failure),
      changed: () => this.#registration.trigger(),
    });
    this.#static = new StaticPods({
      client,
      events,
      files: options.files,
      clock,
      log,
      nodeName,
      directory: settings.podManifestPath,
      startWorker: (pod, reporter) => {
        const { worker, done } = this.#startWorker(identityOf(pod), pod, reporter);
        return { done: done.then(() => worker.done), terminate: (terminating) => worker.update(terminating) };
      },
    });
    this.link = new PodLink({
      config: options,
      localUid: (uid) => this.#static.localUid(uid),
      stats: this.#stats,
      runtime,
      origins,
      observed: this.#observed,
      dialer: options.dialer,
      attachGate: this.#context.attachGate,
      clock,
      pod: (uid) => this.#workers.get(uid)?.pod,
      pods,
    });
  }

  readonly forgetUsage = (namespace: string): void => this.#stats.usage.forget(namespace);

  async run(signal: AbortSignal): Promise<void> {
    this.#signal = signal;
    this.#pods.on({
      add: (pod) => {
        if (isMirrorPod(pod)) return this.#static.mirrorUpdated(pod);
        this.#context.meters.observePod(pod);
        this.#add(pod);
      },
      update: (pod) => {
        if (isMirrorPod(pod)) return this.#static.mirrorUpdated(pod);
        this.#context.meters.observePod(pod);
        this.#workers.get(pod.metadata.uid)?.update(pod);
      },
      delete: (pod) => {
        if (isMirrorPod(pod)) this.#static.mirrorDeleted(pod);
        else this.#workers.get(pod.metadata.uid)?.deleted();
      },
    });
    this.#prepareNetwork();
    const directory = this.#createDirectory();
    await removeBrokenLogLinks(this.#options.files).catch((error: unknown) => {
      this.#log.warn("cannot remove broken log symlinks", { error: describeError(error) });
    });
    await Promise.all([
      this.#observed.run(signal),
      directory.then(() => this.#csi.run(signal)),
      directory.then(() => this.#devices.run(aborted(signal))),
      this.#stats.usage.run(signal),
      this.#eviction.run(signal),
      this.#shutdown.run(signal),
      this.#repair.run(signal),
      this.#registration.run(signal),
      this.#startWorkersWhenListed(directory, signal),
      this.#runNodeRoutes(signal),
    ]);
    await Promise.all(this.#running);
  }

  async #startWorkersWhenListed(directory: Promise<void>, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        await this.#observed.refresh();
        break;
      } catch {
        // The availability callback reports the error, and the node is not ready meanwhile.
        await sleep(this.#options.clock, 250, signal);
      }
    }
    await directory;
    await this.#devices.loaded;
    const synced = Promise.race([this.#pods.synced.then(() => true), aborted(signal).then(() => false)]);
    // Static pods restore their status from their mirror pods, but must also start without the API.
    await Promise.race([synced, sleep(this.#options.clock, mirrorPodTimeoutMs, signal)]);
    const staticPodsLoop = this.#static.run(signal);
    this.#running.add(staticPodsLoop);
    if (!(await synced) || signal.aborted) return;
    while (!this.#static.hasSynced && !signal.aborted) await sleep(this.#options.clock, networkRetryMs, signal);
    this.#canStartWorkers = true;
    // Restore all allocations before any worker starts, so that no pod takes resources that another one has.
    const pods = this.#pods.list().filter((pod) => !isMirrorPod(pod));
    for (const pod of pods) this.#context.allocations.hold(pod.metadata.uid, reportedAllocation(pod));
    // After a reboot all pods start at once, so start them in order of priority.
    const priority = ({ spec }: Observed<Pod>) => spec.priority ?? 0;
    for (const pod of pods.sort((a, b) => priority(b) - priority(a))) this.#add(pod);
    await this.#sweep();
  }

  /** Never rejects. */
  async #createDirectory(): Promise<void> {
    try {
      await this.#directory.create(this.#options.files);
    } catch (error) {
      this.#log.warn("cannot set up the kubelet root directory; CSI drivers may not work", {
        error: describeError(error),
      });
    }
  }

  /** Terminates orphaned containers, and removes the files of pods that no longer exist. */
  async #sweep(): Promise<void> {
    for (const { uid } of this.#observed.pods()) this.#changed(uid);
    const { files } = this.#options;
    const isGone = (uid: string) => !this.#workers.has(uid);
    await this.#devices.release(isGone);
    try {
      for (const uid of await this.#directory.podsWithFiles(files))
        if (!this.#workers.has(uid)) {
          await this.#context.storage.tearDown({ uid, root: `${this.#directory.pods}/${uid}` });
          await this.#directory.removePod(files, uid);
        }
      await this.#context.unpackedImages.sweep(isGone);
    } catch (error) {
      this.#log.warn("cannot remove the directories of terminated pods", { error: describeError(error) });
    }
  }

  #add(pod: Observed<Pod>): void {
    if (!this.#canStartWorkers) return;
    const { uid, deletionTimestamp } = pod.metadata;
    const known = this.#workers.get(uid);
    if (known) {
      known.update(pod);
      return;
    }
    const { phase } = pod.status;
    const done = (phase === "Succeeded" || phase === "Failed") && !deletionTimestamp;
    this.#startWorker(identityOf(pod), pod);
    if (done) this.#log.debug("retaining a terminated pod for its logs", { pod: pod.metadata.name });
  }

  /** The pods that are assigned to this node. Static pods are listed in place of their mirror pods. */
  #ownPods(): Observed<Pod>[] {
    return [...this.#pods.list().filter((pod) => !isMirrorPod(pod)), ...this.#static.pods()];
  }

  #startWorker(identity: PodIdentity, pod: Observed<Pod> | undefined, reporter?: PodStatusReporter) {
    const worker = new PodWorker(this.#context, identity, pod, reporter);
    this.#workers.set(identity.uid, worker);
    const running = worker.run(this.#signal).finally(() => {
      if (worker.done) {
        this.#workers.delete(identity.uid);
        this.#context.admission.forget(identity.uid);
        this.#context.meters.forget(identity.uid);
      }
      this.#running.delete(running);
    });
    this.#running.add(running);
    return { worker, done: running };
  }

  #changed(uid: string): void {
    const worker = this.#workers.get(uid);
    if (worker) {
      worker.trigger();
      return;
    }
    if (!this.#canStartWorkers || this.#signal.aborted) return;
    const orphan = this.#observed.pods().find((pod) => pod.uid === uid);
    if (orphan === undefined) return;
    this.#log.info("terminating an orphaned pod that no longer exists in the API", {
      pod: `${orphan.namespace}/${orphan.name}`,
      uid,
    });
    this.#startWorker(orphan, undefined);
  }

  #setRuntimeAvailability(reachable: boolean, why: string): void {
    this.#runtimeProblem = reachable ? undefined : `container runtime is down: ${why}`;
    if (reachable) {
      this.#log.info("the container runtime is reachable");
      // A Docker restart may have reset the FORWARD chain and stopped containers.
      this.#prepareNetwork();
      this.#stats.forgetDockerRoot();
      for (const worker of this.#workers.values()) worker.retry();
    } else
      this.#log.warn("the container runtime is unreachable; assuming that its containers are still running", { why });
    this.#registration.trigger();
  }

  #runNodeRoutes(signal: AbortSignal): Promise<void> {
    const { nodeIp, podCidr, podNetworkMode: mode, mayRoam } = this.#options;
    const own = { nodeIp, podCidr, ...(mayRoam ? { mayRoam } : {}) };
    return runNodeRoutes({ ...this.#options, log: this.#log, own, mode, prepared: () => this.#network }, signal);
  }

  /** Sets up the pod network, and retries until that succeeds. Workers that need the network wait for it. */
  #prepareNetwork(): void {
    const { podNetwork, podCidr, clusterCidr, serviceCidr, mtu, clock } = this.#options;
    const before = this.#network;
    const config = { podCidr, clusterCidr, serviceCidr, ...(mtu === undefined ? {} : { mtu }) };
    this.#network = (async () => {
      await before;
      while (!this.#signal.aborted) {
        try {
          await podNetwork.prepareNode(config);
          this.#networkProblem = undefined;
          this.#registration.trigger();
          return;
        } catch (error) {
          const text = describeError(error);
          if (this.#networkProblem !== `container runtime network not ready: ${text}`)
            this.#log.warn("cannot set up the pod network; retrying", { error: text });
          this.#networkProblem = `container runtime network not ready: ${text}`;
          this.#registration.trigger();
          await sleep(clock, networkRetryMs, this.#signal);
        }
      }
    })();
  }
}

function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener("abort", () => resolve(), { once: true });
  });
}
