/**
 * One cached list of the runtime's containers, shared by all pod workers. A pod's part is refreshed after its runtime
 * events, which are coalesced, and all of it periodically. One list runs at a time, so the cache never goes back in time.
 */
import { type Clock, nextAlignedTick, sleep, type Timer } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { PodIdentity } from "../container/names.ts";
import type { ContainerRuntime, ObservedContainer, ObservedSandbox } from "../container/runtime.ts";
import type { PodObservation } from "./actions.ts";

export interface RuntimeCacheOptions {
  readonly runtime: Pick<ContainerRuntime, "list" | "events" | "ping">;
  readonly clock: Clock;
  readonly log: Log;
  /** Something of this pod is other than before. */
  changed(podUid: string): void;
  /** The engine went away, or came back; called with the first answer too. */
  availability(reachable: boolean, why: string): void;
}

type Listed = Awaited<ReturnType<ContainerRuntime["list"]>>;

interface Entry {
  readonly pod: PodIdentity;
  readonly observation: { readonly sandboxes: ObservedSandbox[]; readonly containers: ObservedContainer[] };
}

/** The UIDs of the pods that a list covers. */
type Scope = Set<string> | "all";

const nothing: PodObservation = { sandboxes: [], containers: [] };
const pollMs = 30_000;
/** A list of a full node is half a megabyte. While lists tell nothing new, the polls between them only ask whether the engine is there. */
const listAtRestMs = 120_000;
const retryMs = 1000;
/** A worker lists after it has started or removed containers. The events of those steps wait this long for that list. */
const ownEventMs = 500;

export class RuntimeCache {
  readonly #options: RuntimeCacheOptions;
  readonly #entries = new Map<string, Entry>();
  #listing: Promise<void> | undefined;
  #next: Promise<void> | undefined;
  #nextScope: Scope = new Set();
  /** By pod UID: pending while an event has arrived and no list of that pod has begun since. */
  readonly #deferred = new Map<string, Timer>();
  #reachable: boolean | undefined;
  /** When the last list came, if it had nothing new. */
  #unchangedMs: number | undefined;

  constructor(options: RuntimeCacheOptions) {
    this.#options = options;
  }

  of(podUid: string): PodObservation {
    return this.#entries.get(podUid)?.observation ?? nothing;
  }

  /** Every pod that has something on the engine. */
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

  /** Addresses that sandboxes hold ("10.42.0.7/24"), by the pod's uid. */
  addresses(): Map<string, string> {
    const held = new Map<string, string>();
    for (const [uid, { observation }] of this.#entries)
      for (const { state, podAddress } of observation.sandboxes)
        if (state !== "exited" && podAddress !== undefined) held.set(podAddress, uid);
    return held;
  }

  /** Resolves when a list of that pod, or of all pods, that began after this call is in. Rejects with RuntimeError. */
  refresh(podUid?: string): Promise<void> {
    if (!podUid) this.#nextScope = "all";
    else if (this.#nextScope !== "all") this.#nextScope.add(podUid);
    if (this.#next === undefined && this.#listing === undefined) return this.#listNext();
    // The list in flight may have missed what the caller did, so all callers share the next one.
    this.#next ??= Promise.allSettled([this.#listing]).then(() => this.#listNext());
    return this.#next;
  }

  #listNext(): Promise<void> {
    // Anything may have changed while the runtime was unreachable.
    const scope = this.#reachable === true ? this.#nextScope : "all";
    this.#nextScope = new Set();
    this.#next = undefined;
    this.#listing = this.#list(scope).finally(() => {
      this.#listing = undefined;
    });
    return this.#listing;
  }

