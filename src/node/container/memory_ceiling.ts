/** Gives each running container of an app a memory ceiling while the host has swap. See DESIGN.md. */

import type { Client } from "../../client/client.ts";
import { type Clock, sleepUntilNextTick, withinTime } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { type Node, nodeKind } from "../../kinds/core/node.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import {
  ceilingAnnotation,
  exemptAnnotation,
  exemptServicesOf,
  hasMemoryLimit,
  serviceKeyOf,
} from "../../wherry_api/node/memory_ceiling.ts";
import type { HostInfo } from "../host.ts";
import type { Cgroups } from "../metrics/cgroups.ts";
import { hostSwap } from "../metrics/host_stats.ts";
import type { KernelFiles } from "../metrics/kernel_files.ts";
import type { ContainerRuntime, ObservedContainer } from "./runtime.ts";

export interface MemoryCeilingOptions {
  readonly client: Pick<Client, "patch">;
  /** May list all Nodes, because an exemption follows its service to another node. */
  readonly networkClient: Pick<Client, "list">;
  readonly runtime: Pick<ContainerRuntime, "setMemoryCeiling" | "enforceMemoryCeiling">;
  readonly cgroups: Pick<Cgroups, "version" | "readContainerFile" | "memoryAndSwapBytes">;
  readonly kernelFiles: KernelFiles;
  readonly hostInfo: Pick<HostInfo, "memoryBytes">;
  readonly clock: Clock;
  readonly log: Log;
  readonly nodeName: string;
  containers(): readonly ObservedContainer[];
  pod(uid: string): Observed<Pod> | undefined;
}

interface ServiceContainer {
  readonly id: string;
  /** NAMESPACE/SERVICE */
  readonly key: string;
  readonly hasLimit: boolean;
}

const intervalMs = 10_000;
const listTimeoutMs = 5000;
const enforceTimeoutMs = 30_000;

export class MemoryCeiling {
  readonly #options: MemoryCeilingOptions;
  /** The last list, which serves while the API does not. */
  #nodes: readonly Observed<Node>[] | undefined;
  /** Changes to this node's exemptions that its Node does not show yet. False ends one. */
  readonly #unsaved = new Map<string, boolean>();
  readonly #warnings = new Set<string>();
  #wake = new AbortController();

  constructor(options: MemoryCeilingOptions) {
    this.#options = options;
  }

  /** Starts a pass now, because a container may have started. */
  trigger(): void {
    this.#wake.abort();
  }

