/**
 * Applies NetworkPolicies to this node's kernel. While no policy exists, only NetworkPolicies are watched. Watches on
 * all pods and namespaces start when the first policy appears.
 */
import { Informer } from "../client/informer.ts";
import { sleep } from "../env/clock.ts";
import { describeError } from "../env/log.ts";
import type { Pod } from "../kinds/core/pod.ts";
import type { Observed } from "../kinds/kind.ts";
import { type NetworkPolicy, networkPolicyKind } from "../kinds/networking/network_policy.ts";
import { backoffDelayMs } from "../lib/backoff.ts";
import { type AdmittedClients, admittedClients } from "./admitted_clients.ts";
import { LimitEvents } from "./limit_events.ts";
import { type PolicyInputs, type PolicyPod, policyView } from "./policy_plan.ts";
import { policyPod } from "./policy_pod.ts";
import type { NodeNetwork, PolicyLink } from "./policy_view.ts";
import { ReferencedObjects, type ReferencedObjectsOptions } from "./referenced_objects.ts";

export interface PolicyControllerOptions extends ReferencedObjectsOptions {
  readonly link: PolicyLink;
  readonly node: NodeNetwork;
  /** The cluster DNS address, if the nodes serve DNS. */
  readonly clusterDns?: string | undefined;
  /**
   * Called once the policies have been listed, and after every change. `addresses` are the IPs of all pods with ingress
   * restrictions, and `admitted` returns the clients that a pod admits.
   */
  readonly restricted?: ((addresses: ReadonlySet<string>, admitted: AdmittedClients) => void) | undefined;
  /** Changes within this many milliseconds are applied together. */
  readonly coalesceMs?: number;
}

/** Descriptions of the kernel state that was restored, and of what could not be applied. */
export interface RestoreResult {
  readonly restored: readonly string[];
  readonly problems: readonly string[];
}

const initialBackoffMs = 100;
const maxBackoffMs = 5000;

/** How long a static pod waits for the policies while the API is unavailable. */
const staticPodTimeoutMs = 10_000;

interface LocalPod {
  readonly pod: Observed<Pod>;
  readonly address: string;
}

export class PolicyController {
  readonly #options: PolicyControllerOptions;
  readonly #policies: Informer<NetworkPolicy>;
  readonly #limitEvents: LimitEvents;
  readonly #localPods = new Map<string, LocalPod>();
  readonly #waiting = new Set<{ readonly since: number; readonly resolve: () => void }>();
  #referenced: ReferencedObjects | undefined;
  /** Generation counters of the observed state, and of the state that was last applied to the kernel. */
  #observedGeneration = 1;
  #appliedGeneration = 0;
  #wake: () => void = () => {};
  #problem: string | undefined;
  /** Serializes calls to the PolicyLink. */
  #lastCall: Promise<unknown> = Promise.resolve();

