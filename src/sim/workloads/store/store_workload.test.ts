import { describe, expect, setDefaultTimeout, test } from "bun:test";
import type { PeerLink } from "../../../env/peer_link.ts";
import { emptyWitnessRecord, Raft } from "../../../raft/raft.ts";
import type { Message } from "../../../raft/types.ts";
import { Mvcc } from "../../../store/mvcc/mvcc.ts";
import { StateMachine } from "../../../store/mvcc/state_machine.ts";
import { WatchHub } from "../../../store/mvcc/watch_hub.ts";
import { decodeFrame, encodeFrame } from "../../../store/replication/peer_message.ts";
import { TickMonitor } from "../../../store/replication/tick_monitor.ts";
import { WitnessFile, witnessFilePath } from "../../../store/witness/record_file.ts";
import { firstSeed, lastSeed, simulationTimeoutMs } from "../../limits.test_support.ts";
import { simulate } from "../../simulation.ts";
import { StoreMachine, type WitnessMachine } from "../../store_cluster.ts";
import { runStoreWorkload, type StoreWorkloadOptions } from "./store_workload.ts";

setDefaultTimeout(simulationTimeoutMs);

const run = (seed: number, options: StoreWorkloadOptions) => simulate(seed, (sim) => runStoreWorkload(sim, options));

// To run other seeds, use `SEEDS=1001..3000 bun test` with this file, or `bun run simulate --store --seeds A..B`.
describe("a store of several members under faults", () => {
  const ranges = [
    { first: firstSeed, last: Math.min(lastSeed, 48), slow: "" },
    { first: Math.max(firstSeed, 49), last: lastSeed, slow: " (slow)" },
  ];
  for (const { first, last, slow } of ranges.filter((range) => range.first <= range.last))
    test(`three members, or two and a witness, stay strictly serialisable for every seed from ${first} to ${last}${slow}`, async () => {
      let acknowledged = 0;
      for (let seed = first; seed <= last; seed++) {
        const witness = seed % 4 === 0;
        const reads = seed % 4 === 1 || seed % 16 > 11 ? "lease" : "quorum";
        const compacts = seed % 3 === 0;
        const { value } = await run(seed, {
          members: witness === false ? 3 : 2,
          witness,
          reads,
          compacts,
          seconds: 12,
        });
        acknowledged += value.acknowledged;
      }
      // A workload that completes no operations would find no bugs.
      expect(acknowledged).toBeGreaterThan(100 * (last - first + 1));
    });

  test("clusters of one member and of five members are also strictly serialisable", async () => {
    for (let seed = 1; seed <= Math.min(10, lastSeed); seed++) {
      await run(seed, { members: 1, seconds: 12 });
      await run(seed, { members: 5, seconds: 12 });
    }
  });

  test("the store stays strictly serialisable while members are removed and rejoin empty", async () => {
    for (let seed = 1; seed <= Math.min(40, lastSeed); seed++) {
      const witness = seed % 4 === 0;
      await run(seed, {
        members: witness ? 2 : 3,
        witness,
        removesMembers: true,
        compacts: seed % 2 === 0,
        seconds: 15,
      });
    }
  });

  test("a seed gives the same trace each time", async () => {
    const options = { members: 3, seconds: 10 };
    const one = await run(42, options);
    const other = await run(42, options);
    expect(other.hash).toBe(one.hash);
    expect((await run(43, options)).hash).not.toBe(one.hash);
  });
});

/**
 * Runs seeds until one fails with an error that matches the pattern, and then returns "caught". Other errors do not
 * count, because a run may fail for an unrelated reason. `likelySeed` is tried first, only to shorten the search.
 */
async function runUntilCaught(
  pattern: RegExp,
  options: StoreWorkloadOptions,
  { seeds = 40, likelySeed = 1 } = {},
): Promise<string> {
  const otherErrors = new Set<string>();
  for (const seed of new Set([likelySeed, ...Array.from({ length: seeds }, (_, index) => index + 1)]))
    try {
      await run(seed, options);
    } catch (error) {
      const [message = ""] = String(error).split("\n");
      if (pattern.test(message)) return "caught";
      otherErrors.add(message);
    }
  return ["not caught", ...otherErrors].join("\n");
}

/**
 * Matches the errors for two conditions that can lose acknowledged writes: the leader lacks entries that a member has,
 * or a term has two leaders.
 */
const divergenceError = /the leader's log was lost|[Tt]wo leaders/;
/** Matches the errors for a response or watch event that contradicts the store's history. */
const historyViolationError = /was told revision|saw . as|was acknowledged at|was told that revision/;

