/** Tests that `remove --volumes` puts a whole app into the trash, and that one command brings it back. */
import { expect } from "bun:test";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";

const withVolume = (name: string, volume: string) =>
  service(name, {
    environment: { PROJECT: "shop", SERVICE: name, LEVEL: "$LEVEL" },
    volumes: [`${volume}:/data`],
    expose: [80],
  });
const services = composeFile(withVolume("web", "uploads"), withVolume("db", "data"))["compose.yaml"];
const files = { "compose.yaml": `${services}\nvolumes: {uploads: {}, data: {}}` };

async function writeData({ cluster }: Shop, text: string): Promise<void> {
  for (const container of await cluster.containers("shop")) await container.write("/data/rows", text);
}

async function deployWithData(shop: Shop, level = "key"): Promise<void> {
  await shop.cluster.writeProjectFiles(projectDir, files);
  await shop.mustRun(`deploy -e LEVEL=${level} --host web=shop.example.com --tls internal`);
  await writeData(shop, `encrypted with ${level}`);
}

async function expectRunningWithData(shop: Shop): Promise<void> {
  await shop.cluster.sleep(30_000);
  expect(await shop.levelEnvByService()).toEqual({ web: "key", db: "key" });
  for (const container of await shop.cluster.containers("shop"))
    expect(await container.read("/data/rows")).toBe("encrypted with key");
}

async function trashedNames(shop: Shop): Promise<string[]> {
  const { items } = JSON.parse((await shop.run("undelete --list -o json")).stdout);
  return items.map(({ kind, name }: { kind: string; name: string }) => `${kind}/${name}`);
}

scenario("a removed app comes back with its volumes, variables, domains and releases", async (shop) => {
  await deployWithData(shop, "first");
  await deployWithData(shop);
  const releases = await shop.releaseOutcomes();
  expect(await shop.mustRun("remove shop --volumes --yes")).toContain("wherry undelete app shop -n shop");
  await shop.cluster.sleep(30_000);
  expect(await trashedNames(shop)).toEqual(["app/shop"]);
  expect(await shop.mustRun("get secrets,pvc,ingress -n shop -o name")).not.toMatch(/settings|uploads|ingress/);

  expect(await shop.run("undelete app shop")).toMatchObject({
    code: 0,
    stdout: "The app shop is back, with its volumes and settings\n",
  });
  await expectRunningWithData(shop);
  expect(await shop.mustRun("get ingress -n shop")).toContain("shop.example.com");
  expect(await shop.releaseOutcomes()).toEqual(releases);
  expect(await trashedNames(shop)).toEqual([]);
  const containerIds = await shop.containerIds();
  await shop.mustRun("deploy");
  expect(await shop.containerIds()).toEqual(containerIds);
  await shop.mustRun("rollback shop 1");
  expect(await shop.levelEnvByService()).toEqual({ web: "first", db: "first" });
});

scenario("an app that was removed in two steps comes back ready to deploy", async (shop) => {
  await deployWithData(shop);
  await shop.mustRun("remove shop --yes");
  await shop.mustRun("remove shop --volumes --yes");
  const [, command = ""] = /run: wherry (.*)/.exec(await shop.mustRun("undelete app shop")) ?? [];
  await shop.mustRun(command);
  await expectRunningWithData(shop);
});

scenario("an app is not undeleted into its successor, which can go to the trash instead", async (shop) => {
  await deployWithData(shop);
  await shop.mustRun("remove shop --volumes --yes");
  await shop.cluster.sleep(30_000);
  await deployWithData(shop, "other");
  const { code, stderr } = await shop.run("undelete app shop --replace");
  expect(code).toBe(1);
  expect(await shop.levelEnvByService()).toEqual({ web: "other", db: "other" });
  const [removal, undeletion] = Array.from(stderr.matchAll(/run: wherry (.*)/g), ([, command]) => command);
  await shop.mustRun(`${removal} --yes`);
  await shop.mustRun(`${undeletion}`);
  await expectRunningWithData(shop);
  expect(await trashedNames(shop)).toEqual(["app/shop"]);
});

scenario("the volumes of a removed app can be undeleted and purged one by one", async (shop) => {
  await deployWithData(shop);
  await shop.mustRun("remove shop --volumes --yes");
  expect(await shop.mustRun("undelete pvc data -n shop")).toContain("wherry undelete app shop");
  await shop.mustRun("volume purge pvc uploads -n shop --yes");
  expect(await trashedNames(shop)).toEqual(["app/shop"]);
  await shop.mustRun("deploy -e LEVEL=key");
  const read = async () => Promise.all((await shop.cluster.containers("shop")).map((one) => one.read("/data/rows")));
  expect((await read()).filter(Boolean)).toEqual(["encrypted with key"]);
  await shop.mustRun("remove shop --volumes --yes");
  await shop.mustRun("undelete pvc data -n shop");
  await shop.mustRun("volume purge --all --yes");
  expect(await shop.mustRun("get secrets -n kube-system -o name")).not.toContain("deleted-");
});

scenario("an app from Git comes back with its source, which stays paused", async (shop, cluster) => {
  await shop.mustRun(`source add ${await cluster.push("shop", files)} -e LEVEL=key`);
  await writeData(shop, "encrypted with key");
  await shop.mustRun("remove shop --volumes --yes");
  expect(await shop.mustRun("undelete app shop")).toContain("wherry source resume shop");
  await expectRunningWithData(shop);
  await shop.mustRun("source resume shop");
  await expectRunningWithData(shop);
});

scenario("an app from manifests comes back with its releases", async (shop, cluster) => {
  const labels = { app: "site" };
  const container = { name: "site", image: service("site").site?.image };
  const spec = {
    selector: { matchLabels: labels },
    template: { metadata: { labels }, spec: { containers: [container] } },
  };
  const deployment = { apiVersion: "apps/v1", kind: "Deployment", metadata: { name: "site" }, spec };
  await cluster.writeProjectFiles(projectDir, { "site.yaml": JSON.stringify(deployment) });
  await shop.mustRun("deploy -f site.yaml --name site -n default");
  const before = await shop.mustRun("get deployments,secrets,configmaps -o name");
  expect(before).toContain("release-1");
  await shop.mustRun("remove site --volumes --yes");
  await cluster.sleep(10_000);
  await shop.mustRun("undelete app site");
  expect(await shop.mustRun("get deployments,secrets,configmaps -o name")).toBe(before);
});
