/** Tests a deploy to a domain that an app in another namespace has just stopped using. */
import { expect } from "bun:test";
import { composeFile, projectDir, scenario, service } from "../shop.test_support.ts";

scenario("a deploy waits for the domain of a removed app", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, composeFile(service("web", { expose: [80] })));
  await shop.mustRun("deploy --host a.test --tls internal");
  await shop.mustRun("compose down");
  expect(await shop.mustRun("deploy --name blog --host a.test --tls internal")).toContain("waiting, because a.test");
  expect(cluster.backendsOf({ host: "a.test" })).not.toEqual([]);
});
