/** Tests what a manual rollback asks about, and how long it waits. */
import { expect } from "bun:test";
import { composeFile, projectDir, scenario, service } from "../shop.test_support.ts";

scenario("a rollback removes a variable that a later release has set for the first time", async (shop, cluster) => {
  const environment = { PROJECT: "shop", SERVICE: "web", LEVEL: `\${LEVEL:-}` };
  await cluster.writeProjectFiles(projectDir, composeFile(service("web", { environment })));
  await shop.mustRun("deploy");
  await shop.mustRun("env shop LEVEL=2");
  expect(await shop.mustRun("rollback shop 1")).toContain("changes the variables LEVEL");
  await cluster.sleep(10_000);
  expect(await shop.levelEnvByService()).toEqual({ web: "" });
});

scenario("the time limit of a rollback applies to the wait for a dependency", async (shop, cluster) => {
  const web = service("web", { depends_on: { db: { condition: "service_healthy" } } });
  const db = (check: string) =>
    service("db", { healthcheck: { test: ["CMD", "sim", ...check.split(" ")], interval: "2s", timeout: "2m" } });
  for (const check of ["sleep 50000 exit 0", "exit 0"]) {
    await cluster.writeProjectFiles(projectDir, composeFile(web, db(check)));
    await shop.mustRun("deploy");
  }
  const { stdout, stderr } = await shop.run("rollback shop 1 --timeout 30s");
  expect(stdout + stderr).toContain("not healthy after 30");
});