/** Wraps a member's link so that `forge` can inject replies to the Raft messages that the member sends or receives. */
function withForgedReplies(
  forge: (message: Message, direction: "sent" | "received") => readonly Message[],
): (machine: StoreMachine | WitnessMachine) => void {
  return (machine) => {
    machine.wrapLink = (link: PeerLink): PeerLink => ({
      open: async (options, handler) => {
        const injectReplies = (peer: string, frame: Uint8Array, direction: "sent" | "received") => {
          const decoded = decodeFrame(frame);
          if (decoded.kind !== "raft") return;
          for (const message of forge(decoded.message, direction))
            if (direction === "sent")
              queueMicrotask(() => handler.received(peer, encodeFrame({ kind: "raft", message })));
            else network.send(peer, encodeFrame({ kind: "raft", message }));
        };
        const network = await link.open(options, {
          ...handler,
          admits: (key) => handler.admits(key),
          received: (from, frame) => {
            injectReplies(from, frame, "received");
            handler.received(from, frame);
          },
        });
        return {
          get port() {
            return network.port;
          },
          setPeers: (peers) => network.setPeers(peers),
          send: (to, frame) => {
            injectReplies(to, frame, "sent");
            return network.send(to, frame);
          },
          queuedBytes: (to) => network.queuedBytes(to),
          status: () => network.status(),
          close: () => network.close(),
        };
      },
    });
  };
}

/** Replaces a method for as long as `work` runs. */
async function withPatch<T extends object, R>(prototype: T, patch: Partial<T>, work: () => Promise<R>): Promise<R> {
  const before = Object.getOwnPropertyDescriptors(prototype);
  Object.assign(prototype, patch);
  try {
    return await work();
  } finally {
    for (const key of Object.keys(patch)) {
      const descriptor = before[key as keyof T];
      if (descriptor !== undefined) Object.defineProperty(prototype, key, descriptor);
    }
  }
}

