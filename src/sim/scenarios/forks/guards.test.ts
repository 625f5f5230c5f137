/** Tests that commands which are meant for a fork leave production alone, and the refusals of `wherry fork`. */
import { expect } from "bun:test";
import { composeFile, image, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";

async function mustRefuse(shop: Shop, line: string, message: string): Promise<string> {
  const { code, stderr } = await shop.run(line);
  expect([line, code !== 0, stderr]).toEqual([line, true, expect.stringContaining(message)]);
  return stderr;
}

scenario("only a rehearsal pulls an image that the node has", async (shop, cluster) => {
  const { docker } = cluster.node;
  const write = (LEVEL: string) =>
    cluster.writeProjectFiles(
      projectDir,
      composeFile(service("web", { pull_policy: "always", environment: { PROJECT: "shop", SERVICE: "web", LEVEL } })),
    );
  docker.addRegistryImage(image);
  docker.pull(image);
  await write("1");
  await shop.mustRun("deploy");
  const before = docker.image(image)?.id;
  const next = `sha256:${"2".repeat(64)}`;
  docker.movedTags.set(image, next);
  await shop.mustRun("fork shop copy --no-data");
  await write("2");
  await shop.mustRun("deploy -n copy");
  for (const line of ["pull", "up -d --pull always"]) await mustRefuse(shop, `compose -n copy ${line}`, "is a fork");
  expect(docker.image(image)?.id).toBe(before);

  const tags: unknown[] = [];
  cluster.onStart(({ environment }) => void (environment.LEVEL === "2" && tags.push(docker.image(image)?.id)));
  await shop.mustRun("deploy --rehearse");
  expect(tags).toEqual([next, next]);
});

scenario("a fork is not mistaken for its original, while it exists or afterwards", async (shop, cluster) => {
  const [file = ""] = Object.values(composeFile(service("web", { expose: [80], volumes: ["data:/data"] })));
  await cluster.writeProjectFiles(projectDir, { "compose.yaml": `${file}\nvolumes: {data: {}}` });
  await shop.mustRun("deploy --host shop.test --tls internal --no-probe");
  await shop.mustRun("fork shop copy --no-data --host copy.test");
  await shop.mustRun("fork shop brief --no-data --ttl 5s");
  await shop.mustRun("releases shop");
  expect(await shop.mustRun("backup list --volumes")).not.toContain("copy");
  expect(await mustRefuse(shop, "deploy -n copy --host other.test", "only copy.test")).not.toContain("replaces");
  expect(await shop.mustRun("deploy -n copy")).not.toContain("--host shop.test");
  const manifest = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "extra", namespace: "shop" } };
  await cluster.writeProjectFiles(projectDir, {
    "compose.yaml": `${file}\nvolumes: {data: {}}`,
    "extra.json": JSON.stringify(manifest),
  });
  await shop.mustRun("deploy -n copy -f extra.json --name extra");
  await shop.mustRun("get configmap extra -n copy");
  expect(await shop.mustRun("compose -n copy down -v")).not.toContain("undelete");

  await shop.mustRun("fork delete copy");
  await cluster.sleep(60_000);
  await mustRefuse(shop, "deploy -n copy", "the fork copy was deleted at");
  await mustRefuse(shop, "compose -n brief up -d", "the fork brief expired at");
  expect(await shop.mustRun("get namespaces")).not.toMatch(/copy|brief/);
  await shop.mustRun("compose -n brief up -d --allow restriction:fork:brief");
  await shop.mustRun("create namespace copy");
  await shop.mustRun("deploy -n copy");
});

scenario("a checkout can be deployed into the fork of a Git source's app", async (shop, cluster) => {
  const files = (level: string) =>
    composeFile(service("web", { environment: { PROJECT: "shop", SERVICE: "web", LEVEL: `${level}-$\{SECRET}` } }));
  await shop.mustRun(`source add ${await cluster.push("team/shop", files("git"))} -e SECRET=kept`);
  await shop.mustRun("fork shop copy --no-data");
  await cluster.writeProjectFiles(projectDir, files("checkout"));
  await shop.mustRun("deploy -n copy");
  expect((await shop.levelEnvByService()).web?.split(",").sort()).toEqual(["checkout-kept", "git-kept"]);
});

scenario(
  "a fork is refused without disk space, rights or a recent release, and leaves nothing",
  async (shop, cluster) => {
    const [file = ""] = Object.values(composeFile(service("web", { volumes: ["data:/data"] })));
    const oldNode = {
      apiVersion: "v1",
      kind: "Node",
      metadata: { name: "old" },
      status: { nodeInfo: { kubeletVersion: "" } },
    };
    await cluster.writeProjectFiles(projectDir, { "compose.yaml": `${file}\nvolumes: {data: {}}` });
    await shop.mustRun("deploy");
    await shop.mustRun("backup schedule @weekly --to /mnt/backups");
    await shop.mustRun("create rolebinding owner -n shop --clusterrole cluster-admin --user editor");
    await mustRefuse(shop, "fork shop copy -n shop --as editor", "only cluster administrators");
    cluster.node.restoreFiles.availableBytes = 1024;
    await mustRefuse(shop, "fork shop copy", "of disk space on node");
    const version = await shop.mustRun("get nodes -o jsonpath={.items[0].status.nodeInfo.kubeletVersion}");
    oldNode.status.nodeInfo.kubeletVersion = version.trim().replace(/(?<=wherry\D*)\d.*/, "0.2.0");
    await cluster.writeProjectFiles(projectDir, { "node.json": JSON.stringify(oldNode) });
    await shop.mustRun("create -f node.json");
    await mustRefuse(shop, "fork shop copy --no-data", 'node "old" runs 0.2.0');
    expect(await shop.mustRun("get namespaces")).not.toContain("copy");
  },
);
