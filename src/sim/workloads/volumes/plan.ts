/**
 * Generates a randomized volume test from a seed: a workload and a sequence of operations. The plan is plain data, so a
 * failing plan can be printed and reduced to fewer operations.
 */
import { SeededRandom } from "../../random.ts";
import type { DestinationState, DumpState, Outage } from "./cluster.ts";

export type VolumeName = "data" | "wal";
/**
 * Identifies a node by its role when the operation runs: the holder has the primary copy of the application's volumes,
 * the standby has their replica, and the third node has neither.
 */
export type Role = "holder" | "standby" | "third";

export interface Setup {
  readonly servers: 1 | 3;
  readonly kind: "StatefulSet" | "Deployment";
  readonly volumes: readonly VolumeName[];
  /** "failover" is replicated storage with automatic failover. */
  readonly storage: "local-path" | "replicated" | "failover";
  /** How many seconds of writes an automatic failover may lose. */
  readonly maxLossSeconds: number;
  /** Whether backups include a database dump. */
  readonly hasDump: boolean;
  /** Whether a directory is excluded from backups. */
  readonly hasExcludes: boolean;
  /** If true, the application writes every second, and not only in `write` operations. */
  readonly isBusy: boolean;
  readonly restic: "0.14.0" | "0.18.0";
}

/** Interrupts a command `afterMs` after it starts. "kill" kills the command, and "power" cuts the holder's power. */
export interface Interruption {
  readonly by: "kill" | "power";
  readonly afterMs: number;
}

export interface RetentionFlags {
  readonly keep?: number;
  readonly daily?: number;
  readonly weekly?: number;
  readonly monthly?: number;
}

type Interruptible = { readonly interrupt?: Interruption };

/**
 * One step of a test. It is skipped if it is impossible in the current state. `pick` is the index of the backup,
 * deletion or snapshot to use, where 0 is the newest. With `pick: "directory"`, the restore command gets the backup
 * directory and chooses a file itself.
 */
export type Operation =
  | { readonly type: "write" }
  | { readonly type: "wait"; readonly seconds: number }
  | ({ readonly type: "backup"; readonly withVolumes: boolean } & Interruptible)
  | ({ readonly type: "schedule"; readonly hour: number } & RetentionFlags)
  | { readonly type: "schedule-off" }
  // Advances the clock by `days` and waits for the scheduled backup. `times` is the number of repetitions.
  | { readonly type: "days"; readonly days: number; readonly times: number }
  | { readonly type: "delete"; readonly scope: "claims" | "namespace" }
  | { readonly type: "recreate" }
  | ({ readonly type: "undelete"; readonly pick: number } & Interruptible)
  | ({ readonly type: "restore"; readonly pick: number | "directory"; readonly only?: VolumeName } & Interruptible)
  | { readonly type: "snapshot"; readonly volume: VolumeName }
  | ({ readonly type: "rollback"; readonly pick: number } & Interruptible)
  | ({ readonly type: "move"; readonly volume: VolumeName; readonly to: Role } & Interruptible)
  | ({ readonly type: "drain" } & Interruptible)
  // Makes the standby the holder.
  | { readonly type: "promote" }
  | { readonly type: "dump"; readonly state: DumpState }
  | { readonly type: "destination"; readonly state: DestinationState }
  | { readonly type: "unreadable"; readonly volume: VolumeName }
  // Lets a second cluster write a backup to the same destination.
  | { readonly type: "other-cluster" }
  | { readonly type: "down"; readonly node: Role; readonly outage: Outage }
  | { readonly type: "up" }
  | { readonly type: "copy-disk"; readonly node: Role }
  // Reverts a node's disk to the contents that "copy-disk" saved.
  | { readonly type: "older-disk" }
  | { readonly type: "full-pool"; readonly node: Role }
  | { readonly type: "taint"; readonly node: Role }
  // Clears all faults except taints, and tries to get the application running again by following Wherry's advice.
  | { readonly type: "recover" };

export interface Plan {
  readonly setup: Setup;
  readonly operations: readonly Operation[];
}

export interface PlanLimits {
  /** If true, the plan is for real hosts, and omits the faults that only the simulator has. */
  readonly isReal?: boolean;
  readonly setup?: Partial<Setup>;
  /** The minimum number of operations. Random by default. */
  readonly length?: number;
}

/** Generates a few operations that belong together, such as a fault followed by a backup. */
type OperationGenerator = () => Operation[];

const simulatedOnly: readonly Operation["type"][] = [
  "days",
  "unreadable",
  "other-cluster",
  "copy-disk",
  "older-disk",
  "full-pool",
];

/**
 * Generates the plan for a seed. Each seed uses only a random subset of the operation generators ("swarm testing").
 * With fewer kinds of operation in a plan, sequences that would otherwise be rare become likely.
 */
