import { SeededRandom } from "../sim/random.ts";
import { Cluster, type DiskState, encodeChange, type Mutations } from "./cluster.test_support.ts";
import { isJoint } from "./quorum.ts";
import type { ConfChange, ConfStep } from "./raft.ts";
import { type ConfState, type MemberId, type Message, noConf } from "./types.ts";

export interface Trial {
  readonly seed: number;
  /** The number of data members. */
  readonly members: number;
  readonly steps: number;
  /** Adds a witness of this kind. */
  readonly witness?: "process" | "register";
  /** Enables single-step membership changes, or joint ones too. The cluster then starts with three data members. */
  readonly changes?: "simple" | "joint";
  /**
   * Enables lease reads, and limits the difference in clock rates to about a third. Without it, members tick at random.
   */
  readonly lease?: boolean;
  /** If true, the leader sends one entry per message, and has one message in flight at a time. */
  readonly slow?: boolean;
  /** Overrides the relative probabilities of the random actions. */
  readonly often?: Partial<Record<Action, number>>;
  /** Which kind of network partition to inject. Random by default. */
  readonly cuts?: CutKind;
  readonly mutations?: Mutations;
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

  constructor(ids: readonly MemberId[], dice: RandomChoices) {
    this.#clocks = ids.map((id) => ({ id, speed: 0.85 + 0.3 * dice.fraction(), time: dice.fraction() }));
  }

  advance(cluster: Cluster): void {
    for (const clock of this.#clocks) {
      clock.time += clock.speed;
      for (; clock.time >= 1; clock.time--) cluster.act(clock.id, (raft) => raft.tick());
    }
  }
}

function start({ members, witness, changes, lease, slow, mutations }: Trial, dice: RandomChoices): Cluster {
  const data = Array.from({ length: members }, (_, at) => BigInt(at + 1));
  const witnesses = witness === undefined ? [] : [BigInt(members + 1)];
  const first = changes === undefined ? data : data.slice(0, 3);
  // With membership changes, the witness is added later.
  const conf =
    changes === undefined ? { ...noConf, voters: [...first, ...witnesses], witnesses } : { ...noConf, voters: first };
  return new Cluster({
    ids: [...data, ...witnesses],
    conf,
    random: dice.fraction,
    witnesses,
    ...(lease ? { reads: "lease" as const } : {}),
    ...(slow ? { slow } : {}),
    ...(witness === undefined ? {} : { witnessOn: witness }),
    ...(mutations === undefined ? {} : { mutations }),
  });
}

/** The weight of each action. Fault rates vary by seed, because unusual mixes find rare bugs. */
function actionWeights(trial: Trial, dice: RandomChoices) {
  const randomized = (weight: number) => weight * (dice.pick([0, 0.3, 1, 2]) ?? 1);
  return {
    // Lease runs need many events per tick, or the leases would expire before they are used.
    deliver: trial.lease ? 200 : 60,
    tick: trial.lease ? 25 : 18,
    write: trial.lease ? 60 : 20,
    propose: 6,
    read: trial.lease ? 15 : 3,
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
    change: trial.changes === undefined ? 0 : 0.5,
  };
}

type Action = keyof ReturnType<typeof actionWeights>;

/**
 * Injects random faults while checking the invariants. Once the faults stop, all members must agree and make progress.
 */
