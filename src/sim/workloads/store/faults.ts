/**
 * Injects faults into a simulated store cluster's hosts, disks and links, and then clears them. A witness is a member
 * that votes but stores no data.
 */
import { sleep } from "../../../env/clock.ts";
import { secondCopyOffset, witnessFilePath } from "../../../store/witness/record_file.ts";
import type { SimulatedDisk } from "../../devices/disk.ts";
import type { SeededRandom } from "../../random.ts";
import type { Simulation } from "../../simulation.ts";
import { type StoreCluster, StoreMachine, type WitnessMachine } from "../../store_cluster.ts";
import { throwViolation } from "../../violation.ts";

type Machine = StoreMachine | WitnessMachine;

interface Fault {
  readonly name: string;
  /** Starts the fault. Returns a function that clears it, or undefined if it is instantaneous or not possible now. */
  inject(random: SeededRandom): (() => void) | undefined;
  /** The range of its duration, in milliseconds. */
  readonly durationMs: readonly [from: number, to: number];
}

/**
 * Checks that decide whether a fault may be injected now. They prevent situations from which even a correct store could
 * not recover.
 */
export interface FaultPreconditions {
  /**
   * Whether a member's data may be damaged, by bit rot or by restoring an old disk image. This is safe only if the
   * other members can restore that data.
   */
  readonly mayCorruptData: () => boolean;
  /**
   * True if a member may change its address, which requires that all members know each other's addresses. Otherwise two
   * members could both get new addresses and never find each other.
   */
  readonly mayChangeAddress: () => boolean;
}

/**
 * An upper bound on the number of writes in flight. The number is bounded because each client sends only one write at a
 * time.
 */
const maxInFlight = 10;

interface DiskImage {
  readonly machine: StoreMachine;
  readonly image: SimulatedDisk;
  readonly appliedIndex: number;
}

export class StoreFaults {
  readonly #sim: Simulation;
  readonly #cluster: StoreCluster;
  readonly counts = new Map<string, number>();
  /** Hosts whose process must not be restarted. */
  readonly keptDown = new Set<Machine>();
  /** When bit rot was last injected. */
  lastBitRotAtMs = Number.NEGATIVE_INFINITY;
  readonly #preconditions: FaultPreconditions;
  #addressChangeCount = 0;

  constructor(sim: Simulation, cluster: StoreCluster, preconditions: FaultPreconditions) {
    this.#sim = sim;
    this.#cluster = cluster;
    this.#preconditions = preconditions;
  }