export function generatePlan(seed: number, limits: PlanLimits = {}): Plan {
  const random = new SeededRandom(seed ^ 0x766f6c);
  const setup = { ...generateSetup(random), ...limits.setup };
  const catalog = new OperationGenerators(random, setup);
  const includesBackups = random.chance(setup.servers === 1 ? 0.9 : 0.2);
  const all = [
    ...catalog.commonGenerators(),
    ...(includesBackups ? catalog.backupGenerators() : []),
    ...(setup.storage === "local-path" ? [] : catalog.storagePoolGenerators()),
    ...(setup.servers === 1 ? [] : [...catalog.multiNodeGenerators(), ...catalog.multiNodeGenerators()]),
  ];
  const subset = all.filter(() => random.chance(0.4));
  const generators = subset.length < 3 || limits.length !== undefined ? all : subset;
  const operations: Operation[] = [];
  if (includesBackups)
    operations.push(random.chance(0.6) ? catalog.schedule(1) : { type: "backup", withVolumes: true });
  const length = limits.length ?? (setup.servers === 1 ? random.between(5, 12) : random.between(3, 8));
  while (operations.length < length) {
    const generated = generators[random.below(generators.length)]?.() ?? [];
    const isPossible = (each: Operation) =>
      !simulatedOnly.includes(each.type) && !(each.type === "destination" && each.state === "full");
    operations.push(...(limits.isReal ? generated.filter(isPossible) : generated));
  }
  return { setup, operations };
}

function generateSetup(random: SeededRandom): Setup {
  const servers = random.chance(0.25) ? 3 : 1;
  const kind = random.chance(0.7) ? "StatefulSet" : "Deployment";
  return {
    servers,
    kind,
    volumes: random.chance(0.5) ? ["data"] : ["data", "wal"],
    storage: random.pick(
      servers === 1
        ? ["local-path", "local-path", "replicated"]
        : ["local-path", "replicated", "replicated", "replicated", "failover", "failover", "failover"],
    ),
    maxLossSeconds: random.pick([20, 60, 3600]),
    // Restoring a dump requires the pod's name, and only a StatefulSet has stable pod names.
    hasDump: kind === "StatefulSet" && random.chance(0.5),
    hasExcludes: random.chance(0.2),
    isBusy: random.chance(servers === 1 ? 0.4 : 0.7),
    restic: random.pick(["0.14.0", "0.18.0"]),
  };
}

class OperationGenerators {
  readonly #random: SeededRandom;
  readonly #setup: Setup;
  readonly #interruptProbability: number;

  constructor(random: SeededRandom, setup: Setup) {
    this.#random = random;
    this.#setup = setup;
    this.#interruptProbability = random.pick([0, 0, 0.3, 0.7]);
  }

