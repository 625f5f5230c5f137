import { expect, test } from "bun:test";
import { drawPlan } from "./plan.ts";
import { simulatePlan } from "./simulate_plan.ts";

test("a sequence runs", async () => {
  expect((await simulatePlan(1, drawPlan(1))).value.violations).toEqual([]);
}, 900_000);
