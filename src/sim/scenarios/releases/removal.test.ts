/** Tests what remains after a Compose project is removed, and what the commands report about it. */
import { expect } from "bun:test";
import { deployPath } from "../../../apps/deploy/route/protocol.ts";
import { composeFile, projectDir, scenario, service } from "../shop.test_support.ts";

const environment = { PROJECT: "shop", SERVICE: "db", LEVEL: "$LEVEL" };
const database = composeFile(service("db", { environment, volumes: ["data:/data"] }))["compose.yaml"];
const filesWithVolume = { "compose.yaml": `${database}\nvolumes: {data: {}}` };

scenario("a removal suggests undelete only for volumes whose data goes to the trash", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, filesWithVolume);
  for (const command of ["compose down -v", "delete -f compose.yaml --volumes"]) {
    await shop.mustRun("compose up --wait");
    await shop.mustRun(
      "annotate pvc data -n shop --overwrite volume.kubernetes.io/storage-provisioner=csi.example.com",
    );
    const outputs = [await shop.mustRun(`${command} --dry-run`), await shop.mustRun(command)];
    expect(outputs.join()).not.toContain("undelete");
    for (const output of outputs) expect(output).toContain("the volume data does not go to the trash");
    expect(await shop.mustRun("get pvc -n shop -o name")).not.toContain("data");
  }
  await shop.mustRun("compose up --wait");
  expect(await shop.mustRun("compose down -v")).toContain("wherry undelete pvc data -n shop");
});

scenario(
  "a removal still suggests undelete for a volume that has already been undeleted once",
  async (shop, cluster) => {
    await cluster.writeProjectFiles(projectDir, filesWithVolume);
    await shop.mustRun("compose up --wait");
    await shop.mustRun("compose down -v");
    await shop.mustRun("undelete pvc data -n shop");
    await shop.mustRun("compose up --wait");
    expect(await shop.mustRun("compose down -v")).toContain("wherry undelete pvc data -n shop");
  },
);

scenario("access control that was added to a project's Ingress survives a removal", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, composeFile(service("web", { expose: [80] })));
  await shop.mustRun("deploy --host shop.example.com");
  await shop.mustRun(
    "annotate ingress web-routes -n shop nginx.ingress.kubernetes.io/whitelist-source-range=10.9.0.0/16",
  );
  for (const command of ["compose down", "compose down -v web", "delete -f compose.yaml"]) {
    const output = await shop.mustRun(command);
    expect(await shop.mustRun("get deployments,services -n shop -o name")).not.toContain("web");
    await shop.mustRun("deploy --name shop --host shop.example.com");
    expect(await shop.mustRun("get ingress web-routes -n shop -o json")).toContain("10.9.0.0/16");
    expect(output).toContain("the Ingress web-routes is kept");
  }
  await shop.mustRun("compose down");
  await cluster.writeProjectFiles(projectDir, composeFile(service("site", { expose: [80] })));
  await shop.mustRun("deploy --name shop --host site=shop.example.com");
  expect(await shop.mustRun("get ingress site-routes -n shop -o json")).toContain("10.9.0.0/16");
  expect((await shop.releaseOutcomes()).join()).not.toContain("failed");
  await shop.mustRun("compose down");

  const request = { namespace: "shop", project: "shop", forgets: true };
  const id = "restriction:ingress:site-routes";
  expect(await cluster.post(`${deployPath}/preview-removal`, request)).toContain(id);
  await cluster.post(`${deployPath}/remove`, { ...request, allow: [id] });
  expect(await shop.mustRun("get ingress -n shop -o name")).not.toContain("routes");
});

scenario(
  "saved variables survive a removal, because an undeleted volume may still need them",
  async (shop, cluster) => {
    await cluster.writeProjectFiles(projectDir, filesWithVolume);
    await shop.mustRun("deploy -e LEVEL=key");
    for (const commands of [
      ["compose down -v"],
      ["compose down", "compose down -v", "compose down -v"],
      ["delete -f compose.yaml --volumes"],
    ]) {
      for (const command of commands) await shop.mustRun(command);
      await shop.mustRun("deploy");
      expect(await shop.levelEnvByService()).toEqual({ db: "key" });
    }
    expect(await shop.mustRun("compose down -v")).toContain("the Secret wherry-settings-shop is kept");
    expect((await shop.mustRun("get secrets -n shop -o name")).trim()).toBe("secret/wherry-settings-shop");
  },
);

scenario("a removal remembers a writable file, so that another host cannot start without it", async (shop, cluster) => {
  const files = composeFile(service("db", { volumes: ["./app.db:/app.db"] }));
  const node = { ...projectDir, host: "node" as const };
  await cluster.writeProjectFiles(node, { ...files, "app.db": "rows" });
  await cluster.writeProjectFiles(projectDir, files);
  for (const removal of ["compose down", "delete -f compose.yaml"]) {
    for (const line of ["compose up -d", removal])
      expect(await cluster.wherry(node, line.split(" "), 200_000)).toMatchObject({ code: 0 });
    expect((await shop.run("compose up -d")).stderr).toContain("--allow data:db:/app.db");
  }
});
