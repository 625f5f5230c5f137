/** Tests watches of one object whose last change is older than the store's history. */
import { expect } from "bun:test";
import { scenario } from "./shop.test_support.ts";

scenario("wait and get --watch follow an object that has not changed since a compaction", async (shop, cluster) => {
  await shop.mustRun("create configmap old");
  await shop.mustRun("create configmap newer");
  await cluster.sleep(400_000);
  const { metadata } = JSON.parse(await shop.mustRun("get configmap old -o json"));
  const list = `/api/v1/configmaps?resourceVersion=${metadata.resourceVersion}&resourceVersionMatch=Exact`;
  expect((await shop.run(`get --raw ${list}`)).stderr).toContain("too old");

  const outputs = Promise.all([
    shop.mustRun("wait configmap/old --for=jsonpath={.metadata.labels.step}=two"),
    shop.mustRun("get configmap old --watch --request-timeout=5s --no-headers"),
    shop.mustRun("get configmap old --watch-only --request-timeout=5s -o name"),
  ]);
  await cluster.sleep(2000);
  await shop.mustRun("label configmap old step=two");
  expect(await outputs).toEqual([
    "configmap/old condition met\n",
    expect.stringMatching(/^old .*\nold .*\n$/),
    "configmap/old\n",
  ]);
});
