/**
 * State shared by the parts of one pod's worker: the node's services, the pod's identity, its last known state, and its
 * status reporter.
 */

import type { Client } from "../../client/client.ts";
import type { EventRecorder } from "../../client/events.ts";
import type { Clock } from "../../env/clock.ts";
import type { Log } from "../../env/log.ts";
import type { Pki } from "../../env/pki.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { AttachGate } from "../container/attach_gate.ts";
import type { AnyContainer } from "../container/environment.ts";
import type { PodIdentity } from "../container/names.ts";
import { withRemovedContainers } from "../container/removed_containers.ts";
import type { ContainerRuntime, ObservedContainer } from "../container/runtime.ts";
import type { NodeDevices } from "../devices/node_devices.ts";
import type { HostInfo, PodFiles } from "../host.ts";
import type { ImagePuller } from "../images/puller.ts";
import type { KubeletRoot } from "../kubelet_root.ts";
import type { KernelFiles } from "../metrics/kernel_files.ts";
import type { KubeletOperationMetrics } from "../metrics/operation_metrics.ts";
import type { EndpointGate } from "../network/endpoint_gate.ts";
import type { IpAllocator } from "../network/ip_allocator.ts";
import type { PodNetwork } from "../network/pod_network_link.ts";
import type { PolicyGate } from "../network/policy_gate.ts";
import type { NodeSettings } from "../node_settings.ts";
import type { ProbeEffects } from "../probes/handlers.ts";
import type { RestartQueue } from "../short_memory/restart_queue.ts";
import type { PodStorage } from "../volumes/pod_storage.ts";
import type { UnpackedImages } from "../volumes/unpacked_images.ts";
import { ephemeralContainers, type PodObservation, runningSandbox } from "./actions.ts";
import type { PodAdmitter } from "./admitter.ts";
import type { DnsSettings } from "./dns_files.ts";
import { FinalExits } from "./final_exits.ts";
import type { ResourceAllocations } from "./resource_allocations.ts";
import type { RuntimeCache } from "./runtime_cache.ts";
import type { SourcesOptions } from "./sources.ts";
import type { StartQueue } from "./start_queue.ts";
import { type PodStatusReporter, PodStatusWriter } from "./status_writer.ts";

/** The services that all workers of a node share. */
export interface WorkerContext extends SourcesOptions {
  readonly admission: PodAdmitter;
  readonly client: Client;
  /** May list volumes and mark claims, which a server's kubelet may not do with its own identity. */
  readonly volumeClient: Client;
  readonly runtime: ContainerRuntime;
  readonly podNetwork: PodNetwork;
  readonly runtimeCache: RuntimeCache;
  readonly ipAllocator: IpAllocator;
  readonly puller: ImagePuller;
  readonly files: PodFiles;
  readonly pki: Pick<Pki, "createStubRequest">;
  readonly storage: PodStorage;
  readonly unpackedImages: UnpackedImages;
  readonly devices: NodeDevices;
  readonly metrics: KubeletOperationMetrics;
  readonly probeEffects: ProbeEffects;
  /**
   * Returns the last time at which the pod was frozen. The node freezes (pauses) a pod if the pod uses a replicated
   * volume and the node's lease on that volume expires.
   */
  readonly lastFrozenMs?: ((podUid: string) => number | undefined) | undefined;
  /** Delays a pod's termination until Services have stopped sending it new connections. */
  readonly endpointGate: EndpointGate;
  readonly kernelFiles: KernelFiles;
  /** Delays a pod's network setup until its NetworkPolicies are enforced. */
  readonly policies: PolicyGate;
  readonly events: EventRecorder;
  readonly clock: Clock;
  readonly log: Log;
  readonly hostInfo: HostInfo;
  readonly allocations: ResourceAllocations;
  readonly settings: NodeSettings;
  readonly startQueue: StartQueue;
  readonly restartQueue: RestartQueue;
  isMemoryShort(): boolean;
  /** Delays the start of a one-off container until its client has attached. */
  readonly attachGate: AttachGate;
  readonly dns: DnsSettings;
  /** Reads the node's current resolv.conf. */
  readonly nodeResolvConf: () => Promise<string>;
  readonly kubeletRoot: KubeletRoot;
  /** The directory of Localhost seccomp profiles. */
  readonly seccompProfileRoot: string;
  /** Resolves when the node's pod network is set up. */
  networkReady(): Promise<void>;
  /** This node's terminating pods, including those that are no longer in the API. */
  terminatingPods(): readonly Observed<Pod>[];
  assignedPods(): readonly Observed<Pod>[];
}

