/** Tests a Compose project that is restored beside the original, with `--new-name`. */
import { expect } from "bun:test";
import type { SimCluster } from "../workloads/deploys/sim_cluster.ts";
import { composeFile, projectDir, type Shop, scenario, service } from "./shop.test_support.ts";

const files = (port: number) =>
  composeFile(
    service("web", { ports: [`${port}:80`], labels: { "traefik.http.routers.a.rule": `Host(\`p${port}.test\`)` } }),
  );
const copyTo = (name: string) => `restore /mnt/backups -n shop --new-name ${name} --no-volumes`;
const markOf = (shop: Shop, name: string) =>
  shop.mustRun(`get namespace ${name} -o jsonpath={.metadata.annotations.wherry\\.io/copy-of}`);

async function deployAndBackUp(shop: Shop, cluster: SimCluster): Promise<void> {
  await cluster.writeProjectFiles(projectDir, files(8080));
  await shop.mustRun("compose up -d");
  await shop.mustRun("backup now --to /mnt/backups");
}

scenario("a copy gets no port or domain until it is deployed, and keeps its mark", async (shop, cluster) => {
  const backendCounts = (port: number) => [
    new Set(cluster.backendsOf({ address: "node", port }).map(({ address }) => address)).size,
    cluster.backendsOf({ host: `p${port}.test` }).length,
  ];
  await deployAndBackUp(shop, cluster);
  expect(await shop.mustRun(copyTo("copy"))).toContain("does not get the original's published ports and domains");
  await shop.mustRun("compose down");
  await cluster.sleep(10_000);
  expect(backendCounts(8080)).toEqual([0, 0]);
  await shop.mustRun("compose up -d");
  await cluster.writeProjectFiles(projectDir, files(8081));
  await shop.mustRun("compose -n copy up -d");
  await cluster.sleep(10_000);
  expect([...backendCounts(8080), ...backendCounts(8081)]).toEqual([1, 1, 1, 1]);
  await shop.mustRun("compose -n copy down");
  await shop.mustRun("compose -n copy up -d");
  expect(await markOf(shop, "copy")).toBe("shop");
});

scenario("a copy marks an existing namespace, unless that has other Compose services", async (shop, cluster) => {
  await deployAndBackUp(shop, cluster);
  await shop.mustRun("create namespace copy");
  await shop.mustRun(copyTo("copy"));
  expect(await markOf(shop, "copy")).toBe("shop");
  await shop.mustRun("annotate namespace copy wherry.io/copy-of-");
  await shop.mustRun(copyTo("copy"));
  expect(await markOf(shop, "copy")).toBe("");
  await cluster.writeProjectFiles(projectDir, composeFile(service("app")));
  await shop.mustRun("compose -p blog up -d");
  expect(await shop.run(copyTo("blog"))).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("the namespace blog has Compose services"),
  });
});
