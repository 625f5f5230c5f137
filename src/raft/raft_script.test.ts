import { describe, expect, test } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Cluster, encodeChange, type InjectedBugs } from "./cluster.test_support.ts";
import type { ConfChange, ConfStep } from "./raft.ts";
import { type ConfState, type MemberId, type Message, noConf } from "./types.ts";

/*
 * Runs the scripts in testdata/. Each block has commands, then `----`, then the expected output, then an empty line.
 * `REWRITE=1 bun test src/raft` updates the expected output. Review the diff before you commit it.
 *
 * Numbers are member IDs, unless stated otherwise. A witness is a voter without data, and its "mark" is the last entry
 * that it has acknowledged. The commands are:
 * - `cluster voters=1,2,3 learners=4 witnesses=3 also=5 reads=lease` creates a cluster. `also` lists members that are
 *   not in the configuration yet, and `later-witness` lists those that will join as witnesses.
 * - `campaign 1`, `propose 1 a b`, `read 1`, `transfer 1 2`, `unreachable 1 2` and `forget-lease 1` call Raft on member
 *   1.
 * - `tick 1 10` advances member 1 by 10 ticks.
 * - `change 1 add-learner 4` and `change 1 joint add-voter 4 remove 1` propose a membership change. With `explicit`
 *   instead of `joint`, the joint configuration lasts until `change 1 leave`.
 * - `crash 1` and `restart 1` stop and start a member.
 * - `write 1` completes a pending disk write. `hang 1` and `unhang 1` block and unblock the disk.
 * - `compact 1` compacts the log. `forget 1 3` compacts it up to index 3 without taking a snapshot.
 * - `snapshot-arrived 1 2` and `snapshot-failed 1 2` report the result of a snapshot transfer.
 * - `cut 1` isolates a member, `cut 1 2` disconnects two members, and `heal` ends all partitions.
 * - `settle` delivers messages and completes writes until the cluster is idle. `settle first 8` delivers only 8
 *   messages and drops the rest. Append `tell` to print the messages.
 * - `deliver 2` and `drop 2` handle the first two pending messages. The resulting disk writes wait for `write`.
 * - `messages` prints the pending messages, and `answers` prints the completed reads.
 * - `state`, `members 1`, `progress 1`, `snapshot-wanted 1` and `witness 3` print the current state.
 */
const directory = join(import.meta.dirname, "testdata");
const rewrite = process.env.REWRITE === "1";

function describeMessage(message: Message): string {
  const head = `${message.from}->${message.to} ${message.type} term ${message.term}`;
  switch (message.type) {
    case "appendEntries": {
      const entries = message.entries.map((e) => `${e.index}/${e.term}`).join(" ");
      return `${head} after ${message.prevIndex}/${message.prevTerm} commit ${message.commit} [${entries}]`;
    }
    case "appendEntriesResponse":
      return message.reject
        ? `${head} reject ${message.index} hint ${message.hintIndex}`
        : `${head} match ${message.index}`;
    case "witnessAppend":
      return `${head} mark ${message.index}/${message.term}`;
    case "requestVote":
    case "requestPreVote":
      return `${head} last ${message.lastIndex}/${message.lastTerm}${message.transfer ? " transfer" : ""}`;
    case "requestVoteResponse":
    case "requestPreVoteResponse":
      return `${head} ${message.reject ? "no" : "yes"}`;
    case "installSnapshot":
      return `${head} up to ${message.snapshot.index}/${message.snapshot.term}`;
    case "heartbeat":
      return `${head} commit ${message.commit}${message.context === 0 ? " (no answer)" : ""}`;
    case "propose":
      return `${head} of ${message.entries.length}`;
    default:
      return head;
  }
}

function describeConf(conf: ConfState): string {
  const part = (name: string, ids: readonly MemberId[]) => (ids.length === 0 ? [] : [`${name} ${ids.join(",")}`]);
  return [
    ...part("voters", conf.voters),
    ...part("outgoing", conf.votersOutgoing),
    ...part("learners", conf.learners),
    ...part("learners next", conf.learnersNext),
    ...part("witnesses", conf.witnesses),
    ...(conf.autoLeave ? ["left by itself"] : []),
  ].join(", ");
}

const stepTypes = {
  "add-voter": "addVoter",
  "add-learner": "addLearner",
  "add-witness": "addWitness",
  remove: "remove",
} as const;

