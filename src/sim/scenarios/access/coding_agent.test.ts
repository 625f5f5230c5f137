/** Tests what the tools of `wherry mcp` leave to the person, even with an admin's kubeconfig. */
import { expect } from "bun:test";
import { ownerLoginPath } from "../../../wherry_api/access/routes.ts";
import { composeFile, type Shop, scenario, service } from "../shop.test_support.ts";
import { Job } from "./people.test_support.ts";

/** Only a deploy on the server mounts its directories. */
const checkout = { host: "node", project: "shop" } as const;
const run = ({ cluster }: Shop, line: string) => cluster.wherry(checkout, line.split(" "), 600_000);

async function asPerson(shop: Shop, line: string): Promise<string> {
  const { code, stderr } = await run(shop, line);
  expect(code, stderr).toBe(0);
  return stderr;
}

const files = (LEVEL: string, fields: object = {}) =>
  composeFile(
    service("web", {
      command: "sim listen 0.0.0.0:80 200",
      expose: [80],
      ...fields,
      environment: { PROJECT: "shop", SERVICE: "web", LEVEL },
    }),
  );

async function asTool(shop: Shop, line: string) {
  shop.cluster.isCodingAgent = true;
  const { stdout } = await run(shop, `${line} -o json`);
  shop.cluster.isCodingAgent = false;
  return JSON.parse(stdout.trimEnd().split("\n").at(-1) ?? "");
}

async function expectLeftToPerson(shop: Shop, line: string, cause: string) {
  const before = await shop.releaseOutcomes();
  const error = { code: "ConfirmationNeeded", cause: expect.stringContaining(cause) };
  expect(await asTool(shop, line)).toMatchObject({ error });
  expect(await shop.releaseOutcomes()).toEqual(before);
}

/** The simulator cannot hash a password. */
const hash = (letter: string) => `$2y$10$${letter.repeat(53)}`;

for (const [type, first, second] of [
  ["password", `--password ada:${hash("a")}`, `--password ada:${hash("b")}`],
  ["password", `--password ada:${hash("a")}`, `--password shop.test=bob:${hash("b")}`],
  ["allow-list", "--allow-from 10.0.0.0/8", "--allow-from 10.9.9.9/32"],
])
  scenario(`only a person's rollback undoes ${second?.slice(0, 24)}, and it says so`, async (shop, cluster) => {
    await cluster.writeProjectFiles(checkout, files("1"));
    await asPerson(shop, `deploy --host web=shop.test ${first}`);
    await asPerson(shop, `deploy ${second}`);
    const text = `replaces the present ${type} of shop.test with the earlier one`;
    for (const line of ["rollback shop --dry-run", "rollback shop"]) await expectLeftToPerson(shop, line, text);
    await cluster.writeProjectFiles(checkout, files("2"));
    await asPerson(shop, "deploy");
    expect(await asTool(shop, "rollback shop 2")).toMatchObject({ outcome: "rolled-back" });
    for (const line of ["rollback shop 1 --dry-run", "rollback shop 1"])
      expect(await asPerson(shop, line)).toContain(text);
  });

scenario("a tool's rollback does not bring back a variable that another user has replaced", async (shop, cluster) => {
  await cluster.writeProjectFiles(
    checkout,
    composeFile(service("web", { environment: { KEY: "$KEY", LEVEL: "$LEVEL" } })),
  );
  await asPerson(shop, "deploy -e KEY=leaked -e LEVEL=1");
  const other = await Job.invite(shop, "grace --role admin");
  await other.mustRun("env shop KEY=new");
  const body = { name: "ada@laptop", device: "laptop", accountIds: [] };
  const { token } = JSON.parse((await other.send({ method: "POST", path: ownerLoginPath, body })).text);
  // The owner's laptop is no other user than the owner on the server.
  const asLaptop = await run(shop, `env shop LEVEL=2 --token ${token}`);
  expect(asLaptop.code, asLaptop.stderr).toBe(0);
  expect(await shop.mustRun("releases shop")).toContain("ada@laptop");
  for (const line of ["rollback shop 1 --dry-run", "rollback shop 1"])
    await expectLeftToPerson(shop, line, "another user's change of the variables KEY");
  expect(await asTool(shop, "rollback shop 2")).toMatchObject({ outcome: "rolled-back" });
  await asPerson(shop, "rollback shop 1");
});

scenario("no tool changes a backup setting, by a deploy or a rollback", async (shop, cluster) => {
  const labels = { "wherry.io/backup-dump-command": "dump" };
  await cluster.writeProjectFiles(checkout, files("1"));
  await asPerson(shop, "deploy");
  await cluster.writeProjectFiles(checkout, files("2", { labels }));
  await expectLeftToPerson(shop, "deploy", "add wherry.io/backup-dump-command to web");
  await asPerson(shop, "deploy");
  await expectLeftToPerson(shop, "rollback shop", "remove wherry.io/backup-dump-command of web");
  await cluster.writeProjectFiles(checkout, files("3", { labels }));
  expect(await asTool(shop, "deploy")).toMatchObject({ outcome: "deployed" });
});

