/** Creates the sandboxes of one pod, attaches them to the pod network, and stops them. */
import { describeError } from "../../env/log.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isFork } from "../../wherry_api/storage/fork.ts";
import { sandboxConfig } from "../container/config.ts";
import { ConfigError } from "../container/environment.ts";
import { mayRouteForOthers } from "../network/pod_privileges.ts";
import { hasStorageThatMayHang } from "../volumes/hanging_storage.ts";
import { addressState, handlerLabel, runtimeHandlerOf } from "./runtime_class.ts";
import type { PodContext } from "./worker_context.ts";

const storageCheckMs = 2000;

export interface CreatedSandbox {
  readonly id: string;
  readonly podIp: string;
  /** Resolves when the sandbox is running and attached to the network. Containers may be created before that. */
  readonly ready: Promise<void>;
}

export class PodSandboxes {
  readonly #podContext: PodContext;
  /** The ID of the sandbox that this worker has attached to the network. */
  #attachedId: string | undefined;

  constructor(podContext: PodContext) {
    this.#podContext = podContext;
  }

  isAttached(sandboxId: string): boolean {
    return sandboxId === this.#attachedId;
  }

  async create(pod: Observed<Pod>, attempt: number): Promise<CreatedSandbox> {
    const { context, identity } = this.#podContext;
    const { runtime, ipAllocator, nodeIp } = context;
    try {
      const address = pod.spec.hostNetwork ? undefined : ipAllocator.allocate(identity.uid);
      const podIp = address?.split("/")[0] ?? nodeIp;
      const config = sandboxConfig(pod, attempt, address, context.dns.clusterDomain);
      const labels = { ...config.labels, ...(await this.#handlerLabel(pod)) };
      const mayHang = await this.#mayHang(pod);
      const id = await this.#podContext.runInStartQueue(() => runtime.createPodSandbox({ ...config, labels, mayHang }));
      return { id, podIp, ready: this.#startAndAttach(id, address) };
    } catch (error) {
      ipAllocator.free(identity.uid);
      this.#reportFailure(error);
      throw error;
    }
  }

  /** The check itself waits for the API and for the storage, so a slow answer counts as yes. */
  async #mayHang(pod: Observed<Pod>): Promise<boolean> {
    const { context } = this.#podContext;
    const slow = Promise.withResolvers<boolean>();
    const timer = context.clock.schedule(storageCheckMs, () => slow.resolve(true));
    return Promise.race([hasStorageThatMayHang(context, pod), slow.promise]).finally(() => timer.cancel());
  }

  /**
   * Returns the sandbox label for the pod's runtime handler. Throws if Docker has no runtime for the pod's
   * RuntimeClass.
   */
  async #handlerLabel(pod: Observed<Pod>): Promise<Record<string, string>> {
    const handler = await runtimeHandlerOf(this.#podContext, pod);
    if (handler === undefined) return {};
    const names = (await this.#podContext.context.runtime.version()).handlers.flatMap(({ name }) => name || []);
    if (names.includes(handler)) return { [handlerLabel]: handler };
    throw new ConfigError(
      `no runtime for "${handler}" is configured: RuntimeClass "${pod.spec.runtimeClassName}" needs it, and this ` +
        `node's Docker has only ${names.join(", ")}. Add it to "runtimes" in /etc/docker/daemon.json`,
    );
  }

  async #startAndAttach(id: string, address: string | undefined): Promise<void> {
    const { context, terminationRejection } = this.#podContext;
    try {
      const networkReadyOrTerminated = Promise.race([context.networkReady(), terminationRejection]);
      const [{ pid }] = await Promise.all([
        this.#podContext.runInStartQueue(() => context.runtime.startPodSandbox(id)),
        networkReadyOrTerminated,
      ]);
      await this.attach(id, pid, address);
    } catch (error) {
      this.#reportFailure(error);
      throw error;
    }
  }

  /** Attaches the sandbox to the pod network. `address` is undefined for a host-network pod. */
  async attach(sandboxId: string, pid: number, address: string | undefined): Promise<void> {
    const { context, identity, terminationRejection } = this.#podContext;
    if (address !== undefined) {
      await Promise.race([context.networkReady(), terminationRejection]);
      const { pod } = this.#podContext;
      const policiesEnforced = pod && context.policies.waitUntilEnforced(pod, address.split("/")[0] ?? address);
      // Wait for the NetworkPolicy rules only if the sandbox is new. If containers have already run in it, the kernel
      // still has the rules, so a restarted kubelet need not wait for the API server.
      const { containers } = this.#podContext.observation();
      const hasRun = containers.some((one) => one.sandboxId === sandboxId && one.state !== "created");
      if (!hasRun) await Promise.race([policiesEnforced, terminationRejection]);
      // Do not reattach while a runtime with its own network stack, such as gVisor, holds the pod's IP. Reattaching
      // would replace the veth that the runtime is using.
      const sandbox = this.#podContext.observation().sandboxes.find(({ id }) => id === sandboxId);
      // Such a runtime would also keep an IPv6 address when a NetworkPolicy takes it away.
      const mayUseIpv6 = pod !== undefined && !isFork(pod) && !pod.spec.runtimeClassName;
      const permissions = { mayUseIpv6, mayRouteForOthers: pod !== undefined && mayRouteForOthers(pod) };
      if ((await addressState(this.#podContext, sandbox)) !== "takenByContainer")
        await context.podNetwork.attach(identity.uid, pid, address, permissions);
    }
    this.#attachedId = sandboxId;
  }

  /** Stops the sandboxes. Also releases the pod's veth and IP, unless another of its sandboxes is still running. */
  async stop(ids: readonly string[]): Promise<void> {
    const { context, identity } = this.#podContext;
    for (const id of ids) await context.runtime.stopPodSandbox(id);
    const { sandboxes } = this.#podContext.observation();
    if (sandboxes.some(({ id, state }) => state === "running" && !ids.includes(id))) return;
    await context.podNetwork.detach(identity.uid);
    context.policies.releasePod(identity.uid);
    context.ipAllocator.free(identity.uid);
  }

  #reportFailure(error: unknown): void {
    const text = `Failed to create pod sandbox: ${describeError(error)}`;
    this.#podContext.recordEvent("Warning", "FailedCreatePodSandBox", text);
  }
}