  /** Injects faults until the virtual time `untilMs`, and resolves once all of them are cleared. */
  async run(untilMs: number): Promise<void> {
    const sequences = [this.#hostFaults(), this.#hostFaults(), this.#networkFaults()];
    if (this.#cluster.storeOptions.reads === "lease") sequences.push(this.#unreachableLeaderFaults());
    if (this.#cluster.witness) sequences.push([this.#alternatingOutageFault()]);
    const runningSequences = sequences.map((faults) => this.#runFaultSequence(untilMs, faults));
    const random = this.#sim.random.fork();
    const pendingImage = this.#captureImage(untilMs, random);
    await Promise.all(runningSequences);
    this.#cluster.network.heal();
    this.#cluster.network.frameFaults = { drop: 0, duplicate: 0, reorder: 0 };
    await this.#restoreImage(await pendingImage, random);
  }

  /** Captures an image of a random member's disk at a random time, like a VM snapshot. */
  async #captureImage(untilMs: number, random: SeededRandom): Promise<DiskImage | undefined> {
    const { clock } = this.#sim;
    await sleep(clock, random.fraction() * Math.max(0, untilMs - clock.monotonicMs()));
    const machine = random.pick([undefined, ...this.#cluster.machines]);
    if (machine === undefined || !machine.isUp || machine.disk.isDown) return undefined;
    const image = machine.disk.imageAfterPowerCut(() => random.chance(0.5), random);
    return { machine, image, appliedIndex: machine.store.status().appliedIndex };
  }

  /**
   * Restores a member's disk from the image, so that the member loses entries that it has acknowledged. Checks that the
   * member then rejoins with a new member ID.
   *
   * The method first waits until the cluster is healthy, because a three-member cluster tolerates only one failure. To
   * make the test harder, it sometimes lets a second member fall behind by stopping it briefly. After the restore, only
   * one disk then has the newest entries.
   */
  async #restoreImage(captured: DiskImage | undefined, random: SeededRandom): Promise<void> {
    if (captured === undefined) return;
    const { machine, image, appliedIndex } = captured;
    if (!(await this.#waitFor(this.#preconditions.mayCorruptData))) return;
    // Wait until the member has acknowledged an entry to the current leader.
    const { memberId, appliedIndex: appliedIndexBefore, term } = machine.store.status();
    if (!(await this.#waitFor(() => machine.isUp && machine.store.status().appliedIndex > appliedIndexBefore))) return;
    if (!this.#preconditions.mayCorruptData()) return;
    const name = "a disk goes back in time";
    this.#sim.trace.note(`fault: ${name}: ${machine.name} to entry ${appliedIndex}`);
    this.counts.set(name, 1);
    const lagging = this.#cluster.witness ? undefined : random.pick([undefined, ...this.#cluster.machines]);
    if (lagging !== undefined && lagging !== machine) await this.#stopForAWhile(lagging, random);
    // Allow a margin of `maxInFlight` entries, because the image may include writes that were not applied yet.
    const imageLacksEntries = machine.isUp && machine.store.status().appliedIndex > appliedIndex + maxInFlight;
    machine.kill();
    machine.disk.restoreFrom(image);
    this.keptDown.clear();
    const hasNewMemberId = () => machine.isUp && machine.store.status().memberId !== memberId;
    if ((await this.#waitFor(hasNewMemberId)) || !imageLacksEntries) return;
    const leader = this.#cluster.machines.find(({ isUp, store }) => isUp && store.status().isLeader);
    if (leader?.store.status().term === term)
      throwViolation(`${machine.name} has forgotten what it acknowledged, and is still member ${memberId}`);
  }

  async #stopForAWhile(machine: StoreMachine, random: SeededRandom): Promise<void> {
    this.keptDown.add(machine);
    machine.kill();
    await sleep(this.#sim.clock, random.between(500, 4000));
  }

  /** Waits for the condition for up to 15 s, which is long enough for a healthy cluster. */
  async #waitFor(condition: () => boolean): Promise<boolean> {
    const { clock } = this.#sim;
    for (const endMs = clock.monotonicMs() + 15_000; clock.monotonicMs() < endMs; await sleep(clock, 100))
      if (condition()) return true;
    return false;
  }

  async #runFaultSequence(untilMs: number, faults: readonly [Fault, ...Fault[]]): Promise<void> {
    const { clock, trace } = this.#sim;
    const random = this.#sim.random.fork();
    const remainingMs = () => Math.max(0, untilMs - clock.monotonicMs());
    while (true) {
      await sleep(clock, Math.min(random.between(100, 5000), remainingMs()));
      if (remainingMs() === 0) return;
      const fault = random.pick(faults);
      trace.note(`fault: ${fault.name}`);
      const clearFault = fault.inject(random);
      this.counts.set(fault.name, (this.counts.get(fault.name) ?? 0) + 1);
      if (clearFault === undefined) continue;
      await sleep(clock, Math.min(random.between(...fault.durationMs), remainingMs()));
      clearFault();
      trace.note(`fault is over: ${fault.name}`);
    }
  }

  #downtimeFault(name: string, apply: (machine: Machine) => void, durationMs: Fault["durationMs"]): Fault {
    return {
      name,
      durationMs,
      inject: (random) => {
        const machine = this.#randomMember(random);
        if (this.keptDown.has(machine)) return undefined;
        this.keptDown.add(machine);
        apply(machine);
        return () => this.keptDown.delete(machine);
      },
    };
  }

  #randomMember(random: SeededRandom): Machine {
    const [first, ...rest] = this.#cluster.allMachines;
    if (first === undefined) throw new Error("There are no machines");
    return random.pick([first, ...rest]);
  }

  #diskFault(
    name: string,
    durationMs: Fault["durationMs"],
    inject: (machine: Machine, random: SeededRandom) => () => void,
  ): Fault {
    return { name, durationMs, inject: (random) => inject(this.#randomMember(random), random) };
  }

  #hostFaults(): readonly [Fault, ...Fault[]] {
    return [
      this.#downtimeFault("kill", (machine) => machine.kill(), [0, 4000]),
      this.#downtimeFault("power cut", (machine) => machine.cutPower(), [0, 8000]),
      {
        name: "power cut everywhere",
        durationMs: [0, 2000],
        inject: () => {
          for (const machine of this.#cluster.allMachines) machine.cutPower();
          return () => undefined;
        },
      },
      this.#diskFault("power cut in the middle of a write", [1000, 5000], ({ disk }, random) => {
        disk.cutPowerAtOperation = disk.operationCount + random.between(1, 30);
        return () => {
          disk.cutPowerAtOperation = undefined;
        };
      }),
      this.#diskFault("sync fails", [500, 3000], ({ disk }) => {
        disk.failSyncs(1);
        return () => disk.failSyncs(0);
      }),
      this.#diskFault("disk full", [500, 8000], ({ disk }, random) => {
        disk.capacityBytes = disk.usedBytes() + random.between(0, 50_000);
        return () => {
          disk.capacityBytes = Number.POSITIVE_INFINITY;
        };
      }),
      this.#diskFault("slow disk", [500, 8000], ({ disk }, random) => {
        const originalSyncMs = disk.syncMs;
        disk.syncMs = [10, random.between(20, 2000)];
        return () => {
          disk.syncMs = originalSyncMs;
        };
      }),
      {
        name: "bit rot",
        durationMs: [0, 1000],
        inject: (random) => {
          const machine = this.#randomMember(random);
          if (!this.#preconditions.mayCorruptData() || this.keptDown.has(machine)) return undefined;
          this.keptDown.add(machine);
          machine.kill();
          this.lastBitRotAtMs = this.#sim.clock.monotonicMs();
          void this.#injectBitRot(machine, random);
          return () => this.keptDown.delete(machine);
        },
      },
      {
        name: "pause",
        durationMs: [100, 6000],
        inject: (random) => {
          const machine = this.#randomMember(random);
          if (!machine.isUp) return undefined;
          machine.pause();
          return () => machine.resume();
        },
      },
      {
        name: "suspend",
        durationMs: [100, 6000],
        inject: (random) => {
          const machine = this.#randomMember(random);
          if (!machine.isUp) return undefined;
          machine.suspend();
          return () => machine.resume();
        },
      },
      {
        name: "wrong clock",
        durationMs: [1000, 20_000],
        inject: (random) => {
          const { clock } = this.#randomMember(random);
          // Drift by at most 10%. Read leases tolerate that, because their safety margin is a third of the election
          // timeout.
          clock.rate = 0.9 + 0.2 * random.fraction();
          return undefined;
        },
      },
      {
        name: "clock jumps",
        durationMs: [0, 0],
        inject: (random) => {
          this.#randomMember(random).clock.jump(
            random.pick([1000, 60_000, 40 * 365 * 86_400_000]) * random.pick([-1, 1]),
          );
          return undefined;
        },
      },
      {
        name: "another address",
        durationMs: [0, 4000],
        inject: (random) => {
          const machine = this.#randomMember(random);
          if (this.keptDown.has(machine) || !this.#preconditions.mayChangeAddress()) return undefined;
          this.keptDown.add(machine);
          machine.kill();
          machine.host.addresses = [`198.51.100.${++this.#addressChangeCount}`];
          return () => this.keptDown.delete(machine);
        },
      },
      {
        name: "leadership transfer",
        durationMs: [0, 0],
        inject: (random) => {
          const requester = this.#randomMember(random);
          const newLeader = this.#randomMember(random);
          if (!(requester instanceof StoreMachine && newLeader instanceof StoreMachine)) return undefined;
          if (requester.isUp && newLeader.isUp)
            requester.store.moveLeader(newLeader.store.status().memberId).catch(() => undefined);
          return undefined;
        },
      },
    ];
  }

  /**
   * Returns the faults that read leases must tolerate: the leader stalls, or it loses its connections and keeps
   * running.
   */
  #unreachableLeaderFaults(): readonly [Fault, ...Fault[]] {
    const { network, machines, allMachines } = this.#cluster;
    const leader = () => machines.find((machine) => machine.isUp && machine.store.status().isLeader);
    const onLeader = (apply: (machine: StoreMachine) => void) => () => {
      const machine = leader();
      if (machine === undefined) return undefined;
      apply(machine);
      return () => machine.resume();
    };
    return [
      { name: "the leader stalls", durationMs: [1500, 6000], inject: onLeader((machine) => machine.pause()) },
      {
        name: "the leader's machine sleeps",
        durationMs: [1500, 6000],
        inject: onLeader((machine) => machine.suspend()),
      },
      {
        name: "the leader is cut off, after its connections are reset",
        durationMs: [1000, 4000],
        inject: () => {
          const isolatedName = leader()?.name;
          if (isolatedName === undefined) return undefined;
          network.resetConnections(isolatedName);
          // Partition only after the resets have reached the other members.
          const partitionTimer = this.#sim.clock.schedule(10, () =>
            network.partition(
              [isolatedName],
              allMachines.flatMap(({ name }) => (name === isolatedName ? [] : [name])),
            ),
          );
          return () => {
            partitionTimer.cancel();
            network.heal();
          };
        },
      },
    ];
  }

  /**
   * Returns a fault that tests whether the witness prevents data loss:
   * 1. Member A goes down. Member B keeps committing entries with the witness's vote.
   * 2. The witness loses power, and B goes down.
   * 3. A returns without B's new entries, so A must not be elected.
   */
  #alternatingOutageFault(): Fault {
    const { keptDown } = this;
    const { witness } = this.#cluster;
    return {
      name: "one after the other",
      durationMs: [3000, 9000],
      inject: (random) => {
        const { machines } = this.#cluster;
        const index = random.below(machines.length);
        const firstMachine = machines[index];
        const secondMachine = machines[(index + 1) % machines.length];
        if (firstMachine === undefined || secondMachine === undefined || keptDown.has(firstMachine)) return undefined;
        keptDown.add(firstMachine);
        firstMachine.kill();
        let stoppedMachine = firstMachine;
        const switchTimer = this.#sim.clock.schedule(random.between(2000, 5000), () => {
          if (keptDown.has(secondMachine) || (witness !== undefined && keptDown.has(witness))) return;
          witness?.cutPower();
          keptDown.delete(firstMachine);
          keptDown.add(secondMachine);
          secondMachine.kill();
          stoppedMachine = secondMachine;
        });
        return () => {
          switchTimer.cancel();
          keptDown.delete(stoppedMachine);
        };
      },
    };
  }

  /** Flips a few bits on the disk of a member that is down. */
  async #injectBitRot(machine: Machine, random: SeededRandom): Promise<void> {
    const { disk } = machine;
    if (!(machine instanceof StoreMachine)) {
      if (!(await disk.exists(witnessFilePath("/witness")))) return;
      // The witness stores two copies of its record. Corrupt one or both. A single corrupt copy is repaired
      // automatically, but with two the record is lost.
      const copies = random.chance(0.5) ? [0, secondCopyOffset] : [random.pick([0, secondCopyOffset])];
      for (const offset of copies)
        disk.flipBit(witnessFilePath("/witness"), offset + random.below(60), random.below(8));
      return;
    }
    const directory = random.chance(0.7) ? "/store/wal" : "/store";
    const files = (await disk.list(directory).catch(() => [])).filter((name) => /\.wal$|^snapshot$/.test(name));
    const name = files[random.below(Math.max(1, files.length))];
    if (name === undefined) return;
    const { length } = await disk.readFile(`${directory}/${name}`);
    for (let bits = 0; bits < 3; bits++)
      disk.flipBit(`${directory}/${name}`, random.below(Math.min(length, 8192)), random.below(8));
  }

  #networkFaults(): readonly [Fault, ...Fault[]] {
    const { network, allMachines } = this.#cluster;
    const names = () => allMachines.map(({ name }) => name);
    return [
      {
        name: "partition",
        durationMs: [500, 10_000],
        inject: (random) => {
          const isolatedName = this.#randomMember(random).name;
          network.partition(
            [isolatedName],
            names().filter((name) => name !== isolatedName),
          );
          return () => network.heal();
        },
      },
      {
        name: "partition, one way",
        durationMs: [500, 10_000],
        inject: (random) => {
          network.blockOneWay(this.#randomMember(random).name, this.#randomMember(random).name);
          return () => network.heal();
        },
      },
      {
        name: "slow link",
        durationMs: [500, 10_000],
        inject: (random) => {
          network.setLatency(this.#randomMember(random).name, this.#randomMember(random).name, [
            1,
            random.between(10, 800),
          ]);
          return () => network.heal();
        },
      },
      {
        name: "hostile link",
        durationMs: [500, 10_000],
        inject: (random) => {
          network.frameFaults = {
            drop: 0.1 * random.fraction(),
            duplicate: 0.1 * random.fraction(),
            reorder: 0.1 * random.fraction(),
          };
          return () => {
            network.frameFaults = { drop: 0, duplicate: 0, reorder: 0 };
          };
        },
      },
    ];
  }
}