scenario("no tool changes an exclusion, and continuous backups hinder none", async (shop, cluster) => {
  cluster.node.docker.addRegistryImage("postgres:15");
  cluster.node.docker.programs.set("pg_isready", () => ["sim", "exit", "0"]);
  const project = (level: string, labels: object) => {
    const db = { image: "postgres:15", restart: "always", volumes: ["pg:/var/lib/postgresql/data"] };
    const web = service("web", {
      volumes: ["/srv/files:/files"],
      labels,
      command: `sim print ${level} sleep 99999999`,
    });
    return {
      "compose.yaml": JSON.stringify({
        name: "shop",
        services: { ...web, db },
        volumes: { pg: {} },
      }),
    };
  };
  await cluster.writeProjectFiles(checkout, project("1", {}));
  await asPerson(shop, "deploy --continuous-backup");
  await cluster.writeProjectFiles(checkout, project("2", {}));
  expect(await asTool(shop, "deploy")).toMatchObject({ outcome: "deployed" });
  expect(await asTool(shop, "rollback shop")).toMatchObject({ outcome: "rolled-back" });
  await cluster.writeProjectFiles(checkout, project("2", { "wherry.io/backup-exclude": "*" }));
  await expectLeftToPerson(shop, "deploy", "/srv/files");
});

async function deployTwice(shop: Shop) {
  for (const level of ["1", "2"]) {
    await shop.cluster.writeProjectFiles(checkout, files(level));
    await asPerson(shop, "deploy");
  }
}

const releasingLines = ["deploy", "deploy --dry-run", "rollback shop", "rollback shop --dry-run"];

scenario("no tool starts a stopped service", async (shop) => {
  await deployTwice(shop);
  await asPerson(shop, "stop shop/web");
  for (const line of [...releasingLines, "env shop A=1", "restart shop"])
    await expectLeftToPerson(shop, line, "has stopped: web");
  expect(await shop.containerIds()).toEqual([]);
  await asPerson(shop, "restart shop");
  expect(await asTool(shop, "restart shop")).toMatchObject({ outcome: "restarted" });
});

for (const [change, cause] of [
  ["--no-host", "serve shop.test again"],
  ["--host web=new.test --host shop.test-", "serve shop.test again"],
  ["--scale web=0", "has stopped: web"],
] as const)
  scenario(`only a person's rollback undoes ${change}`, async (shop, cluster) => {
    await cluster.writeProjectFiles(checkout, files("1"));
    await asPerson(shop, "deploy --host web=shop.test");
    await asPerson(shop, `deploy ${change}`);
    for (const line of ["rollback shop --dry-run", "rollback shop"]) await expectLeftToPerson(shop, line, cause);
    await asPerson(shop, "rollback shop");
  });

scenario("no tool brings back a removed app", async (shop) => {
  await deployTwice(shop);
  await asPerson(shop, "remove shop --yes");
  for (const line of releasingLines) await expectLeftToPerson(shop, line, "bring back the removed app shop");
  expect(await asTool(shop, "env shop A=1")).toHaveProperty("error");
  expect(await shop.containerIds()).toEqual([]);
  await asPerson(shop, "rollback shop");
  expect(await asTool(shop, "deploy")).toMatchObject({ outcome: "deployed" });
});

scenario("a tool repairs an app whose first deploys have failed", async (shop, cluster) => {
  for (const fields of [{ image: undefined, build: "." }, { command: "sim exit 1" }]) {
    await cluster.writeProjectFiles(checkout, { ...files("1", fields), Dockerfile: "FROM missing\nRUN exit 1" });
    expect((await asTool(shop, "deploy")).error.code).not.toBe("ConfirmationNeeded");
  }
  await cluster.writeProjectFiles(checkout, files("2"));
  expect(await asTool(shop, "deploy")).toMatchObject({ outcome: "deployed" });
});

scenario("a rollback names the variables that it changes, without their values", async (shop, cluster) => {
  await cluster.writeProjectFiles(checkout, files("1"));
  await asPerson(shop, "deploy");
  await asPerson(shop, "env shop TOKEN=first-token GONE=gone-value SAME=same-value");
  await cluster.writeProjectFiles(checkout, files("2"));
  await asPerson(shop, "deploy");
  await asPerson(shop, "env shop TOKEN=second-token NEW=new-value GONE-");
  cluster.isCodingAgent = true;
  for (const line of ["rollback shop 2 --dry-run", "rollback shop 2"]) {
    const { code, stdout, stderr } = await run(shop, `${line} -o json`);
    expect(code, stdout).toBe(0);
    expect(stdout).toContain('"this rollback changes the variables GONE, LEVEL, NEW, TOKEN"');
    expect(stdout + stderr).not.toMatch(/-token|-value/);
  }
});

scenario("a dry run ends by saying that it has not compared the code", async (shop, cluster) => {
  await cluster.writeProjectFiles(checkout, { Dockerfile: "FROM base\nEXPOSE 80" });
  const { stdout } = await run(shop, "deploy --dry-run -o json");
  expect(stdout.trimEnd().split("\n").at(-2)).toMatch(/"WouldBuild".*ignores changes of its code/);
});
