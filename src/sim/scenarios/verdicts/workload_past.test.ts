/** Tests `wherry logs` and `wherry why` on the past of a plain workload. */

import { expect } from "bun:test";
import type { NodeQuery } from "../../../health/logs/node_logs.ts";
import { scenario } from "../shop.test_support.ts";

scenario("the past of a workload and its Service is found, although their names differ", async (shop, { node }) => {
  const queries: NodeQuery[] = [];
  await node.stop();
  node.nodeLogs = {
    add: async () => {},
    save: async () => {},
    run: async () => {},
    free: async () => {},
    async search(query) {
      queries.push(query);
      return { lines: [], hasMore: false, groups: [], gaps: [], untilUs: query.untilUs };
    },
  };
  await node.start();
  await shop.mustRun("create deployment api --image nginx:1 --replicas 0");
  await shop.mustRun("expose deployment api --name front --port 80");
  const namesFor = (line: string) => shop.mustRun(`logs ${line}`).then(() => queries.at(-1)?.services);
  expect(await namesFor("deployment/api --requests")).toEqual(["api", "front"]);
  expect(await namesFor("deployment/api --grep GET")).toEqual(["api"]);
  expect(await namesFor("service/front --requests")).toEqual(["front"]);
  expect(await namesFor("service/front --grep GET")).toEqual(["api"]);

  const counts = { requests: 120, clientErrors: 0, serverErrors: 64, durations: {} };
  node.proxy.requests.push({ namespace: "default", app: "", name: "front", atMs: shop.cluster.clock.now(), ...counts });
  await shop.cluster.sleep(1000);
  expect(await shop.mustRun("why deployment/api --since 1h")).toMatch(
    /64 of 120 requests failed.*logs deployment\/api --since/s,
  );
});
