/** Kills, pauses and partitions real store members under load. `bun run faults` runs longer, and with other seeds. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { Violation } from "../../src/sim/violation.ts";
import type { InjectedBug } from "../integration/store_faults/protocol.ts";
import { runFaults } from "../integration/store_faults/workload.ts";

setDefaultTimeout(400_000);

/** Tries up to six seeds with an injected bug, and returns the first violation that is detected. */
async function firstViolation(injectedBug: InjectedBug, seconds: number, only: readonly string[]): Promise<string> {
  for (let seed = 1; seed <= 6; seed++)
    try {
      await runFaults({ seed, seconds, injectedBug, only });
    } catch (error) {
      if (error instanceof Violation) return `${error.kind}: ${error.message}`;
      throw error;
    }
  return "not caught";
}

test("three members keep a consistent history while they are killed, paused and partitioned", async () => {
  const { acknowledged, terms } = await runFaults({ seed: 1, seconds: 20 });
  expect(acknowledged).toBeGreaterThanOrEqual(100);
  expect(terms).toBeGreaterThan(1);
});

test("two members and a witness keep a consistent history under the same faults", async () => {
  const { acknowledged, terms } = await runFaults({ seed: 2, seconds: 15, members: 2, witness: true });
  expect(acknowledged).toBeGreaterThanOrEqual(100);
  expect(terms).toBeGreaterThan(1);
});

test("a member that serves stale reads is detected", async () => {
  expect(await firstViolation("stale reads", 6, ["one cut off"])).toMatch(
    /^correctness: .* when revision \d+ had been answered/,
  );
});

test("a member that drops a watch event is detected", async () => {
  expect(await firstViolation("lost events", 3, [])).toMatch(/^correctness: (the history has revision|the watcher at)/);
});
