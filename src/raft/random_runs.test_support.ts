import { SeededRandom } from "../sim/random.ts";
import { Cluster, type DiskState, encodeChange, type InjectedBugs } from "./cluster.test_support.ts";
import { isJoint } from "./quorum.ts";
import type { ConfChange, ConfStep } from "./raft.ts";
import { type ConfState, type MemberId, type Message, noConf } from "./types.ts";

export interface RandomRunOptions {
  readonly seed: number;
  /** The number of members that store the log. This excludes the witness. */
  readonly members: number;
  readonly steps: number;
  /** Adds a witness (a voter without data). */
  readonly witness?: true;
  /**
   * Enables membership changes: "simple" for single-step changes only, "joint" for joint consensus too. If set, only
   * the first three members start as voters.
   */
  readonly membershipChanges?: "simple" | "joint";
  /**
   * If true, the leader serves reads under a lease. Leases need bounded clock drift, so the members' clock rates then
   * differ by at most about a third. If false, members tick at random.
   */
  readonly lease?: boolean;
  /** If true, the leader sends one entry per message, and has one message in flight at a time. */
  readonly slow?: boolean;
  /** Overrides the relative probabilities of the random actions. */
  readonly actionWeights?: Partial<Record<Action, number>>;
  /** Which kind of network partition to inject. Random by default. */
  readonly partitionKind?: PartitionKind;
  readonly injectedBugs?: InjectedBugs;
}

const bytes = (text: string) => new TextEncoder().encode(text);

/** Makes seeded random choices. */
export class RandomChoices {
  readonly #source: SeededRandom;

  constructor(seed: number) {
    this.#source = new SeededRandom(seed);
  }

  readonly fraction = (): number => this.#source.fraction();

  chance(probability: number): boolean {
    return this.fraction() < probability;
  }

  pick<T>(from: readonly T[]): T | undefined {
    return from[Math.floor(this.fraction() * from.length)];
  }
}

/** Clocks that each run at a different rate between 0.85 and 1.15. */
export class DriftingClocks {
  readonly #clocks: { readonly id: MemberId; readonly speed: number; time: number }[];

  constructor(ids: readonly MemberId[], random: RandomChoices) {
    this.#clocks = ids.map((id) => ({ id, speed: 0.85 + 0.3 * random.fraction(), time: random.fraction() }));
  }

  advance(cluster: Cluster): void {
    for (const clock of this.#clocks) {
      clock.time += clock.speed;
      for (; clock.time >= 1; clock.time--) cluster.runOnMember(clock.id, (raft) => raft.tick());
    }
  }
}

function createCluster(
  { members, witness, membershipChanges, lease, slow, injectedBugs }: RandomRunOptions,
  random: RandomChoices,
): Cluster {
  const dataMemberIds = Array.from({ length: members }, (_, at) => BigInt(at + 1));
  const witnesses = witness === undefined ? [] : [BigInt(members + 1)];
  const initialVoters = membershipChanges === undefined ? dataMemberIds : dataMemberIds.slice(0, 3);
  // With membership changes, the witness is added later.
  const conf =
    membershipChanges === undefined
      ? { ...noConf, voters: [...initialVoters, ...witnesses], witnesses }
      : { ...noConf, voters: initialVoters };
  return new Cluster({
    ids: [...dataMemberIds, ...witnesses],
    conf,
    random: random.fraction,
    witnesses,
    ...(lease ? { reads: "lease" as const } : {}),
    ...(slow ? { slow } : {}),
    ...(injectedBugs === undefined ? {} : { injectedBugs }),
  });
}

/** The weight of each action. Fault rates vary by seed, because unusual mixes find rare bugs. */
function actionWeights(runOptions: RandomRunOptions, random: RandomChoices) {
  const randomized = (weight: number) => weight * (random.pick([0, 0.3, 1, 2]) ?? 1);
  return {
    // With lease reads, many events must happen per tick, or the leases would expire before they are used.
    deliver: runOptions.lease ? 200 : 60,
    tick: runOptions.lease ? 25 : 18,
    write: runOptions.lease ? 60 : 20,
    propose: 6,
    read: runOptions.lease ? 15 : 3,
    crash: randomized(0.5),
    restart: 1.5,
    cut: randomized(1),
    heal: 0.5,
    hang: randomized(0.2),
    unhang: 0.4,
    compact: randomized(1),
    transfer: randomized(0.2),
    campaign: randomized(0.1),
    unreachable: randomized(0.1),
    change: runOptions.membershipChanges === undefined ? 0 : 0.5,
  };
}

