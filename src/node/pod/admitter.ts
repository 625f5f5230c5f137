/**
 * Admits or rejects pods on this node (admission.ts), one at a time, so that two pods are never given the same
 * resources. A pod is checked once, before anything is created for it, and then stays admitted.
 */

import type { Client } from "../../client/client.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import type { PressureCondition } from "../eviction/pressure.ts";
import type { HostInfo } from "../host.ts";
import type { NodeSettings } from "../node_settings.ts";
import { isStaticPod } from "../static_pods/manifest.ts";
import { hugePagesOf } from "../status/node_resources.ts";
import { allocatableOf } from "../status/node_status.ts";
import { type AdmissionRejection, admissionRejection } from "./admission.ts";
import { podAllocation } from "./resize.ts";
import type { ResourceAllocations } from "./resource_allocations.ts";

export interface AdmissionOptions {
  readonly client: Client;
  readonly nodeName: string;
  readonly hostInfo: HostInfo;
  readonly settings: NodeSettings;
  readonly allocations: ResourceAllocations;
  /** The node's current pressure conditions that keep new pods off it. */
  pressures(): readonly PressureCondition[];
  /**
   * The names of the resources that device plugins provide. Admission skips them, because they are checked when the
   * devices are assigned.
   */
  pluginResources(): readonly string[];
  /** True while the host is shutting down. */
  isShuttingDown(): boolean;
  /**
   * This node's pods in the API. Admission ignores those that have terminated, even if they have not been cleaned up
   * yet.
   */
  pods(): readonly Observed<Pod>[];
}

export class PodAdmitter {
  readonly #options: AdmissionOptions;
  readonly #admittedUids = new Set<string>();
  #queue: Promise<unknown> = Promise.resolve();

  constructor(options: AdmissionOptions) {
    this.#options = options;
  }

  /** Marks a pod as admitted without checks. Used for pods that were already running when the kubelet started. */
  markAdmitted(uid: string): void {
    this.#admittedUids.add(uid);
  }

  forget(uid: string): void {
    this.#admittedUids.delete(uid);
  }

  /**
   * Returns a rejection, or undefined if the pod is admitted. Throws if the API is unavailable. In that case the caller
   * must retry.
   */
  admit(pod: Observed<Pod>): Promise<AdmissionRejection | undefined> {
    const result = this.#queue.then(() => this.#admit(pod));
    this.#queue = result.catch(() => undefined);
    return result;
  }

  async #admit(pod: Observed<Pod>): Promise<AdmissionRejection | undefined> {
    const { allocations, hostInfo, settings } = this.#options;
    const { uid } = pod.metadata;
    if (this.#options.isShuttingDown())
      return { reason: "NodeShutdown", message: "Pod was rejected as the node is shutting down." };
    // Read the Node from the API, not from a cache, because the pod's node selector may use a label that was just
    // added.
    const node = await this.#fetchNode().catch((error: unknown) => {
      // A static pod must start even if the API is unavailable.
      if (isStaticPod(pod)) return undefined;
      throw error;
    });
    const otherPods = this.#options.pods().flatMap(({ metadata, spec, status }) => {
      const isTerminated = status.phase === "Succeeded" || status.phase === "Failed";
      const usesCapacity = metadata.uid !== uid && this.#admittedUids.has(metadata.uid) && !isTerminated;
      return usesCapacity ? [{ spec, allocation: allocations.allocationOf(metadata.uid) }] : [];
    });
    const rejection = admissionRejection({
      pod,
      pressures: this.#options.pressures(),
      node,
      otherPods,
      allocatable: allocatableOf(hostInfo, settings),
      hugePages: hugePagesOf(hostInfo),
      pluginResources: this.#options.pluginResources(),
      allowedSysctls: settings.allowedUnsafeSysctls,
      hasAppArmor: hostInfo.hasAppArmor,
    });
    if (rejection !== undefined) return rejection;
    this.#admittedUids.add(uid);
    allocations.allocate(uid, podAllocation(pod.spec));
    return undefined;
  }

  async #fetchNode() {
    const { client, nodeName } = this.#options;
    try {
      return await client.get(nodeKind, { name: nodeName });
    } catch (error) {
      if (isNotFound(error)) return undefined;
      throw error;
    }
  }
}
