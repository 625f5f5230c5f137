/** Tests that the images that Wherry has pulled or built go with their last release, and that no others do. */
import { expect } from "bun:test";
import { releasesKey } from "../../../apps/model/record/keys.ts";
import { parseReleases } from "../../../apps/model/releases/release.ts";
import { builtImagePrefix } from "../../../wherry_api/deploy/built_images.ts";
import type { SimDocker } from "../../devices/docker.ts";
import type { SimCluster } from "../../workloads/deploys/sim_cluster.ts";
import { composeFile, projectDir, scenario, service } from "../shop.test_support.ts";

const tagOf = (version: number) => `registry.example.com/web:${version}`;
const idOf = (version: number) => `sha256:${String(version).repeat(64)}`;
const versions = [1, 2, 3, 4, 5, 6, 7, 8, 9];
const versionsOn = (docker: SimDocker) => versions.filter((version) => docker.image(idOf(version)));

function publish(docker: SimDocker, tag: string, version: number): void {
  docker.addRegistryImage(tag);
  docker.movedTags.set(tag, idOf(version));
}

const write = (cluster: SimCluster, image: string, others: object = {}) =>
  cluster.writeProjectFiles(projectDir, composeFile(service("web", { image }), others));

scenario("an image goes with its last release, unless the owner has pulled or tagged it", async (shop, cluster) => {
  const { docker } = cluster.node;
  docker.addImage(tagOf(2), { id: idOf(2), isPulled: true });
  for (const version of versions.slice(0, 7)) {
    publish(docker, tagOf(version), version);
    await write(cluster, tagOf(version));
    await shop.mustRun("deploy");
    if (version === 3) docker.tagImage(tagOf(3), "known-good:1");
  }
  await cluster.sleep(60_000);
  expect(versionsOn(docker)).toEqual([2, 3, 4, 5, 6, 7]);

  // A plain workload needs one of them, even without pods.
  await shop.mustRun(`create deployment other -n default --image ${tagOf(4)} --replicas 0`);
  await shop.mustRun("compose down");
  await cluster.sleep(60_000);
  expect(versionsOn(docker)).toEqual([2, 3, 4]);
});

scenario("the images of a moved tag go too, but not one that a deploy may be waiting to use", async (shop, cluster) => {
  const { docker } = cluster.node;
  await write(cluster, tagOf(1));
  for (const version of [1, 2]) {
    publish(docker, tagOf(1), version);
    await shop.mustRun("deploy --pull");
  }
  // This deploy ends between its pull and its release.
  publish(docker, tagOf(8), 8);
  await write(cluster, tagOf(8), service("gone", { image: tagOf(9) }));
  expect((await shop.run("deploy --pull")).code).toBe(1);
  publish(docker, "registry.example.com/plain:1", 9);
  await shop.mustRun("run plain -n default --image registry.example.com/plain:1");
  await cluster.sleep(10_000);
  await shop.mustRun("delete pod plain -n default");
  await shop.mustRun("compose down");
  await cluster.sleep(120_000);
  expect(versionsOn(docker)).toEqual([8, 9]);
});

scenario(
  "an image stays for a release that failed its trial, even if a restore changed its ID",
  async (shop, cluster) => {
    const { docker } = cluster.node;
    await write(cluster, tagOf(1));
    for (const version of [1, 2]) {
      publish(docker, tagOf(1), version);
      await shop.mustRun("deploy --pull");
    }
    const [current, old] = parseReleases(JSON.stringify(JSON.parse(await shop.mustRun("releases shop -o json")).items));
    const images = old?.images.map((one) => ({ ...one, id: idOf(3) }));
    const data = {
      [releasesKey]: JSON.stringify([current, { ...old, images, outcome: "failed", failure: "crashed" }]),
    };
    const patch = JSON.stringify({ data }).replaceAll(" ", "-");
    await shop.mustRun(`patch configmap wherry-project.shop -n shop --type merge -p ${patch}`);
    expect(await shop.releaseOutcomes()).toEqual(["2 deployed", "1 failed"]);
    await cluster.sleep(60_000);
    expect(versionsOn(docker)).toEqual([1, 2]);
  },
);

scenario("a node that was down removes the images of a deleted app when it returns", async (shop, cluster) => {
  const agent = await cluster.addAgent();
  await shop.mustRun(`cordon ${cluster.node.name}`);
  publish(agent.docker, tagOf(1), 1);
  await write(cluster, tagOf(1));
  await shop.mustRun("deploy");
  agent.kill();
  await cluster.sleep(60_000);
  await shop.mustRun("delete deployment web -n shop --cascade=orphan");
  await shop.mustRun("delete replicasets,pods,configmaps --all -n shop --force --grace-period 0");
  await cluster.restartServer();
  await cluster.sleep(120_000);
  expect(versionsOn(agent.docker)).toEqual([1]);
  await agent.start();
  await cluster.sleep(120_000);
  expect(versionsOn(agent.docker)).toEqual([]);
});

scenario("the images of a deleted namespace stay while the trash can bring it back", async (shop, cluster) => {
  const { docker } = cluster.node;
  publish(docker, tagOf(1), 1);
  const built = { built: { build: ".", restart: "always" } };
  const files = composeFile(service("web", { image: tagOf(1) }), built);
  await cluster.writeProjectFiles(projectDir, { ...files, Dockerfile: `FROM scratch\nCMD ["sleep", "1000000"]\n` });
  await shop.mustRun("deploy");
  const kept = () => docker.images().filter(({ tags }) => tags.some((tag) => tag.startsWith(builtImagePrefix)));
  await shop.mustRun("delete namespace shop");
  await cluster.sleep(60_000);
  expect(kept()).toHaveLength(2);
  await shop.mustRun("volume purge --all --yes");
  await cluster.sleep(180_000);
  expect(kept()).toEqual([]);
});
