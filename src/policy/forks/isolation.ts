/** Isolates forks in this node's kernel. While no fork exists, it has no watch, timer or rule of its own. */
import { Informer } from "../../client/informer.ts";
import { sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import type { Namespace } from "../../kinds/core/namespace.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { KubeObject, Observed } from "../../kinds/kind.ts";
import { childAbortController, untilAborted } from "../../lib/abort.ts";
import { backoffDelayMs } from "../../lib/backoff.ts";
import { forkOf, isFork } from "../../wherry_api/storage/fork.ts";
import { egressDestinations } from "../../wherry_api/storage/fork_egress.ts";
import type { RestoreResult } from "../controller.ts";
import type { ReferencedObjectsOptions } from "../referenced_objects.ts";
import { addressesOfNode, buildForkView, type ForkFirewall, type ForkInputs } from "./fork_view.ts";

export interface ForkIsolationOptions
  extends ReferencedObjectsOptions,
    Pick<ForkInputs, "node" | "clusterDns" | "linkOf"> {
  readonly firewall: ForkFirewall;
  /** The caller runs this informer. */
  readonly namespaces: Informer<Namespace>;
}

const coalesceMs = 3;
/** The cluster's DNS server caches its answers, so a lookup is cheap, and gets what the pods get. */
const resolveEveryMs = 2000;
/** A hostname's earlier addresses stay allowed, because clients cache them and keep connections open. */
const maxAddressesPerName = 64;

function watchCluster(options: ReferencedObjectsOptions, onChange: () => void, signal: AbortSignal) {
  const watch = <T extends KubeObject>(informer: Informer<T>, fieldsOf: (object: Observed<T>) => unknown[]) => {
    const update = (object: Observed<T>, old: Observed<T>) => {
      if (fieldsOf(object).join() !== fieldsOf(old).join()) onChange();
    };
    informer.on({ add: onChange, update, delete: onChange });
    // `run` never throws, and stops when the signal is aborted.
    void informer.run(signal);
    return informer;
  };
  return {
    pods: watch(new Informer(podKind, options), ({ spec, status }) => [spec.nodeName, status.phase, status.podIP]),
    services: watch(new Informer(serviceKind, options), ({ spec }) => [spec.clusterIP]),
    nodes: watch(new Informer(nodeKind, options), addressesOfNode),
  };
}

export class ForkIsolation {
  readonly #options: ForkIsolationOptions;
  readonly #attached = new Map<string, { readonly namespace: string; readonly address: string }>();
  #resolved: ReadonlyMap<string, readonly string[]> = new Map();
  #watches: { readonly informers: ReturnType<typeof watchCluster>; readonly stop: AbortController } | undefined;
  /** Resolved when an input changes. */
  #changed = Promise.withResolvers<void>();
  /** The pods that wait for the next rules. */
  readonly #waiters: (() => void)[] = [];
  /** The view in the kernel, as JSON. Unknown at first, because the rules of an earlier run may remain. */
  #applied: string | undefined;
  #problem: string | undefined;
  /** The most recently queued kernel call. Each new call waits for it, so that calls never overlap. */
  #lastCall: Promise<unknown> = Promise.resolve();

  constructor(options: ForkIsolationOptions) {
    this.#options = options;
    const onNamespace = (namespace: Observed<Namespace>) => {
      if (isFork(namespace)) this.#changed.resolve();
    };
    options.namespaces.on({ add: onNamespace, update: onNamespace, delete: onNamespace });
  }

  /** Runs until `signal` is aborted. The rules stay in the kernel afterwards. Never throws. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log, namespaces } = this.#options;
    signal.addEventListener("abort", () => this.#changed.resolve(), { once: true });
    await Promise.race([namespaces.synced, untilAborted(signal)]);
    for (let failures = 0; !signal.aborted;) {
      try {
        await this.#apply(signal);
        [failures, this.#problem] = [0, undefined];
        if (!signal.aborted) await this.#changed.promise;
        await sleep(clock, coalesceMs, signal);
      } catch (error) {
        const problem = describeError(error);
        if (problem !== this.#problem)
          log.error("cannot isolate forks, so their new pods do not start; retrying", { error: problem });
        this.#problem = problem;
        await sleep(clock, backoffDelayMs(failures++, 100, 5000), signal);
      }
    }
  }

  /** Waits until the pod is isolated at `address`. Returns immediately unless it is a fork's pod. Never throws. */
  async waitUntilEnforced(pod: Observed<Pod>, address: string): Promise<void> {
    const { uid, namespace = "" } = pod.metadata;
    // A pod whose sandbox has died is released only when it is deleted, and another pod may get its address first.
    const previousOwner = [...this.#attached].find(([other, each]) => other !== uid && each.address === address);
    if (previousOwner !== undefined) this.releasePod(previousOwner[0]);
    if (!isFork(pod) && !isFork(this.#options.namespaces.get(undefined, namespace))) return;
    this.#attached.set(uid, { namespace, address });
    this.#changed.resolve();
    await new Promise<void>((resolve) => this.#waiters.push(resolve));
  }

  releasePod(podUid: string): void {
    if (this.#attached.delete(podUid)) this.#changed.resolve();
  }

  async checkAndRepair(checkKernel: boolean): Promise<RestoreResult> {
    const restored = checkKernel ? await this.#serialize(() => this.#options.firewall.restore()) : [];
    const problem = `forks cannot be isolated, so their pods do not start: ${this.#problem}`;
    return { restored, problems: this.#problem === undefined ? [] : [problem] };
  }

  #serialize<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#lastCall.then(work);
    this.#lastCall = done.catch(() => undefined);
    return done;
  }

  get #hasForks(): boolean {
    return this.#attached.size > 0 || this.#options.namespaces.list().some(isFork);
  }

  async #apply(signal: AbortSignal): Promise<void> {
    // Rules that are built from a partial list would open a running fork.
    if (this.#hasForks && this.#watches === undefined) await this.#startWatches(signal);
    if (signal.aborted) return;
    if (!this.#hasForks) {
      this.#watches?.stop.abort();
      this.#watches = undefined;
    }
    this.#changed = Promise.withResolvers();
    const waiterCount = this.#waiters.length;
    const informers = this.#watches?.informers;
    const view =
      informers &&
      buildForkView({
        ...this.#options,
        namespaces: this.#options.namespaces.list(),
        pods: informers.pods.list(),
        services: informers.services.list(),
        nodes: informers.nodes.list(),
        attached: this.#attached,
        resolved: this.#resolved,
      });
    const json = JSON.stringify(view ?? null);
    if (json !== this.#applied) await this.#serialize(() => this.#options.firewall.apply(view));
    this.#applied = json;
    for (const resolve of this.#waiters.splice(0, waiterCount)) resolve();
  }

  async #startWatches(signal: AbortSignal): Promise<void> {
    const stop = childAbortController(signal);
    const informers = watchCluster(this.#options, () => this.#changed.resolve(), stop.signal);
    this.#watches = { informers, stop };
    // The loop never throws, and ends with the watches.
    void this.#resolveHostnames(stop.signal);
    await Promise.race([Promise.all(Object.values(informers).map(({ synced }) => synced)), untilAborted(stop.signal)]);
  }

  async #resolveHostnames(signal: AbortSignal): Promise<void> {
    const { clock, log, firewall, clusterDns, namespaces } = this.#options;
    const resolve = async (name: string) => {
      const known = this.#resolved.get(name);
      const found = await firewall.resolve(name, clusterDns);
      if (known === undefined && found.length === 0) log.warn("a host that a fork may reach has no address", { name });
      const added = found.filter((address) => !known?.includes(address));
      return [name, [...(known ?? []), ...added].slice(-maxAddressesPerName)] as const;
    };
    while (!signal.aborted) {
      const destinations = namespaces.list().flatMap((each) => egressDestinations(forkOf(each)?.allowEgress));
      const names = new Set(destinations.flatMap(({ type, host }) => (type === "hostname" ? host : [])));
      const entries = await Promise.all([...names].map(resolve));
      if (JSON.stringify(entries) !== JSON.stringify([...this.#resolved])) this.#changed.resolve();
      this.#resolved = new Map(entries);
      await sleep(clock, resolveEveryMs, signal);
    }
  }
}
