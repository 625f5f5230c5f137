/**
 * A cache of the runtime's sandboxes and containers, shared by all pod workers. A pod's entry is refreshed after
 * runtime events for that pod, and the whole cache is refreshed periodically. Only one list call runs at a time, so an
 * older result never overwrites a newer one.
 */
import { type Clock, sleep, sleepUntilNextTick, type Timer } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { PodIdentity } from "../container/names.ts";
import type { ContainerRuntime, ObservedContainer, ObservedSandbox } from "../container/runtime.ts";
import type { PodObservation } from "./actions.ts";

export interface RuntimeCacheOptions {
  readonly runtime: Pick<ContainerRuntime, "list" | "events" | "ping" | "isProcessRunning">;
  readonly clock: Clock;
  readonly log: Log;
  /** Called when a sandbox or container of this pod has changed. */
  onPodChanged(podUid: string): void;
  /** Called after the first list call, and whenever the runtime becomes unreachable or reachable again. */
  onReachabilityChanged(reachable: boolean, reason: string): void;
}

type ListResult = Awaited<ReturnType<ContainerRuntime["list"]>>;

interface Entry {
  readonly pod: PodIdentity;
  readonly observation: { readonly sandboxes: ObservedSandbox[]; readonly containers: ObservedContainer[] };
}

/** The UIDs of the pods that a list call covers. */
type Scope = Set<string> | "all";

const emptyObservation: PodObservation = { sandboxes: [], containers: [] };
const pollMs = 30_000;
/**
 * The interval between full lists while nothing changes. The polls in between only ping the runtime, because listing
 * the containers of a fully loaded node transfers half a megabyte.
 */
const idleListIntervalMs = 120_000;
const retryMs = 1000;
/**
 * How long to delay the refresh after a start or removal event. Usually the pod's worker caused the event and is about
 * to refresh the pod itself. The delayed refresh is then cancelled.
 */
const eventRefreshDelayMs = 500;

export class RuntimeCache {
  readonly #options: RuntimeCacheOptions;
  readonly #entries = new Map<string, Entry>();
  #inFlightListCall: Promise<void> | undefined;
  #queuedListCall: Promise<void> | undefined;
  #nextScope: Scope = new Set();
  /**
   * The timers of delayed refreshes, by pod UID. A pod's timer is cancelled when a list call that covers the pod
   * begins.
   */
  readonly #refreshTimers = new Map<string, Timer>();
  #reachable: boolean | undefined;
  readonly #deadSandboxIds = new Set<string>();
  /** The time of the last list call, if that call covered all pods and found no change. Otherwise undefined. */
  #lastUnchangedListMs: number | undefined;

  constructor(options: RuntimeCacheOptions) {
    this.#options = options;
  }

  get isDown(): boolean {
    return this.#reachable === false;
  }

  /** Whether the sandbox is cached as running, but its process has ended while the runtime is down. */
  hasDiedUnobserved(sandboxId: string): boolean {
    return this.#deadSandboxIds.has(sandboxId);
  }

  forPod(podUid: string): PodObservation {
    return this.#entries.get(podUid)?.observation ?? emptyObservation;
  }

