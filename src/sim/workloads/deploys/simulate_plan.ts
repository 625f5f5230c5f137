/** Runs a randomized deploy test in the simulator. */
import { type SimulationResult, simulate } from "../../simulation.ts";
import type { SequenceResult } from "../sequences.ts";
import type { Plan } from "./plan.ts";
import { runSequence } from "./sequence.ts";
import { SimCluster, simProjectSettings } from "./sim_cluster.ts";

/** Lets a test break the cluster on purpose. */
export type Sabotage = (cluster: SimCluster) => void;

export function simulatePlan(seed: number, plan: Plan, sabotage?: Sabotage): Promise<SimulationResult<SequenceResult>> {
  return simulate(seed, async (sim) => {
    const cluster = new SimCluster(sim);
    await sim.clock.complete(cluster.start(), 60_000, "the server");
    sabotage?.(cluster);
    return sim.clock.complete(runSequence(cluster, simProjectSettings, plan), 4 * 3_600_000, "the sequence");
  });
}