  constructor(options: PolicyControllerOptions) {
    this.#options = options;
    this.#policies = new Informer(networkPolicyKind, options);
    this.#limitEvents = new LimitEvents({ ...options, host: options.nodeName });
    const changed = () => this.#changed();
    this.#policies.on({
      add: changed,
      update: ({ metadata }, old) => {
        if (metadata.generation !== old.metadata.generation) changed();
      },
      delete: changed,
    });
  }

  /** Runs until `signal` is aborted. The rules stay in the kernel afterwards. Never throws. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log, coalesceMs = 3 } = this.#options;
    const watching = this.#policies.run(signal);
    signal.addEventListener("abort", () => this.#wake(), { once: true });
    await Promise.race([this.#policies.synced, watching]);
    let failures = 0;
    while (!signal.aborted) {
      if (this.#appliedGeneration === this.#observedGeneration) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
        await sleep(clock, coalesceMs, signal);
        continue;
      }
      try {
        await this.#apply(signal);
        failures = 0;
        this.#problem = undefined;
      } catch (error) {
        const text = describeError(error);
        if (text !== this.#problem)
          log.error("cannot enforce NetworkPolicies, so new pods have no network yet; retrying", {
            error: text,
          });
        this.#problem = text;
        await sleep(clock, backoffDelayMs(failures++, initialBackoffMs, maxBackoffMs), signal);
      }
    }
    this.#referenced?.stop();
    await watching;
  }

  /**
   * Waits until the pod's policies are enforced for `address`. Returns immediately if there are no policies. A static
   * pod waits at most 10 s if the API is unavailable. Never throws.
   */
  async guarded(pod: Observed<Pod>, address: string): Promise<void> {
    const known = this.#localPods.get(pod.metadata.uid);
    this.#localPods.set(pod.metadata.uid, { pod, address });
    if (this.#policies.hasSynced && this.#policies.list().length === 0) return;
    if (known?.address === address && this.#appliedGeneration === this.#observedGeneration) return;
    const enforced = new Promise<void>((resolve) => {
      this.#changed();
      this.#waiting.add({ since: this.#observedGeneration, resolve });
    });
    const isStatic = pod.metadata.annotations?.["kubernetes.io/config.source"] === "file";
    if (!isStatic || this.#policies.hasSynced) return enforced;
    // A static pod must be able to start without the API, even though the policies are then unknown.
    const timeout = new AbortController();
    await Promise.race([
      enforced.then(() => timeout.abort()),
      sleep(this.#options.clock, staticPodTimeoutMs, timeout.signal),
    ]);
  }

  /** Forgets a local pod that no longer has its address. */
  released(podUid: string): void {
    if (this.#localPods.delete(podUid) && this.#referenced !== undefined) this.#changed();
  }

  /**
   * Returns the current enforcement problems. If `checkKernel` is true, also restores rules that another process has
   * removed.
   */
  async restore(checkKernel: boolean): Promise<RestoreResult> {
    const restored = checkKernel ? await this.#serialize(() => this.#options.link.restore()) : [];
    const problems = this.#problem === undefined ? [] : [`NetworkPolicies are not enforced: ${this.#problem}`];
    return { restored, problems };
  }

  #serialize<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#lastCall.then(work);
    this.#lastCall = done.catch(() => undefined);
    return done;
  }

  #changed(): void {
    this.#observedGeneration++;
    this.#wake();
  }

  async #apply(signal: AbortSignal): Promise<void> {
    if (this.#policies.list().length > 0 && this.#referenced === undefined)
      this.#referenced = new ReferencedObjects(this.#options, () => this.#changed());
    const aborted = new Promise<void>((resolve) => signal.addEventListener("abort", () => resolve(), { once: true }));
    await Promise.race([this.#referenced?.synced, aborted]);
    if (signal.aborted) return;
    const observed = this.#observedGeneration;
    const inputs = this.#inputs();
    const view = inputs && policyView(inputs);
    const admitted = inputs === undefined ? () => undefined : admittedClients(inputs);
    this.#options.restricted?.(new Set(view?.sets.get("ingress")?.elements.keys()), admitted);
    await this.#serialize(() => this.#options.link.apply(view));
    this.#appliedGeneration = observed;
    this.#limitEvents.update(
      inputs?.policies ?? [],
      [...this.#localPods.values()].map(({ pod }) => pod),
    );
    for (const waiting of this.#waiting) {
      if (waiting.since > observed) continue;
      this.#waiting.delete(waiting);
      waiting.resolve();
    }
  }

  #inputs(): PolicyInputs | undefined {
    const policies = this.#policies.list();
    if (policies.length === 0 || this.#referenced === undefined) {
      this.#referenced?.stop();
      this.#referenced = undefined;
      return undefined;
    }
    const { node, clusterDns } = this.#options;
    const { namespaces, frontends } = this.#referenced;
    return { node, clusterDns, frontends, policies, pods: this.#pods(this.#referenced), namespaces };
  }

  /** Returns all pods that policies may apply to, including local pods whose IPs have not reached the API yet. */
  #pods({ pods }: ReferencedObjects): PolicyPod[] {
    const { nodeName } = this.#options;
    const listed = pods.list();
    const known = new Set(listed.map(({ metadata }) => metadata.uid));
    const unlistedLocalPods = [...this.#localPods.values()].filter(({ pod }) => !known.has(pod.metadata.uid));
    return [
      ...unlistedLocalPods.map(({ pod, address }) => policyPod(pod, nodeName, address)),
      ...listed.map((pod) => policyPod(pod, nodeName, this.#localPods.get(pod.metadata.uid)?.address)),
    ].filter((pod) => pod !== undefined);
  }
}
