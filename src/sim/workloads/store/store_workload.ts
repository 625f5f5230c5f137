/**
 * Runs clients and watchers against a multi-member store while injecting faults. Afterwards, all members must have the
 * same state, and everything that the clients and watchers saw must be consistent with a single order of writes.
 */
import { sleep } from "../../../env/clock.ts";
import { StoreError } from "../../../store/store.ts";
import type { SeededRandom } from "../../random.ts";
import type { Simulation } from "../../simulation.ts";
import { StoreCluster, StoreMachine, type WitnessMachine } from "../../store_cluster.ts";
import { throwViolation, Violation } from "../../violation.ts";
import {
  allKeysRange,
  changesOf,
  chooseAction,
  type ExecuteOptions,
  executeAction,
  leasedKeys,
  updateSeenRevisions,
} from "./client.ts";
import { StoreFaults } from "./faults.ts";
import {
  checkRejectedRead,
  chooseHistoricalRead,
  expectedHistoricalRead,
  formatKeyValue,
  KnownHistory,
} from "./historical_reads.ts";
import { type Action, checkHistory, type Operation, type WatchRecord } from "./history.ts";

export interface StoreWorkloadOptions {
  readonly members: number;
  /** Adds a witness: a member that votes but stores no data. */
  readonly witness?: boolean;
  /** How the leader confirms its leadership for a read: by contacting a quorum, or by relying on its lease. */
  readonly reads?: "quorum" | "lease";
  /** If true, members are removed, and rejoin with an empty disk. */
  readonly removesMembers?: boolean;
  /** If true, the history is compacted continuously, and clients read at old revisions. */
  readonly compacts?: boolean;
  /** How long the load and the faults last, in virtual time. */
  readonly seconds: number;
  /** Whether to inject faults (default: true). */
  readonly faults?: boolean;
  /** Called before a member's first start, so that a test can inject a bug. */
  readonly prepare?: (machine: StoreMachine | WitnessMachine) => void;
}

export interface StoreWorkloadResult {
  readonly operations: number;
  readonly acknowledged: number;
  readonly revision: number;
  readonly terms: number;
  /** The total number of revisions that the watchers received. */
  readonly watched: number;
  /** How long the members took to converge after the faults ended. */
  readonly convergedMs: number;
  readonly faults: Readonly<Record<string, number>>;
}

/** The TTL of the lease that a client keeps alive. It is longer than a leader election. */
const leaseTtlSeconds = 5;
/** A client gives up after this time, although its request may still be applied. */
const clientTimeoutMs = 8000;
/** How long the leader may still consider a dead member healthy. This is somewhat more than the election timeout. */
const failureDetectionMs = 2000;
/** The members must converge within this time after the faults end. */
const convergeTimeoutMs = 120_000;

/** Runs the workload. Throws a `Violation` if an invariant is broken or the cluster does not recover. */
export async function runStoreWorkload(sim: Simulation, options: StoreWorkloadOptions): Promise<StoreWorkloadResult> {
  const workload = new StoreWorkload(sim, options);
  return workload.run();
}

class StoreWorkload {
  readonly #sim: Simulation;
  readonly #options: StoreWorkloadOptions;
  readonly #cluster: StoreCluster;
  readonly #faults: StoreFaults;
  readonly #operations: Operation[] = [];
  readonly #watchRecords: WatchRecord[] = [];
  readonly #knownHistory = new KnownHistory();
  /** The highest revision to which a compaction has been requested. */
  #maxCompactRevision = 0;
  readonly #leadersByTerm = new Map<number, string>();
  readonly #violations: string[] = [];
  /** Members whose removal was requested. A removal may take effect at any time. */
  readonly #pendingRemovals = new Set<StoreMachine>();
  #nextValue = 1;
  #isOver = false;

