/** Runs a randomized volume test plan in the simulator, and shrinks a plan that fails. */
import { type SimulationResult, simulate } from "../../simulation.ts";
import { type SequenceResult, shrink } from "../sequences.ts";
import type { Plan } from "./plan.ts";
import { runSequence } from "./sequence.ts";
import { SimCluster } from "./sim_cluster.ts";
import type { ViolationName } from "./violations.ts";

/** Lets a test break the cluster on purpose. */
export type Sabotage = (cluster: SimCluster) => void;

export function simulatePlan(seed: number, plan: Plan, sabotage?: Sabotage): Promise<SimulationResult<SequenceResult>> {
  return simulate(seed, async (sim) => {
    const cluster = await SimCluster.start(sim, plan.setup);
    sabotage?.(cluster);
    return sim.clock.complete(runSequence(cluster, plan), 4 * 3_600_000, "the sequence");
  });
}

export function shrinkPlan(seed: number, plan: Plan, violation: ViolationName, sabotage?: Sabotage): Promise<Plan> {
  return shrink(plan, violation, (candidate) => simulatePlan(seed, candidate, sabotage));
}
