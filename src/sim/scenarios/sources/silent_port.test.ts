import { expect } from "bun:test";
import { composeFile, scenario, service } from "../shop.test_support.ts";

scenario("a sync does not wait for a silent published port, but its trial does", async (shop, cluster) => {
  const web = service("web", {
    ports: ["8080:80"],
    volumes: ["/data"],
    command: "sim sleep 9999000 listen 0.0.0.0:80 200",
  });
  await shop.mustRun(`source add ${await cluster.push("shop", composeFile(web))} --timeout 60s`);
  expect(await shop.releaseOutcomes()).not.toEqual(["1 deployed"]);
  await cluster.sleep(700_000);
  expect(await shop.releaseOutcomes()).toEqual(["1 failed"]);
});