  commonGenerators(): OperationGenerator[] {
    const random = this.#random;
    return [
      () => [{ type: "write" }],
      () => [{ type: "recover" }],
      () => [this.#delete(), this.#undelete()],
      () => [this.#delete(), { type: "recreate" }, ...this.#includeAtRandom(this.#undelete())],
      () => [this.#undelete()],
      () => [{ type: "down", node: "holder", outage: random.pick(["power", "stop", "kill"]) }, { type: "up" }],
    ];
  }

  backupGenerators(): OperationGenerator[] {
    const random = this.#random;
    const backup = (): Operation => ({
      type: "backup",
      withVolumes: random.chance(0.9),
      ...this.#maybeInterruption(3000),
    });
    const backupDuringFault = (fault: Operation): Operation[] => [
      fault,
      random.chance(0.7) ? this.#advanceDays() : backup(),
      ...this.#includeAtRandom({ type: "recover" }),
    ];
    const dumpFault: OperationGenerator = () =>
      backupDuringFault({ type: "dump", state: random.pick(["fails", "empty"]) });
    return [
      () => [{ type: "write" }, backup()],
      () => [this.#advanceDays()],
      () => [this.#advanceDays()],
      () => [this.schedule(random.pick([0, 0.5]))],
      () => [...this.#includeAtRandom({ type: "schedule-off" }), this.schedule(1)],
      () => [{ type: "write" }, this.#restore()],
      () => [{ type: "write" }, this.#restore()],
      () => [this.#delete(), this.#restore()],
      () => [this.#delete(), ...this.#includeAtRandom({ type: "recreate" }), this.#advanceDays()],
      () => backupDuringFault({ type: "destination", state: random.pick(["unmounted", "missing", "full"]) }),
      () => backupDuringFault({ type: "unreadable", volume: this.#volume() }),
      () => [{ type: "other-cluster" }, { type: "restore", pick: "directory" }],
      ...(this.#setup.hasDump ? [dumpFault, dumpFault] : []),
    ];
  }

  storagePoolGenerators(): OperationGenerator[] {
    const snapshot = (): Operation => ({ type: "snapshot", volume: this.#volume() });
    const rollback = (): Operation => ({
      type: "rollback",
      pick: this.#recentIndex(),
      ...this.#maybeInterruption(1000),
    });
    return [
      () => [snapshot()],
      () => [snapshot(), { type: "write" }, rollback()],
      () => [rollback()],
      () => [{ type: "full-pool", node: this.#role() }, { type: "write" }],
    ];
  }

  multiNodeGenerators(): OperationGenerator[] {
    const random = this.#random;
    const down = (node: Role, outage: Outage): Operation => ({ type: "down", node, outage });
    const wait = (): Operation => ({ type: "wait", seconds: random.pick([3, 15, 45]) });
    const drain = (): Operation => ({ type: "drain", ...this.#maybeInterruption(2000) });
    const nonHolderRole = (): Role => random.pick(["standby", "standby", "third"]);
    const write: Operation = { type: "write" };
    const move: OperationGenerator = () => [
      { type: "move", volume: this.#volume(), to: nonHolderRole(), ...this.#maybeInterruption(2000) },
    ];
    if (this.#setup.storage === "local-path")
      return [move, () => [drain()], () => [{ type: "taint", node: nonHolderRole() }]];
    return [
      move,
      () => [drain()],
      () => [{ type: "taint", node: nonHolderRole() }, ...random.pick([move, () => [drain()]])()],
      () => [write, wait()],
      () => [down(nonHolderRole(), "power"), write, wait(), ...this.#includeAtRandom({ type: "up" })],
      () => [write, down("holder", "power"), { type: "promote" }, ...this.#includeAtRandom({ type: "up" })],
      () => [down("holder", random.pick(["power", "kill"])), { type: "wait", seconds: 45 }, { type: "up" }],
      () => [
        ...[down("holder", "stop"), write, wait(), write, { type: "up" } as const],
        ...[{ type: "wait", seconds: random.between(1, 8) } as const, down("holder", "power")],
        { type: "wait", seconds: 45 },
      ],
      () => [
        { type: "copy-disk", node: random.pick(["holder", "holder", "standby"]) },
        ...[write, ...random.pick([() => [wait()], () => [wait()], move])()],
        ...[{ type: "older-disk" } as const, { type: "wait", seconds: 15 } as const],
      ],
    ];
  }

  /**
   * Returns an operation that sets the backup schedule. `--keep` is included with probability `keepProbability`. One of
   * `--keep-daily`, `--keep-weekly` and `--keep-monthly` is included with half that probability.
   */
  schedule(keepProbability: number): Operation {
    const random = this.#random;
    const flag = (name: keyof RetentionFlags, probability: number) =>
      random.chance(probability) ? { [name]: random.between(1, 3) } : {};
    return {
      type: "schedule",
      hour: random.between(3, 5),
      ...flag("keep", keepProbability),
      ...flag(random.pick(["daily", "weekly", "monthly"]), keepProbability / 2),
    };
  }

  #advanceDays(): Operation {
    return { type: "days", days: this.#random.pick([1, 1, 1, 4, 20]), times: this.#random.between(1, 3) };
  }

  #delete(): Operation {
    return { type: "delete", scope: this.#random.pick(["claims", "claims", "namespace"]) };
  }

  #undelete(): Operation {
    return { type: "undelete", pick: this.#recentIndex(), ...this.#maybeInterruption(1000) };
  }

  #restore(): Operation {
    const random = this.#random;
    const only = random.chance(0.3) ? { only: this.#volume() } : {};
    return {
      type: "restore",
      pick: random.chance(0.3) ? "directory" : this.#recentIndex(),
      ...only,
      ...this.#maybeInterruption(5000),
    };
  }

  #volume(): VolumeName {
    return this.#setup.volumes[this.#random.below(this.#setup.volumes.length)] ?? "data";
  }

  #role(): Role {
    return this.#setup.servers === 1 ? "holder" : this.#random.pick(["holder", "standby"]);
  }

  #recentIndex(): number {
    return this.#random.pick([0, 0, 1, 2]);
  }

  #includeAtRandom(operation: Operation): Operation[] {
    return this.#random.chance(0.6) ? [operation] : [];
  }

  /**
   * Picks whether and when to interrupt. Early times are more likely, because most commands finish well before the
   * maximum delay.
   */
  #maybeInterruption(maxDelayMs: number): Interruptible {
    const random = this.#random;
    if (!random.chance(this.#interruptProbability)) return {};
    const afterMs = Math.round(maxDelayMs * random.fraction() ** 2);
    return { interrupt: { by: random.pick(["kill", "kill", "power"]), afterMs } };
  }
}