type Action = keyof ReturnType<typeof actionWeights>;

/**
 * Injects random faults while checking the invariants. Once the faults stop, all members must agree and make progress.
 */
export function runWithRandomFaults(runOptions: RandomRunOptions): Cluster {
  const random = new RandomChoices(runOptions.seed);
  const cluster = createCluster(runOptions, random);
  const ids = [...cluster.members.keys(), ...cluster.witnesses.keys()];
  const clocks = new DriftingClocks([...cluster.members.keys()], random);
  const weights = Object.entries({ ...actionWeights(runOptions, random), ...runOptions.actionWeights });
  const total = weights.reduce((sum, [, weight]) => sum + weight, 0);
  const choose = (): string => {
    let left = random.fraction() * total;
    for (const [name, weight] of weights) {
      left -= weight;
      if (left < 0) return name;
    }
    return "tick";
  };
  const lossRate = random.pick([0, 0.05, 0.15]) ?? 0;
  const duplicationRate = random.pick([0, 0.05]) ?? 0;
  /** The directed links that drop all messages. */
  let blockedLinks = new Set<string>();
  let proposalCount = 0;

  const actions: Record<Action, (id: MemberId) => void> = {
    deliver: () => {
      // Deliver a random message, to reorder them. Some are dropped or duplicated.
      const { network } = cluster;
      const [message] = network.splice(Math.floor(random.fraction() * Math.min(network.length, 8)), 1);
      if (message === undefined || blockedLinks.has(`${message.from}-${message.to}`) || random.chance(lossRate)) return;
      if (random.chance(duplicationRate)) network.push(message);
      cluster.deliver(message);
    },
    tick: (id) => {
      if (runOptions.lease) clocks.advance(cluster);
      else cluster.runOnMember(id, (raft) => raft.tick());
    },
    write: (id) => cluster.completeWrite(id),
    propose: (id) => cluster.runOnMember(id, (raft) => raft.propose(bytes(`p${++proposalCount}`))),
    // Prefer members in the leader role, because a deposed leader is where a stale read would happen.
    read: (id) =>
      cluster.read(random.pick(cluster.runningMembers.filter(({ raft }) => raft?.role === "leader"))?.id ?? id),
    crash: (id) => cluster.crash(id),
    restart: (id) => {
      if (!cluster.isUp(id)) cluster.restart(id);
    },
    cut: () => {
      blockedLinks = randomBlockedLinks(ids, random, runOptions.partitionKind);
    },
    heal: () => {
      blockedLinks = new Set();
    },
    hang: (id) => cluster.setDiskHung(id, true),
    unhang: (id) => cluster.setDiskHung(id, false),
    compact: (id) => cluster.compact(id),
    transfer: (id) => {
      const to = random.pick(ids) ?? id;
      cluster.runOnMember(id, (raft) => raft.transferLeadership(to));
    },
    campaign: (id) => cluster.runOnMember(id, (raft) => raft.campaign()),
    unreachable: (id) => {
      const other = random.pick(ids) ?? id;
      cluster.runOnMember(id, (raft) => raft.reportUnreachable(other));
    },
    change: (id) =>
      cluster.runOnMember(id, (raft) => {
        const change = randomChange(raft.conf, cluster, random, runOptions.membershipChanges === "joint");
        raft.propose(encodeChange(change), "confChange");
      }),
  };
  const isAction = (name: string): name is Action => name in actions;
  for (let step = 0; step < runOptions.steps; step++) {
    const action = choose();
    const id = random.pick(ids);
    if (id !== undefined && isAction(action)) actions[action](id);
    if (cluster.network.length > 500) cluster.network.splice(0, 100);
  }
  checkProgress(cluster, ids);
  return cluster;
}

type PartitionKind = "any" | "member" | "pair";

