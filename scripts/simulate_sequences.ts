/**
 * The `--volumes`, `--deploys` and `--tenants` modes of scripts/simulate.ts: generated sequences of user operations.
 */
import { loadLazyModules } from "../src/sim/lazy_modules.test_support.ts";
import { SimulationFailure, type SimulationResult } from "../src/sim/simulation.ts";
import {
  describeFields,
  describeResult,
  type SequencePlan,
  type SequenceResult,
  shrink,
} from "../src/sim/workloads/sequences.ts";

export interface SequenceWorkload<Plan extends SequencePlan> {
  readonly flag: string;
  drawPlan(seed: number): Plan;
  simulatePlan(seed: number, plan: Plan): Promise<SimulationResult<SequenceResult>>;
}

export interface SequenceOptions {
  readonly trace: boolean;
  readonly shrink: boolean;
  /** Print one line for each seed that fails, and none for the others. */
  readonly brief: boolean;
}

/** Returns the exit code. */
export async function simulateSequences<Plan extends SequencePlan>(
  { flag, drawPlan, simulatePlan }: SequenceWorkload<Plan>,
  seeds: readonly number[],
  options: SequenceOptions,
): Promise<number> {
  await loadLazyModules();
  const seedsByFailure = new Map<string, number[]>();
  const fail = (name: string, seed: number) => seedsByFailure.set(name, [...(seedsByFailure.get(name) ?? []), seed]);
  for (const seed of seeds) {
    const replay = `replay: bun run simulate ${flag} --seed ${seed}`;
    let plan = drawPlan(seed);
    const startedMs = performance.now();
    try {
      let { value, hash, lines } = await simulatePlan(seed, plan);
      const names = value.violations.map(({ name }) => name);
      const lastName = names.at(-1);
      for (const name of names) fail(name, seed);
      if (options.shrink && lastName !== undefined) {
        plan = await shrink(plan, lastName, (shorter) => simulatePlan(seed, shorter));
        ({ value, hash, lines } = await simulatePlan(seed, plan));
      }
      if (options.trace) console.log(lines.join("\n"));
      if (!options.brief && (seeds.length === 1 || names.length > 0)) console.log(describeResult(value));
      const took = `${Math.round(performance.now() - startedMs)} ms`;
      const counts = `operations=${plan.operations.length}`;
      if (names.length > 0) console.log(`seed ${seed}: ${names.join(", ")}${options.brief ? "" : `\n${replay}`}`);
      else if (!options.brief) console.log(`seed ${seed}: ok trace=${hash.slice(0, 16)} ${counts} (${took})`);
    } catch (error) {
      fail("crash", seed);
      if (options.trace && error instanceof SimulationFailure) console.log(error.lines.join("\n"));
      const cause = error instanceof Error && error.cause instanceof Error ? error.cause.stack : error;
      console.log([plan.setup, ...plan.operations].map(describeFields).join("\n"));
      console.log(`${cause}\nseed ${seed}: crash\n${replay}`);
    }
  }
  const failed = new Set([...seedsByFailure.values()].flat());
  for (const [name, each] of [...seedsByFailure].sort())
    console.log(`${name}: ${each.length} (${each.slice(0, 12).join(",")}${each.length > 12 ? ",..." : ""})`);
  if (seeds.length > 1) console.log(`${seeds.length - failed.size} seeds passed, ${failed.size} failed`);
  if (failed.size === 0) return 0;
  return seedsByFailure.has("crash") ? 127 : 129;
}