function parseChange(args: readonly string[]): ConfChange {
  const [first = "", ...rest] = args;
  if (first === "leave") return { type: "leave" };
  const joint = first === "joint" || first === "explicit";
  const pairs = joint ? rest : args;
  const steps: ConfStep[] = [];
  for (let at = 0; at < pairs.length; at += 2) {
    const type = Object.entries(stepTypes).find(([name]) => name === pairs[at])?.[1];
    if (type === undefined) throw new Error(`There is no change "${pairs[at]}"`);
    steps.push({ type, id: BigInt(pairs[at + 1] ?? "0") });
  }
  const [step] = steps;
  if (joint || step === undefined) return { type: "joint", steps, autoLeave: first === "joint" };
  return { type: "simple", step };
}

class Script {
  #cluster = new Cluster({ ids: [], conf: noConf, random: () => 0.5 });
  readonly #injectedBugs: InjectedBugs;
  /** The partitioned members ("1") and links ("1-2"). */
  readonly #partitions = new Set<string>();

  constructor(injectedBugs: InjectedBugs) {
    this.#injectedBugs = injectedBugs;
  }

  #isPartitioned({ from, to }: Message): boolean {
    const names = [`${from}`, `${to}`, `${from}-${to}`, `${to}-${from}`];
    return names.some((name) => this.#partitions.has(name));
  }

  /**
   * Lets restarted members complete their startup recovery, in which they query the other members' state. All other
   * pending messages are held back meanwhile.
   */
  #recover(): void {
    const cluster = this.#cluster;
    const isRecovery = ({ type }: Message) => type === "recovery" || type === "recoveryResponse";
    const pendingMessages = cluster.network;
    cluster.network = [];
    for (const { id, raft } of cluster.runningMembers)
      if (raft?.isRecovering)
        for (const to of [...cluster.members.keys(), ...cluster.witnesses.keys()])
          if (to !== id && cluster.isUp(to)) cluster.runOnMember(id, (member) => member.reportReachable(to));
    cluster.settle((message) => this.#isPartitioned(message) || !isRecovery(message) || !cluster.isUp(message.to));
    cluster.network = pendingMessages;
  }

