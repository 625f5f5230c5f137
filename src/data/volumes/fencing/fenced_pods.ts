/**
 * Tracks this node's pods that use a replicated volume with automatic failover (`failoverAfter`). A pod is tracked as
 * long as it may have running processes, even after it is deleted from the API.
 *
 * The "guard" is the process that freezes these pods if the node loses its lease on a volume. A volume's "epoch"
 * increases whenever the volume moves to another node.
 */
import type { ContainerRuntime } from "../../../node/container/runtime.ts";
import type { Guard } from "./guard.ts";
import { type Epochs, parseEpochs } from "./lease.ts";

/** The sandbox label that records each volume's epoch at sandbox creation, such as "pv-a=1,pv-b=2". */
export const epochsLabel = "wherry.io/volume-epochs";

export interface FencedPod {
  readonly uid: string;
  readonly epochs: Epochs;
  /**
   * The pod's running sandboxes. The set is briefly empty after Wherry restarts, because the pod is first loaded from
   * the guard's state, and `discoverExisting` finds its sandboxes only later.
   */
  readonly sandboxIds: Set<string>;
  /** Whether the pod has a cgroup that the guard can freeze. Assumed to be true until `updateCanFreeze` has run. */
  canFreeze: boolean;
}

export class FencedPods {
  readonly #runtime: Pick<ContainerRuntime, "list">;
  readonly #guard: Pick<Guard, "canFreeze">;
  readonly #pods = new Map<string, FencedPod>();
  #discovery: Promise<void> | undefined;
  #hasDiscoveredExisting = false;

  constructor(runtime: Pick<ContainerRuntime, "list">, guard: Pick<Guard, "canFreeze">) {
    this.#runtime = runtime;
    this.#guard = guard;
  }

  /** Whether `discoverExisting` has found the pods that a previous Wherry process started. */
  get hasDiscoveredExisting(): boolean {
    return this.#hasDiscoveredExisting;
  }

  /** Finds the pods that a previous Wherry process started. After one success, further calls do nothing. */
  discoverExisting(): Promise<void> {
    this.#discovery ??= this.#findExisting().catch((error: unknown) => {
      this.#discovery = undefined;
      throw error;
    });
    return this.#discovery;
  }

  async #findExisting(): Promise<void> {
    const { sandboxes, containers } = await this.#runtime.list();
    const activeSandboxIds = new Set(
      containers.filter(({ state }) => state === "running").map(({ sandboxId }) => sandboxId),
    );
    for (const { id, pod, state, labels } of sandboxes) {
      const epochs = labels[epochsLabel];
      // Skip a sandbox that is not running. It is added when the kubelet creates it again.
      if (epochs === undefined || (state !== "running" && !activeSandboxIds.has(id))) continue;
      this.addSandbox(pod.uid, parseEpochs(epochs), id);
      await this.updateCanFreeze(pod.uid);
    }
    for (const [uid, { sandboxIds }] of this.#pods) if (sandboxIds.size === 0) this.#pods.delete(uid);
    this.#hasDiscoveredExisting = true;
  }

  /** Returns the tracked pod, adding it if necessary. */
  getOrAdd(uid: string, epochs: Epochs): FencedPod {
    return this.#pods.get(uid) ?? this.#add({ uid, epochs, sandboxIds: new Set(), canFreeze: true });
  }

  #add(pod: FencedPod): FencedPod {
    this.#pods.set(pod.uid, pod);
    return pod;
  }

  /**
   * Adds a sandbox to the pod. If the pod is already tracked, it keeps its original epochs and `epochs` is ignored.
   * Epochs are tracked per pod, because all sandboxes of a pod share one cgroup and can only be frozen together.
   */
  addSandbox(uid: string, epochs: Epochs, sandboxId: string): void {
    this.getOrAdd(uid, epochs).sandboxIds.add(sandboxId);
  }

  /** Stops tracking a sandbox. Call it after the sandbox and its containers have stopped. */
  removeSandbox(sandboxId: string): void {
    for (const [uid, { sandboxIds }] of this.#pods)
      if (sandboxIds.delete(sandboxId) && sandboxIds.size === 0) this.#pods.delete(uid);
  }

  async updateCanFreeze(uid: string): Promise<void> {
    const pod = this.#pods.get(uid);
    if (pod !== undefined) pod.canFreeze = await this.#guard.canFreeze(uid);
  }

  get(uid: string): FencedPod | undefined {
    return this.#pods.get(uid);
  }

  list(): FencedPod[] {
    return [...this.#pods.values()];
  }

  volumeNames(): Set<string> {
    return new Set(this.list().flatMap(({ epochs }) => [...epochs.keys()]));
  }

  /** The UID of a pod that uses the volume and cannot be frozen. */
  findUnfreezablePod(volumeName: string): string | undefined {
    return this.list().find(({ epochs, canFreeze }) => !canFreeze && epochs.has(volumeName))?.uid;
  }
}