export function runTrial(trial: Trial): Cluster {
  const dice = new RandomChoices(trial.seed);
  const cluster = start(trial, dice);
  const ids = [...cluster.members.keys(), ...cluster.witnesses.keys()];
  const clocks = new DriftingClocks([...cluster.members.keys()], dice);
  const weights = Object.entries({ ...actionWeights(trial, dice), ...trial.often });
  const total = weights.reduce((sum, [, weight]) => sum + weight, 0);
  const choose = (): string => {
    let left = dice.fraction() * total;
    for (const [name, weight] of weights) {
      left -= weight;
      if (left < 0) return name;
    }
    return "tick";
  };
  const loss = dice.pick([0, 0.05, 0.15]) ?? 0;
  const duplicationRate = dice.pick([0, 0.05]) ?? 0;
  /** The directed links that drop all messages. */
  let cuts = new Set<string>();
  let proposal = 0;

  const actions: Record<Action, (id: MemberId) => void> = {
    deliver: () => {
      // Deliver a random message, to reorder them. Some are dropped or duplicated.
      const { network } = cluster;
      const [message] = network.splice(Math.floor(dice.fraction() * Math.min(network.length, 8)), 1);
      if (message === undefined || cuts.has(`${message.from}-${message.to}`) || dice.chance(loss)) return;
      if (dice.chance(duplicationRate)) network.push(message);
      cluster.deliver(message);
    },
    tick: (id) => {
      if (trial.lease) clocks.advance(cluster);
      else cluster.act(id, (raft) => raft.tick());
    },
    write: (id) => cluster.completeWrite(id),
    propose: (id) => cluster.act(id, (raft) => raft.propose(bytes(`p${++proposal}`))),
    // Prefer members in the leader role, because a deposed leader is where a stale read would happen.
    read: (id) => cluster.read(dice.pick(cluster.alive.filter(({ raft }) => raft?.role === "leader"))?.id ?? id),
    crash: (id) => cluster.crash(id),
    restart: (id) => {
      if (!cluster.isUp(id)) cluster.restart(id);
    },
    cut: () => {
      cuts = randomCuts(ids, dice, trial.cuts);
    },
    heal: () => {
      cuts = new Set();
    },
    hang: (id) => cluster.hang(id, true),
    unhang: (id) => cluster.hang(id, false),
    compact: (id) => cluster.compact(id),
    transfer: (id) => {
      const to = dice.pick(ids) ?? id;
      cluster.act(id, (raft) => raft.transferLeadership(to));
    },
    campaign: (id) => cluster.act(id, (raft) => raft.campaign()),
    unreachable: (id) => {
      const other = dice.pick(ids) ?? id;
      cluster.act(id, (raft) => raft.reportUnreachable(other));
    },
    change: (id) =>
      cluster.act(id, (raft) => {
        const change = randomChange(raft.conf, cluster, dice, trial.changes === "joint");
        raft.propose(encodeChange(change), "confChange");
      }),
  };
  const isAction = (name: string): name is Action => name in actions;
  for (let step = 0; step < trial.steps; step++) {
    const action = choose();
    const id = dice.pick(ids);
    if (id !== undefined && isAction(action)) actions[action](id);
    if (cluster.network.length > 500) cluster.network.splice(0, 100);
  }
  checkProgress(cluster, ids);
  return cluster;
}

type CutKind = "any" | "member" | "pair";

/** Cuts random directed links, all links of one member, or both directions between two members. */
function randomCuts(ids: readonly MemberId[], dice: RandomChoices, requestedKind?: CutKind): Set<string> {
  const firstId = dice.pick(ids);
  const other = dice.pick(ids);
  const kind = requestedKind ?? dice.pick<CutKind>(["any", "member", "pair"]);
  const cut = (from: MemberId, to: MemberId): boolean => {
    if (kind === "any") return dice.chance(0.25);
    if (kind === "member") return from === firstId || to === firstId;
    return (from === firstId && to === other) || (from === other && to === firstId);
  };
  return new Set(ids.flatMap((from) => ids.filter((to) => cut(from, to)).map((to) => `${from}-${to}`)));
}

/** Ends the faults, and checks that the remaining members agree and commit a new entry. */
function checkProgress(cluster: Cluster, ids: readonly MemberId[]): void {
  for (const id of ids) if (!cluster.isUp(id)) cluster.restart(id);
  for (const id of ids) cluster.hang(id, false);
  let goal = 0;
  for (let round = 0; round < 400; round++) {
    cluster.settle();
    for (const { id, raft } of cluster.alive) {
      // A real transport reports each snapshot's outcome. Here it has arrived or been lost by now.
      if (raft?.role === "leader") {
        for (const other of ids) if (raft.progressOf(other)?.state === "snapshot") raft.reportSnapshot(other, true);
        if (raft.snapshotWanted) cluster.compact(id);
        if (isJoint(raft.conf) && !raft.conf.autoLeave)
          cluster.act(id, (member) => member.propose(encodeChange({ type: "leave" }), "confChange"));
      }
      cluster.act(id, (member) => member.tick());
    }
    const leader = cluster.alive.find(({ raft }) => raft?.role === "leader" && raft.conf.voters.includes(raft.id));
    if (goal === 0 && round > 60 && leader?.raft !== undefined) {
      const last = leader.raft.log.lastIndex;
      cluster.act(leader.id, (raft) => raft.propose(bytes("after")));
      if (leader.raft?.log.lastIndex === last + 1) goal = last + 1;
    }
    if (goal > 0 && cluster.committed[goal] !== undefined && round > 120) {
      const conf = leader?.raft?.conf;
      const laggingMembers = cluster.alive.filter(
        ({ id, appliedIndex }) => appliedIndex < goal && (conf?.voters.includes(id) || conf?.learners.includes(id)),
      );
      if (laggingMembers.length === 0) return;
    }
  }
  throw new Error(`After the faults the members do not go on (goal ${goal}): ${describe(cluster)}`);
}