/**
 * Returns the links to block: random directed links ("any"), all links of one member ("member"), or both directions
 * between two members ("pair").
 */
function randomBlockedLinks(
  ids: readonly MemberId[],
  random: RandomChoices,
  requestedKind?: PartitionKind,
): Set<string> {
  const firstId = random.pick(ids);
  const secondId = random.pick(ids);
  const kind = requestedKind ?? random.pick<PartitionKind>(["any", "member", "pair"]);
  const isBlocked = (from: MemberId, to: MemberId): boolean => {
    if (kind === "any") return random.chance(0.25);
    if (kind === "member") return from === firstId || to === firstId;
    return (from === firstId && to === secondId) || (from === secondId && to === firstId);
  };
  return new Set(ids.flatMap((from) => ids.filter((to) => isBlocked(from, to)).map((to) => `${from}-${to}`)));
}

/** Ends the faults, and checks that the remaining members agree and commit a new entry. */
function checkProgress(cluster: Cluster, ids: readonly MemberId[]): void {
  for (const id of ids) if (!cluster.isUp(id)) cluster.restart(id);
  for (const id of ids) cluster.setDiskHung(id, false);
  let goalIndex = 0;
  for (let round = 0; round < 400; round++) {
    cluster.settle();
    for (const { id, raft } of cluster.runningMembers) {
      // Report each snapshot transfer as finished, as a real transport would. After `settle`, every snapshot has either
      // arrived or been lost.
      if (raft?.role === "leader") {
        for (const other of ids) if (raft.progressOf(other)?.state === "snapshot") raft.reportSnapshot(other, true);
        if (raft.snapshotWanted) cluster.compact(id);
        if (isJoint(raft.conf) && !raft.conf.autoLeave)
          cluster.runOnMember(id, (member) => member.propose(encodeChange({ type: "leave" }), "confChange"));
      }
      cluster.runOnMember(id, (member) => member.tick());
    }
    const leader = cluster.runningMembers.find(
      ({ raft }) => raft?.role === "leader" && raft.conf.voters.includes(raft.id),
    );
    if (goalIndex === 0 && round > 60 && leader?.raft !== undefined) {
      const last = leader.raft.log.lastIndex;
      cluster.runOnMember(leader.id, (raft) => raft.propose(bytes("after")));
      if (leader.raft?.log.lastIndex === last + 1) goalIndex = last + 1;
    }
    if (goalIndex > 0 && cluster.appliedEntriesByIndex[goalIndex] !== undefined && round > 120) {
      const conf = leader?.raft?.conf;
      const laggingMembers = cluster.runningMembers.filter(
        ({ id, appliedIndex }) =>
          appliedIndex < goalIndex && (conf?.voters.includes(id) || conf?.learners.includes(id)),
      );
      if (laggingMembers.length === 0) return;
    }
  }
  throw new Error(`After the faults the members do not go on (goal ${goalIndex}): ${describeCluster(cluster)}`);
}

function describeCluster(cluster: Cluster): string {
  const members = [...cluster.members.values()].map(({ id, raft, appliedIndex, isDiskHung }) =>
    raft === undefined
      ? `${id}: down`
      : `${id}: ${raft.role} term ${raft.term} last ${raft.log.lastIndex}/${raft.log.lastTerm} stable ${raft.log.stable} commit ${raft.log.commit} applied ${appliedIndex} voters ${raft.conf.voters}${raft.conf.votersOutgoing.length > 0 ? ` and ${raft.conf.votersOutgoing}` : ""}${raft.witnessNeeded ? " needs the witness" : ""}${isDiskHung ? " (its disk hangs)" : ""}`,
  );
  const witnesses = [...cluster.witnesses].map(
    ([id, { record, up }]) =>
      `${id}: witness ${up ? "" : "down "}term ${record.term} mark ${record.lastIndex}/${record.lastTerm}`,
  );
  return [...members, ...witnesses].join("; ");
}

