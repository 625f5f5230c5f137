/** Lets the pods that a reboot has stopped start a few at a time. See DESIGN.md. */

import type { Clock, Timer } from "../../env/clock.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { scheduledForLabel } from "../../wherry_api/deploy/compose_label.ts";
import { describeLive, isDatabaseService } from "../../wherry_api/deploy/service_description.ts";
import { maxWaitToStartMs } from "../../wherry_api/node/memory_short.ts";

export interface RestartQueueOptions {
  readonly clock: Clock;
  readonly cpus: number;
  isMemoryShort(): boolean;
  isRuntimeDown(): boolean;
  /** The CPU time of the pod's running containers. */
  cpuMicros(podUid: string): number;
}

export interface Starter {
  /** "over" means that it has ended, is terminating, or pauses after a crash. */
  progress(): "starting" | "ready" | "over";
  isAwaitedByDeploy(): boolean;
  /** Called when its turn has begun or ended. */
  wake(): void;
}

export interface Turn {
  readonly state: "waiting" | "starting" | "over";
}

interface Entry {
  state: Turn["state"];
  /** When the state began. */
  sinceMs: number;
  cpuMicros?: number;
  /** It needs no slot, because its owner is waiting for it. */
  isUrgent?: true;
  readonly uid: string;
  readonly namespace: string;
  readonly priority: number;
  readonly isDatabase: boolean;
  readonly starter: Starter;
}

const stepMs = 500;
const maxTurnMs = 30_000;
/** A pod without a probe is ready at once, so it counts as starting until it uses less than this share of a core. */
const calmCores = 0.1;

export class RestartQueue {
  readonly #options: RestartQueueOptions;
  #entries: Entry[] = [];
  #timer: Timer | undefined;

  constructor(options: RestartQueueOptions) {
    this.#options = options;
  }

  get isActive(): boolean {
    return this.#entries.length > 0;
  }

  /** Called when a pod needs a sandbox. It may create one unless its turn is "waiting". */
  request(pod: Observed<Pod>, hasRun: boolean, starter: Starter): Turn {
    const { metadata, spec } = pod;
    const { clock, isMemoryShort, isRuntimeDown } = this.#options;
    const { uid, namespace = "", labels } = metadata;
    const neighbours = this.#entries.filter((entry) => entry.namespace === namespace);
    // A scheduled command would fail without its app's services, and nobody waits for it.
    const takesTurn = hasRun || (labels?.[scheduledForLabel] !== undefined && neighbours.length > 0);
    if (!takesTurn) for (const entry of neighbours) entry.isUrgent = true;
    if (!takesTurn || !isMemoryShort() || isRuntimeDown()) return { state: "over" };
    const entry: Entry = {
      uid,
      namespace,
      starter,
      priority: spec.priority ?? 0,
      isDatabase: hasRun && runsDatabase(pod),
      state: "waiting",
      sinceMs: clock.monotonicMs(),
    };
    this.#entries.push(entry);
    // The first step is delayed too, so that all pods have asked before the first are chosen.
    this.#timer ??= clock.schedule(stepMs, () => this.#step());
    return entry;
  }

  #step(): void {
    const { clock, cpus } = this.#options;
    for (const entry of this.#entries) if (this.#isOver(entry)) this.#advance(entry, "over");
    const entries = this.#entries.filter(({ state }) => state !== "over").sort(inStartOrder);
    let freeSlots = cpus + 2 - entries.filter(({ state }) => state === "starting").length;
    const awaited = new Set(
      entries.flatMap(({ starter, namespace }) => (starter.isAwaitedByDeploy() ? namespace : [])),
    );
    for (const entry of entries) {
      if (awaited.has(entry.namespace)) entry.isUrgent = true;
      if (entry.state !== "waiting") continue;
      const isOwnDatabase = (other: Entry) =>
        other.isDatabase && other.namespace === entry.namespace && other.priority >= entry.priority;
      const mayStart = (freeSlots > 0 || entry.isUrgent) && (entry.isDatabase || !entries.some(isOwnDatabase));
      if (!mayStart && clock.monotonicMs() - entry.sinceMs < maxWaitToStartMs) continue;
      freeSlots--;
      this.#advance(entry, "starting");
    }
    this.#entries = entries;
    this.#timer = this.isActive ? clock.schedule(stepMs, () => this.#step()) : undefined;
  }

  #isOver(entry: Entry): boolean {
    const { clock, isRuntimeDown, cpuMicros } = this.#options;
    const progress = entry.starter.progress();
    // A pod must not claim to wait for its turn while nothing can start.
    if (progress === "over" || isRuntimeDown()) return true;
    if (entry.state === "waiting") return false;
    if (clock.monotonicMs() - entry.sinceMs >= maxTurnMs) return true;
    if (progress === "starting") return false;
    const before = entry.cpuMicros ?? Number.NEGATIVE_INFINITY;
    entry.cpuMicros = cpuMicros(entry.uid);
    return entry.cpuMicros - before < calmCores * stepMs * 1000;
  }

  #advance(entry: Entry, state: Turn["state"]): void {
    entry.state = state;
    entry.sinceMs = this.#options.clock.monotonicMs();
    entry.starter.wake();
  }
}

/** The services of a namespace stay together, because they need each other. */
const inStartOrder = (a: Entry, b: Entry) =>
  b.priority - a.priority || Number(b.isDatabase) - Number(a.isDatabase) || a.namespace.localeCompare(b.namespace);

function runsDatabase(pod: Observed<Pod>): boolean {
  return pod.spec.containers.some((container) =>
    isDatabaseService({ image: container.image, description: describeLive(pod, container) }),
  );
}