  /** All pods that have a sandbox or container in the runtime. */
  pods(): PodIdentity[] {
    return [...this.#entries.values()].map(({ pod }) => pod);
  }

  containers(): ObservedContainer[] {
    return [...this.#entries.values()].flatMap(({ observation }) => observation.containers);
  }

  container(containerId: string): ObservedContainer | undefined {
    for (const { observation } of this.#entries.values()) {
      const found = observation.containers.find(({ id }) => id === containerId);
      if (found) return found;
    }
    return undefined;
  }

  /** Maps each IP that a sandbox holds (such as "10.42.0.7/24") to its pod's UID. */
  addresses(): Map<string, string> {
    const podUidByAddress = new Map<string, string>();
    for (const [uid, { observation }] of this.#entries)
      for (const { state, podAddress } of observation.sandboxes)
        if (state !== "exited" && podAddress !== undefined) podUidByAddress.set(podAddress, uid);
    return podUidByAddress;
  }

  /**
   * Refreshes one pod, or all pods if `podUid` is absent. When the promise resolves, the cache reflects every change
   * made before this call. Throws RuntimeError if listing fails.
   */
  refresh(podUid?: string): Promise<void> {
    if (!podUid) this.#nextScope = "all";
    else if (this.#nextScope !== "all") this.#nextScope.add(podUid);
    if (this.#queuedListCall === undefined && this.#inFlightListCall === undefined) return this.#startListCall();
    // The list call in flight may have missed the caller's changes, so queue another call. All waiting callers share
    // the queued call.
    this.#queuedListCall ??= Promise.allSettled([this.#inFlightListCall]).then(() => this.#startListCall());
    return this.#queuedListCall;
  }

  #startListCall(): Promise<void> {
    // List all pods after the runtime was unreachable, because anything may have changed in the meantime.
    const scope = this.#reachable === true ? this.#nextScope : "all";
    this.#nextScope = new Set();
    this.#queuedListCall = undefined;
    this.#inFlightListCall = this.#list(scope).finally(() => {
      this.#inFlightListCall = undefined;
    });
    return this.#inFlightListCall;
  }

  async #list(scope: Scope): Promise<void> {
    const { runtime, onPodChanged, clock } = this.#options;
    this.#lastUnchangedListMs = undefined;
    this.#cancelRefreshTimers(scope);
    let listed: Map<string, Entry>;
    try {
      listed = groupByPod(await runtime.list(scope === "all" ? undefined : [...scope]));
    } catch (error) {
      this.#setReachable(false, describeError(error));
      await this.#findDeadSandboxes();
      throw error;
    }
    this.#deadSandboxIds.clear();
    const changedUids: string[] = [];
    for (const uid of scope === "all" ? new Set([...this.#entries.keys(), ...listed.keys()]) : scope) {
      const entry = listed.get(uid);
      if (!isSame(this.forPod(uid), entry?.observation ?? emptyObservation)) changedUids.push(uid);
      if (entry === undefined) this.#entries.delete(uid);
      else this.#entries.set(uid, entry);
    }
    this.#setReachable(true, "");
    if (scope === "all" && changedUids.length === 0) this.#lastUnchangedListMs = clock.monotonicMs();
    for (const uid of changedUids) onPodChanged(uid);
  }

  async #findDeadSandboxes(): Promise<void> {
    const { runtime, onPodChanged } = this.#options;
    for (const [uid, { observation }] of this.#entries)
      for (const { id, state, pid } of observation.sandboxes) {
        if (state !== "running" || !pid || this.#deadSandboxIds.has(id) || (await runtime.isProcessRunning(pid)))
          continue;
        this.#deadSandboxIds.add(id);
        onPodChanged(uid);
      }
  }

  #setReachable(reachable: boolean, reason: string): void {
    if (reachable === this.#reachable) return;
    this.#reachable = reachable;
    this.#options.onReachabilityChanged(reachable, reason);
  }

  /** Watches the runtime until `signal` is aborted. Never throws. */
  async run(signal: AbortSignal): Promise<void> {
    await Promise.all([this.#watchEvents(signal), this.#poll(signal)]);
    this.#cancelRefreshTimers("all");
  }

  #cancelRefreshTimers(scope: Scope): void {
    for (const uid of scope === "all" ? this.#refreshTimers.keys() : scope) {
      this.#refreshTimers.get(uid)?.cancel();
      this.#refreshTimers.delete(uid);
    }
  }

  async #watchEvents(signal: AbortSignal): Promise<void> {
    const { runtime, clock, log } = this.#options;
    try {
      for await (const { type, podUid, containerId } of runtime.events(signal)) {
        const refresh = () => {
          this.#refreshTimers.delete(podUid);
          this.refresh(podUid).catch(() => undefined);
        };
        if (type === "died" && containerId !== undefined) this.#refreshUntilExited(podUid, containerId, signal);
        else if (type !== "started" && type !== "removed") this.refresh(podUid).catch(() => undefined);
        else if (!this.#refreshTimers.has(podUid))
          this.#refreshTimers.set(podUid, clock.schedule(eventRefreshDelayMs, refresh));
      }
    } catch (error) {
      if (!signal.aborted)
        log.error("the container runtime's event stream ended; falling back to polling", {
          error: describeError(error),
        });
    }
  }

  /**
   * Refreshes the pod, with back-off, until the container is listed as exited. Docker 20.10 sends the `die` event
   * before its list shows the exit.
   */
  async #refreshUntilExited(podUid: string, id: string, signal: AbortSignal): Promise<void> {
    for (let delayMs = 10; delayMs <= 5000 && !signal.aborted; delayMs *= 2) {
      try {
        await this.refresh(podUid);
      } catch {
        // Give up, because the runtime is unreachable. The next refresh or poll will try again.
        return;
      }
      if (!this.#isRunning(id)) return;
      await sleep(this.#options.clock, delayMs, signal);
    }
  }

  #isRunning(id: string): boolean {
    for (const { observation } of this.#entries.values())
      for (const one of [...observation.sandboxes, ...observation.containers])
        if (one.id === id) return one.state === "running";
    return false;
  }

  async #poll(signal: AbortSignal): Promise<void> {
    const { clock, runtime } = this.#options;
    while (!signal.aborted) {
      const isIdle =
        this.#lastUnchangedListMs !== undefined && clock.monotonicMs() - this.#lastUnchangedListMs < idleListIntervalMs;
      const check = isIdle ? runtime.ping().catch(() => this.refresh()) : this.refresh();
      const succeeded = await check.then(
        () => true,
        () => false,
      );
      await (succeeded ? sleepUntilNextTick(clock, pollMs, signal) : sleep(clock, retryMs, signal));
    }
  }
}

function groupByPod({ sandboxes, containers }: ListResult): Map<string, Entry> {
  const entries = new Map<string, Entry>();
  const observationOf = (pod: PodIdentity) => {
    let entry = entries.get(pod.uid);
    if (entry === undefined) {
      entry = { pod, observation: { sandboxes: [], containers: [] } };
      entries.set(pod.uid, entry);
    }
    return entry.observation;
  };
  for (const sandbox of sandboxes) observationOf(sandbox.pod).sandboxes.push(sandbox);
  for (const container of containers) observationOf(container.pod).containers.push(container);
  return entries;
}

/** Whether both observations have the same sandboxes and containers in the same states, in any order. */
function isSame(one: PodObservation, other: PodObservation): boolean {
  return haveSameStates(one.sandboxes, other.sandboxes) && haveSameStates(one.containers, other.containers);
}

function haveSameStates<T extends ObservedSandbox | ObservedContainer>(
  items: readonly T[],
  others: readonly T[],
): boolean {
  return (
    items.length === others.length &&
    items.every(({ id, state }) => others.some((other) => other.id === id && other.state === state))
  );
}