  constructor(sim: Simulation, options: StoreWorkloadOptions) {
    this.#sim = sim;
    this.#options = options;
    const { clock, random, log, trace } = sim;
    this.#cluster = new StoreCluster({
      clock,
      random: random.fork(),
      log,
      note: (line) => trace.note(line),
      store: {
        compaction: "off",
        reads: options.reads ?? "quorum",
        requestTimeoutMs: 5000,
        snapshotBytes: 20_000,
        corruptionCheckIntervalMs: 1000,
      },
    });
    this.#faults = new StoreFaults(sim, this.#cluster, {
      mayCorruptData: () => this.#mayCorruptData(),
      mayChangeAddress: () => this.#areAllHealthy() && this.#areAddressesKnown(),
    });
  }

  async run(): Promise<StoreWorkloadResult> {
    const { clock, random, signal } = this.#sim;
    const { members, seconds, faults = true, prepare } = this.#options;
    await this.#cluster.bootstrap(members, prepare);
    if (this.#options.witness === true) await this.#cluster.addWitness(prepare);
    for (const machine of this.#cluster.allMachines) machine.disk.syncMs = [0.1, 1];
    for (const machine of this.#cluster.allMachines) {
      void this.#supervise(machine, random.fork());
      this.#observe(machine);
    }
    const clients = Array.from({ length: 4 }, (_, at) => this.#runClient(`client ${at + 1}`, random.fork()));
    clients.push(this.#keepLeaseAlive(random.fork()));
    if (this.#options.compacts)
      clients.push(this.#runCompactor(random.fork()), this.#runHistoricalReader(random.fork()));
    const untilMs = clock.monotonicMs() + seconds * 1000;
    if (this.#options.removesMembers) void this.#removeMembers(random.fork(), untilMs);
    let done = false;
    const faultPhase = (faults ? this.#faults.run(untilMs) : sleep(clock, seconds * 1000, signal)).finally(() => {
      done = true;
    });
    // Avoid an unhandled rejection. The promise is awaited below, after the clock has advanced.
    faultPhase.catch(() => undefined);
    const hasFaultPhaseEnded = () => {
      for (const text of this.#violations) throwViolation(text);
      return done;
    };
    await clock.runUntil(hasFaultPhaseEnded, seconds * 1000 + 60_000, "the end of the faults");
    await faultPhase;
    for (const { disk, clock: machineClock } of this.#cluster.allMachines) {
      disk.capacityBytes = Number.POSITIVE_INFINITY;
      disk.syncMs = [0.1, 1];
      disk.failSyncs(0);
      disk.cutPowerAtOperation = undefined;
      machineClock.rate = 1;
    }
    const convergedMs = await this.#converge().catch((error: unknown) => {
      this.#checkSoFar();
      throw error;
    });
    this.#isOver = true;
    await clock.complete(Promise.all(clients), clientTimeoutMs + 10_000, "the clients' last requests");
    const revision = await this.#checkAgreement();
    const faultCounts = Object.fromEntries([...this.#faults.counts].sort());
    return {
      operations: this.#operations.length,
      acknowledged: this.#operations.filter(({ outcome }) => outcome?.type === "done").length,
      revision,
      terms: this.#leadersByTerm.size,
      watched: this.#watchRecords.reduce((sum, { events }) => sum + events.length, 0),
      convergedMs,
      faults: faultCounts,
    };
  }

  /**
   * Whether it is safe to corrupt one member's data now. The other members must be able to restore the data. It is
   * never safe while a member's removal is pending, because the removal could take effect at any later time.
   */
  #mayCorruptData(): boolean {
    return (
      this.#cluster.allMachines.length > 2 &&
      this.#pendingRemovals.size === 0 &&
      this.#areAllHealthy() &&
      this.#isEveryEntryOnTwoDisks()
    );
  }

  /** Whether every member knows every other member's current address. */
  #areAddressesKnown(): boolean {
    const { machines, allMachines } = this.#cluster;
    return allMachines.every(({ peerAddress }) =>
      machines.every(({ store }) => store.members().some((member) => member.peerAddresses.includes(peerAddress))),
    );
  }

  #areAllHealthy(): boolean {
    const { machines, witness, allMachines } = this.#cluster;
    const isMember = (id: bigint) => machines[0]?.store.members().some((member) => member.id === id) === true;
    return (
      machines.every(
        (machine) =>
          machine.isUp &&
          machine.store.members().length === allMachines.length &&
          machine.store.members().every(({ role }) => role !== "learner"),
      ) &&
      (witness === undefined || (witness.isUp && isMember(witness.witness.memberId)))
    );
  }

  /**
   * Whether every committed entry is on two disks. With two data members and a witness, one data member can commit
   * entries while the other is down, because the witness votes without storing data. Until the other member has caught
   * up, those entries are on only one disk, and corrupting that disk would lose them.
   */
  #isEveryEntryOnTwoDisks(): boolean {
    const { machines, witness } = this.#cluster;
    if (witness === undefined) return true;
    const states = machines.map(({ store }) => store.status());
    const committed = Math.max(witness.witness.record.lastIndex, ...states.map(({ commitIndex }) => commitIndex));
    return states.every(({ appliedIndex }) => appliedIndex >= committed);
  }

  /** Supervises a member: restarts its process, and promotes it if it rejoined as a learner after losing its data. */
  async #supervise(machine: StoreMachine | WitnessMachine, random: SeededRandom): Promise<void> {
    const { clock, signal } = this.#sim;
    let isStarting = false;
    while (!signal.aborted) {
      await sleep(clock, random.between(50, 1000), signal);
      if (this.#faults.keptDown.has(machine)) continue;
      if (machine instanceof StoreMachine && (await this.#isRemoved(machine))) {
        this.#sim.trace.note(`${machine.name} was removed, and is set up again`);
        this.#pendingRemovals.delete(machine);
        machine.kill();
        machine.disk.erase();
      }
      if (!machine.isRunning) {
        // `isStarting` prevents overlapping starts. It is cleared when the start finishes, or after a timeout. The
        // timeout is needed because the start's promise never settles if the process is killed.
        if (isStarting) continue;
        isStarting = true;
        const start = this.#cluster.restart(machine).then(
          () => this.#observe(machine),
          (error: unknown) => this.#sim.trace.note(`${machine.name} cannot start: ${String(error)}`),
        );
        void Promise.race([start, sleep(clock, clientTimeoutMs)]).then(() => {
          isStarting = false;
        });
        continue;
      }
      if (!machine.isUp || !(machine instanceof StoreMachine)) continue;
      const { memberId } = machine.store.status();
      const ownMember = machine.store.members().find(({ id }) => id === memberId);
      if (ownMember?.role === "learner") machine.store.memberPromote(memberId).catch(() => undefined);
    }
  }

  /**
   * Repeatedly removes a random member, which then rejoins. Removals are skipped shortly after data corruption (bit
   * rot) was injected, because the leader may not have noticed the corrupted member yet. It would then allow the
   * removal of a second member, which a three-member cluster cannot survive.
   */
  async #removeMembers(random: SeededRandom, untilMs: number): Promise<void> {
    const { clock, trace } = this.#sim;
    while (true) {
      await sleep(clock, random.between(500, 6000));
      if (clock.monotonicMs() > untilMs) return;
      const runningMembers = this.#cluster.machines.filter(({ isUp }) => isUp);
      const requester = runningMembers[random.below(runningMembers.length)];
      const machine = runningMembers[random.below(runningMembers.length)];
      if (requester === undefined || machine === undefined || this.#pendingRemovals.size > 0) continue;
      if (clock.monotonicMs() - this.#faults.lastBitRotAtMs < failureDetectionMs) continue;
      this.#pendingRemovals.add(machine);
      const removal = requester.store.memberRemove(machine.store.status().memberId).then(
        () => "done",
        (error: unknown) => {
          if (error instanceof StoreError && error.code === "InvalidArgument") this.#pendingRemovals.delete(machine);
          return String(error);
        },
      );
      const timeout = sleep(clock, clientTimeoutMs).then(() => "no answer");
      trace.note(
        `${machine.name} is being removed through ${requester.name}: ${await Promise.race([removal, timeout])}`,
      );
    }
  }

  /** Checks whether the member has been removed, by asking another member after a linearizable read. */
  async #isRemoved(machine: StoreMachine): Promise<boolean> {
    if (!this.#pendingRemovals.has(machine)) return false;
    const otherMember = this.#cluster.machines.find((other) => other !== machine && other.isUp);
    if (otherMember === undefined) return false;
    const { store } = otherMember;
    const pending = store.range({ key: new Uint8Array([1]) }).then(
      () => store.members().every(({ publicKey }) => publicKey !== machine.identity.publicKeySha256),
      () => false,
    );
    return Promise.race([pending, sleep(this.#sim.clock, clientTimeoutMs).then(() => false)]);
  }

  /**
   * Starts a watcher at revision 2 (the first write), and checks that no term has two leaders. Call it after each start
   * of a member.
   */
  #observe(machine: StoreMachine | WitnessMachine): void {
    if (!machine.isUp || !(machine instanceof StoreMachine)) return;
    const { store } = machine;
    this.#watch(machine.name, store, 2);
    store.onLeadership((term) => {
      if (term === undefined) return;
      const earlierLeader = this.#leadersByTerm.get(term);
      const id = `${machine.name} as ${store.status().memberId}`;
      if (earlierLeader !== undefined && earlierLeader !== id)
        throwViolation(`term ${term} has two leaders: ${earlierLeader} and ${id}`);
      this.#leadersByTerm.set(term, id);
    });
  }

  /**
   * Starts a watcher at revision `from`. If a compaction ends the watch, starts another at the oldest available
   * revision.
   */
  #watch(name: string, store: StoreMachine["store"], from: number): void {
    const watchRecord: WatchRecord = { watcher: `the watcher at ${name}`, from, events: [] };
    this.#watchRecords.push(watchRecord);
    store.watch(
      { ...allKeysRange, startRevision: from },
      {
        events: (revision, events) => {
          const changes = changesOf(events);
          watchRecord.events.push({ revision, changes });
          this.#knownHistory.recordEvent(revision, changes);
        },
        ended: (reason) => {
          this.#sim.trace.note(`${watchRecord.watcher} ended: ${reason.message}`);
          if (reason.code !== "Compacted") return;
          const next = from + watchRecord.events.length;
          const { compactRevision = 0 } = reason;
          if (compactRevision <= next || compactRevision > this.#maxCompactRevision)
            this.#violations.push(
              `${watchRecord.watcher} wanted revision ${next} and was told that ${compactRevision} is the oldest; the highest requested compaction is ${this.#maxCompactRevision}`,
            );
          else this.#watch(name, store, compactRevision);
        },
      },
    );
  }

  /** Returns a random running member, if there is one. */
  #randomRunningMember(random: SeededRandom): StoreMachine | undefined {
    const runningMembers = this.#cluster.machines.filter(({ isUp }) => isUp);
    return runningMembers[random.below(Math.max(1, runningMembers.length))];
  }

  /**
   * Requests compactions through random members. Compacts only revisions that a watcher has seen, because the checks
   * need the complete history.
   */
  async #runCompactor(random: SeededRandom): Promise<void> {
    const { clock, trace } = this.#sim;
    while (!this.#isOver) {
      await sleep(clock, random.between(100, 3000));
      const machine = this.#randomRunningMember(random);
      const revision = this.#knownHistory.newestRevision - (random.chance(0.3) ? 0 : random.below(80));
      if (machine === undefined || revision < 2) continue;
      this.#maxCompactRevision = Math.max(this.#maxCompactRevision, revision);
      const compaction = machine.store.compact(revision).then(
        () => "done",
        (error: unknown) => {
          if (!(error instanceof StoreError)) throw error;
          return error.message;
        },
      );
      const timeout = sleep(clock, clientTimeoutMs).then(() => "no answer");
      trace.note(`compaction to ${revision} at ${machine.name}: ${await Promise.race([compaction, timeout])}`);
    }
  }

  /** Reads at old revisions. Each read must return the data of that revision, or report that it was compacted. */
  async #runHistoricalReader(random: SeededRandom): Promise<void> {
    const { clock, trace } = this.#sim;
    while (!this.#isOver) {
      await sleep(clock, random.between(0, 300));
      const machine = this.#randomRunningMember(random);
      if (machine === undefined) continue;
      const request = chooseHistoricalRead(random, this.#knownHistory.newestRevision);
      const response = machine.store.range(request).then(
        ({ kvs }) => kvs.map(formatKeyValue).join("; "),
        (error: unknown) => {
          checkRejectedRead(error, request, this.#maxCompactRevision);
          return undefined;
        },
      );
      const timeout = sleep(clock, clientTimeoutMs).then(() => undefined);
      try {
        const returned = await Promise.race([response, timeout]);
        if (returned === undefined) continue;
        const expected = expectedHistoricalRead(this.#knownHistory, request).join("; ");
        if (returned !== expected)
          throwViolation(
            `${machine.name} was asked for ${JSON.stringify(request.sort)} at revision ${request.revision}: ${returned}; it was ${expected}`,
          );
      } catch (error) {
        if (!(error instanceof Violation)) throw error;
        trace.note(error.message);
        this.#violations.push(error.message);
      }
    }
  }

  async #runClient(name: string, random: SeededRandom): Promise<void> {
    const { clock, trace } = this.#sim;
    /** The last mod revision that this client saw for each key. A compare-and-swap uses it as the expected revision. */
    const seenRevisions = new Map<string, number>();
    while (!this.#isOver) {
      await sleep(clock, random.between(0, 150));
      const machine = this.#randomRunningMember(random);
      if (machine === undefined) continue;
      const action = chooseAction(random, seenRevisions, () => this.#unusedValue());
      const operation: Operation = { client: name, action, invokedMs: clock.monotonicMs(), outcome: undefined };
      this.#operations.push(operation);
      const response = executeAction(machine.store, action, this.#executeOptions(random));
      const timeout = sleep(clock, clientTimeoutMs).then(() => undefined);
      operation.outcome = await Promise.race([response, timeout]);
      updateSeenRevisions(seenRevisions, operation);
      trace.note(`${name} at ${machine.name}: ${JSON.stringify(action)} ${operation.outcome?.type ?? "unknown"}`);
    }
  }

  /** Keeps a lease alive, and checks that the lease lasts for its TTL after each acknowledged renewal. */
  async #keepLeaseAlive(random: SeededRandom): Promise<void> {
    const { clock, trace } = this.#sim;
    let lease: { readonly id: bigint; untilMs: number } | undefined;
    while (!this.#isOver) {
      await sleep(clock, random.between(100, 1500));
      const machine = this.#randomRunningMember(random);
      if (machine === undefined) continue;
      const sentMs = clock.monotonicMs();
      const timeout = sleep(clock, clientTimeoutMs).then(() => undefined);
      try {
        // Count on only 85 % of the TTL, because a member's clock may run up to 10 % fast.
        const untilMs = sentMs + leaseTtlSeconds * 850;
        if (lease === undefined) {
          const granted = await Promise.race([machine.store.leaseGrant(leaseTtlSeconds), timeout]);
          if (granted === undefined) continue;
          lease = { id: granted.id, untilMs };
          trace.note(`the keeper at ${machine.name}: lease ${lease.id} is granted`);
        } else if ((await Promise.race([machine.store.leaseKeepAlive(lease.id), timeout])) !== undefined) {
          lease.untilMs = Math.max(lease.untilMs, untilMs);
          trace.note(`the keeper at ${machine.name}: lease ${lease.id} lives`);
        }
      } catch (error) {
        if (!(error instanceof StoreError)) throw error;
        if (error.code !== "LeaseNotFound" || lease === undefined) continue;
        const atMs = clock.monotonicMs();
        if (atMs <= lease.untilMs)
          this.#violations.push(`lease ${lease.id} is gone at ${atMs} ms, but was valid until ${lease.untilMs} ms`);
        lease = undefined;
      }
    }
  }

  #unusedValue(): string {
    return `v${this.#nextValue++}`;
  }

  #executeOptions(random: SeededRandom): ExecuteOptions {
    return { nowMs: () => this.#sim.clock.monotonicMs(), leaseSeconds: () => random.between(2, 10) };
  }

  /**
   * Checks the history so far. Called if the cluster does not converge, because a correctness violation is the more
   * important failure.
   */
  #checkSoFar(): void {
    const { revisions, newestRevision } = this.#knownHistory;
    const isKnown = ({ outcome }: Operation) => outcome?.type !== "done" || outcome.revision <= newestRevision;
    checkHistory(revisions, this.#operations.filter(isKnown), this.#watchRecords, new Set(leasedKeys));
  }

  /** Waits until every member is running, is a voter and accepts a write. Returns the elapsed milliseconds. */
  async #converge(): Promise<number> {
    const { clock } = this.#sim;
    const startedMs = clock.monotonicMs();
    for (const machine of this.#cluster.allMachines) machine.resume();
    this.#faults.keptDown.clear();
    try {
      await clock.runUntil(() => this.#areAllHealthy(), convergeTimeoutMs, "all members to run and to vote");
      this.#checkViolations();
      for (const machine of this.#cluster.machines) await this.#finalWrite(machine);
    } catch (error) {
      if (error instanceof Violation) throw error;
      throw new Violation("liveness", `${String(error)}; ${this.#describeMembers()}`);
    }
    return clock.monotonicMs() - startedMs;
  }

  /**
   * Throws if a lease, a watch or a historical read violated an invariant, or if a member has an alarm. Members
   * periodically compare their states, and raise an alarm if they differ. No injected fault may cause that.
   */
  #checkViolations(): void {
    for (const text of this.#violations) throwViolation(text);
    for (const machine of this.#cluster.machines)
      for (const { alarm, member } of machine.isUp ? machine.store.alarms() : [])
        throwViolation(`${machine.name} has the alarm ${alarm} about member ${member || "(unknown)"}`);
  }

  /**
   * Writes through this member. It retries, because the first attempts may still hit a snapshot transfer or a leader
   * change.
   */
  async #finalWrite(machine: StoreMachine): Promise<void> {
    const { clock, random } = this.#sim;
    for (
      const endMs = clock.monotonicMs() + 3 * clientTimeoutMs;
      clock.monotonicMs() < endMs;
      await clock.advance(500)
    ) {
      await clock.runUntil(() => machine.isUp, convergeTimeoutMs, `${machine.name} to run`);
      const action: Action = { type: "write", changes: [{ key: "last", value: this.#unusedValue() }] };
      const invokedMs = clock.monotonicMs();
      const operation: Operation = { client: "the last one", action, invokedMs, outcome: undefined };
      this.#operations.push(operation);
      const timeout = sleep(clock, clientTimeoutMs).then(() => undefined);
      operation.outcome = await clock.complete(
        Promise.race([executeAction(machine.store, action, this.#executeOptions(random)), timeout]),
        convergeTimeoutMs,
      );
      if (operation.outcome?.type === "done") return;
    }
    throw new Violation("liveness", `${machine.name} accepts no write after the faults have ended`);
  }

  #describeMembers(): string {
    return this.#cluster.allMachines
      .map((machine) => {
        if (!machine.isUp && machine.isRunning) return `${machine.name} starts`;
        if (!machine.isUp)
          return `${machine.name} is down${machine.failure === undefined ? "" : ` (${machine.failure.message})`}`;
        if (!(machine instanceof StoreMachine)) {
          const { memberId, record } = machine.witness;
          return `${machine.name} ${memberId} term ${record.term} mark ${record.lastTerm}/${record.lastIndex}`;
        }
        const { term, isLeader, appliedIndex, leaderId } = machine.store.status();
        const members = machine.store.members().map(({ name, role }) => `${name}:${role}`);
        return `${machine.name} term ${term} applied ${appliedIndex} leader ${isLeader ? "itself" : leaderId} members ${members.join(",")}`;
      })
      .join("; ");
  }

  /**
   * Lets the remaining leases expire, then checks that all members have the same state and history. Returns the final
   * revision.
   */
  async #checkAgreement(): Promise<number> {
    const { clock } = this.#sim;
    const { machines } = this.#cluster;
    await clock.advance(15_000);
    this.#checkViolations();
    const revisions = () => machines.map(({ store }) => store.status().revision);
    await clock.runUntil(() => new Set(revisions()).size === 1, convergeTimeoutMs, "equal revisions");
    const [revision = 0] = revisions();
    const pending = Promise.all(machines.map(({ store }) => store.hashKv(revision)));
    const hashes = await clock.complete(pending, 10_000, "the hashes of the states");
    if (new Set(hashes.map(({ hash }) => hash)).size > 1)
      throwViolation(
        `members disagree on the state at revision ${revision}: ${hashes.map(({ hash }) => hash).join(", ")}`,
      );
    const history = this.#knownHistory.revisions;
    if (history.length !== revision - 1)
      throwViolation(`watchers received ${history.length} revisions, there are ${revision - 1}`);
    checkHistory(history, this.#operations, this.#watchRecords, new Set(leasedKeys));
    // The last watcher on each member must have seen every revision.
    for (const { name } of machines) {
      const newest = this.#watchRecords.filter(({ watcher }) => watcher.endsWith(name)).at(-1);
      const lastSeen = newest === undefined ? 0 : newest.from + newest.events.length - 1;
      if (lastSeen !== revision)
        throwViolation(`the watcher at ${name} received revisions up to ${lastSeen}, there are ${revision}`);
    }
    return revision;
  }
}
