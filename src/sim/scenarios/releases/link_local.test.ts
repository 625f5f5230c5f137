/** Tests which pods a node keeps from link-local addresses. */
import { expect } from "bun:test";
import { linkLocalFindings } from "../../../health/diagnosis/findings/link_local_findings.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import type { SimCluster } from "../../workloads/deploys/sim_cluster.ts";
import { composeFile, image, projectDir, scenario, service } from "../shop.test_support.ts";

/** The namespaces of the closed pods. */
async function closed(cluster: SimCluster): Promise<(string | undefined)[]> {
  await cluster.sleep(1000);
  const { items } = await cluster.node.client.list(podKind);
  return cluster.node.linkLocalFirewall.addresses
    .map((address) => items.find(({ status }) => status.podIP === address)?.metadata.namespace)
    .sort();
}

const containerIds = ({ node }: SimCluster) => [...node.docker.containers.keys()].sort();

scenario("a new app is closed until an admin allows it, and a plain workload is open", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, composeFile(service("web")));
  await shop.mustRun("compose up -d --wait");
  await shop.mustRun(`create deployment plain --image=${image}`);
  await cluster.sleep(10_000);
  expect(await closed(cluster)).toEqual(["shop"]);
  const before = containerIds(cluster);
  await shop.mustRun("access allow shop --link-local");
  expect(await closed(cluster)).toEqual([]);
  await shop.mustRun("deploy");
  expect(await closed(cluster)).toEqual([]);
  await shop.mustRun("access allow shop --no-link-local");
  expect(await closed(cluster)).toEqual(["shop"]);
  expect(containerIds(cluster)).toEqual(before);
  await shop.mustRun("compose down");
  await cluster.sleep(40_000);
  expect(await closed(cluster)).toEqual([]);
});

scenario("an exception ends with its app, and closing names a service on the host's network", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, composeFile(service("web"), service("vpn", { network_mode: "host" })));
  await shop.mustRun("deploy");
  await shop.mustRun("access allow shop --link-local");
  await shop.mustRun("remove shop --volumes --yes");
  await shop.mustRun("deploy");
  expect(await closed(cluster)).toEqual(["shop"]);
  const { code, stderr } = await shop.run("access allow shop --no-link-local");
  expect(code).toBe(1);
  expect(stderr).toContain("stay open to vpn");
});

scenario("an upgrade keeps an existing app open, with a finding, and closes a later one", async (shop, cluster) => {
  await shop.mustRun("annotate namespace kube-system wherry.io/link-local-default-");
  await cluster.writeProjectFiles(projectDir, composeFile(service("web")));
  await shop.mustRun("compose up -d --wait");
  await cluster.restartServer();
  await shop.mustRun("compose -p later up -d --wait");
  await shop.mustRun("compose up -d --wait --force-recreate");
  expect(await closed(cluster)).toEqual(["later"]);
  const findings = async () => {
    const { client } = cluster.node;
    const [namespaces, pods] = await Promise.all([client.list(namespaceKind), client.list(podKind)]);
    return linkLocalFindings(namespaces.items, pods.items).map(({ command }) => command.replace(/ +#.*/, ""));
  };
  expect(await findings()).toEqual(["wherry access allow shop --no-link-local"]);
  await shop.mustRun("access allow shop --no-link-local");
  expect(await closed(cluster)).toEqual(["later", "shop"]);
  expect(await findings()).toEqual([]);
});