describe("an injected bug is caught", () => {
  const options = { members: 3, seconds: 15 };

  test("fsync is skipped", async () => {
    const prepare = (machine: StoreMachine | WitnessMachine) => {
      machine.disk.ignoresSyncs = true;
    };
    expect(await runUntilCaught(/is damaged at byte|is missing/, { ...options, prepare })).toBe("caught");
  });

  test("the leader commits without a quorum", async () => {
    const { advance } = Raft.prototype;
    const advanceWithoutQuorum: typeof advance = function (this: Raft) {
      advance.call(this);
      if (this.role === "leader") this.log.commit = Math.max(this.log.commit, this.log.stable);
    };
    expect(
      await withPatch(Raft.prototype, { advance: advanceWithoutQuorum }, () =>
        runUntilCaught(historyViolationError, options, { likelySeed: 4 }),
      ),
    ).toBe("caught");
  });

  test("a member votes twice in a term", async () => {
    const prepare = withForgedReplies((message, direction) =>
      direction === "received" && (message.type === "requestVote" || message.type === "requestPreVote")
        ? [
            {
              type: message.type === "requestVote" ? "requestVoteResponse" : "requestPreVoteResponse",
              from: message.to,
              to: message.from,
              term: message.term,
              reject: false,
              commit: 0,
              commitTerm: 0,
            },
          ]
        : [],
    );
    expect(await runUntilCaught(divergenceError, { ...options, prepare }, { seeds: 80, likelySeed: 6 })).toBe("caught");
  });

  test("entries are applied out of order", async () => {
    const { apply } = StateMachine.prototype;
    let delayedEntry: Parameters<typeof apply>[0] | undefined;
    let count = 0;
    const applyOutOfOrder: typeof apply = function (this: StateMachine, entry) {
      const empty = { ...entry, data: new Uint8Array(0) };
      if (delayedEntry === undefined && ++count % 50 === 0) {
        delayedEntry = entry;
        return apply.call(this, empty);
      }
      const response = apply.call(this, entry);
      if (delayedEntry !== undefined && delayedEntry.index === entry.index - 1) {
        const late = delayedEntry;
        delayedEntry = undefined;
        this.appliedIndex--;
        apply.call(this, { ...late, index: entry.index });
      }
      return response;
    };
    const expectedError = /has the alarm CORRUPT|disagree on the state/;
    expect(
      await withPatch(StateMachine.prototype, { apply: applyOutOfOrder }, () =>
        runUntilCaught(expectedError, options, { likelySeed: 5 }),
      ),
    ).toBe("caught");
  });

  test("a watch event is lost", async () => {
    const { publish } = WatchHub.prototype;
    let count = 0;
    const lossyPublish: typeof publish = function (this: WatchHub, revision, changes) {
      if (++count % 100 !== 0) publish.call(this, revision, changes);
    };
    const expectedError = /received revision/;
    expect(
      await withPatch(WatchHub.prototype, { publish: lossyPublish }, () => runUntilCaught(expectedError, options)),
    ).toBe("caught");
  });

  test("more history is compacted than was requested", async () => {
    const { compact } = Mvcc.prototype;
    const overCompact: typeof compact = function (this: Mvcc, revision) {
      compact.call(this, Math.min(revision + 3, this.revision));
      this.compactRevision = revision;
    };
    const expectedError = /at revision \d+: .*; it was/;
    const runWorkload = () => runUntilCaught(expectedError, { ...options, compacts: true });
    expect(await withPatch(Mvcc.prototype, { compact: overCompact }, runWorkload)).toBe("caught");
  });

  test("a bit flips in one member's memory", async () => {
    const bitFlips: Promise<void>[] = [];
    const flipBit = async ({ store }: StoreMachine) => {
      const { kvs } = await store.range({ key: Uint8Array.of(0), end: Uint8Array.of(0), serializable: true });
      // The range returns the stored buffers, not copies.
      for (const { value } of kvs) value.set([(value[0] ?? 0) ^ 1]);
    };
    const prepare = (machine: StoreMachine | WitnessMachine) => {
      if (machine instanceof StoreMachine && machine.name === "n2")
        machine.clock.schedule(5000, () => machine.isUp && bitFlips.push(flipBit(machine)));
    };
    const expectedError = /has the alarm CORRUPT about member [1-9]/;
    expect(await runUntilCaught(expectedError, { ...options, faults: false, prepare }, { likelySeed: 8 })).toBe(
      "caught",
    );
    expect(bitFlips.length).toBeGreaterThan(0);
  });

  test("a suspended leader resumes and serves reads with an expired lease", async () => {
    const neverDetectDrift = () => false;
    const findStaleRead = () =>
      runUntilCaught(historyViolationError, { ...options, reads: "lease" }, { seeds: 80, likelySeed: 16 });
    expect(await withPatch(TickMonitor.prototype, { detectDrift: neverDetectDrift }, findStaleRead)).toBe("caught");
  });

  test("followers ignore the leader's lease after their connection to the leader closes", async () => {
    const { step } = Raft.prototype;
    const stepIgnoringLease: typeof step = function (this: Raft, message) {
      step.call(this, message.type === "heartbeat" ? { ...message, lease: false } : message);
    };
    const findStaleRead = () =>
      runUntilCaught(historyViolationError, { ...options, reads: "lease" }, { seeds: 200, likelySeed: 18 });
    expect(await withPatch(Raft.prototype, { step: stepIgnoringLease }, findStaleRead)).toBe("caught");
  });

  const witnessOptions = { members: 2, witness: true, seconds: 20 };

  test("the witness forgets its record when it starts", async () => {
    const open: typeof WitnessFile.open = WitnessFile.open.bind(WitnessFile);
    const openAndErase: typeof open = async (disk, directory) => {
      const file = await open(disk, directory);
      await file.swap((await file.read()).version, emptyWitnessRecord);
      return file;
    };
    expect(
      await withPatch(WitnessFile, { open: openAndErase }, () =>
        runUntilCaught(divergenceError, witnessOptions, { seeds: 80 }),
      ),
    ).toBe("caught");
  });

  test("the witness acknowledges without fsync", async () => {
    const prepare = (machine: StoreMachine | WitnessMachine) => {
      if (machine instanceof StoreMachine) return;
      const open = machine.disk.open.bind(machine.disk);
      machine.disk.open = async (path, options) => {
        const file = await open(path, options);
        return path === witnessFilePath("/witness") ? { ...file, sync: async () => undefined } : file;
      };
    };
    expect(await runUntilCaught(divergenceError, { ...witnessOptions, prepare }, { seeds: 80, likelySeed: 2 })).toBe(
      "caught",
    );
  });

  test("the witness votes for the first candidate in a term, without checking the candidate's log", async () => {
    const votes = new Map<number, bigint>();
    const forgeVoteGrants = withForgedReplies((message, direction) => {
      if (direction !== "received" || (message.type !== "requestVote" && message.type !== "requestPreVote")) return [];
      const { term, from, to, type } = message;
      if (type === "requestVote" && !votes.has(term)) votes.set(term, from);
      if (type === "requestVote" && votes.get(term) !== from) return [];
      const response = { from: to, to: from, term, reject: false, commit: 0, commitTerm: 0 };
      return [{ ...response, type: type === "requestVote" ? "requestVoteResponse" : "requestPreVoteResponse" }];
    });
    const prepare = (machine: StoreMachine | WitnessMachine) => {
      if (machine instanceof StoreMachine) votes.clear();
      else forgeVoteGrants(machine);
    };
    // If a newly started candidate wins the election, the bug may show up as a lost acknowledged write instead of a
    // divergence error. Accept either error.
    const expectedError = new RegExp(`${divergenceError.source}|was acknowledged at revision`);
    expect(await runUntilCaught(expectedError, { ...witnessOptions, prepare }, { seeds: 160, likelySeed: 125 })).toBe(
      "caught",
    );
  });

  test("followers serve reads without contacting the leader", async () => {
    // Do not forge replies to the first 20 requests, because joining members need real replies to learn the membership.
    let readRequests = 0;
    const forgeReadIndex = withForgedReplies((message, direction) =>
      direction === "sent" && message.type === "readIndex" && ++readRequests > 20
        ? [
            {
              type: "readIndexResponse",
              from: message.to,
              to: message.from,
              term: message.term,
              context: message.context,
              index: 0,
            },
          ]
        : [],
    );
    const prepare = (machine: StoreMachine | WitnessMachine) => {
      if (machine.name === "n1") readRequests = 0;
      forgeReadIndex(machine);
    };
    expect(await runUntilCaught(historyViolationError, { ...options, faults: false, prepare })).toBe("caught");
  });
});