function describe(cluster: Cluster): string {
  const members = [...cluster.members.values()].map(({ id, raft, appliedIndex, hangs }) =>
    raft === undefined
      ? `${id}: down`
      : `${id}: ${raft.role} term ${raft.term} last ${raft.log.lastIndex}/${raft.log.lastTerm} stable ${raft.log.stable} commit ${raft.log.commit} applied ${appliedIndex} voters ${raft.conf.voters}${raft.conf.votersOutgoing.length > 0 ? ` and ${raft.conf.votersOutgoing}` : ""}${raft.witnessNeeded ? " needs the witness" : ""}${hangs ? " (its disk hangs)" : ""}`,
  );
  const witnesses = [...cluster.witnesses].map(
    ([id, { record, up }]) =>
      `${id}: witness ${up ? "" : "down "}term ${record.term} mark ${record.lastIndex}/${record.lastTerm}`,
  );
  return [...members, ...witnesses].join("; ");
}

/** A random change that may be invalid, in which case it is rejected or has no effect. */
function randomChange(conf: ConfState, cluster: Cluster, dice: RandomChoices, joint: boolean): ConfChange {
  const step = (): ConfStep => {
    const id = dice.pick([...cluster.members.keys(), ...cluster.witnesses.keys()]) ?? 1n;
    if (cluster.witnesses.has(id)) return { type: conf.voters.includes(id) ? "remove" : "addWitness", id };
    if (!conf.voters.includes(id)) return { type: dice.chance(0.6) ? "addVoter" : "addLearner", id };
    return { type: dice.chance(0.5) ? "remove" : "addLearner", id };
  };
  if (conf.votersOutgoing.length > 0) return { type: "leave" };
  if (!joint || dice.chance(0.3)) return { type: "simple", step: step() };
  return { type: "joint", steps: [step(), step(), step()], autoLeave: dice.chance(0.7) };
}

export interface Loss {
  readonly seed: number;
  readonly members: number;
  readonly witness?: "process" | "register";
  /** How many members are lost permanently at the same moment. The witness may be one of them. */
  readonly lost: number;
  /**
   * How they are lost: a crash, a hung disk, a full partition ("cut"), or a partition from the leader only ("part").
   */
  readonly how: "crash" | "hang" | "cut" | "part";
}

/**
 * Permanently fails some members of a healthy cluster under load, and checks that the remaining members commit new
 * entries. Returns how many ticks that took.
 */
export function runLoss({ seed, members, witness, lost, how }: Loss): number {
  const dice = new RandomChoices(seed);
  const cluster = start({ seed, members, steps: 0, ...(witness === undefined ? {} : { witness }) }, dice);
  const ids = [...cluster.members.keys(), ...cluster.witnesses.keys()];
  const clocks = new DriftingClocks([...cluster.members.keys()], dice);
  const lostIds = new Set<MemberId>();
  let isolatedFrom: MemberId = 0n;
  const isLost = ({ from, to }: Message) => {
    if (how === "cut") return lostIds.has(from) || lostIds.has(to);
    return how === "part" && ((lostIds.has(from) && to === isolatedFrom) || (lostIds.has(to) && from === isolatedFrom));
  };
  let proposal = 0;
  /** Runs pending work in random order. Many such steps fit in one tick. */
  const runSteps = (steps: number) => {
    for (let step = 0; step < steps; step++) {
      const { network } = cluster;
      if (dice.chance(0.6) && network.length > 0) {
        const [message] = network.splice(Math.floor(dice.fraction() * Math.min(network.length, 4)), 1);
        if (message !== undefined && !isLost(message)) cluster.deliver(message);
      } else if (dice.chance(0.9)) cluster.completeWrite(dice.pick(ids) ?? 1n);
      else cluster.act(cluster.leader?.id ?? 1n, (raft) => raft.propose(bytes(`p${++proposal}`)));
    }
  };
  const runTicks = (ticks: number) => {
    for (let tick = 0; tick < ticks; tick++) {
      clocks.advance(cluster);
      runSteps(60);
    }
  };
  runTicks(60);
  const writes = [...cluster.witnesses.values()].map((it) => it.writes);
  runTicks(Math.floor(20 * dice.fraction()));
  runSteps(Math.floor(60 * dice.fraction()));
  // In a healthy cluster, the witness must not be written to.
  if ([...cluster.witnesses.values()].some((it, at) => it.writes !== writes[at]))
    throw new Error(`The witness was written to without need: ${describe(cluster)}`);
  if (how === "part") isolatedFrom = cluster.leader?.id ?? 1n;
  const candidates = how === "hang" ? [...cluster.members.keys()] : ids.filter((id) => id !== isolatedFrom);
  while (lostIds.size < lost) lostIds.add(dice.pick(candidates.filter((id) => !lostIds.has(id))) ?? 1n);
  for (const id of lostIds) {
    if (how === "crash") cluster.crash(id);
    else if (how === "hang") cluster.hang(id, true);
  }
  const before = cluster.committed.length;
  for (let ticks = 1; ticks <= 150; ticks++) {
    runTicks(1);
    // Require several new entries, so that those already in flight are not enough.
    if (cluster.committed.length > before + 5) return ticks;
  }
  throw new Error(`Without ${[...lostIds]} (${how}) the others do not go on: ${describe(cluster)}`);
}

