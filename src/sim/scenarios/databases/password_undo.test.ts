import { expect } from "bun:test";
import { composeFile, projectDir, scenario, service } from "../shop.test_support.ts";
import { Accounts } from "./sql_server.test_support.ts";

scenario("an app that keeps its own copy of the password gets that password back", async (shop, cluster) => {
  const accounts = new Accounts(cluster, "app");
  const web = service("web", {
    command: "sim listen 0.0.0.0:3000 200",
    environment: { PROJECT: "shop", SERVICE: "web", DB_AUTH: "$WORD" },
  });
  const environment = { MARIADB_USER: "app", MARIADB_PASSWORD: "$WORD", MARIADB_ROOT_PASSWORD: "$WORD" };
  const files = composeFile(web, service("db", { image: "mariadb:11", environment }));
  cluster.onStart(({ id, environment }) => {
    const process = cluster.node.docker.containers.get(id)?.process;
    if (environment.SERVICE !== "web" || process === undefined) return;
    const statusAt = process.statusAt.bind(process);
    process.statusAt = (...args) => statusAt(...args) && (accounts.accepts("app") ? 200 : 500);
  });
  await cluster.writeProjectFiles(projectDir, { ...files, ".env": "WORD=app" });
  await shop.mustRun("deploy --host web=shop.test --port 3000 --tls internal");
  await cluster.sleep(100_000);
  expect(await shop.run("db password shop --generate")).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("the password was changed back"),
  });
  expect(accounts.accepts("app")).toBe(true);
  await cluster.sleep(200_000);
  expect(await shop.mustRun("status shop")).not.toContain("db password");
  expect((await cluster.containers("shop"))[0]?.environment.DB_AUTH).toBe("app");
});
