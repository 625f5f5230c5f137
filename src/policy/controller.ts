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
import { childAbortController, untilAborted } from "../lib/abort.ts";
import { backoffDelayMs } from "../lib/backoff.ts";
import { isLimitsPolicy } from "../wherry_api/access/names.ts";
import { type AdmittedClientsLookup, createAdmittedClientsLookup } from "./admitted_clients.ts";
import { ComposePolicyWarnings } from "./compose_policy_warnings.ts";
import { withoutLocalPorts } from "./local_ports.ts";
import { buildPolicyView, type PolicyInputs, type PolicyPod } from "./policy_plan.ts";
import { policyPod } from "./policy_pod.ts";
import type { NodeNetwork, PolicyFirewall } from "./policy_view.ts";
import { ReferencedObjects, type ReferencedObjectsOptions } from "./referenced_objects.ts";

export interface PolicyControllerOptions extends ReferencedObjectsOptions {
  /** Writes the rules to the kernel. */
  readonly firewall: PolicyFirewall;
  readonly node: NodeNetwork;
  /** The cluster DNS address, if the nodes serve DNS. */
  readonly clusterDns?: string | undefined;
  readonly serviceCidr?: string | undefined;
  /**
   * Called after the policies are first listed, and again after every change. `addresses` are the IPs of all pods whose
   * incoming traffic is restricted. `lookUpAllowedClients` returns the client CIDRs that may reach a given pod and
   * port.
   */
  readonly onRestrictedPods?:
    | ((addresses: ReadonlySet<string>, lookUpAllowedClients: AdmittedClientsLookup) => void)
    | undefined;
  /** Changes within this many milliseconds are applied together. */
  readonly coalesceMs?: number;
}