export interface Rollback {
  readonly seed: number;
  readonly members: number;
  readonly witness?: "process" | "register";
  /** Whether all members lose power at that moment, rather than only the rolled-back one. */
  readonly powerCut: boolean;
  readonly mutations?: Mutations;
}

/**
 * Partitions one member so that it falls behind, then rolls back the disk of another member (often the leader). Some
 * committed entries may then be missing from both. Checks that no committed entry is lost and that the cluster makes
 * progress. Returns how many ticks that took.
 */
export function runRollback({ seed, members, witness, powerCut, mutations }: Rollback): number {
  const dice = new RandomChoices(seed);
  const trial = { seed, members, steps: 0, ...(witness === undefined ? {} : { witness }) };
  const cluster = start({ ...trial, ...(mutations === undefined ? {} : { mutations }) }, dice);
  const ids = [...cluster.members.keys()];
  const all = [...ids, ...cluster.witnesses.keys()];
  const clocks = new DriftingClocks(ids, dice);
  let partitioned: MemberId = 0n;
  const savedImages = new Map<MemberId, DiskState>();
  let proposal = 0;
  const runSteps = (steps: number) => {
    for (let step = 0; step < steps; step++) {
      const { network } = cluster;
      if (dice.chance(0.6) && network.length > 0) {
        const [message] = network.splice(Math.floor(dice.fraction() * Math.min(network.length, 4)), 1);
        if (message !== undefined && message.from !== partitioned && message.to !== partitioned)
          cluster.deliver(message);
      } else if (dice.chance(0.9)) cluster.completeWrite(dice.pick(all) ?? 1n);
      else cluster.act(cluster.leader?.id ?? 1n, (raft) => raft.propose(bytes(`p${++proposal}`)));
    }
  };
  const runTicks = (ticks: number) => {
    for (let tick = 0; tick < ticks; tick++) {
      clocks.advance(cluster);
      runSteps(60);
      // Do not save disk images from term 0, because a member restored to one looks like a new member (§3.4).
      for (const id of ids)
        if (dice.chance(0.02) && cluster.image(id).hardState.term > 0) savedImages.set(id, cluster.image(id));
    }
  };
  const partitionCandidates = witness === undefined ? ids : [];
  runTicks(Math.floor(80 * dice.fraction()));
  const rolledBackId = (dice.chance(0.5) ? cluster.leader?.id : undefined) ?? dice.pick(ids) ?? 1n;
  partitioned = dice.chance(0.7) ? (dice.pick(partitionCandidates.filter((id) => id !== rolledBackId)) ?? 0n) : 0n;
  runTicks(Math.floor(40 * dice.fraction()));
  partitioned = 0n;
  runSteps(Math.floor(20 * dice.fraction()));
  for (const id of powerCut ? all : [rolledBackId]) cluster.crash(id);
  if (powerCut) cluster.network = [];
  cluster.rollBack(rolledBackId, savedImages.get(rolledBackId) ?? cluster.image(rolledBackId));
  for (const id of powerCut ? all : [rolledBackId]) cluster.restart(id);
  const before = cluster.committed.length;
  for (let ticks = 1; ticks <= 300; ticks++) {
    runTicks(1);
    // A member that detects its data loss stops, and the others continue without it.
    if (cluster.raft(rolledBackId)?.hasForgotten === true) cluster.crash(rolledBackId);
    if (cluster.committed.length > before + 5) return ticks;
  }
  throw new Error(`After the disk of ${rolledBackId} went back the members do not go on: ${describe(cluster)}`);
}
