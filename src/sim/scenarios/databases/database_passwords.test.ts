/** Tests a deploy that gives a running database another password. */
import { expect } from "bun:test";
import { composeFile, projectDir, scenario, service } from "../shop.test_support.ts";
import { SqlServer } from "./sql_server.test_support.ts";

const database = (environment: object, more: object = {}) =>
  composeFile(service("db", { image: "postgres:17", environment, ...more }));
const allow = "--allow blank:db:password";

scenario("a new password is a hazard until the database accepts it, and so is going back", async (shop, cluster) => {
  const server = new SqlServer(cluster);
  await cluster.writeProjectFiles(projectDir, database({ POSTGRES_PASSWORD: "$WORD" }));
  await shop.mustRun("deploy -e WORD=first-word --wait");
  const refused = await shop.run("env shop WORD=second-word");
  expect(refused.stderr).toContain('new password of postgres ("password authentication failed")');
  expect(refused.stderr).toContain('"wherry db password shop/db"');
  expect(refused.stderr).not.toContain("second-word");
  server.login = "unknown";
  expect((await shop.run("deploy -e WORD=second-word")).stderr).toContain(allow);
  server.login = "accepted";
  await shop.mustRun("deploy -e WORD=second-word --wait");
  server.login = "refused";
  expect((await shop.run("rollback shop")).stderr).toContain("refuses that release's password");
  server.login = "unknown";
  await shop.mustRun("rollback shop");
  await shop.mustRun(`deploy -e WORD=third-word ${allow}`);
});

scenario("a password in the file or in a secret is a hazard too", async (shop, cluster) => {
  new SqlServer(cluster);
  const withSecret = (word: string) => {
    const file = database({ POSTGRES_PASSWORD_FILE: "/run/secrets/word" }, { secrets: ["word"] })["compose.yaml"];
    return { "compose.yaml": `${file}\nsecrets: {word: {environment: WORD}}`, ".env": `WORD=${word}` };
  };
  const deploy = async (files: Record<string, string>) => {
    await cluster.writeProjectFiles(projectDir, files);
    return shop.run("deploy");
  };
  expect((await deploy(database({ POSTGRES_PASSWORD: "first-word" }))).code).toBe(0);
  expect((await deploy(database({ POSTGRES_PASSWORD: "second-word" }))).stderr).toContain(allow);
  expect((await deploy(withSecret("second-word"))).stderr).toContain(allow);
  expect((await deploy(withSecret("first-word"))).code).toBe(0);
});

scenario("a database in memory and a client of a database may get any password", async (shop, cluster) => {
  new SqlServer(cluster);
  const environment = { POSTGRES_PASSWORD: "$WORD" };
  const inMemory = service("db", { image: "postgres:17", environment, tmpfs: ["/var/lib/postgresql/data"] });
  const client = service("dumps", { image: "postgres:17", environment, command: "sim sleep 99999999" });
  await cluster.writeProjectFiles(projectDir, composeFile(inMemory, client));
  await shop.mustRun("deploy -e WORD=first-word");
  await shop.mustRun("deploy -e WORD=second-word");
});