  run(line: string): string[] {
    const [command = "", ...args] = line.split(" ");
    const id = BigInt(/^\d+$/.test(args[0] ?? "") ? (args[0] ?? "0") : "0");
    const other = BigInt(/^\d+$/.test(args[1] ?? "") ? (args[1] ?? "0") : "0");
    const cluster = this.#cluster;
    const raft = cluster.members.get(id)?.raft;
    switch (command) {
      case "cluster": {
        const conf = {
          ...noConf,
          voters: parseIdList(args, "voters"),
          learners: parseIdList(args, "learners"),
          witnesses: parseIdList(args, "witnesses"),
        };
        const ids = [...conf.voters, ...conf.learners, ...parseIdList(args, "also")];
        const reads = args.includes("reads=lease") ? "lease" : "readIndex";
        const witnesses = parseIdList(args, "later-witness");
        this.#cluster = new Cluster({
          ids,
          conf,
          reads,
          witnesses,
          random: () => 0.5,
          injectedBugs: this.#injectedBugs,
        });
        this.#partitions.clear();
        return [];
      }
      case "campaign": {
        let hasCampaigned = true;
        cluster.runOnMember(id, (member) => {
          hasCampaigned = member.campaign();
        });
        return hasCampaigned ? [] : ["may not stand"];
      }
      case "propose": {
        let result = "";
        cluster.runOnMember(id, (member) => {
          for (const arg of args.slice(1)) result = member.propose(new TextEncoder().encode(arg));
        });
        return [result];
      }
      case "change": {
        let result = "";
        cluster.runOnMember(id, (member) => {
          result = member.propose(encodeChange(parseChange(args.slice(1))), "confChange");
        });
        return [result];
      }
      case "tick":
        for (let count = Number(args[1] ?? "1"); count > 0; count--) cluster.runOnMember(id, (member) => member.tick());
        return [];
      case "transfer": {
        let isAccepted = true;
        cluster.runOnMember(id, (member) => {
          isAccepted = member.transferLeadership(other);
        });
        return isAccepted ? [] : ["refused"];
      }
      case "read":
        cluster.read(id);
        return [];
      case "forget-lease":
        cluster.runOnMember(id, (member) => member.dropLease());
        return [];
      case "unreachable":
        cluster.runOnMember(id, (member) => member.reportUnreachable(other));
        return [];
      case "snapshot-wanted":
        return [raft?.snapshotWanted ? "yes" : "no"];
      case "forget": {
        // Compacts the in-memory log without taking a snapshot.
        raft?.log.compactTo(Number(args[1]));
        return [];
      }
      case "snapshot-arrived":
        cluster.runOnMember(id, (member) => member.reportSnapshot(other, true));
        return [];
      case "snapshot-failed":
        cluster.runOnMember(id, (member) => member.reportSnapshot(other, false));
        return [];
      case "answers":
        return cluster.completedReads.splice(0);
      case "write":
        cluster.completeWrite(id);
        return [];
      case "compact":
        cluster.compact(id);
        return [];
      case "crash":
        cluster.crash(id);
        return [];
      case "restart":
        cluster.restart(id);
        if (other === 0n) this.#recover();
        return [];
      case "hang":
      case "unhang":
        cluster.setDiskHung(id, command === "hang");
        return [];
      case "cut":
        this.#partitions.add(args.join("-"));
        return [];
      case "heal":
        this.#partitions.clear();
        return [];
      case "deliver":
      case "drop":
        for (const message of cluster.network.splice(0, Number(args[0] ?? "1")))
          if (command === "deliver") cluster.deliver(message);
        return [];
      case "messages":
        return cluster.network.map(describeMessage);
      case "settle": {
        const trace: string[] = [];
        const verbose = args.includes("tell");
        let remainingDeliveries = args[0] === "first" ? Number(args[1]) : Number.POSITIVE_INFINITY;
        cluster.settle((message) => {
          const lost = this.#isPartitioned(message) || !cluster.isUp(message.to) || remainingDeliveries <= 0;
          remainingDeliveries--;
          if (verbose) trace.push(`${describeMessage(message)}${lost ? " (lost)" : ""}`);
          return lost;
        });
        return trace;
      }
      case "members":
        return [describeConf(raft?.conf ?? noConf)];
      case "progress":
        return [...cluster.members.keys(), ...cluster.witnesses.keys()].flatMap((member) => {
          const progress = raft?.progressOf(member);
          if (progress === undefined) return [];
          const { state, match, next, isPaused, inSync } = progress;
          return `${member} ${state} match ${match} next ${next}${isPaused ? " paused" : ""}${inSync ? "" : " out of sync"}`;
        });
      case "witness": {
        const witness = cluster.witnesses.get(id);
        if (witness === undefined) throw new Error(`${id} is no witness`);
        const { term, vote, lastTerm, lastIndex } = witness.record;
        return [`term ${term} vote ${vote} mark ${lastIndex}/${lastTerm}, written ${witness.writes} times`];
      }
      case "state":
        return [...cluster.members.values()].map(({ id: member, raft: state, appliedIndex }) => {
          if (state === undefined) return `${member} down`;
          const { log } = state;
          const indexes = `last ${log.lastIndex}/${log.lastTerm} commit ${log.commit} applied ${appliedIndex}`;
          return `${member} ${state.role} term ${state.term} vote ${state.vote} leader ${state.leader} ${indexes}`;
        });
      default:
        throw new Error(`There is no command "${line}"`);
    }
  }
}

const parseIdList = (args: readonly string[], name: string): MemberId[] =>
  (args.find((arg) => arg.startsWith(`${name}=`))?.slice(name.length + 1) ?? "").split(",").filter(Boolean).map(BigInt);

/** Runs a script and returns it with the actual output filled in. */
function runScript(source: string, injectedBugs: InjectedBugs = {}): string {
  const script = new Script(injectedBugs);
  const blocks = source.trimEnd().split(/\n\n+/);
  const blocksWithOutput = blocks.map((block) => {
    const [commands = ""] = block.split("\n----");
    const lines = commands.split("\n");
    const output = lines.flatMap((line) => (line.startsWith("#") || line === "" ? [] : script.run(line)));
    return lines.every((line) => line.startsWith("#")) ? commands : [commands, "----", ...output].join("\n");
  });
  return `${blocksWithOutput.join("\n\n")}\n`;
}

describe("The script", () => {
  for (const name of readdirSync(directory).filter((file) => file.endsWith(".txt")))
    test(`${name} produces its expected output`, () => {
      const path = join(directory, name);
      const source = readFileSync(path, "utf8");
      const actual = runScript(source);
      if (rewrite) writeFileSync(path, actual);
      else expect(actual).toBe(source);
    });

  test("figure_8.txt fails if the leader wrongly commits an earlier term's entry by counting replicas", () => {
    const source = readFileSync(join(directory, "figure_8.txt"), "utf8");
    expect(() => runScript(source, { commitsEarlierTerms: true })).toThrow("was applied before");
  });

  test("witness.txt catches a witness that forgets its last acknowledged entry", () => {
    const source = readFileSync(join(directory, "witness.txt"), "utf8");
    expect(() => runScript(source, { witnessForgetsLogPosition: true })).toThrow("was applied before");
  });
});