/** `restored` describes the kernel rules that were re-created. `problems` explains why policies are not enforced. */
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
  readonly #composePolicyWarnings: ComposePolicyWarnings;
  readonly #localPods = new Map<string, LocalPod>();
  readonly #waiters = new Set<{ readonly generation: number; readonly resolve: () => void }>();
  /** Watches the objects that policies refer to, such as pods and namespaces. Undefined while there are no policies. */
  #referencedObjects: ReferencedObjects | undefined;
  /** A counter that is incremented on each change of the observed state. */
  #observedGeneration = 1;
  /** The value of `#observedGeneration` that was last applied to the kernel. */
  #appliedGeneration = 0;
  #wake: () => void = () => {};
  #problem: string | undefined;
  /** The most recently queued kernel call. Each new call waits for it, so that calls never overlap. */
  #lastCall: Promise<unknown> = Promise.resolve();

  constructor(options: PolicyControllerOptions) {
    this.#options = options;
    this.#policies = new Informer(networkPolicyKind, options);
    this.#composePolicyWarnings = new ComposePolicyWarnings({ ...options, host: options.nodeName });
    const markChanged = () => this.#markChanged();
    this.#policies.on({
      add: markChanged,
      update: ({ metadata }, old) => {
        // The annotation of an app's limits has rules too.
        if (metadata.generation !== old.metadata.generation || isLimitsPolicy(old)) markChanged();
      },
      delete: markChanged,
    });
  }

  /** Runs until `signal` is aborted. The rules stay in the kernel afterwards. Never throws. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log, coalesceMs = 3 } = this.#options;
    const informerRun = this.#policies.run(signal);
    signal.addEventListener("abort", () => this.#wake(), { once: true });
    await Promise.race([this.#policies.synced, informerRun]);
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
        const errorMessage = describeError(error);
        if (errorMessage !== this.#problem)
          log.error("cannot enforce NetworkPolicies, so new pods have no network yet; retrying", {
            error: errorMessage,
          });
        this.#problem = errorMessage;
        await sleep(clock, backoffDelayMs(failures++, initialBackoffMs, maxBackoffMs), signal);
      }
    }
    this.#referencedObjects?.stop();
    await informerRun;
  }

  /**
   * Waits until the pod's policies are enforced for `address`. Returns immediately if there are no policies. A static
   * pod waits at most 10 s if the API is unavailable. Never throws.
   */
  async waitUntilEnforced(pod: Observed<Pod>, address: string): Promise<void> {
    const previous = this.#localPods.get(pod.metadata.uid);
    this.#localPods.set(pod.metadata.uid, { pod, address });
    if (this.#policies.hasSynced && this.#policies.list().length === 0) return;
    if (previous?.address === address && this.#appliedGeneration === this.#observedGeneration) return;
    const enforced = new Promise<void>((resolve) => {
      this.#markChanged();
      this.#waiters.add({ generation: this.#observedGeneration, resolve });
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

  /** Forgets a local pod after its IP has been released. */
  releasePod(podUid: string): void {
    if (this.#localPods.delete(podUid) && this.#referencedObjects !== undefined) this.#markChanged();
  }

  /**
   * Returns the current enforcement problems. If `checkKernel` is true, also restores rules that another process has
   * removed.
   */
  async checkAndRepair(checkKernel: boolean): Promise<RestoreResult> {
    const restored = checkKernel ? await this.#serialize(() => this.#options.firewall.restore()) : [];
    const problems = this.#problem === undefined ? [] : [`NetworkPolicies are not enforced: ${this.#problem}`];
    return { restored, problems };
  }

  #serialize<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#lastCall.then(work);
    this.#lastCall = done.catch(() => undefined);
    return done;
  }

  #markChanged(): void {
    this.#observedGeneration++;
    this.#wake();
  }

  async #apply(signal: AbortSignal): Promise<void> {
    if (this.#policies.list().length > 0 && this.#referencedObjects === undefined)
      this.#referencedObjects = new ReferencedObjects(this.#options, () => this.#markChanged());
    const wait = childAbortController(signal);
    await Promise.race([this.#referencedObjects?.synced, untilAborted(wait.signal)]).finally(() => wait.abort());
    if (signal.aborted) return;
    const generation = this.#observedGeneration;
    const inputs = this.#collectInputsOrStopWatches();
    const view = inputs && buildPolicyView(inputs);
    const lookUpAllowedClients = inputs === undefined ? () => undefined : createAdmittedClientsLookup(inputs);
    this.#options.onRestrictedPods?.(new Set(view?.sets.get("ingress")?.elements.keys()), lookUpAllowedClients);
    await this.#serialize(() => this.#options.firewall.apply(view));
    this.#appliedGeneration = generation;
    this.#composePolicyWarnings.update(
      inputs?.policies ?? [],
      [...this.#localPods.values()].map(({ pod }) => pod),
    );
    for (const waiter of this.#waiters) {
      if (waiter.generation > generation) continue;
      this.#waiters.delete(waiter);
      waiter.resolve();
    }
  }

  /**
   * Returns the inputs for the firewall rules. If there are no policies, stops watching the referenced objects and
   * returns undefined.
   */
  #collectInputsOrStopWatches(): PolicyInputs | undefined {
    const policies = this.#policies.list();
    if (policies.length === 0 || this.#referencedObjects === undefined) {
      this.#referencedObjects?.stop();
      this.#referencedObjects = undefined;
      return undefined;
    }
    const { node, clusterDns, serviceCidr } = this.#options;
    const { namespaceLabels, frontends, services, pods } = this.#referencedObjects;
    return {
      node,
      clusterDns,
      serviceCidr,
      frontends,
      policies: withoutLocalPorts(policies, services.list(), (namespace) => pods.list(namespace)),
      pods: this.#pods(this.#referencedObjects),
      namespaces: namespaceLabels,
    };
  }

  /** Returns all pods that policies may apply to, including local pods whose IPs have not reached the API yet. */
  #pods({ pods }: ReferencedObjects): PolicyPod[] {
    const { nodeName } = this.#options;
    const listedPods = pods.list();
    const listedUids = new Set(listedPods.map(({ metadata }) => metadata.uid));
    const unlistedLocalPods = [...this.#localPods.values()].filter(({ pod }) => !listedUids.has(pod.metadata.uid));
    return [
      ...unlistedLocalPods.map(({ pod, address }) => policyPod(pod, nodeName, address)),
      ...listedPods.map((pod) => policyPod(pod, nodeName, this.#localPods.get(pod.metadata.uid)?.address)),
    ].filter((pod) => pod !== undefined);
  }
}
