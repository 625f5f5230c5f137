/**
 * Runs the simulator's generated sequences on real servers, with btrfs and restic. By default it runs one short
 * sequence on one server. WHERRY_TEST_SEQUENCES=A..B runs those seeds instead, on one or three servers. Each seed takes
 * minutes.
 */
import { expect, setDefaultTimeout, test } from "bun:test";
import { describeResult } from "../../src/sim/workloads/sequences.ts";
import { generatePlan, type PlanLimits } from "../../src/sim/workloads/volumes/plan.ts";
import { runSequence } from "../../src/sim/workloads/volumes/sequence.ts";
import { seedsFromEnvironment } from "./support/seeds.ts";
import { RealCluster } from "./support/sequence_cluster.ts";

setDefaultTimeout(1_800_000);

/** This seed backs up, restores in place, deletes, undeletes, takes a snapshot and rolls back. */
const short = {
  seed: 1159,
  limits: { length: 6, setup: { servers: 1, storage: "replicated", volumes: ["data", "wal"] } },
} as const;

function chosenRuns(): { readonly seed: number; readonly limits: PlanLimits }[] {
  return seedsFromEnvironment("WHERRY_TEST_SEQUENCES")?.map((seed) => ({ seed, limits: {} })) ?? [short];
}

for (const { seed, limits } of chosenRuns())
  test(`the sequence of seed ${seed} violates no invariant`, async () => {
    const plan = generatePlan(seed, { ...limits, isReal: true });
    const cluster = await RealCluster.create("wherry-seq");
    try {
      await cluster.start(plan.setup.servers);
      const result = await runSequence(cluster, plan);
      console.log(describeResult(result));
      expect(result.violations).toEqual([]);
    } finally {
      await cluster.destroy();
    }
  });
