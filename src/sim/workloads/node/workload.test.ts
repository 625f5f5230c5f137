import { expect, setDefaultTimeout, test } from "bun:test";
import { lastSeed, simulationTimeoutMs } from "../../limits.test_support.ts";
import type { SimulatedNode } from "../../node.ts";
import { simulate } from "../../simulation.ts";
import { Violation } from "../../violation.ts";
import { runWorkload } from "./workload.ts";

setDefaultTimeout(simulationTimeoutMs);

for (let seed = 1; seed <= Math.min(10, lastSeed); seed++)
  test(`the invariants hold for one node under load and faults, seed ${seed}${seed > 2 ? " (slow)" : ""}`, async () => {
    const { value } = await simulate(seed, (sim) => runWorkload(sim, { minutes: 2 }));
    expect(value.acknowledged).toBeGreaterThan(50);
    expect(Object.keys(value.faults).length).toBeGreaterThan(2);
  });

test("a run under load and faults is the same for the same seed", async () => {
  const run = () => simulate(11, (sim) => runWorkload(sim, { minutes: 1 }));
  const first = await run();
  const second = await run();
  expect(second.lines).toEqual(first.lines);
  expect(second.value).toEqual(first.value);
});

/** Runs the workload on a deliberately broken host, and returns the kind of violation that the checks find. */
async function findViolationKind(
  seed: number,
  prepare: (node: SimulatedNode) => void,
): Promise<Violation["kind"] | undefined> {
  try {
    await simulate(seed, (sim) => runWorkload(sim, { minutes: 2, prepare }));
    return undefined;
  } catch (error) {
    const cause = error instanceof Error ? error.cause : undefined;
    if (cause instanceof Violation) return cause.kind;
    throw error;
  }
}

test("a disk that ignores syncs is caught as a correctness violation", async () => {
  // Try several seeds, because not every seed cuts the power while there is unsynced data.
  let violationKind: Violation["kind"] | undefined;
  for (let seed = 1; violationKind !== "correctness" && seed <= 10; seed++)
    violationKind = await findViolationKind(seed, ({ disk }) => {
      disk.ignoresSyncs = true;
    });
  expect(violationKind).toBe("correctness");
});

test("a proxy that ignores updates is caught as a liveness violation (slow)", async () => {
  const violationKind = await findViolationKind(1, ({ proxy }) => {
    proxy.apply = async () => undefined;
  });
  expect(violationKind).toBe("liveness");
});
