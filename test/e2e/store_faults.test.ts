/** Members of the store as real processes, killed, stopped and cut off under load; `bun run faults --minutes M` runs it for longer. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { Violation } from "../../src/sim/violation.ts";
import type { InjectedBug } from "../integration/store_faults/protocol.ts";
import { runFaults } from "../integration/store_faults/workload.ts";

setDefaultTimeout(400_000);

/** What the first run that is caught is caught by. */
async function caught(breaks: InjectedBug, seconds: number, only: readonly string[]): Promise<string> {
  for (let seed = 1; seed <= 6; seed++)
    try {
      await runFaults({ seed, seconds, breaks, only });
    } catch (error) {
      if (error instanceof Violation) return `${error.kind}: ${error.message}`;
      throw error;
    }
  return "not caught";
}

test("three processes that are killed, stopped and cut off keep one history", async () => {
  const seed = 1 + Math.floor(Math.random() * 1_000_000);
  console.log(`seed ${seed}`);
  const { acknowledged, terms } = await runFaults({ seed, seconds: 20 });
  expect(acknowledged).toBeGreaterThanOrEqual(100);
  expect(terms).toBeGreaterThan(1);
});

test("so do two and a witness", async () => {
  const seed = 1 + Math.floor(Math.random() * 1_000_000);
  console.log(`seed ${seed}`);
  const { acknowledged, terms } = await runFaults({ seed, seconds: 15, members: 2, witness: true });
  expect(acknowledged).toBeGreaterThanOrEqual(100);
  expect(terms).toBeGreaterThan(1);
});

test("a member that reads without asking the others is caught", async () => {
  expect(await caught("stale reads", 6, ["one cut off"])).toMatch(
    /^correctness: .* when revision \d+ had been answered/,
  );
});

test("a member that keeps an event from its watchers is caught", async () => {
  expect(await caught("lost events", 3, [])).toMatch(/^correctness: (the history has revision|the watcher at)/);
});
