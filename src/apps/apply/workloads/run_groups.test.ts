import { expect, test } from "bun:test";
import { simulate } from "../../../sim/simulation.ts";
import { Cluster, planAfter, service } from "../../check/cluster.test_support.ts";
import { planRunStateOrThrow } from "../../deploy/lifecycle/stop_start.ts";
import { runStopsThenStarts } from "./run_groups.ts";

test("if a service fails to stop during a restart, its dependencies keep running and unrelated services still restart", async () => {
  const cluster = new Cluster();
  const services = [service("app", "depends_on: [db]"), service("db"), service("cache")].join(", ");
  await planAfter([{ services }], cluster);
  const request = { namespace: "shop", project: "shop", action: "restart", graceSeconds: 1 } as const;
  const { groups } = await planRunStateOrThrow(cluster, request);
  await simulate(1, async ({ clock }) => {
    const completedSteps: string[] = [];
    const running = runStopsThenStarts(
      { api: cluster.api, clock, report: () => {} },
      groups,
      async ({ type, target }) => {
        if (type === "stop" && target.name === "app") throw new Error("the node is down");
        completedSteps.push(`${type} ${target.name}`);
      },
    );
    expect(await running.catch(String)).toBe("Error: the node is down\ndb was not stopped because app did not stop");
    expect(completedSteps.sort()).toEqual(["start app", "start cache", "stop cache"]);
  });
});
