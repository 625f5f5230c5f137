import { describe, expect, test } from "bun:test";
import type { InjectedBugs } from "./cluster.test_support.ts";
import {
  type DiskRollbackScenario,
  type MemberLossScenario,
  type RandomRunOptions,
  runWithRandomFaults,
  ticksToRecoverFromLoss,
  ticksToRecoverFromRollback,
} from "./random_runs.test_support.ts";

/*
 * By default, each test runs 40 seeds. `SEEDS=5000 bun test src/raft/raft_random.test.ts` runs that many, and
 * `SEEDS=71..71` runs one. A failure's message starts with its seed.
 */
const [firstSeed, lastSeed] = seedRange(process.env.SEEDS);

function seedRange(range: string | undefined): readonly [number, number] {
  const [first = "", last] = (range ?? "40").split("..");
  return last === undefined ? [1, Number(first)] : [Number(first), Number(last)];
}

/** Calls the function once for each seed, and returns the mean result. */
function meanOverSeeds(runSeed: (seed: number) => number): number {
  let sum = 0;
  for (let seed = firstSeed; seed <= lastSeed; seed++) {
    try {
      sum += runSeed(seed);
    } catch (error) {
      throw new Error(`seed ${seed}: ${error instanceof Error ? error.message : error}`, { cause: error });
    }
  }
  return sum / (lastSeed - firstSeed + 1);
}

const stepCountOf = ({ lease }: { readonly lease?: boolean }) => (lease ? 6000 : 3000);
const meanCommittedEntries = (runOptions: Omit<RandomRunOptions, "seed" | "steps">) =>
  meanOverSeeds(
    (seed) => runWithRandomFaults({ ...runOptions, seed, steps: stepCountOf(runOptions) }).appliedEntriesByIndex.length,
  );

/**
 * Settings that make messages and writes take as long as elections, so that leaders are usually replaced in
 * mid-operation. The action `cut` partitions the network, and `hang` hangs a disk.
 */
const leaderChurn = {
  slow: true,
  actionWeights: { deliver: 25, tick: 60, write: 30, crash: 2, restart: 4, cut: 0, hang: 0, propose: 3, read: 0 },
};

const timeoutMs = 3_600_000;

describe("Under message loss, duplication, reordering, crashes, hung disks and partitions, members", () => {
  for (const members of [1, 2, 3, 5])
    test(
      `agree and make progress in a cluster of ${members}`,
      () => expect(meanCommittedEntries({ members })).toBeGreaterThan(10),
      timeoutMs,
    );

  for (const members of [2, 4])
    test(
      `agree and make progress in a cluster of ${members} plus a witness`,
      () => expect(meanCommittedEntries({ members, witness: true })).toBeGreaterThan(10),
      timeoutMs,
    );

  test(
    "agree and make progress despite constant leader changes",
    () => {
      expect(meanCommittedEntries({ members: 3, ...leaderChurn })).toBeGreaterThan(10);
      expect(meanCommittedEntries({ members: 2, witness: true, ...leaderChurn })).toBeGreaterThan(5);
    },
    timeoutMs,
  );

  test(
    "agree and make progress during single-step membership changes",
    () => {
      expect(meanCommittedEntries({ members: 5, membershipChanges: "simple" })).toBeGreaterThan(10);
    },
    timeoutMs,
  );

  test(
    "agree and make progress during joint membership changes with a witness",
    () => {
      expect(meanCommittedEntries({ members: 5, witness: true, membershipChanges: "joint" })).toBeGreaterThan(10);
    },
    timeoutMs,
  );

  test(
    "serve no stale lease reads despite clock drift",
    () => {
      expect(meanCommittedEntries({ members: 3, lease: true })).toBeGreaterThan(10);
    },
    timeoutMs,
  );

  test(
    "serve no stale lease reads with a witness, even during membership changes",
    () => {
      expect(meanCommittedEntries({ members: 2, witness: true, lease: true })).toBeGreaterThan(10);
      expect(
        meanCommittedEntries({ members: 5, witness: true, membershipChanges: "joint", lease: true }),
      ).toBeGreaterThan(10);
    },
    timeoutMs,
  );
});

describe("A healthy cluster", () => {
  const cases: Omit<MemberLossScenario, "seed">[] = [
    { members: 3, lost: 1, failureMode: "crash" },
    { members: 3, lost: 1, failureMode: "hang" },
    { members: 3, lost: 1, failureMode: "isolate" },
    { members: 3, lost: 1, failureMode: "isolateFromLeader" },
    { members: 5, lost: 2, failureMode: "crash" },
    { members: 2, witness: true, lost: 1, failureMode: "crash" },
    { members: 2, witness: true, lost: 1, failureMode: "hang" },
    { members: 2, witness: true, lost: 1, failureMode: "isolate" },
    { members: 2, witness: true, lost: 1, failureMode: "isolateFromLeader" },
    { members: 4, witness: true, lost: 2, failureMode: "crash" },
    { members: 4, witness: true, lost: 2, failureMode: "hang" },
  ];
  for (const loss of cases)
    test(
      `survives the loss of any ${loss.lost} of ${loss.members} members${loss.witness ? " (the cluster also has a witness, which may be among the lost)" : ""}: ${loss.failureMode}`,
      () => expect(meanOverSeeds((seed) => ticksToRecoverFromLoss({ ...loss, seed }))).toBeLessThan(60),
      timeoutMs,
    );
});