/** A random change that may be invalid, in which case it is rejected or has no effect. */
function randomChange(conf: ConfState, cluster: Cluster, random: RandomChoices, joint: boolean): ConfChange {
  const step = (): ConfStep => {
    const id = random.pick([...cluster.members.keys(), ...cluster.witnesses.keys()]) ?? 1n;
    if (cluster.witnesses.has(id)) return { type: conf.voters.includes(id) ? "remove" : "addWitness", id };
    if (!conf.voters.includes(id)) return { type: random.chance(0.6) ? "addVoter" : "addLearner", id };
    return { type: random.chance(0.5) ? "remove" : "addLearner", id };
  };
  if (conf.votersOutgoing.length > 0) return { type: "leave" };
  if (!joint || random.chance(0.3)) return { type: "simple", step: step() };
  return { type: "joint", steps: [step(), step(), step()], autoLeave: random.chance(0.7) };
}

export interface MemberLossScenario {
  readonly seed: number;
  readonly members: number;
  readonly witness?: true;
  /** How many members are lost permanently at the same moment. The witness may be one of them. */
  readonly lost: number;
  /**
   * How the members fail:
   * - "crash": they crash.
   * - "hang": their disks hang.
   * - "isolate": they are partitioned from all other members.
   * - "isolateFromLeader": they are partitioned from the leader only.
   */
  readonly failureMode: "crash" | "hang" | "isolate" | "isolateFromLeader";
}

/**
 * Permanently fails some members of a healthy cluster under load, and checks that the remaining members commit new
 * entries. Returns how many ticks that took.
 */
export function ticksToRecoverFromLoss({ seed, members, witness, lost, failureMode }: MemberLossScenario): number {
  const random = new RandomChoices(seed);
  const cluster = createCluster({ seed, members, steps: 0, ...(witness === undefined ? {} : { witness }) }, random);
  const ids = [...cluster.members.keys(), ...cluster.witnesses.keys()];
  const clocks = new DriftingClocks([...cluster.members.keys()], random);
  const lostIds = new Set<MemberId>();
  let isolatedFrom: MemberId = 0n;
  const isDropped = ({ from, to }: Message) => {
    if (failureMode === "isolate") return lostIds.has(from) || lostIds.has(to);
    return (
      failureMode === "isolateFromLeader" &&
      ((lostIds.has(from) && to === isolatedFrom) || (lostIds.has(to) && from === isolatedFrom))
    );
  };
  let proposalCount = 0;
  /** Runs pending work in random order. Many such steps fit in one tick. */
  const runSteps = (steps: number) => {
    for (let step = 0; step < steps; step++) {
      const { network } = cluster;
      if (random.chance(0.6) && network.length > 0) {
        const [message] = network.splice(Math.floor(random.fraction() * Math.min(network.length, 4)), 1);
        if (message !== undefined && !isDropped(message)) cluster.deliver(message);
      } else if (random.chance(0.9)) cluster.completeWrite(random.pick(ids) ?? 1n);
      else cluster.runOnMember(cluster.leader?.id ?? 1n, (raft) => raft.propose(bytes(`p${++proposalCount}`)));
    }
  };
  const runTicks = (ticks: number) => {
    for (let tick = 0; tick < ticks; tick++) {
      clocks.advance(cluster);
      runSteps(60);
    }
  };
  runTicks(60);
  const witnessWrites = [...cluster.witnesses.values()].map((it) => it.writes);
  runTicks(Math.floor(20 * random.fraction()));
  runSteps(Math.floor(60 * random.fraction()));
  // In a healthy cluster, the witness must not be written to.
  if ([...cluster.witnesses.values()].some((it, at) => it.writes !== witnessWrites[at]))
    throw new Error(`The witness was written to without need: ${describeCluster(cluster)}`);
  if (failureMode === "isolateFromLeader") isolatedFrom = cluster.leader?.id ?? 1n;
  const candidates = failureMode === "hang" ? [...cluster.members.keys()] : ids.filter((id) => id !== isolatedFrom);
  while (lostIds.size < lost) lostIds.add(random.pick(candidates.filter((id) => !lostIds.has(id))) ?? 1n);
  for (const id of lostIds) {
    if (failureMode === "crash") cluster.crash(id);
    else if (failureMode === "hang") cluster.setDiskHung(id, true);
  }
  const before = cluster.appliedEntriesByIndex.length;
  for (let ticks = 1; ticks <= 150; ticks++) {
    runTicks(1);
    // Require several new entries, so that those already in flight are not enough.
    if (cluster.appliedEntriesByIndex.length > before + 5) return ticks;
  }
  throw new Error(`Without ${[...lostIds]} (${failureMode}) the others do not go on: ${describeCluster(cluster)}`);
}

