/** Tests what outlasts an invitation, which is a promised rollback, and what ends one, which is its app's removal. */
import { expect } from "bun:test";
import { deployPath } from "../../../apps/deploy/protocol/protocol.ts";
import { composeFile, image, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";
import { Job } from "./people.test_support.ts";

const level = (LEVEL: string, fields: object = {}) =>
  composeFile(service("web", { environment: { PROJECT: "shop", SERVICE: "web", LEVEL }, ...fields }));
const crashing = level("2", { command: "sim sleep 25000 exit 1" });
const promises = (shop: Shop) =>
  shop.mustRun("get secrets -n kube-system --field-selector type=wherry.io/promised-rollback -o name");

async function deployAsOwner(shop: Shop, files = level("1")): Promise<void> {
  await shop.cluster.writeProjectFiles(projectDir, files);
  await shop.mustRun("deploy");
}

async function expectRollback(shop: Shop): Promise<void> {
  await shop.cluster.sleep(240_000);
  expect((await shop.releaseOutcomes()).slice(0, 2).join()).toMatch(/^\d+ deployed,\d+ failed$/);
  expect([await shop.levelEnvByService(), await promises(shop)]).toEqual([{ web: "1" }, ""]);
}

scenario("a promised rollback outlasts a revocation, a demotion, an expiry and a restart", async (shop, cluster) => {
  await deployAsOwner(shop);
  const ada = await Job.invite(shop, "ada --app shop --role deploy");
  await ada.checkOut(crashing);
  expect(await ada.mustRun("deploy")).toContain("goes back to release 1");
  await shop.mustRun("access revoke ada");
  await expectRollback(shop);
  expect(await shop.mustRun("releases shop")).toMatch(/^3 .* ada/m);

  const bob = await Job.invite(shop, "bob --app shop --role deploy");
  const files = Object.entries(crashing).map(([path, text]) => ({ path, text }));
  const applied = await bob.send({ method: "POST", path: `${deployPath}/apply`, body: { files } });
  expect(applied.text).toContain("goes back to release 1");
  await Job.invite(shop, "bob --app shop --role view --force");
  await cluster.restartServer();
  await expectRollback(shop);

  await (await Job.invite(shop, "eve --app shop --role deploy --ttl 20s")).mustRun("deploy");
  await cluster.restartServer();
  await expectRollback(shop);
});

scenario("a deploy is rolled back if its user is demoted, or its server stops, halfway", async (shop, cluster) => {
  const files = (LEVEL: string) => {
    const healthcheck = { test: ["CMD", "sim", "sleep", "30000", "exit", "0"], interval: "1s", timeout: "10m" };
    const depends_on = { db: { condition: "service_healthy" } };
    return composeFile(
      service("db", { healthcheck, environment: { PROJECT: "shop", SERVICE: "db", LEVEL } }),
      service("web", { depends_on, environment: { PROJECT: "shop", SERVICE: "web", LEVEL } }),
    );
  };
  await deployAsOwner(shop, files("1"));
  const ada = await Job.invite(shop, "ada --app shop --role deploy");
  await ada.checkOut(files("2"));
  const deploying = ada.run("deploy");
  await cluster.sleep(15_000);
  await Job.invite(shop, "ada --app shop --role view --force");
  for (let step = 0; step < 100 && (await shop.releaseOutcomes()).length < 3; step++) await cluster.sleep(2000);
  expect((await shop.releaseOutcomes())[0]).toBe("3 unfinished");
  await cluster.restartServer();
  expect((await deploying).code).toBe(1);
  await cluster.sleep(240_000);
  expect((await shop.releaseOutcomes())[0]).toBe("4 deployed");
  expect([await shop.levelEnvByService(), await promises(shop)]).toEqual([{ db: "1", web: "1" }, ""]);
});

scenario("a revoked user's rollback gets no right that they lacked, and no later release", async (shop, cluster) => {
  // The owner's release has a port, which an invited user cannot open again once it is closed.
  await deployAsOwner(shop);
  const ada = await Job.invite(shop, "ada --app shop --role deploy");
  await deployAsOwner(shop, level("1", { ports: ["8080:80"] }));
  await cluster.sleep(70_000);
  const id = { type: "compose", namespace: "shop", name: "shop" };
  const forFuture = { id, release: 3, objects: [], timeoutMs: 1, rollsBack: true };
  await ada.send({ method: "POST", path: `${deployPath}/trial`, body: forFuture });
  expect(await promises(shop)).toBe("");
  await ada.checkOut(crashing);
  await ada.mustRun("deploy");
  expect(await promises(shop)).toContain("wherry-rollback-");
  await ada.mustFail("get secrets -n kube-system");
  await shop.mustRun("access revoke ada");
  await cluster.restartServer();
  await cluster.sleep(240_000);
  expect(await shop.mustRun("releases shop 3")).toMatch(/ot\s+rolled\s+back.*8080/s);
  expect([(await shop.releaseOutcomes())[0], await promises(shop)]).toEqual(["3 failed", ""]);
});

scenario("a source whose user is revoked rolls back its commit, and deploys no other", async (shop, cluster) => {
  const admin = await Job.invite(shop, "ada --role admin");
  await admin.mustRun(`source add ${await cluster.push("shop", level("1"))}`);
  await cluster.push("shop", crashing);
  await admin.mustRun("source sync shop");
  expect((await shop.gitSource("shop")).status).not.toHaveProperty("trialUser");
  await shop.mustRun("access revoke ada");
  await cluster.push("shop", level("3"));
  await cluster.restartServer();
  await expectRollback(shop);
  expect((await shop.run("source show shop")).stdout).toContain("may no longer create sources");
});

scenario("an invited user's removal ends all invitations, even if it is interrupted", async (shop, cluster) => {
  const removals: Record<string, (job: Job) => Promise<unknown>> = {
    finished: async (job) => expect(await job.mustRun("remove shop --yes --volumes")).toContain("have ended"),
    console: async (job) => {
      const body = { namespace: "shop", project: "shop", volumes: true, forgets: true };
      expect((await job.send({ method: "POST", path: `${deployPath}/remove`, body })).text).toContain('"isOk":true');
    },
    interrupted: async (job) => {
      const removing = job.run("remove shop --yes --volumes", 3000);
      await cluster.sleep(3500);
      await cluster.restartServer();
      expect((await removing).stdout).not.toContain("Removed");
    },
  };
  const slowToStop = { command: "sim ignore-sigterm sleep 86400000", stop_grace_period: "10s" };
  await deployAsOwner(shop, level("1", slowToStop));
  for (const [name, remove] of Object.entries(removals)) {
    const job = await Job.invite(shop, `${name} --app shop --role deploy`);
    const other = await Job.invite(shop, `not-${name} --app shop --role deploy`);
    for (const [at, one] of [job, other].entries())
      await one.mustRun(`run tool-${at} --image ${image} --command -- sim sleep 86400000`);
    const watching = [job, other].map((one) => one.run("get deployments -n shop --watch -o json"));
    await cluster.sleep(1000);
    await remove(job);
    await cluster.sleep(name === "interrupted" ? 12_000 : 2000);
    await deployAsOwner(shop, level(`after-${name}`, slowToStop));
    for (const one of [job, other]) await one.mustFail("env shop --values");
    for (const { stdout } of await Promise.all(watching)) {
      expect(stdout).toContain("LEVEL");
      expect(stdout).not.toContain(`after-${name}`);
    }
    expect(await shop.mustRun("get rolebindings -n shop -o name")).toBe("");
    expect(await shop.mustRun("get pods -n shop -o name")).not.toContain("tool-");
  }
  expect(await shop.mustRun("access list")).toMatch(/^interrupted .*deploy shop \(removed\)/m);
});