  async #list(scope: Scope): Promise<void> {
    const { runtime, changed, clock } = this.#options;
    this.#unchangedMs = undefined;
    this.#cancelDeferred(scope);
    let listed: Map<string, Entry>;
    try {
      listed = byPod(await runtime.list(scope === "all" ? undefined : [...scope]));
    } catch (error) {
      this.#tell(false, describeError(error));
      throw error;
    }
    const others: string[] = [];
    for (const uid of scope === "all" ? new Set([...this.#entries.keys(), ...listed.keys()]) : scope) {
      const entry = listed.get(uid);
      if (!isSame(this.of(uid), entry?.observation ?? nothing)) others.push(uid);
      if (entry === undefined) this.#entries.delete(uid);
      else this.#entries.set(uid, entry);
    }
    this.#tell(true, "");
    if (scope === "all" && others.length === 0) this.#unchangedMs = clock.monotonicMs();
    for (const uid of others) changed(uid);
  }

  #tell(reachable: boolean, why: string): void {
    if (reachable === this.#reachable) return;
    this.#reachable = reachable;
    this.#options.availability(reachable, why);
  }

  /** Follows the engine until `signal` is aborted. Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    await Promise.all([this.#followEvents(signal), this.#poll(signal)]);
    this.#cancelDeferred("all");
  }

  #cancelDeferred(scope: Scope): void {
    for (const uid of scope === "all" ? this.#deferred.keys() : scope) {
      this.#deferred.get(uid)?.cancel();
      this.#deferred.delete(uid);
    }
  }

  async #followEvents(signal: AbortSignal): Promise<void> {
    const { runtime, clock, log } = this.#options;
    try {
      for await (const { type, podUid, containerId } of runtime.events(signal)) {
        const refresh = () => {
          this.#deferred.delete(podUid);
          this.refresh(podUid).catch(() => undefined);
        };
        if (type === "died" && containerId !== undefined) this.#afterDeath(podUid, containerId, signal);
        else if (type !== "started" && type !== "removed") this.refresh(podUid).catch(() => undefined);
        else if (!this.#deferred.has(podUid)) this.#deferred.set(podUid, clock.schedule(ownEventMs, refresh));
      }
    } catch (error) {
      if (!signal.aborted)
        log.error("the container runtime's event stream ended; falling back to polling", {
          error: describeError(error),
        });
    }
  }

  /** Docker tells of a death before its own list knows (seen on 20.10): asks again until the list agrees, or gives up. */
  async #afterDeath(podUid: string, id: string, signal: AbortSignal): Promise<void> {
    for (let pauseMs = 10; pauseMs <= 5000 && !signal.aborted; pauseMs *= 2) {
      try {
        await this.refresh(podUid);
      } catch {
        // The engine is away: whoever asks next, or the poll, lists again.
        return;
      }
      if (!this.#runs(id)) return;
      await sleep(this.#options.clock, pauseMs, signal);
    }
  }

  #runs(id: string): boolean {
    for (const { observation } of this.#entries.values())
      for (const one of [...observation.sandboxes, ...observation.containers])
        if (one.id === id) return one.state === "running";
    return false;
  }

  async #poll(signal: AbortSignal): Promise<void> {
    const { clock, runtime } = this.#options;
    while (!signal.aborted) {
      const isAtRest = this.#unchangedMs !== undefined && clock.monotonicMs() - this.#unchangedMs < listAtRestMs;
      const asked = isAtRest ? runtime.ping().catch(() => this.refresh()) : this.refresh();
      const well = await asked.then(
        () => true,
        () => false,
      );
      await (well ? nextAlignedTick(clock, pollMs, signal) : sleep(clock, retryMs, signal));
    }
  }
}

function byPod({ sandboxes, containers }: Listed): Map<string, Entry> {
  const entries = new Map<string, Entry>();
  const of = (pod: PodIdentity) => {
    let entry = entries.get(pod.uid);
    if (entry === undefined) {
      entry = { pod, observation: { sandboxes: [], containers: [] } };
      entries.set(pod.uid, entry);
    }
    return entry.observation;
  };
  for (const sandbox of sandboxes) of(sandbox.pod).sandboxes.push(sandbox);
  for (const container of containers) of(container.pod).containers.push(container);
  return entries;
}

/** The same things in the same states, in whatever order. */
function isSame(one: PodObservation, other: PodObservation): boolean {
  return haveSameStates(one.sandboxes, other.sandboxes) && haveSameStates(one.containers, other.containers);
}

function haveSameStates<T extends ObservedSandbox | ObservedContainer>(
  some: readonly T[],
  others: readonly T[],
): boolean {
  return (
    some.length === others.length &&
    some.every(({ id, state }) => others.some((other) => other.id === id && other.state === state))
  );
}