export class PodContext {
  readonly context: WorkerContext;
  readonly identity: PodIdentity;
  readonly log: Log;
  /** Undefined for an orphan: a pod that still has containers, but no longer exists in the API. */
  readonly statusReporter: PodStatusReporter | undefined;
  /**
   * Rejects when the pod begins to terminate. The steps that start the pod race against this promise, so termination
   * interrupts them.
   */
  readonly terminationRejection: Promise<never>;
  /** The IDs of the containers that were killed in order to be restarted. */
  readonly #idsToRestart = new Set<string>();
  /** Tracks the Compose containers that have exited permanently and must not be restarted. */
  readonly #finalExits = new FinalExits();
  readonly #terminationController = new AbortController();
  /** The pod's position in the node's start queue. */
  readonly #startQueueTicket: number;

  /** For a static pod, `reporter` replaces the default status writer. */
  constructor(
    context: WorkerContext,
    identity: PodIdentity,
    pod: Observed<Pod> | undefined,
    reporter?: PodStatusReporter,
  ) {
    this.context = context;
    this.identity = identity;
    this.#startQueueTicket = context.startQueue.newTicket();
    this.log = context.log.with({ pod: `${identity.namespace}/${identity.name}` });
    this.statusReporter = reporter ?? (pod && new PodStatusWriter(context.client, context.clock, this.log, pod));
    // Rebuild `#idsToRestart` from the pod's status, because the set is lost when the kubelet restarts. If a container
    // is waiting and its `lastState` is terminated, its restart is still pending.
    for (const { state, lastState } of pod?.status.containerStatuses ?? [])
      if (state?.waiting && lastState?.terminated?.containerID)
        this.#idsToRestart.add(lastState.terminated.containerID.replace("docker://", ""));
    this.terminationRejection = new Promise<never>((_, reject) => {
      this.terminationSignal.addEventListener("abort", () => reject(new Error("the pod is terminating")), {
        once: true,
      });
    });
    this.terminationRejection.catch(() => undefined);
  }

  /** The latest known state of the pod. */
  get pod(): Observed<Pod> | undefined {
    return this.statusReporter?.pod;
  }

  /** Aborted when the pod begins to terminate, which cancels pulls and waits. */
  get terminationSignal(): AbortSignal {
    return this.#terminationController.signal;
  }

  markTerminating(): void {
    this.#terminationController.abort();
  }

  /** Runs one step of the pod's start through the node's start queue. */
  runInStartQueue<T>(step: () => Promise<T>): Promise<T> {
    return this.context.startQueue.run(this.#startQueueTicket, step);
  }

  get podDirectory(): string {
    return `${this.context.kubeletRoot.podsDir}/${this.identity.uid}`;
  }

  /**
   * Returns the pod's sandboxes and containers. Includes containers that are gone from the runtime but are still listed
   * in the pod's status.
   */
  observation(): PodObservation {
    const listed = this.context.runtimeCache.forPod(this.identity.uid);
    const observed = this.pod ? this.#finalExits.mark(this.pod, withRemovedContainers(this.pod, listed)) : listed;
    if (this.#idsToRestart.size === 0) return observed;
    // A container with `killedForRestart` is restarted regardless of the pod's restart policy.
    const withRestartFlag = (container: ObservedContainer) =>
      this.#idsToRestart.has(container.id) ? { ...container, killedForRestart: true } : container;
    return { ...observed, containers: observed.containers.map(withRestartFlag) };
  }

  /** Records that the container is being killed in order to be restarted. */
  markForRestart(containerId: string): void {
    this.#idsToRestart.add(containerId);
  }

  /** Called when the container has been removed. */
  forgetContainer(containerId: string): void {
    this.#idsToRestart.delete(containerId);
  }

  podIp(pod: Observed<Pod>): string | undefined {
    if (pod.spec.hostNetwork) return this.context.nodeIp;
    const address = runningSandbox(this.observation())?.podAddress ?? undefined;
    // A terminated pod keeps its last IP in the status.
    return address?.split("/")[0] ?? pod.status.podIP;
  }

  recordEvent(
    type: "Normal" | "Warning",
    reason: string,
    message: string,
    container?: string,
    annotations?: Record<string, string>,
  ): void {
    const { pod } = this;
    if (pod === undefined) return;
    const containersField = (["initContainers", "ephemeralContainers"] as const).find((field) =>
      pod.spec[field]?.some(({ name }) => name === container),
    );
    const path = container === undefined ? undefined : `spec.${containersField ?? "containers"}{${container}}`;
    this.context.events.report(pod, type, reason, message, path, annotations);
  }
}

export function containerSpec(pod: Observed<Pod>, name: string): AnyContainer | undefined {
  const all = [...pod.spec.containers, ...(pod.spec.initContainers ?? []), ...ephemeralContainers(pod)];
  return all.find((container) => container.name === name);
}
