/** Creates the services that all pod workers of a node share. */
import type { Pod } from "../kinds/core/pod.ts";
import type { Observed } from "../kinds/kind.ts";
import { AttachGate } from "./container/attach_gate.ts";
import type { PressureCondition } from "./eviction/pressure.ts";
import type { ImageExchange } from "./images/exchange.ts";
import type { ImageOrigins } from "./images/origins.ts";
import { ImagePuller } from "./images/puller.ts";
import type { KubeletOptions } from "./kubelet_options.ts";
import { IpAllocator } from "./network/ip_allocator.ts";
import { PodAdmitter } from "./pod/admitter.ts";
import { ObjectCache } from "./pod/object_cache.ts";
import { ResourceAllocations } from "./pod/resource_allocations.ts";
import { maxConcurrentSteps, StartQueue } from "./pod/start_queue.ts";
import type { WorkerContext } from "./pod/worker_context.ts";
import { allocatableOf } from "./status/node_status.ts";
import { UnpackedImages } from "./volumes/unpacked_images.ts";

/** The kubelet components that the workers' services depend on. */
export interface KubeletComponents
  extends Pick<
    WorkerContext,
    | "runtime"
    | "runtimeCache"
    | "storage"
    | "devices"
    | "metrics"
    | "policies"
    | "events"
    | "log"
    | "kubeletRoot"
    | "networkReady"
    | "terminatingPods"
    | "isMemoryShort"
    | "restartQueue"
  > {
  readonly imageExchange: ImageExchange;
  /** Records which images Wherry pulled from a registry. */
  readonly origins: ImageOrigins;
  pressures(): readonly PressureCondition[];
  isShuttingDown(): boolean;
  assignedPods(): readonly Observed<Pod>[];
}

export function createWorkerContext(options: KubeletOptions, components: KubeletComponents): WorkerContext {
  const { client, clock, files, hostInfo, settings, nodeName } = options;
  const { imageExchange, origins, pressures, isShuttingDown, assignedPods, ...shared } = components;
  const { runtime, runtimeCache, devices, kubeletRoot } = shared;
  const allocations = new ResourceAllocations();
  return {
    ...shared,
    client,
    volumeClient: options.adminClient ?? client,
    clock,
    files,
    hostInfo,
    settings,
    allocations,
    admission: new PodAdmitter({
      client,
      nodeName,
      hostInfo,
      settings,
      allocations,
      pressures,
      isShuttingDown,
      pluginResources: () => devices.resources,
      pods: assignedPods,
    }),
    podNetwork: options.podNetwork,
    ipAllocator: new IpAllocator(options.podCidr, () => runtimeCache.addresses()),
    assignedPods,
    puller: new ImagePuller(runtime, clock, imageExchange, origins),
    pki: options.pki,
    unpackedImages: new UnpackedImages(files, runtime, kubeletRoot.imageVolumesDir),
    probeEffects: { runtime, http: options.http, dialer: options.dialer, clock, paused: options.paused },
    lastFrozenMs: options.lastFrozenMs,
    endpointGate: options.endpointGate,
    kernelFiles: options.kernelFiles,
    objectCache: new ObjectCache(client, clock),
    startQueue: new StartQueue(clock, maxConcurrentSteps(hostInfo.cpus)),
    attachGate: new AttachGate(clock),
    nodeIp: options.nodeIp,
    allocatable: allocatableOf(hostInfo, settings),
    dns: { clusterDns: options.clusterDns, clusterDomain: options.clusterDomain },
    nodeResolvConf: options.resolvConf,
    seccompProfileRoot: `${options.dataDir}/seccomp`,
  };
}
