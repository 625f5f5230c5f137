/** Keeps this node's pods of apps from link-local addresses. See ../DESIGN.md. */
import type { Informer } from "../../client/informer.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { Namespace } from "../../kinds/core/namespace.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { untilAborted } from "../../lib/abort.ts";
import { backoffDelayMs } from "../../lib/backoff.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { closesLinkLocalByDefault, followsLinkLocalDefault } from "../../wherry_api/networking/link_local.ts";
import type { RestoreResult } from "../controller.ts";

/** Calls never overlap. */
export interface LinkLocalFirewall {
  /** The addresses of the pods that the kernel keeps from link-local addresses now. */
  read(): Promise<readonly string[]>;
  apply(addresses: readonly string[]): Promise<void>;
  /** Applies the last addresses again if another process has removed the rules, and returns what was missing. */
  restore(): Promise<readonly string[]>;
}

export interface LinkLocalGuardOptions {
  readonly firewall: LinkLocalFirewall;
  /** The caller runs this informer. */
  readonly namespaces: Informer<Namespace>;
  readonly clock: Clock;
  readonly log: Log;
}

export class LinkLocalGuard {
  readonly #options: LinkLocalGuardOptions;
  /** The pods by their addresses. */
  readonly #pods = new Map<string, Observed<Pod>>();
  /** The addresses that had a pod in this process. Any other keeps its rule, because its pod may not be known yet. */
  readonly #known = new Set<string>();
  /** The addresses in the kernel. Undefined until they are read. */
  #applied: readonly string[] | undefined;
  #changed = Promise.withResolvers<void>();
  readonly #waiters: (() => void)[] = [];
  #problem: string | undefined;
  #lastCall: Promise<unknown> = Promise.resolve();

  constructor(options: LinkLocalGuardOptions) {
    this.#options = options;
    const onChange = () => this.#changed.resolve();
    options.namespaces.on({ add: onChange, update: onChange, delete: onChange });
  }

  /** Runs until `signal` is aborted. The rules stay in the kernel afterwards. Never throws. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log, namespaces } = this.#options;
    signal.addEventListener("abort", () => this.#changed.resolve(), { once: true });
    await Promise.race([namespaces.synced, untilAborted(signal)]);
    for (let failures = 0; !signal.aborted;) {
      try {
        await this.#apply();
        failures = 0;
        this.#problem = undefined;
        if (!signal.aborted) await this.#changed.promise;
      } catch (error) {
        const problem = describeError(error);
        if (problem !== this.#problem)
          log.error("cannot close link-local addresses, so new pods of apps do not start; retrying", {
            error: problem,
          });
        this.#problem = problem;
        await sleep(clock, backoffDelayMs(failures++, 100, 5000), signal);
      }
    }
  }

  /** Waits until the rules fit the pod at `address`. A plain workload waits only for an earlier pod's rule to go. */
  async waitUntilEnforced(pod: Observed<Pod>, address: string): Promise<void> {
    this.releasePod(pod.metadata.uid);
    this.#pods.set(address, pod);
    this.#known.add(address);
    this.#changed.resolve();
    if (pod.metadata.labels?.[composeProjectLabel] === undefined && !this.#applied?.includes(address)) return;
    await new Promise<void>((resolve) => this.#waiters.push(resolve));
  }

  releasePod(podUid: string): void {
    for (const [address, { metadata }] of this.#pods)
      if (metadata.uid === podUid) {
        this.#pods.delete(address);
        this.#changed.resolve();
      }
  }

  async checkAndRepair(checkKernel: boolean): Promise<RestoreResult> {
    const restored = checkKernel ? await this.#serialize(() => this.#options.firewall.restore()) : [];
    const problem = `link-local addresses cannot be closed, so new pods of apps do not start: ${this.#problem}`;
    return { restored, problems: this.#problem === undefined ? [] : [problem] };
  }

  #serialize<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#lastCall.then(work);
    this.#lastCall = done.catch(() => undefined);
    return done;
  }

  async #apply(): Promise<void> {
    const { firewall, namespaces } = this.#options;
    this.#applied ??= (await this.#serialize(() => firewall.read())).toSorted();
    this.#changed = Promise.withResolvers();
    const waiterCount = this.#waiters.length;
    const isDefaultClosed = closesLinkLocalByDefault(namespaces.get(undefined, "kube-system"));
    const closed = [...this.#pods].flatMap(([address, pod]) =>
      isDefaultClosed && followsLinkLocalDefault(pod, namespaces.get(undefined, pod.metadata.namespace ?? ""))
        ? address
        : [],
    );
    const addresses = [...this.#applied.filter((address) => !this.#known.has(address)), ...closed].sort();
    if (addresses.join() !== this.#applied.join()) await this.#serialize(() => firewall.apply(addresses));
    this.#applied = addresses;
    for (const resolve of this.#waiters.splice(0, waiterCount)) resolve();
  }
}