describe("A cluster with one rolled-back disk", () => {
  const cases: Omit<DiskRollbackScenario, "seed" | "powerCut">[] = [
    { members: 2 },
    { members: 3 },
    { members: 5 },
    { members: 2, witness: true },
  ];
  for (const rollback of cases)
    for (const powerCut of [false, true])
      test(
        `loses nothing and makes progress with ${rollback.members} members${rollback.witness ? " and a witness" : ""}${powerCut ? ", after a cluster-wide power cut" : ""}`,
        () =>
          expect(meanOverSeeds((seed) => ticksToRecoverFromRollback({ ...rollback, powerCut, seed }))).toBeLessThan(60),
        timeoutMs,
      );

  test("fails the checks if startup recovery is skipped", () => {
    const injectedBugs = { skipsRecovery: true };
    for (const powerCut of [false, true])
      expect(() =>
        meanOverSeeds((seed) => ticksToRecoverFromRollback({ members: 3, powerCut, seed, injectedBugs })),
      ).toThrow(/log was lost|[Tt]wo leaders|applied before/);
  });
});

describe("The invariant checks", () => {
  // These settings expose particular bugs quickly. They were found by random search.
  const frequentCrashes = {
    actionWeights: { deliver: 80, tick: 200, write: 40, crash: 6, restart: 12, cut: 1, heal: 3, hang: 0, read: 0 },
  };
  const competingCandidates = {
    slow: true,
    actionWeights: { deliver: 80, tick: 60, write: 40, crash: 0, cut: 3, propose: 8, read: 0, campaign: 5 },
  };
  const longPartitions = {
    slow: true,
    actionWeights: { tick: 40, write: 120, crash: 0, cut: 1, heal: 0, read: 10, hang: 0, campaign: 0 },
  };

  /** Returns the error of the first seed that exposes the bug. */
  const firstFailure = (
    injectedBugs: InjectedBugs,
    runOptions: Omit<RandomRunOptions, "seed" | "steps"> = { members: 3 },
  ): string => {
    for (let seed = 1; seed <= 500; seed++) {
      try {
        runWithRandomFaults({ ...runOptions, seed, steps: stepCountOf(runOptions), injectedBugs });
      } catch (error) {
        return String(error);
      }
    }
    return "not caught";
  };
  const divergencePattern = /applied before|committed up to|log was lost/;

  test("catch a leader that commits without a quorum", () => {
    expect(firstFailure({ commitsWithoutQuorum: true })).toMatch(
      /do not go on|applied before|committed up to|log was lost/,
    );
  }, 120_000);

  test("catch a member that votes twice in a term", () => {
    expect(firstFailure({ votesTwice: true })).toContain("Two leaders of term");
  }, 120_000);

  // Disable startup recovery, in which a restarted member queries its peers, because it would usually mask this bug.
  test("catch a member that does not persist its vote", () => {
    const injectedBugs = { forgetsVotes: true, skipsRecovery: true };
    expect(firstFailure(injectedBugs, { members: 3, partitionKind: "member", ...frequentCrashes })).toContain(
      "Two leaders of term",
    );
  }, 120_000);

  test("catch a member that acknowledges entries without writing them", () => {
    expect(firstFailure({ skipsWrites: true })).toMatch(
      /applied before|applies|go on|Raft log|Two leaders|committed up to/,
    );
  }, 120_000);

  test("catch a leader that commits an earlier term's entry by counting replicas", () => {
    expect(
      firstFailure({ commitsEarlierTerms: true }, { members: 3, partitionKind: "member", ...competingCandidates }),
    ).toMatch(divergencePattern);
  }, 120_000);

  test("catch a witness that forgets its last acknowledged entry", () => {
    expect(firstFailure({ witnessForgetsLogPosition: true }, { members: 2, witness: true })).toMatch(divergencePattern);
  }, 120_000);

  test("catch a lease that never expires", () => {
    expect(firstFailure({ leaseNeverExpires: true }, { members: 3, lease: true })).toContain(
      "was applied before it began",
    );
  }, 120_000);

  test("catch voters that ignore the leader's lease", () => {
    expect(
      firstFailure({ votersIgnoreLease: true }, { members: 3, lease: true, partitionKind: "pair", ...longPartitions }),
    ).toContain("was applied before it began");
  }, 120_000);

  test("catch a member that applies entries out of order", () => {
    expect(firstFailure({ appliesOutOfOrder: true })).toMatch(/applies \d+ after/);
  }, 120_000);

  test("catch a leader that serves reads without a quorum", () => {
    expect(firstFailure({ readsWithoutQuorum: true })).toContain("was applied before it began");
  }, 120_000);
});
