/**
 * Simulates a store cluster in virtual time. It runs the real Raft, write-ahead log and state machine on simulated
 * disks and a simulated network.
 *
 * Terms:
 * - Witness: a member that votes but stores no data.
 * - Register witness: a witness without a process. The other members keep its state in external storage.
 * - Slot: a new member's `AssignedMembership`, which consists of the cluster ID, its member ID and the member list.
 */
import type { Clock, Timer } from "../env/clock.ts";
import type { Disk } from "../env/disk.ts";
import type { Log } from "../env/log.ts";
import type { PeerLink } from "../env/peer_link.ts";
import type { PeerIdentity } from "../env/pki.ts";
import { ProcessLifetime } from "../env/process_lifetime.ts";
import type { AssignedMembership, ClusterStore } from "../store/cluster.ts";
import { type EmbeddedStoreOptions, startEmbeddedStore } from "../store/embedded_store.ts";
import type { ClusterOptions } from "../store/membership/peer_discovery.ts";
import { containsStore } from "../store/recovery/recovery.ts";
import { startWitness, type Witness } from "../store/witness/witness.ts";
import type { VirtualClock } from "./clock.ts";
import { SimulatedDisk } from "./devices/disk.ts";
import { type SimulatedHost, SimulatedNetwork } from "./devices/network.ts";
import { SimulatedPki } from "./devices/pki.ts";
import type { SeededRandom } from "./random.ts";

export type RunningStore = ClusterStore & { readonly ready: Promise<void> };

/**
 * A process's clock, which may run fast or slow. Its timers do not fire while the process is stopped (SIGSTOP) or its
 * host is suspended.
 */
export class ProcessClock implements Clock {
  readonly #clock: Clock;
  #rate = 1;
  /** The time counted before the last change of rate. */
  #countedBeforeRateChangeMs = 0;
  #rateChangedAtMs = 0;
  /** The total of all wall clock jumps. */
  #wallOffsetMs = 0;
  isStopped = false;
  /** When the host was suspended. During a suspend the monotonic clock stops, but the wall clock does not. */
  #suspendedAtMs: number | undefined;
  /** The total suspended time, which the monotonic clock does not count. */
  #suspendedTotalMs = 0;
  readonly #deferredTimers: (() => void)[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The clock's speed relative to true time. */
  get rate(): number {
    return this.#rate;
  }

  set rate(rate: number) {
    this.#countedBeforeRateChangeMs = this.#hardwareClockMs();
    this.#rateChangedAtMs = this.#clock.monotonicMs();
    this.#rate = rate;
  }