export interface DiskRollbackScenario {
  readonly seed: number;
  readonly members: number;
  readonly witness?: true;
  /** If true, all members crash at the moment of the disk rollback. Otherwise, only the rolled-back member crashes. */
  readonly powerCut: boolean;
  readonly injectedBugs?: InjectedBugs;
}

/**
 * Partitions one member so that it falls behind, then rolls back the disk of another member (often the leader). Both
 * members may then lack some committed entries. Checks that the cluster still loses no committed entry. Returns the
 * number of ticks until the cluster commits new entries again.
 */
export function ticksToRecoverFromRollback({
  seed,
  members,
  witness,
  powerCut,
  injectedBugs,
}: DiskRollbackScenario): number {
  const random = new RandomChoices(seed);
  const runOptions = { seed, members, steps: 0, ...(witness === undefined ? {} : { witness }) };
  const cluster = createCluster({ ...runOptions, ...(injectedBugs === undefined ? {} : { injectedBugs }) }, random);
  const ids = [...cluster.members.keys()];
  const idsWithWitness = [...ids, ...cluster.witnesses.keys()];
  const clocks = new DriftingClocks(ids, random);
  let partitionedId: MemberId = 0n;
  const savedImages = new Map<MemberId, DiskState>();
  let proposalCount = 0;
  const runSteps = (steps: number) => {
    for (let step = 0; step < steps; step++) {
      const { network } = cluster;
      if (random.chance(0.6) && network.length > 0) {
        const [message] = network.splice(Math.floor(random.fraction() * Math.min(network.length, 4)), 1);
        if (message !== undefined && message.from !== partitionedId && message.to !== partitionedId)
          cluster.deliver(message);
      } else if (random.chance(0.9)) cluster.completeWrite(random.pick(idsWithWitness) ?? 1n);
      else cluster.runOnMember(cluster.leader?.id ?? 1n, (raft) => raft.propose(bytes(`p${++proposalCount}`)));
    }
  };
  const runTicks = (ticks: number) => {
    for (let tick = 0; tick < ticks; tick++) {
      clocks.advance(cluster);
      runSteps(60);
      // Do not save disk images from term 0, because a member restored from such an image looks like a new member
      // (Raft thesis, §3.4).
      for (const id of ids)
        if (random.chance(0.02) && cluster.copyDisk(id).hardState.term > 0) savedImages.set(id, cluster.copyDisk(id));
    }
  };
  const partitionCandidates = witness === undefined ? ids : [];
  runTicks(Math.floor(80 * random.fraction()));
  const rolledBackId = (random.chance(0.5) ? cluster.leader?.id : undefined) ?? random.pick(ids) ?? 1n;
  partitionedId = random.chance(0.7)
    ? (random.pick(partitionCandidates.filter((id) => id !== rolledBackId)) ?? 0n)
    : 0n;
  runTicks(Math.floor(40 * random.fraction()));
  partitionedId = 0n;
  runSteps(Math.floor(20 * random.fraction()));
  for (const id of powerCut ? idsWithWitness : [rolledBackId]) cluster.crash(id);
  if (powerCut) cluster.network = [];
  cluster.rollBack(rolledBackId, savedImages.get(rolledBackId) ?? cluster.copyDisk(rolledBackId));
  for (const id of powerCut ? idsWithWitness : [rolledBackId]) cluster.restart(id);
  const before = cluster.appliedEntriesByIndex.length;
  for (let ticks = 1; ticks <= 300; ticks++) {
    runTicks(1);
    // A member that detects its data loss stops, and the others continue without it.
    if (cluster.raft(rolledBackId)?.hasLostData === true) cluster.crash(rolledBackId);
    if (cluster.appliedEntriesByIndex.length > before + 5) return ticks;
  }
  throw new Error(`After the disk of ${rolledBackId} went back the members do not go on: ${describeCluster(cluster)}`);
}