  /** Ends the exemptions of a namespace that no longer exists. */
  forgetNamespace(namespace: string): void {
    for (const key of exemptServicesOf(this.#ownNode))
      if (key.startsWith(`${namespace}/`)) this.#unsaved.set(key, false);
  }

  /** Runs until `signal` is aborted. Never throws. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options;
    signal.addEventListener("abort", () => this.trigger(), { once: true });
    while (!signal.aborted) {
      this.#wake = new AbortController();
      await this.#reconcile().catch((error: unknown) => {
        log.debug("cannot record the memory ceiling; retrying", { error: describeError(error) });
      });
      await sleepUntilNextTick(clock, intervalMs, this.#wake.signal);
    }
  }

  get #ownNode(): Observed<Node> | undefined {
    return this.#nodes?.find(({ metadata }) => metadata.name === this.#options.nodeName);
  }

  async #reconcile(): Promise<void> {
    const { kernelFiles, hostInfo, networkClient, cgroups, clock } = this.#options;
    const { disk, zram } = hostSwap(kernelFiles);
    const ceiling = disk.totalBytes + zram.totalBytes > 0 ? hostInfo.memoryBytes : undefined;
    const services = ceiling === undefined ? [] : this.#serviceContainers();
    const unbounded = services.filter(({ id, hasLimit }) => !hasLimit && this.#isUnbounded(id));
    if (cgroups.version === 2) await this.#enforce(services.filter((one) => !one.hasLimit && !unbounded.includes(one)));
    const ownExemptions = exemptServicesOf(this.#ownNode);
    for (const { id, key } of unbounded)
      if (cgroups.memoryAndSwapBytes(id) > hostInfo.memoryBytes && !ownExemptions.includes(key))
        this.#unsaved.set(key, true);
    if (this.#ownNode !== undefined && unbounded.length === 0 && this.#changes(ceiling) === undefined) return;

    const list = await withinTime(
      clock,
      listTimeoutMs,
      networkClient.list(nodeKind).catch(() => undefined),
    );
    this.#nodes = list?.items ?? this.#nodes;
    if (this.#nodes === undefined) return;
    const exempt = this.#nodes.flatMap(exemptServicesOf);
    for (const one of unbounded) if (!exempt.includes(one.key) && !this.#unsaved.get(one.key)) await this.#set(one);
    await this.#save(ceiling);
  }

  async #set({ id, key }: ServiceContainer): Promise<void> {
    const { runtime, hostInfo, cgroups } = this.#options;
    await runtime.setMemoryCeiling(id, hostInfo.memoryBytes).catch((error: unknown) => {
      // The container may have exited in the meantime.
      if (cgroups.readContainerFile(id, "memory", "cgroup.procs"))
        this.#warnOnce(`cannot set the memory ceiling of ${key}; retrying`, error);
    });
  }

  /** cgroups v2 has no limit on the sum of memory and swap, and the host would stall long before it killed a leak. */
  async #enforce(withCeiling: readonly ServiceContainer[]): Promise<void> {
    const { runtime, hostInfo, cgroups, clock, log } = this.#options;
    for (const one of withCeiling) {
      const { id, key } = one;
      // An enforcement that was interrupted has left its low limits behind.
      if (cgroups.readContainerFile(id, "memory", "memory.swap.max")?.trim() === "0") await this.#set(one);
      const usedBytes = cgroups.memoryAndSwapBytes(id);
      if (usedBytes <= hostInfo.memoryBytes) continue;
      log.warn("a service is above its memory ceiling, so the kernel kills a process", { service: key, usedBytes });
      await withinTime(clock, enforceTimeoutMs, runtime.enforceMemoryCeiling(id)).catch((error: unknown) => {
        this.#warnOnce(`cannot enforce the memory ceiling of ${key}; retrying`, error);
      });
    }
  }

  #serviceContainers(): ServiceContainer[] {
    return this.#options.containers().flatMap(({ id, name, state, pod: { uid } }) => {
      const pod = state === "running" ? this.#options.pod(uid) : undefined;
      const key = pod && serviceKeyOf(pod, name);
      return pod && key ? [{ id, key, hasLimit: hasMemoryLimit(pod, name) }] : [];
    });
  }

  /** Asks the kernel, so that a ceiling is set again whatever removed it. False if the container has exited. */
  #isUnbounded(id: string): boolean {
    const { cgroups, hostInfo } = this.#options;
    const read = (file: string) => cgroups.readContainerFile(id, "memory", file);
    const limit = read(cgroups.version === 2 ? "memory.swap.max" : "memory.memsw.limit_in_bytes");
    if (limit === undefined && read("cgroup.procs"))
      this.#warnOnce(
        "apps get no memory ceiling, because the kernel does not count their swap; boot with swapaccount=1",
      );
    // "No limit" is "max" in cgroups v2. A ceiling from before the host's memory shrank is too high.
    return limit !== undefined && !(Number(limit) <= hostInfo.memoryBytes);
  }

  /** The patch of the Node's annotations, or undefined if they are current. */
  #changes(ceiling: number | undefined): Record<string, string | null> | undefined {
    const keys = new Set([...exemptServicesOf(this.#ownNode), ...this.#unsaved.keys()]);
    const exempt = [...keys].filter((key) => this.#unsaved.get(key) !== false).join();
    const wanted = { [ceilingAnnotation]: ceiling?.toString() ?? null, [exemptAnnotation]: exempt || null };
    const { annotations } = this.#ownNode?.metadata ?? {};
    return Object.entries(wanted).some(([key, value]) => (annotations?.[key] ?? null) !== value) ? wanted : undefined;
  }

  async #save(ceiling: number | undefined): Promise<void> {
    const { client, nodeName: name } = this.#options;
    const annotations = this.#changes(ceiling);
    const saved = [...this.#unsaved.keys()];
    if (annotations !== undefined) {
      const node = await client.patch(nodeKind, { name }, "application/merge-patch+json", {
        metadata: { annotations },
      });
      this.#nodes = [node, ...(this.#nodes ?? []).filter(({ metadata }) => metadata.name !== name)];
    }
    for (const key of saved) this.#unsaved.delete(key);
  }

  #warnOnce(message: string, error?: unknown): void {
    if (this.#warnings.has(message)) return;
    this.#warnings.add(message);
    this.#options.log.warn(message, error === undefined ? {} : { error: describeError(error) });
  }
}
