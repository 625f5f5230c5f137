/**
 * Checks that the randomized deploy tests detect faults, by injecting each fault on purpose. The randomized tests
 * themselves are run by scripts/test.ts.
 */
import { beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { loadLazyModules } from "../../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import type { EditName } from "./edits.ts";
import { generatePlan, type Operation, type Setup } from "./plan.ts";
import { type Sabotage, simulatePlan } from "./simulate_plan.ts";
import { hazardsIn } from "./user.ts";
import type { ViolationName } from "./violations.ts";

setDefaultTimeout(simulationTimeoutMs);
beforeAll(loadLazyModules);

const setup: Setup = { storage: "volume", hasImageVolume: false, port: "web", hasRoute: false, neighbour: "none" };
const up: Operation = { type: "deploy", entry: "up", prunes: false, confirms: false };

/** Changes the arguments of every command after the first. */
function editArguments(change: (argv: readonly string[]) => readonly string[]): Sabotage {
  return (cluster) => {
    const wherry = cluster.wherry.bind(cluster);
    let count = 0;
    cluster.wherry = (checkout, argv, killAfterMs) => wherry(checkout, count++ > 0 ? change(argv) : argv, killAfterMs);
  };
}

/** Automatically confirms every risk ("hazard") that Wherry reports, so that the simulated user never sees it. */
const hideHazards: Sabotage = (cluster) => {
  const wherry = cluster.wherry.bind(cluster);
  cluster.wherry = async (checkout, argv, killAfterMs) => {
    const result = await wherry(checkout, argv, killAfterMs);
    const flags = hazardsIn(result.stdout + result.stderr).flatMap((id) => ["--allow", id]);
    return flags.length === 0 ? result : wherry(checkout, [...argv, ...flags], killAfterMs);
  };
};

const skipLaterCommands = editArguments(() => ["get", "namespaces"]);
/** Each row has the expected violation, the edit between two deploys, and the fault to inject. */
const faults: readonly [ViolationName, EditName | undefined, Sabotage][] = [
  ["marker-lost", "replace-mount", hideHazards],
  ["two-writers", "rename-service", hideHazards],
  ["value-blanked", "unset-password", hideHazards],
  ["not-running", "image", skipLaterCommands],
  ["still-published", "remove-port", skipLaterCommands],
  ["safe-edit-rejected", "variable", editArguments((argv) => [...argv, "no-such-service"])],
  ["needless-restart", undefined, editArguments((argv) => [...argv, "--force-recreate"])],
];

test.each(faults)("an injected fault is reported as %s", async (name, change, sabotage) => {
  const edits: Operation[] = change === undefined ? [] : [{ type: "edit", change, service: 0, choice: 0 }];
  const { value } = await simulatePlan(1, { setup, operations: [up, ...edits, up] }, sabotage);
  expect(value.violations.map((violation) => violation.name)).toContain(name);
});

test("the same seed produces the same trace", async () => {
  const plan = generatePlan(6, { deploys: 1 });
  expect((await simulatePlan(6, plan)).hash).toBe((await simulatePlan(6, plan)).hash);
});

test("a route that gets a login counts as closed", async () => {
  const login: Operation = { type: "edit", change: "login", service: 0, choice: 0 };
  const operations = [up, login, up, login, up];
  expect((await simulatePlan(1, { setup: { ...setup, hasRoute: true }, operations })).value.violations).toEqual([]);
});

test.each(["down", "delete"] as const)(
  "after %s, a deploy from another host finds a bind mount's data",
  async (type) => {
    const removal: Operation = { type, volumes: false, confirms: false, skipsWaitForStop: false };
    const operations = [up, removal, { ...up, entry: "laptop-deploy" as const }];
    expect((await simulatePlan(1, { setup: { ...setup, storage: "bind" }, operations })).value.violations).toEqual([]);
  },
);