  /** Returns the time counted by the host's hardware clock, including suspends. */
  #hardwareClockMs(): number {
    return this.#countedBeforeRateChangeMs + (this.#clock.monotonicMs() - this.#rateChangedAtMs) * this.#rate;
  }

  now(): number {
    return this.#clock.now() - this.#clock.monotonicMs() + this.#hardwareClockMs() + this.#wallOffsetMs;
  }

  /** Sets the wall clock forward or back. Timers and the monotonic clock are not affected. */
  jump(byMs: number): void {
    this.#wallOffsetMs += byMs;
  }

  monotonicMs(): number {
    return (this.#suspendedAtMs ?? this.#hardwareClockMs()) - this.#suspendedTotalMs;
  }

  /** Suspends the host until `resume`. */
  suspend(): void {
    this.#suspendedAtMs ??= this.#hardwareClockMs();
    this.isStopped = true;
  }

  schedule(delayMs: number, callback: () => void): Timer {
    let isCancelled = false;
    const fire = () => {
      if (isCancelled) return;
      if (this.isStopped) this.#deferredTimers.push(fire);
      else callback();
    };
    const timer = this.#clock.schedule(delayMs / this.#rate, fire);
    return {
      cancel: () => {
        isCancelled = true;
        timer.cancel();
      },
    };
  }

  /** Resumes the clock, and fires the timers that became due in the meantime. */
  resume(): void {
    this.isStopped = false;
    if (this.#suspendedAtMs !== undefined) this.#suspendedTotalMs += this.#hardwareClockMs() - this.#suspendedAtMs;
    this.#suspendedAtMs = undefined;
    for (const fire of this.#deferredTimers.splice(0)) fire();
  }
}

/** The disk, clock, log and network access of a member's process. They stop working when that process ends. */
interface ProcessEnvironment {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly log: Log;
  readonly cluster: ClusterOptions;
  readonly onFailure: (error: Error) => void;
}

/** A host with a disk and a network address that runs at most one member process. */
export abstract class MemberMachine<Process extends { close(): Promise<void> }> {
  readonly name: string;
  readonly disk: SimulatedDisk;
  readonly host: SimulatedHost;
  readonly identity: PeerIdentity;
  readonly clock: ProcessClock;
  /** Lets a test intercept the traffic between the process and the network. */
  wrapLink: (link: PeerLink) => PeerLink = (link) => link;
  protected readonly cluster: StoreCluster;
  #lifetime: ProcessLifetime | undefined;
  #process: Process | undefined;
  /** Set if the process exited with an error or failed to start. */
  failure: Error | undefined;

  constructor(cluster: StoreCluster, name: string, address: string, identity: PeerIdentity) {
    this.cluster = cluster;
    this.name = name;
    this.disk = new SimulatedDisk({ random: cluster.random.fork(), clock: cluster.clock });
    this.disk.onPowerCut = () => this.cutPower();
    this.host = cluster.network.addHost(name, address);
    this.clock = new ProcessClock(cluster.clock);
    this.identity = identity;
  }

  protected get process(): Process {
    if (this.#process === undefined) throw new Error(`${this.name} is not running`);
    return this.#process;
  }

  /** Whether the process has finished starting. It may still be partitioned. */
  get isUp(): boolean {
    return this.#process !== undefined;
  }

  /** Whether the process exists, even if it is still starting. */
  get isRunning(): boolean {
    return this.#lifetime !== undefined;
  }

  get peerAddress(): string {
    return `${this.host.addresses[0]}:2380`;
  }

  protected abstract run(environment: ProcessEnvironment, slot: AssignedMembership | undefined): Promise<Process>;

  /** Starts the process, and resolves when its peer link is open. Never settles if the process is killed first. */
  async start(slot?: AssignedMembership): Promise<Process> {
    if (this.disk.isDown) this.disk.restorePower();
    const lifetime = new ProcessLifetime();
    this.#lifetime = lifetime;
    this.failure = undefined;
    const environment: ProcessEnvironment = {
      disk: lifetime.bind(this.disk),
      clock: lifetime.bindClock(this.clock),
      log: lifetime.bindLog(this.cluster.log.with({ member: this.name })),
      cluster: {
        link: lifetime.bind(this.wrapLink(this.host.link)),
        listen: { address: "0.0.0.0", port: 2380 },
        identity: this.identity,
        publicKey: this.identity.publicKeySha256,
        self: { name: this.name, peerAddresses: [this.peerAddress], clientUrls: [] },
      },
      onFailure: (error) => {
        this.failure = error;
        if (this.#lifetime === lifetime) this.kill();
      },
    };
    try {
      const process = await this.run(environment, slot);
      if (this.#lifetime === lifetime) this.#process = process;
      return process;
    } catch (error) {
      if (this.#lifetime === lifetime) {
        this.failure = error instanceof Error ? error : new Error(String(error));
        this.kill();
      }
      throw error;
    }
  }

  /** Simulates SIGKILL. */
  kill(): void {
    this.#endProcess();
    this.disk.killProcess();
    this.host.kill();
  }

  cutPower(): void {
    this.disk.cutPower();
    this.#endProcess();
    this.host.cutPower();
  }

  #endProcess(): void {
    this.#lifetime?.end();
    this.#lifetime = undefined;
    this.#process = undefined;
    if (!this.clock.isStopped) return;
    this.cluster.network.resume(this.name);
    this.clock.resume();
  }

  /** Simulates SIGSTOP. `resume` simulates SIGCONT. */
  pause(): void {
    this.clock.isStopped = true;
    this.cluster.network.pause(this.name);
  }

  /** Suspends the host, as when a laptop is closed. */
  suspend(): void {
    this.clock.suspend();
    this.cluster.network.pause(this.name);
  }

  resume(): void {
    if (!this.clock.isStopped) return;
    this.cluster.network.resume(this.name);
    this.clock.resume();
  }

  /** Simulates SIGTERM: a graceful shutdown. */
  async stop(): Promise<void> {
    const lifetime = this.#lifetime;
    await this.process.close();
    lifetime?.end();
    if (this.#lifetime !== lifetime) return;
    this.#lifetime = undefined;
    this.#process = undefined;
  }
}

/** A host that runs a store member with data, as opposed to a witness. */
export class StoreMachine extends MemberMachine<RunningStore> {
  /** Options that apply only to this member, from its next start. */
  overrides: Partial<EmbeddedStoreOptions> = {};

  get store(): RunningStore {
    return this.process;
  }

  protected override run(environment: ProcessEnvironment, slot: AssignedMembership | undefined): Promise<RunningStore> {
    const { random, storeOptions } = this.cluster;
    return startEmbeddedStore({
      ...environment,
      random: random.fork(),
      directory: "/store",
      segmentBytes: 64 * 1024,
      ...(slot === undefined ? {} : { slot }),
      ...storeOptions,
      ...this.overrides,
    });
  }
}

export class WitnessMachine extends MemberMachine<Witness> {
  get witness(): Witness {
    return this.process;
  }

  protected override run(environment: ProcessEnvironment, slot: AssignedMembership | undefined): Promise<Witness> {
    return startWitness({ ...environment, directory: "/witness", ...(slot === undefined ? {} : { slot }) });
  }
}

export interface StoreClusterOptions {
  readonly clock: VirtualClock;
  readonly random: SeededRandom;
  readonly log: Log;
  readonly note?: (text: string) => void;
  readonly store?: Partial<EmbeddedStoreOptions>;
}

export class StoreCluster {
  readonly clock: VirtualClock;
  readonly random: SeededRandom;
  readonly log: Log;
  readonly network: SimulatedNetwork;
  /** The members that store data. */
  readonly machines: StoreMachine[] = [];
  witness: WitnessMachine | undefined;
  readonly storeOptions: Partial<EmbeddedStoreOptions>;
  readonly #pki: SimulatedPki;

  constructor(options: StoreClusterOptions) {
    const { clock, random, log, note } = options;
    this.clock = clock;
    this.random = random;
    this.log = log;
    this.network = new SimulatedNetwork({ clock, random: random.fork(), ...(note === undefined ? {} : { note }) });
    this.storeOptions = options.store ?? {};
    this.#pki = new SimulatedPki(clock);
  }

  /** Creates a cluster of `count` voting members. The first bootstraps it, and the others join. */
  async bootstrap(count: number, prepare: (machine: StoreMachine) => void = () => undefined): Promise<this> {
    const first = await this.addMachine();
    prepare(first);
    await this.wait(first.start());
    await this.wait(first.store.ready);
    while (this.machines.length < count) {
      const machine = await this.addMachine();
      prepare(machine);
      await this.join(machine);
    }
    return this;
  }

  /** Creates a machine for a new member, without starting it. */
  async addMachine(): Promise<StoreMachine> {
    const number = this.machines.length + 1;
    const name = `n${number}`;
    const machine = new StoreMachine(this, name, `192.0.2.${number}`, await this.#pki.createPeerIdentity(name));
    this.machines.push(machine);
    return machine;
  }

  get allMachines(): readonly (StoreMachine | WitnessMachine)[] {
    return this.witness === undefined ? this.machines : [...this.machines, this.witness];
  }

  async addWitness(prepare: (machine: WitnessMachine) => void = () => undefined): Promise<WitnessMachine> {
    const machine = new WitnessMachine(this, "w", "192.0.2.100", await this.#pki.createPeerIdentity("w"));
    prepare(machine);
    this.witness = machine;
    await this.wait(machine.start(await this.#requestSlotAndWait(machine, "witness")));
    return machine;
  }

  /** Restarts a member as `wherry up --server` does: if it has no store on disk, it first asks to join the cluster. */
  async restart(machine: StoreMachine | WitnessMachine): Promise<void> {
    if (machine.disk.isDown) machine.disk.restorePower();
    const mustJoin = machine instanceof StoreMachine && !(await containsStore(machine.disk, "/store"));
    await machine.start(mustJoin ? await this.#requestSlot(machine, "learner") : undefined);
  }

  /** Adds the machine to the cluster as a learner, and then promotes it to a voter. */
  async join(machine: StoreMachine): Promise<void> {
    const slot = await this.#requestSlotAndWait(machine, "learner");
    await this.wait(machine.start(slot));
    await this.wait(machine.store.ready);
    await this.wait(machine.store.memberPromote(slot.memberId));
  }

  #requestSlotAndWait(
    machine: StoreMachine | WitnessMachine,
    role: "learner" | "witness",
  ): Promise<AssignedMembership> {
    return this.wait(this.#requestSlot(machine, role));
  }

  async #requestSlot(machine: StoreMachine | WitnessMachine, role: "learner" | "witness"): Promise<AssignedMembership> {
    const existingMember = this.machines.find((other) => other !== machine && other.isUp);
    if (existingMember === undefined) throw new Error("There is no member to join");
    const { clusterId } = existingMember.store.status();
    const { store } = existingMember;
    const { id: memberId } = await store.memberAdd({
      name: machine.name,
      publicKey: machine.identity.publicKeySha256,
      peerAddresses: [machine.peerAddress],
      clientUrls: [],
      role,
    });
    return { clusterId, memberId, members: store.members() };
  }

  wait<T>(promise: Promise<T>, limitMs = 60_000): Promise<T> {
    return this.clock.complete(promise, limitMs);
  }

  async until(condition: () => boolean, limitMs = 60_000, description?: string): Promise<void> {
    await this.clock.runUntil(condition, limitMs, description);
  }

  leader(): StoreMachine {
    const leaders = this.machines.filter((machine) => machine.isUp && machine.store.status().isLeader);
    const newest = leaders.sort((a, b) => b.store.status().term - a.store.status().term)[0];
    if (newest === undefined) throw new Error("There is no leader");
    return newest;
  }

  followers(): StoreMachine[] {
    const leader = this.leader();
    return this.machines.filter((machine) => machine !== leader && machine.isUp);
  }

  async close(): Promise<void> {
    for (const machine of this.machines) if (machine.isUp) await this.wait(machine.store.close());
    if (this.witness?.isUp === true) await this.wait(this.witness.witness.close());
  }
}
