import { expect, test } from "bun:test";
import { aimsOf, type Phase, type Results } from "./report.ts";

const phase = (name: string, changes: Partial<Phase> = {}): Phase => ({
  ...{ name, seconds: 60, diskMbPerMinute: 2, swapMbPerMinute: 0, casualties: [], error: undefined },
  busy: [{ app: "busy", ms: 10 }],
  rare: [{ app: "rare", ms: 100 }],
  ...changes,
});

function missedAims(changes: Partial<Results>): string[] {
  const restart = { seconds: 100, visits: [], missing: [] };
  const results = { apps: 30, phases: [phase("rest"), phase("leak")], baseline: phase("alone") };
  return aimsOf({ ...results, restart, ...changes }).flatMap(([name, , , isMet]) => (isMet === false ? [name] : []));
}

test("the leaking app may fail requests only during the leak", () => {
  const rare = [{ app: "leaky", ms: 1, failure: "status 502" }];
  expect(missedAims({ phases: [phase("rest"), phase("leak", { rare, victim: "leaky" })] })).toEqual([]);
  expect(missedAims({ phases: [phase("rest", { rare }), phase("leak")] })).toEqual([
    "Failed requests outside the leaking app",
  ]);
});

test("an aim is not met if its phase failed or did not run", () => {
  expect(missedAims({ phases: [], restart: { seconds: 1, visits: [], missing: ["rare"] } })).toHaveLength(9);
  expect(missedAims({ baseline: phase("alone", { error: "failed" }) })).toEqual([
    "Busy app's p99, at rest",
    "Busy app's p99, until the restart",
  ]);
});
