/** Tests what the mark of a fork enforces by itself, in a namespace that no command has prepared. */
import { expect } from "bun:test";
import { forkOfLabel } from "../../../wherry_api/storage/fork.ts";
import { composeFile, projectDir, scenario, service } from "../shop.test_support.ts";
import { Reports } from "../verdicts/reports.test_support.ts";

const namespace = {
  apiVersion: "v1",
  kind: "Namespace",
  metadata: { name: "shop-copy", labels: { [forkOfLabel]: "shop" } },
};
const files = composeFile(service("db", { volumes: ["data:/data"] }))["compose.yaml"].concat("\nvolumes: {data: {}}");

scenario(
  "a fork starts only when isolated, and is left out of alerts, backups and the trash",
  async (shop, cluster) => {
    const { node } = cluster;
    const reports = await Reports.subscribe(shop);
    await cluster.writeProjectFiles(projectDir, { "compose.yaml": files, "fork.json": JSON.stringify(namespace) });
    await shop.mustRun("compose up -d");
    await shop.mustRun("create -f fork.json");
    const running = () =>
      [...node.docker.containers.values()].filter(
        ({ config, state }) => config.pod.namespace === "shop-copy" && state === "running",
      );

    node.forkFirewall.applyError = "no nftables on bridges";
    await shop.run("compose -n shop-copy up -d");
    await shop.mustRun("create deployment broken -n shop-copy --image=missing:1");
    await cluster.sleep(420_000);
    expect(running()).toEqual([]);
    expect(await shop.mustRun("describe nodes")).toContain("forks cannot be isolated");
    expect(reports.alerts).toEqual([]);

    node.forkFirewall.applyError = undefined;
    await shop.mustRun("delete deployment broken -n shop-copy");
    await shop.mustRun("compose -n shop-copy up -d --wait");
    const path = `${running()[0]?.config.mounts.find(({ containerPath }) => containerPath === "/data")?.hostPath}/rows`;
    await node.files.writeFile(path, Buffer.from("rows"), 0o644);
    expect(await shop.mustRun("backup now --to /mnt/backups --volumes")).toMatch(
      /shop-copy\S+ is left out, because it is in a fork/,
    );

    await shop.mustRun("delete namespace shop-copy");
    await cluster.sleep(60_000);
    expect(await shop.mustRun("undelete --list")).toContain("nothing to undelete");
    expect([...node.files.files.keys()].filter((each) => each.endsWith("/rows"))).toEqual([]);
    expect(node.forkFirewall.view).toBeUndefined();
  },
);
